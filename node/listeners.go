package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/pprof"
	"path/filepath"
	"sync"
	"time"

	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/refusal"
	"osteon/dicomsvc/scp"
)

const (
	httpHeaderTimeout  = 10 * time.Second
	httpIdleTimeout    = 120 * time.Second
	httpHeaderBytesMax = 64 << 10
	adminSocket        = "admin.sock"
)

// listeners are the node's front doors, opened by Open and served by Serve.
type listeners struct {
	dimse   net.Listener
	secured []net.Listener // DIMSE over TLS
	dated   net.Listener   // of secured, the one that speaks TLS 1.0 and 1.1; nil: none does
	http    net.Listener
	capped  *capped // below http
	admin   net.Listener

	scp       *scp.Server
	dicomweb  *dicomweb.Server
	web       *http.Server
	web3      *web3 // nil: HTTP/3 is not served
	adminHTTP *http.Server

	anonymous *anonymousWatch // nil: HTTP requires a token, or is off

	refusals *refusal.Log // what they refused, for `osteon ae log`

	dimseEnded chan struct{} // closed when the DIMSE server has drained
}

func (n *Node) openListeners() (err error) {
	s := &n.servers
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	n.codecs = n.openCodecs()
	s.refusals = refusal.NewLog(refusal.Config{Now: n.env.Now, Log: n.env.Log})
	for _, at := range n.cfg.DIMSE.Ports() {
		l, err := n.listenDIMSE(at)
		if err != nil {
			return fmt.Errorf("%s: %w", at.Setting, err)
		}
		if at.Suites == nil {
			s.dimse = l
		} else {
			s.secured = append(s.secured, l)
		}
		if at.MinVersion == tls.VersionTLS10 {
			s.dated = l
		}
	}
	if s.scp, err = scp.New(n.scpConfig()); err != nil { // also where nobody calls: it sends
		return err
	}
	if n.cfg.HTTP.Listen != Off {
		if !requiresToken(n.cfg, n.env) {
			s.anonymous = &anonymousWatch{now: n.env.Now, log: n.env.Log}
		}
		if s.http, err = n.listenHTTP(); err != nil {
			return fmt.Errorf("http.listen: %w", err)
		}
		if s.web, err = n.webServer(); err != nil {
			return err
		}
		n.addHTTP3()
		if s.anonymous != nil && !n.cfg.HTTP.Trial {
			n.env.Log.Warn("HTTP requires no token, because http.auth is off", "http", s.httpAddress(), "risk", anonymousRisk, "remedy", anonymousRemedy)
		}
	}
	s.admin, err = n.listenAdmin()
	if err != nil {
		return err
	}
	s.adminHTTP = &http.Server{Handler: n.adminHandler(), ReadHeaderTimeout: httpHeaderTimeout, IdleTimeout: httpIdleTimeout}
	return nil
}

func (n *Node) scpConfig() scp.Config {
	names, _ := n.cfg.Search.NameMatching() // Validate has looked
	return scp.Config{
		Short:   n.short,
		Codecs:  n.codecs,
		Archive: n.archive, AETitle: n.cfg.DIMSE.AET, Issuer: n.cfg.Issuer, StrictCalled: n.cfg.ChecksCalledTitle(),
		AssociationsMax: n.cfg.DIMSE.AssociationsMax, PerAEMax: n.cfg.DIMSE.AssociationsPerAE,
		PerHostMax: n.cfg.DIMSE.AssociationsPerHost, OperationsMax: n.cfg.DIMSE.OperationsMax, Refusals: n.servers.refusals, Grace: drainTimeout, Relational: n.cfg.DIMSE.Relational,
		Names: names, Behind: n.behind, Proven: n.registry.CheckCaller, User: n.users.Verify,
		Peer: n.registry.Peer, Promiscuous: n.registry.Promiscuous(), Settled: n.caughtUp.Load, LaxTitles: n.cfg.DIMSE.LaxTitles,
		Destination: n.registry.Addresses,
		Dial:        n.dialer.Dial,
		Now:         n.env.Now, Log: n.env.Log,
	}
}

func (n *Node) listenHTTP() (net.Listener, error) {
	l, err := n.listenProxied(n.cfg.HTTP.Listen)
	if err != nil {
		return nil, err
	}
	n.servers.capped = newCapped(n.servers.anonymous.listener(l), n.cfg.HTTP, n.servers.refusals)
	if n.cfg.HTTP.TLSCert == "" {
		return n.servers.capped, nil
	}
	if n.httpCert, err = newKeyPair(n.cfg.HTTP.TLSCert, n.cfg.HTTP.TLSKey, n.env); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return tls.NewListener(n.servers.capped, &tls.Config{
		GetCertificate: n.httpCert.GetCertificate, MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}, Time: n.env.Now,
	}), nil
}

// addHTTP3 serves HTTP/3 too where TLS is spoken. Without it, as when the UDP port is taken, the others go on.
func (n *Node) addHTTP3() {
	s := &n.servers
	if n.httpCert == nil || n.cfg.HTTP.HTTP3 != nil && !*n.cfg.HTTP.HTTP3 || len(n.cfg.Proxies) > 0 {
		return
	}
	web3, err := n.openHTTP3(s.http.Addr(), s.capped, s.web.Handler, n.httpCert)
	if err != nil {
		n.env.Log.Warn("HTTP/3 is not served", "err", err)
		return
	}
	s.web3, s.web.Handler = web3, web3.announced(s.web.Handler)
}

