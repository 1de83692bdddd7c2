package link

import (
	"context"
	"net"

	"golang.org/x/sys/unix"

	"osteon/erasure/place"
)

// PathMTU returns how large a packet to a node may be as far as the system knows, from the route and from what routers on the way have refused;
// 0 when it does not say. Nothing is sent.
func (l *Link) PathMTU(ctx context.Context, node place.NodeID) (mtu int) {
	to, err := l.resolve(ctx, node)
	if err != nil || l.ReceiveBuffer() == 0 { // a test's network
		return 0
	}
	c, err := net.DialUDP("udp", nil, to) // only a connected socket has a path
	if err != nil {
		return 0
	}
	defer c.Close()
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	level, option := unix.IPPROTO_IP, unix.IP_MTU
	if to.IP.To4() == nil {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_MTU
	}
	_ = raw.Control(func(fd uintptr) {
		if n, err := unix.GetsockoptInt(int(fd), level, option); err == nil {
			mtu = n
		}
	})
	return mtu
}
