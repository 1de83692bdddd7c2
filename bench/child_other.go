//go:build !linux

package bench

import "syscall"

// childAttr gives a child its own process group. Only Linux can stop a child when its parent dies.
func childAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
