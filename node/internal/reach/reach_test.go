package reach

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// narrowServer answers as a QUIC server does, behind a path that drops packets above mtu. The path
// also loses the first packet of each size.
func narrowServer(t *testing.T, mtu int) (address string) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	go func() {
		for p, seen := make([]byte, 2000), map[int]int{}; ; {
			n, from, err := conn.ReadFrom(p)
			if err != nil {
				return
			}
			if seen[n]++; seen[n] > 1 && n+headersV4 <= mtu {
				conn.WriteTo(slices.Concat([]byte{0x80, 0, 0, 0, 0}, p[14:23], p[5:14]), from)
			}
		}
	}()
	return conn.LocalAddr().String()
}

func TestProbeNamesTheBlockedProtocolAndThePacketSize(t *testing.T) {
	var probes sync.WaitGroup
	for _, tt := range []struct {
		mtu  int
		tcp  error
		want string
	}{
		{1500, nil, ""},
		{1280, nil, ""},
		{0, nil, "UDP port N of 127.0.0.1 is blocked"},
		{1500, os.ErrDeadlineExceeded, "TCP port N of 127.0.0.1 is blocked"},
		{0, syscall.ECONNREFUSED, "probably stopped"},
		{0, os.ErrDeadlineExceeded, "neither UDP nor TCP port N"},
	} {
		address := narrowServer(t, tt.mtu)
		network := Net{
			ListenPacket: func(string) (net.PacketConn, error) { return net.ListenPacket("udp", "127.0.0.1:0") },
			Dial: func(context.Context, string, string) (net.Conn, error) {
				conn, _ := net.Pipe()
				return conn, tt.tcp
			},
		}
		probes.Go(func() {
			r := network.Probe(t.Context(), address)
			found, remedy := r.Fault()
			if !strings.Contains(strings.ReplaceAll(found, r.port, "N"), tt.want) || (remedy == "") != (tt.want == "") {
				t.Errorf("%+v: got %q and %q", tt, found, remedy)
			}
			if r.PacketBytes != tt.mtu || r.DropsLarger != (tt.mtu == 1280) {
				t.Errorf("%+v: got %+v", tt, r)
			}
		})
	}
	probes.Wait()
}

func FuzzAnsweredSize(f *testing.F) {
	f.Add([]byte("\x80\x00\x00\x00\x00\x08\x00\x00\x00\x00\x00\x00\x05\x00"))
	f.Fuzz(func(t *testing.T, p []byte) {
		if size := answeredSize(p); size != 0 && (size < pingBytesMin || size > 1500) {
			t.Errorf("%x answers a ping of %d bytes", p, size)
		}
	})
}
