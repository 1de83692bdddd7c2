package main

import (
	"syscall"
)

// tiedTo gives a child a process group of its own, and the signal when the test process ends.
func tiedTo(signal syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: signal}
}
