package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"osteon/node/auth"
)

// web3 serves HTTP/3 at the UDP port with the number of the HTTP listener's TCP port. Its connections count against the same limits.
type web3 struct {
	server    *http3.Server
	transport *quic.Transport
	listener  cappedQUIC
	requests  atomic.Int64 // under way
}

const (
	// http3StreamsMax bounds the requests under way of one connection.
	http3StreamsMax = 100
	// http3HandshakeTimeout bounds a handshake's silence.
	http3HandshakeTimeout = 5 * time.Second
	// http3Overload is H3_EXCESSIVE_LOAD (RFC 9114 §8.1).
	http3Overload = quic.ApplicationErrorCode(http3.ErrCodeExcessiveLoad)
	// http3DrainLook is how often a server that ends looks whether requests are under way.
	http3DrainLook = 20 * time.Millisecond
)

// openHTTP3 opens the socket beside a TCP listener that speaks TLS.
func (s *Servers) openHTTP3(beside net.Addr, c *capped, handler http.Handler, certificate *auth.KeyPair) (*web3, error) {
	conn, err := s.cfg.Env.ListenPacket(beside.String())
	if err != nil {
		return nil, err
	}
	w := new(web3)
	w.server = &http3.Server{ConnContext: withQUICRate, Handler: w.counted(handler), MaxHeaderBytes: httpHeaderBytesMax, IdleTimeout: httpIdleTimeout}
	if tcp, ok := beside.(*net.TCPAddr); ok {
		w.server.Port = tcp.Port
	}
	// A caller has to show that he is at his address once half of the places are taken, of all or of that address; before, that
	// would cost everybody a round trip.
	w.transport = &quic.Transport{Conn: conn, VerifySourceAddress: c.crowded}
	l, err := w.transport.ListenEarly(
		http3.ConfigureTLSConfig(&tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: certificate.GetCertificate, Time: s.cfg.Env.Now}),
		&quic.Config{MaxIncomingStreams: http3StreamsMax, MaxIdleTimeout: httpIdleTimeout, HandshakeIdleTimeout: http3HandshakeTimeout})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("HTTP/3: %w", err), w.transport.Close(), conn.Close())
	}
	w.listener = cappedQUIC{l, c}
	return w, nil
}

func (w *web3) counted(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w.requests.Add(1)
		defer w.requests.Add(-1)
		next.ServeHTTP(rw, r)
		if r.Method == http.MethodHead { // else the server claims a length: that of the body which was not written
			http.NewResponseController(rw).Flush() // fails when the client is gone
		}
	})
}

// announced tells clients of HTTP/1.1 and HTTP/2 that there is HTTP/3 (Alt-Svc, RFC 7838).
func (w *web3) announced(next http.Handler) http.Handler {
	header := fmt.Sprintf(`h3=":%d"; ma=86400`, w.server.Port)
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("Alt-Svc", header)
		next.ServeHTTP(rw, r)
	})
}

// serve takes connections until shutdown.
func (w *web3) serve() error { return w.server.ServeListener(w.listener) }

// shutdown lets requests under way finish until ctx ends, and closes the socket.
func (w *web3) shutdown(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // ends with this call
		look := time.NewTicker(http3DrainLook)
		defer look.Stop()
		for ctx.Err() == nil {
			<-look.C
			if w.requests.Load() == 0 {
				cancel() // clients that idle are not waited for
			}
		}
	}()
	if err := w.server.Shutdown(ctx); err != nil && !errors.Is(err, context.Canceled) {
		return errors.Join(err, w.close())
	}
	return w.close()
}

func (w *web3) close() error {
	return errors.Join(w.server.Close(), w.listener.Close(), w.transport.Close(), w.transport.Conn.Close())
}

// cappedQUIC is a QUIC listener whose connections take the places of a capped one.
type cappedQUIC struct {
	*quic.EarlyListener
	capped *capped
}

// Accept waits for a connection for which there is a place.
func (l cappedQUIC) Accept(ctx context.Context) (*quic.Conn, error) {
	for {
		conn, err := l.EarlyListener.Accept(ctx)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
		why := l.capped.enter(host)
		if why == "" {
			context.AfterFunc(conn.Context(), func() { l.capped.leave(host) })
			return conn, nil
		}
		l.capped.refused(host, why)
		conn.CloseWithError(http3Overload, why)
	}
}
