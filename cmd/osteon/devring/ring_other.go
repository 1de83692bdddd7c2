//go:build !linux

package devring

import "syscall"

// devChildAttr leaves a node in this process group. Only Linux can signal a child when its parent
// dies, so here the nodes rely on the terminal's Ctrl-C and hangup to reach them too.
func devChildAttr() *syscall.SysProcAttr { return nil }

// claimPort claims nothing, because only Linux has abstract sockets. Another ring can therefore take
// the port of a node that is down.
func claimPort(int) (fd int, err error) { return -1, nil }
