package config

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/codec"
	"osteon/raft/ring"
)

// Env are the seams that a node is given. The zero value is filled by the real ones.
type Env struct {
	FS   vfs.FS
	Rand io.Reader
	Now  func() time.Time
	Log  *slog.Logger
	// ListenPacket opens the link's socket at host:port; an empty address is any port, for one outgoing exchange.
	ListenPacket func(address string) (net.PacketConn, error)
	// Listen opens the front doors: tcp at host:port, and unix at the path of the admin socket.
	Listen func(network, address string) (net.Listener, error)
	// Dial connects to C-MOVE destinations.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Proxy chooses the HTTP proxy if Config.UseHTTPProxy is set. By default, the real network
	// follows HTTPS_PROXY, HTTP_PROXY and NO_PROXY, and a replaced Dial has no proxy.
	Proxy func(*http.Request) (*url.URL, error)
	// Raft changes sizes and timings of Raft before it is opened; nil leaves the standard ones.
	Raft func(*ring.Config)
	// Decoder returns the program's built-in JPEG 2000 decoder, or nil if the build lacks it. A node
	// without this function relies on osteon-codec.
	Decoder func(codec.Config) codec.Decoder
	// Notify, if set, receives the node's state in one line for a supervisor. The first call means
	// that the node answers at its ports, although it may be sealed or lack a quorum.
	Notify func(state string)
}

// Filled returns e with the real implementation in every seam that is not set.
func (e Env) Filled() Env {
	if e.FS == nil {
		e.FS = vfs.Default
	}
	if e.Rand == nil {
		e.Rand = rand.Reader
	}
	if e.Now == nil {
		e.Now = time.Now
	}
	if e.Log == nil {
		e.Log = slog.New(slog.DiscardHandler)
	}
	if e.ListenPacket == nil {
		e.ListenPacket = listenUDP
	}
	if e.Listen == nil {
		e.Listen = listen
	}
	if e.Proxy == nil && e.Dial == nil {
		e.Proxy = http.ProxyFromEnvironment
	}
	if e.Dial == nil {
		e.Dial = (&net.Dialer{}).DialContext
	}
	return e
}

// listenUDP opens a real socket, bare, so that the link can use segmentation offload.
func listenUDP(address string) (net.PacketConn, error) {
	if address == "" {
		return net.ListenUDP("udp", nil)
	}
	resolved, err := net.ResolveUDPAddr("udp", address)
	if err != nil {
		return nil, err
	}
	return net.ListenUDP("udp", resolved)
}

// listen opens a real listener. A unix socket that a dead process left is replaced, and only this user may speak to
// the new one.
func listen(network, address string) (net.Listener, error) {
	if network != "unix" {
		return net.Listen(network, address)
	}
	return listenUnix(address)
}

func listenUnix(path string) (net.Listener, error) {
	if most := len(syscall.RawSockaddrUnix{}.Path) - 1; len(path) > most {
		return nil, fmt.Errorf("%s: a socket's path may have at most %d bytes: use a shorter path for the node's directory, or a symbolic link to it", path, most)
	}
	if conn, err := net.DialTimeout("unix", path, time.Second); err == nil {
		conn.Close()
		return nil, fmt.Errorf("%s: another process serves this directory", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
