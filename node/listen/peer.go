package listen

import (
	"context"
	"net"
	"os/user"
	"strconv"
)

// A Peer is the process at the other end of the admin socket, as the kernel names it.
type Peer struct {
	// User is the operating-system user of the process. It is a number if the user has no name.
	User string
	// Login is the user who logged in and then became User, as with sudo. It is empty if that user
	// is the same or is not known.
	Login string
}

type peerKey struct{}

// PeerOf returns who sent a request to the admin socket. ctx is the request's context. known is
// false where the system does not tell.
func PeerOf(ctx context.Context) (p Peer, known bool) {
	p, known = ctx.Value(peerKey{}).(Peer)
	return p, known
}

// withPeer is the ConnContext of the admin socket.
func withPeer(ctx context.Context, conn net.Conn) context.Context {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return ctx
	}
	uid, login, known := peerIDs(socket)
	if !known {
		return ctx
	}
	p := Peer{User: userName(uid)}
	if login != uid {
		p.Login = userName(login)
	}
	return context.WithValue(ctx, peerKey{}, p)
}

func userName(uid uint32) string {
	number := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(number); err == nil {
		return u.Username
	}
	return number
}
