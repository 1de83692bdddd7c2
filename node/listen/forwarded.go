package listen

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// fromHTTPProxy is a connection of a listed proxy that began without a PROXY header. Only such a
// connection may name callers in X-Forwarded-For. A balancer that sends the PROXY header passes
// the requests on unread, so there the field is the caller's own claim.
type fromHTTPProxy struct {
	net.Conn
	first   *bytes.Buffer // the bytes that were read in search of a PROXY header
	proxies networks
}

func (c *fromHTTPProxy) Read(p []byte) (int, error) {
	if c.first.Len() > 0 {
		return c.first.Read(p)
	}
	return c.Conn.Read(p)
}

type httpProxyKey struct{}

// withHTTPProxy marks the context of a connection from an HTTP proxy for withCaller.
func withHTTPProxy(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(*tls.Conn); ok {
		conn = c.NetConn()
	}
	if c, ok := conn.(*cappedConn); ok {
		conn = c.Conn
	}
	if c, ok := conn.(*fromHTTPProxy); ok {
		return context.WithValue(ctx, httpProxyKey{}, c.proxies)
	}
	return ctx
}

// withCaller gives the requests of an HTTP proxy their caller's address as RemoteAddr. Sessions,
// the audit log and the limits on guessing all read the address there.
func withCaller(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if proxies, ok := r.Context().Value(httpProxyKey{}).(networks); ok {
			if at := forwardedFor(r.Header.Values("X-Forwarded-For"), proxies); at.IsValid() {
				r = r.WithContext(r.Context())
				r.RemoteAddr = netip.AddrPortFrom(at, 0).String()
			}
		}
		next.ServeHTTP(w, r)
	})
}

// forwardedFor returns the rightmost address that is not a proxy's. Each proxy appends the address
// of its peer, so anything further left is the caller's own claim. An entry that is no address ends
// the search at the proxy that wrote it. The zero value stands for the nearest proxy.
func forwardedFor(fields []string, proxies networks) (caller netip.Addr) {
	for _, entry := range slices.Backward(strings.Split(strings.Join(fields, ","), ",")) {
		entry = strings.TrimSpace(entry)
		if host, _, err := net.SplitHostPort(entry); err == nil {
			entry = host
		}
		at, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(entry, "["), "]"))
		if err != nil {
			break
		}
		if caller = at.Unmap().WithZone(""); !proxies.contain(caller) {
			break
		}
	}
	return caller
}
