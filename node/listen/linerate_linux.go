package listen

import (
	"net"

	"golang.org/x/sys/unix"
)

// deliveryRate returns the kernel's last measurement of the bytes a second that a connection has
// delivered, or 0. It is too low, and not too high, if the node had little to send.
func deliveryRate(conn *net.TCPConn) (rate int64) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // a closed connection has no rate
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			rate = int64(info.Delivery_rate)
		}
	})
	return rate
}
