//go:build !linux

package reach

import "net"

// forbidFragments does nothing on this system, so a ping may arrive in fragments.
func forbidFragments(*net.UDPConn) {}
