package devring

import (
	"fmt"
	"syscall"
)

// devChildAttr puts a node in its own process group, so that Ctrl-C reaches only this process, which
// then stops the nodes in order. If this process dies, the kernel stops them.
func devChildAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}

// claimPort keeps other rings from choosing a port until this process ends, even while the port's
// node is down. The claim is an abstract socket (unix(7)), which leaves no file behind.
func claimPort(number int) (fd int, err error) {
	fd, err = syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return fd, err
	}
	if err = syscall.Bind(fd, &syscall.SockaddrUnix{Name: fmt.Sprintf("@osteon-port-%d", number)}); err != nil {
		syscall.Close(fd)
	}
	return fd, err
}
