package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"log"
	"net"
	"net/http"
	"strings"
	"time"

	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/display"
	"osteon/dicomsvc/fhir"
	"osteon/node/console"
	"osteon/node/console/ohif"
)

const (
	httpHeaderTimeout  = 10 * time.Second
	httpIdleTimeout    = 120 * time.Second
	httpHeaderBytesMax = 64 << 10
)

func (s *Servers) listenHTTP() (net.Listener, error) {
	l, err := s.listenProxied(s.cfg.HTTP.Listen, speaksHTTP)
	if err != nil {
		return nil, err
	}
	s.capped = newCapped(l, s.cfg.HTTP, s.refusals)
	if s.cfg.HTTP.TLSCert == "" {
		return s.capped, nil
	}
	if s.httpCert, err = s.cfg.Issued.Open(s.cfg.HTTP.Pair(), s.cfg.Env); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return tls.NewListener(s.capped, &tls.Config{
		GetCertificate: s.httpCert.GetCertificate, MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}, Time: s.cfg.Env.Now,
	}), nil
}

// addHTTP3 serves HTTP/3 too where TLS is spoken. Without it, as when the UDP port is taken, the others go on.
func (s *Servers) addHTTP3() {
	if s.httpCert == nil || s.cfg.HTTP.HTTP3 != nil && !*s.cfg.HTTP.HTTP3 || len(s.cfg.Proxies) > 0 {
		return
	}
	web3, err := s.openHTTP3(s.http.Addr(), s.capped, s.web.Handler, s.httpCert)
	if err != nil {
		s.cfg.Env.Log.Warn("HTTP/3 could not start; clients use HTTP/2 or HTTP/1.1", "err", err)
		return
	}
	s.web3, s.web.Handler = web3, web3.announced(s.web.Handler)
}

func (s *Servers) webServer() (*http.Server, error) {
	web, err := dicomweb.New(dicomweb.Config{
		Codecs: s.codecs,
		Names:  s.cfg.Names, Archive: s.cfg.Archive, Issuer: s.cfg.Issuer, PublicRoot: s.cfg.HTTP.PublicRoot, Origins: s.cfg.HTTP.Origins, Identify: s.cfg.People.Authenticate,
		Refusals: s.refusals, Now: s.cfg.Env.Now, Rand: s.cfg.Env.Rand, Log: s.cfg.Env.Log,
	})
	if err != nil {
		return nil, err
	}
	s.dicomweb = web
	mux := http.NewServeMux()
	mux.Handle("/dicom-web/", web)
	mux.HandleFunc("/changes", func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = "/dicom-web/changes"
		web.ServeHTTP(w, r)
	})
	if s.cfg.FHIR != nil {
		mux.Handle(fhir.Path, s.cfg.FHIR)
		mux.Handle(fhir.Path+"/", s.cfg.FHIR)
	}
	mux.Handle("/", console.WithLanguages(console.New(), s.cfg.Languages))
	mux.HandleFunc("GET "+caPath, s.cfg.Issued.serveCA)
	mux.HandleFunc(display.Path, display.Redirect)
	mux.Handle(ohif.Path, ohif.Handler())
	mux.Handle(strings.TrimSuffix(ohif.Path, "/"), ohif.Handler()) // the mux's own redirect would lose a sub-path
	s.mux = mux
	server := newHTTPServer(s.cfg.Languages.Handler(mux))
	server.RegisterOnShutdown(web.Drain)
	return server, nil
}

// newHTTPServer returns a server with the limits on heads of requests.
func newHTTPServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler: withCaller(h), ReadHeaderTimeout: httpHeaderTimeout, IdleTimeout: httpIdleTimeout,
		MaxHeaderBytes: httpHeaderBytesMax, ErrorLog: log.New(discard{}, "", 0),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return withHTTPProxy(withLineRate(ctx, conn), conn)
		},
	}
}

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }

// HTTPConnections returns how many connections to the HTTP port are open, over any HTTP version.
func (s *Servers) HTTPConnections() int {
	if s.capped == nil {
		return 0
	}
	s.capped.mu.Lock()
	defer s.capped.mu.Unlock()
	return s.capped.open
}
