//go:build !linux

package listen

import "net"

// peerIDs knows the peer on Linux only.
func peerIDs(*net.UnixConn) (uid, login uint32, known bool) { return 0, 0, false }
