//go:build !linux

package main

import (
	"syscall"
)

// tiedTo gives a child a process group of its own. Only Linux signals a child when its parent ends.
func tiedTo(syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
