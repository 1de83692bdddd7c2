package gossip

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"io"
	"testing"

	"osteon/raft/link"
)

// Only what nodes of a ring send each other reaches memberlist (B26), at the limit and beyond it.
func TestB26GossipGuard(t *testing.T) {
	for _, c := range []struct {
		name  string
		bytes []byte
		ok    bool
	}{
		{"a ping", []byte{0, 0x80}, true},
		{"an answer", []byte{2, 0x80}, true},
		{"an error", []byte{13, 0x80}, true},
		{"states of as many nodes as are known", append([]byte{6}, stateHead(gossipMembersMax, 0)...), true},
		{"one more", append([]byte{6}, stateHead(gossipMembersMax+1, 0)...), false},
		{"a user state of a byte", append([]byte{6}, stateHead(1, 1)...), false},
		{"a cut head", append([]byte{6}, stateHead(1, 0)[:20]...), false},
		{"an alive message", []byte{4, 0x80}, false},
		{"a user message", []byte{8, 0x80}, false},
		{"compressed", compressedGossip(10, 0), false},
		{"encrypted", []byte{10, 0, 0, 0, 1}, false},
		{"labelled", []byte{244, 1, 'x'}, false},
	} {
		s := &gossipStream{Conn: link.NetConn(scriptedStream{Reader: bytes.NewReader(c.bytes)}, [16]byte{})}
		got, err := io.ReadAll(s)
		if (err == nil) != c.ok || c.ok && !bytes.Equal(got, c.bytes) {
			t.Errorf("%s: %d of %d bytes passed, %v", c.name, len(got), len(c.bytes), err)
		}
	}
	long := append(append([]byte{6}, stateHead(1, 0)...), make([]byte, gossipStreamBytes+1)...)
	s := &gossipStream{Conn: link.NetConn(scriptedStream{Reader: bytes.NewReader(long)}, [16]byte{})}
	if got, err := io.ReadAll(s); err != nil || len(got) != len(long)-1 {
		t.Errorf("%d of %d bytes passed, %v: want one less", len(got), len(long), err)
	}
	for _, c := range []struct {
		bytes []byte
		ok    bool
	}{
		{nil, false}, {[]byte{0}, true}, {[]byte{5, 1}, true}, {[]byte{11}, true}, {[]byte{6}, false}, {[]byte{8}, false}, {[]byte{9, 1}, false},
		{[]byte{10}, false}, {[]byte{13}, false}, {[]byte{244, 1, 'x', 0}, false}, {[]byte{12, 1, 2, 3, 4, 3, 0x80}, true},
		{[]byte{12, 1, 2, 3, 4, 9, 0x80}, false}, {[]byte{7, 2, 0, 1, 0, 1, 3, 4}, true}, {[]byte{7, 2, 0, 1, 0, 1, 3, 9}, false},
		{[]byte{7, 2, 0, 1, 0, 2, 3, 4}, false}, {[]byte{7, 1, 0, 4, 7, 1, 0, 0}, false}, {[]byte{7, 255}, false},
		{[]byte{12, 1, 2, 3, 4, 7, 1, 0, 1, 4}, true},
	} {
		if got := gossipPacketFits(c.bytes); got != c.ok {
			t.Errorf("datagram % x: taken %v", c.bytes, got)
		}
	}
}

// scriptedStream is a peer that says what it has to say at once.
type scriptedStream struct {
	link.Stream
	io.Reader
}

func (s scriptedStream) Read(p []byte) (int, error) { return s.Reader.Read(p) }

// stateHead is the head of an exchange of gossip states.
func stateHead(nodes, user uint32) []byte {
	b := append([]byte{0x83, 0xa5}, "Nodes"...)
	b = binary.BigEndian.AppendUint32(append(b, 0xce), nodes)
	b = append(append(b, 0xac), "UserStateLen"...)
	b = binary.BigEndian.AppendUint32(append(b, 0xce), user)
	return append(append(append(b, 0xa4), "Join"...), 0xc2)
}

// compressedGossip is a compressed message that begins with kind and becomes n bytes.
func compressedGossip(n int, kind byte) []byte {
	var packed bytes.Buffer
	w := lzw.NewWriter(&packed, lzw.LSB, 8)
	_, _ = w.Write([]byte{kind})
	_, _ = w.Write(make([]byte, n-1))
	_ = w.Close()
	b := append(append([]byte{9, 0x82, 0xa4}, "Algo"...), 0)
	b = append(append(b, 0xa3), "Buf"...)
	b = binary.BigEndian.AppendUint32(append(b, 0xc6), uint32(packed.Len()))
	return append(b, packed.Bytes()...)
}
