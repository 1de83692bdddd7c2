package link

import "syscall"

// ReceiveBuffer returns the bytes that the system keeps for packets of the link's socket until they are read, 0 when it does not say.
func (l *Link) ReceiveBuffer() (size int) {
	c, ok := l.cfg.Conn.(syscall.Conn)
	if !ok {
		return 0 // a test's network
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		if n, err := syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF); err == nil {
			size = n
		}
	})
	return size
}
