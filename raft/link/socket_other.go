//go:build !linux

package link

import "net"

// withOffload returns conn: only Linux has receive offload for UDP.
func withOffload(conn net.PacketConn) net.PacketConn { return conn }
