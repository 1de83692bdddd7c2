package listen

import (
	"context"
	"math"
	"net"
	"time"

	"github.com/quic-go/quic-go"

	"osteon/dicomsvc/dicomweb"
)

// withQUICRate is the ConnContext of HTTP/3. QUIC tells no rate, but only a wired local network has
// such a short round trip.
func withQUICRate(ctx context.Context, conn *quic.Conn) context.Context {
	return dicomweb.WithLineRate(ctx, func() int64 {
		if rtt := conn.ConnectionStats().MinRTT; rtt > 0 && rtt < time.Millisecond {
			return math.MaxInt64
		}
		return 0
	})
}

// withLineRate is the ConnContext of the HTTP ports. It leaves out a connection from loopback or from
// a balancer, because the slow part of the way may lie behind those.
func withLineRate(ctx context.Context, conn net.Conn) context.Context {
	for {
		switch c := conn.(type) {
		case *net.TCPConn:
			if peer, ok := c.RemoteAddr().(*net.TCPAddr); !ok || peer.IP.IsLoopback() {
				return ctx
			}
			return dicomweb.WithLineRate(ctx, func() int64 { return deliveryRate(c) })
		case *fromProxy:
			return ctx
		case *cappedConn:
			conn = c.Conn
		case interface{ NetConn() net.Conn }:
			conn = c.NetConn()
		default:
			return ctx
		}
	}
}
