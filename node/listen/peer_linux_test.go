package listen

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestPeerIsTheUserOfTheProcess(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if p, known := PeerOf(withPeer(t.Context(), conn)); !known || p.User != userName(uint32(os.Geteuid())) || p.Login == p.User {
		t.Errorf("the peer is %+v, known %t", p, known)
	}
	pipe, _ := net.Pipe()
	if p, known := PeerOf(withPeer(t.Context(), pipe)); known {
		t.Errorf("the peer of a pipe is %+v", p)
	}
	if name := userName(4000000001); name != "4000000001" {
		t.Errorf("a user without a name is %q", name)
	}
}
