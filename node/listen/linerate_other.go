//go:build !linux

package listen

import "net"

// deliveryRate is known on Linux only.
func deliveryRate(*net.TCPConn) int64 { return 0 }
