package listen

import (
	"context"
	"net"

	"osteon/dicomsvc/dicomweb"
)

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
		case *watchedConn:
			conn = c.Conn
		case interface{ NetConn() net.Conn }:
			conn = c.NetConn()
		default:
			return ctx
		}
	}
}
