package link

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// segmentControl asks the kernel to cut one write into packets of the given size.
func segmentControl(size int) []byte {
	b := make([]byte, unix.CmsgSpace(2))
	header := (*unix.Cmsghdr)(unsafe.Pointer(&b[0]))
	header.Level, header.Type = unix.IPPROTO_UDP, unix.UDP_SEGMENT
	header.SetLen(unix.CmsgLen(2))
	binary.NativeEndian.PutUint16(b[unix.CmsgLen(0):], uint16(size))
	return b
}

func TestRunsAreSplitIntoThePacketsThatWereSent(t *testing.T) {
	const room = 1452
	conn, senders := udp(t, 0), []*net.UDPConn{udp(t, 0), udp(t, 0)}
	for _, c := range append(senders, conn) {
		defer c.Close()
	}
	socket, ok := withOffload(conn).(*offloadSocket)
	if !ok {
		t.Fatal("the kernel has no UDP_GRO: this test needs Linux 5.0 or later")
	}
	must(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
	packets := make([]ipv4.Message, 8)
	for i := range packets {
		packets[i].Buffers = [][]byte{make([]byte, room)}
	}
	for i, tt := range []struct{ bytes, size int }{
		{1, 1200}, {1200, 1200}, {1201, 1200}, {17 * 1200, 1200}, {44*1452 + 7, 1452}, {64, 1}, {9000, 3000},
	} {
		sender, sent := senders[i%2], noise(uint64(i), tt.bytes)
		_, _, err := sender.WriteMsgUDP(nil, nil, conn.LocalAddr().(*net.UDPAddr)) // an empty packet is skipped
		must(t, err)
		_, _, err = sender.WriteMsgUDP(sent, segmentControl(tt.size), conn.LocalAddr().(*net.UDPAddr))
		must(t, err)
		for want := slices.Collect(slices.Chunk(sent, tt.size)); len(want) > 0; {
			n, err := socket.ReadBatch(packets, 0)
			if err != nil || n == 0 || n > len(want) {
				t.Fatalf("%+v: read %d of %d packets: %v", tt, n, len(want), err)
			}
			for _, p := range packets[:n] {
				if !bytes.Equal(p.Buffers[0][:p.N], want[0][:min(room, len(want[0]))]) || p.Addr.String() != sender.LocalAddr().String() {
					t.Fatalf("%+v: %d packets before the end, got %d bytes from %v", tt, len(want), p.N, p.Addr)
				}
				want = want[1:]
			}
		}
	}
}
