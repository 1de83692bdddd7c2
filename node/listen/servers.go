package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/refusal"
	"osteon/dicomsvc/scp"
	"osteon/dicomsvc/share"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/internal/language"
	"osteon/node/people"
	"osteon/raft/catalog"
)

// DrainTimeout is how long running requests may take once a node stops. It is less than what
// supervisors commonly wait before they kill.
const DrainTimeout = 20 * time.Second

const adminSocket = "admin.sock"

// Config is what Open needs. The settings must be filled and valid.
type Config struct {
	// Dir is the node's directory, which holds the admin socket.
	Dir     string
	DIMSE   config.DIMSEConfig
	HTTP    config.HTTPConfig
	HL7     config.HL7Config
	Share   config.ShareConfig
	Codec   config.CodecConfig
	Proxies []string
	// Issuer is the default issuer of patient IDs.
	Issuer string
	// Names is how fuzzy queries match person names.
	Names catalog.NameMatching
	// StrictCalled rejects associations that call another AE title than this node's.
	StrictCalled bool

	// Archive is handed to the DIMSE and DICOMweb front ends.
	Archive  *dicomsvc.Archive
	Registry *auth.Registry
	Users    *auth.Users
	People   *people.Service
	Dialer   *auth.Dialer
	// FHIR serves /fhir on the HTTP port. It may be nil.
	FHIR http.Handler
	// Links serves shared links. It may be nil.
	Links *share.Service
	// Uploads serves upload links beside Links. It may be nil.
	Uploads *share.Uploads
	// LinkAddress returns the ring's address for links, or "". IsNodeHost reports whether a host is
	// that of any node of the ring. Both may be nil.
	LinkAddress func() string
	IsNodeHost  func(host string) bool
	// Certificate is shown on the DICOM TLS ports. It may be nil if there are none.
	Certificate *auth.KeyPair
	// Issued is the ring's certificate, for the HTTP and HL7 ports that ask for it.
	Issued Issued
	// Hosts and Advertise are the settings hosts, in canonical form, and link.advertise.
	Hosts     []string
	Advertise string

	// Languages are the translations. Default: the built-in ones.
	Languages *language.Catalog

	// Settled reports whether the catalog has caught up since the node started.
	Settled func() bool
	// SpareDescriptors closes idle connections to other nodes when file descriptors run short.
	SpareDescriptors func()

	Env config.Env
}

// Servers are a node's open ports and the servers behind them.
type Servers struct {
	cfg Config

	dimse   net.Listener
	secured []net.Listener // DIMSE over TLS
	dated   net.Listener   // of secured, the one that speaks TLS 1.0 and 1.1; nil: none does
	http    net.Listener
	capped  *capped // below http
	admin   net.Listener
	hl7     hl7Ports
	share   sharePort

	codecs    pixel.Codecs
	httpCert  *auth.KeyPair // nil: none is configured
	scp       *scp.Server
	dicomweb  *dicomweb.Server
	mux       *http.ServeMux // of web
	web       *http.Server
	web3      *web3 // nil: HTTP/3 is not served
	adminHTTP *http.Server

	refusals *refusal.Log // what they refused, for `osteon ae log`

	running sync.WaitGroup // the goroutines of Start
}

