package listen

import (
	"fmt"
	"math"
	"net"
	"strconv"
	"syscall"

	"osteon/dicomsvc/textfile"
)

// peerIDs returns the user of the peer's process, and the user who logged in to start it. login
// equals uid for a process without a login, such as a service.
func peerIDs(conn *net.UnixConn) (uid, login uint32, known bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, 0, false
	}
	var peer *syscall.Ucred
	if raw.Control(func(fd uintptr) {
		peer, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}) != nil || err != nil {
		return 0, 0, false
	}
	text, _ := textfile.ReadFile(fmt.Sprintf("/proc/%d/loginuid", peer.Pid), 16) // /proc may hide the process
	if id, err := strconv.ParseUint(string(text), 10, 32); err == nil && id != math.MaxUint32 {
		return peer.Uid, uint32(id), true
	}
	return peer.Uid, peer.Uid, true
}
