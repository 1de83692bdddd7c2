package bench

import "syscall"

// childAttr gives a child its own process group, and has the kernel stop it when this process dies.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