// Open binds every configured port and the admin socket. After an error nothing stays open.
func Open(cfg Config) (*Servers, error) {
	if cfg.Languages == nil {
		cfg.Languages = language.Load("")
	}
	s := &Servers{cfg: cfg}
	if err := s.open(); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *Servers) open() (err error) {
	s.codecs = s.openCodecs()
	s.refusals = refusal.NewLog(refusal.Config{
		Now: s.cfg.Env.Now, Log: s.cfg.Env.Log, Observe: func(e refusal.Event) { recorder.Refused(s.cfg.Archive.Guard(), e) },
	})
	for _, at := range s.cfg.DIMSE.Ports() {
		l, err := s.listenDIMSE(at)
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
	if s.scp, err = scp.New(s.scpConfig()); err != nil { // also where nobody calls: it sends
		return err
	}
	if s.cfg.HTTP.Listen != config.Off {
		if s.http, err = s.listenHTTP(); err != nil {
			return fmt.Errorf("http.listen: %w", err)
		}
		if s.web, err = s.webServer(); err != nil {
			return err
		}
		s.addHTTP3()
	}
	if err := s.openShare(); err != nil {
		return err
	}
	if err := s.openHL7(); err != nil {
		return err
	}
	s.admin, err = s.listenAdmin()
	return err
}

// Routes are the handlers that other parts of the node supply.
type Routes struct {
	// Socket answers every request on the admin socket.
	Socket http.Handler
	// Admin answers /admin/ on the HTTP port, and must check the caller itself.
	Admin http.Handler
	// API answers /api/ on the HTTP port, and must check the caller itself. It may be nil.
	API http.Handler
	// Monitor adds the routes that need no token to the HTTP port.
	Monitor func(*http.ServeMux)
}

// Handle installs the routes. Call it once, before Start. Admin and Monitor are not used if HTTP is off.
func (s *Servers) Handle(r Routes) {
	s.adminHTTP = &http.Server{Handler: s.cfg.Languages.Handler(r.Socket), ReadHeaderTimeout: httpHeaderTimeout, IdleTimeout: httpIdleTimeout, ConnContext: withPeer}
	if s.mux != nil {
		s.mux.Handle("/admin/", r.Admin)
		if r.API != nil {
			s.mux.Handle("/api/", r.API)
		}
		r.Monitor(s.mux)
	}
}

// AdminSocket returns the path of the admin socket of the node in dir.
func AdminSocket(dir string) string { return filepath.Join(dir, adminSocket) }

func (s *Servers) listenAdmin() (net.Listener, error) {
	l, err := s.cfg.Env.Listen("unix", AdminSocket(s.cfg.Dir))
	if err != nil {
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	return l, nil
}

// Start serves every port in the background until Shutdown. The DICOM ports close earlier, when ctx
// ends. A listener that fails sends its error to failed, if there is room.
func (s *Servers) Start(ctx context.Context, failed chan<- error) {
	report := func(name string, err error) {
		if err == nil || errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
			return
		}
		select {
		case failed <- fmt.Errorf("%s listener: %w", name, err):
		default:
		}
	}
	for _, l := range append(s.secured, s.dimse) {
		if l != nil {
			s.running.Go(func() { report("dimse", s.scp.Serve(ctx, l)) })
		}
	}
	s.startHL7(ctx, report)
	if s.http != nil {
		s.running.Go(func() { report("http", s.web.Serve(s.http)) })
	}
	if l := s.share.listener; l != nil {
		s.cfg.Env.Log.Info("port for links open", "address", address(l), "tls", s.share.cert != nil)
		s.running.Go(func() { report("share", s.share.server.Serve(l)) })
	}
	if s.mux != nil {
		s.cfg.Env.Log.Info("web console", "url", s.Addresses("").ConsoleURL)
	}
	if s.web3 != nil {
		s.running.Go(func() { report("http3", s.web3.serve()) })
	}
	s.running.Go(func() { report("admin", s.adminHTTP.Serve(s.admin)) })
}

// Shutdown gives running requests DrainTimeout to finish, and returns when every server has ended.
// The context of Start must have ended: it tells the DIMSE server to drain.
func (s *Servers) Shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), DrainTimeout)
	defer cancel()
	for _, server := range []*http.Server{s.web, s.share.server, s.adminHTTP} {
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
	s.running.Wait()
}

func (s *Servers) close() {
	for _, l := range append(s.secured, s.dimse, s.http, s.admin, s.hl7.plain, s.hl7.secured, s.share.listener) {
		if l != nil {
			l.Close()
		}
	}
	if s.web3 != nil {
		s.web3.close()
	}
}

// DIMSEAddress returns host:port of the plain DICOM port, or config.Off.
func (s *Servers) DIMSEAddress() string { return address(s.dimse) }

// TLSAddresses returns host:port of each DICOM TLS port, the strictest first.
func (s *Servers) TLSAddresses() (list []string) {
	for _, l := range s.secured {
		list = append(list, address(l))
	}
	return list
}

// ObsoleteAddress returns host:port of the DICOM port that accepts TLS 1.0 and 1.1, or config.Off.
func (s *Servers) ObsoleteAddress() string { return address(s.dated) }

// HTTPAddress returns host:port of the HTTP port, or config.Off.
func (s *Servers) HTTPAddress() string { return address(s.http) }

// ShareAddress returns host:port of the port for shared links, or config.Off.
func (s *Servers) ShareAddress() string { return address(s.share.listener) }

// AcceptsDIMSE reports whether any DICOM port is open.
func (s *Servers) AcceptsDIMSE() bool { return s.dimse != nil || len(s.secured) > 0 }

// SCP returns the DIMSE server. It exists without a DICOM port too, because it also sends.
func (s *Servers) SCP() *scp.Server { return s.scp }

// DICOMweb returns the DICOMweb server, or nil if HTTP is off.
func (s *Servers) DICOMweb() *dicomweb.Server { return s.dicomweb }

// Refusals returns the record of the callers that any port refused.
func (s *Servers) Refusals() *refusal.Log { return s.refusals }

// Codecs returns the frame codecs that both front ends use.
func (s *Servers) Codecs() pixel.Codecs { return s.codecs }

// DIMSECertificate returns the certificate of the DICOM TLS ports, or nil.
func (s *Servers) DIMSECertificate() *auth.KeyPair { return s.cfg.Certificate }

// HTTPCertificate returns the certificate of the HTTP port, or nil.
func (s *Servers) HTTPCertificate() *auth.KeyPair { return s.httpCert }

func address(l net.Listener) string {
	if l == nil {
		return config.Off
	}
	return l.Addr().String()
}
