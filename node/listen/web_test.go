package listen

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// onlyConn is a listener with one connection.
type onlyConn struct{ conns chan net.Conn }

func (l onlyConn) Accept() (net.Conn, error) {
	conn, ok := <-l.conns
	if !ok {
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (l onlyConn) Close() error { return nil }

func (l onlyConn) Addr() net.Addr { return &net.TCPAddr{} }

// TestF48SlowHeadOfARequest: who sends the head of a request byte by byte is cut off after httpHeaderTimeout.
func TestF48SlowHeadOfARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := onlyConn{make(chan net.Conn, 1)}
		server := newHTTPServer(http.NotFoundHandler())
		ended := make(chan error, 1)
		go func() { ended <- server.Serve(l) }() // ends when the listener does
		client, conn := net.Pipe()
		l.conns <- conn
		go func() { _, _ = io.Copy(io.Discard, client) }() // ends with the connection
		began := time.Now()
		var err error
		for _, b := range []byte("GET / HTTP/1.1\r\nHost: a1\r\nX-Slow: " + strings.Repeat("x", 100)) {
			if _, err = client.Write([]byte{b}); err != nil {
				break
			}
			time.Sleep(time.Second)
		}
		if took := time.Since(began); err == nil || took > httpHeaderTimeout+time.Second {
			t.Errorf("cut off after %s: %v", took, err)
		}
		client.Close()
		close(l.conns)
		<-ended
		server.Close()
	})
}