func (n *Node) webServer() (*http.Server, error) {
	names, _ := n.cfg.Search.NameMatching()
	web, err := dicomweb.New(dicomweb.Config{
		Codecs: n.codecs,
		Names:  names, Behind: n.behind, Archive: n.archive, Issuer: n.cfg.Issuer, PublicRoot: n.cfg.HTTP.PublicRoot, Origins: n.cfg.HTTP.Origins, Registered: n.registry.Tokens, Authenticate: n.servers.anonymous == nil,
		Refusals: n.servers.refusals, Now: n.env.Now, Rand: n.env.Rand, Log: n.env.Log,
	})
	if err != nil {
		return nil, err
	}
	n.servers.dicomweb = web
	mux := http.NewServeMux()
	watched := n.servers.anonymous.handler(web)
	mux.Handle("/dicom-web/", watched)
	mux.Handle("/admin/", n.servers.anonymous.handler(n.guardedRoutes()))
	mux.HandleFunc("/changes", func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = "/dicom-web/changes"
		watched.ServeHTTP(w, r)
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			http.NotFound(w, r)
			return
		}
		io.WriteString(w, "Osteon. Viewers and programs find DICOMweb under /dicom-web, for instance /dicom-web/studies; monitors /readyz and /metrics.\n")
	})
	n.healthRoutes(mux)
	server := newHTTPServer(mux)
	server.RegisterOnShutdown(web.Drain)
	return server, nil
}

// newHTTPServer returns a server with the limits on heads of requests.
func newHTTPServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler: h, ReadHeaderTimeout: httpHeaderTimeout, IdleTimeout: httpIdleTimeout,
		MaxHeaderBytes: httpHeaderBytesMax, ErrorLog: log.New(discard{}, "", 0),
	}
}

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }

// healthRoutes answers what load balancers and monitors ask; none of it names a patient.
func (n *Node) healthRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if err := n.ring.Err(); err != nil {
			http.Error(w, "fenced: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := n.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
		if note := n.commitmentNote(r.Context()); note != "" {
			fmt.Fprintln(w, note)
		}
		if note := n.deliveryNote(r.Context()); note != "" {
			fmt.Fprintln(w, note)
		}
		if note := n.repairNote(); note != "" {
			fmt.Fprintln(w, note)
		}
	})
	mux.Handle("GET /metrics", n.metricsHandler())
}

// debugRoutes belong on the admin socket only.
func debugRoutes(mux *http.ServeMux) {
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
}

// AdminSocket returns the path of the admin socket of the node in dir.
func AdminSocket(dir string) string { return filepath.Join(dir, adminSocket) }

func (n *Node) listenAdmin() (net.Listener, error) {
	l, err := n.env.Listen("unix", AdminSocket(n.cfg.Dir))
	if err != nil {
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	return l, nil
}

// serve runs every open listener until shutdown; one that fails reports to failed.
func (s *listeners) serve(ctx context.Context, spawn func(func()), failed chan<- error) {
	report := func(name string, err error) {
		if err == nil || errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
			return
		}
		select {
		case failed <- fmt.Errorf("%s listener: %w", name, err):
		default:
		}
	}
	s.dimseEnded = make(chan struct{})
	var doors sync.WaitGroup
	for _, l := range append(s.secured, s.dimse) {
		if l != nil {
			doors.Add(1)
			spawn(func() {
				defer doors.Done()
				report("dimse", s.scp.Serve(ctx, l))
			})
		}
	}
	spawn(func() {
		doors.Wait()
		close(s.dimseEnded)
	})
	if s.http != nil {
		spawn(func() { report("http", s.web.Serve(s.http)) })
	}
	if s.web3 != nil {
		spawn(func() { report("http3", s.web3.serve()) })
	}
	spawn(func() { report("admin", s.adminHTTP.Serve(s.admin)) })
}

// shutdown lets running requests finish for at most patience. The DIMSE server drains by its context,
// within the grace that it was given, and shutdown waits for it.
func (s *listeners) shutdown(patience time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, server := range []*http.Server{s.web, s.adminHTTP} {
		if server == nil {
			continue
		}
		if err := server.Shutdown(ctx); err != nil {
			server.Close()
		}
	}
	if s.web3 != nil {
		_ = s.web3.shutdown(ctx) // what it could not finish is cut off
	}
	<-s.dimseEnded
}

func (s *listeners) close() {
	for _, l := range append(s.secured, s.dimse, s.http, s.admin) {
		if l != nil {
			l.Close()
		}
	}
	if s.web3 != nil {
		s.web3.close()
	}
}

func (s *listeners) dimseAddress() string { return address(s.dimse) }
func (s *listeners) httpAddress() string  { return address(s.http) }

func address(l net.Listener) string {
	if l == nil {
		return Off
	}
	return l.Addr().String()
}
