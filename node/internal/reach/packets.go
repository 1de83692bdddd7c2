package reach

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"time"
)

// A ping is a QUIC packet of a reserved version (RFC 9000 §15), padded to the size under test. A
// QUIC server answers with a Version Negotiation packet, which echoes the connection IDs (§17.2.1).
// The ping's source connection ID holds the size:
//
//	ping    0xc0 | version u32 | 8 | 8 zero bytes | 8 | size u64 | padding
//	answer  0x80 | 0 u32       | 8 | size u64     | ...
const (
	reservedVersion = 0x1a2a3a4a
	idBytes         = 8
	// pingBytesMin is the smallest UDP payload that a QUIC server answers.
	pingBytesMin = 1200
	// The IP and UDP headers together.
	headersV4, headersV6 = 28, 48

	// rounds is how often a size is tried before it counts as lost.
	rounds = 5
	// pingGap spaces the pings, because a server queues only a few answers.
	pingGap = 3 * time.Millisecond
)

// packetSizes are the MTUs of Ethernet and of common tunnels, the largest first.
var packetSizes = []int{1500, 1492, 1480, 1450, 1420, 1400, 1380, 1350, 1300, 1280}

func ping(size, headers int) []byte {
	p := make([]byte, size-headers)
	p[0], p[5], p[6+idBytes] = 0xc0, idBytes, idBytes
	binary.BigEndian.PutUint32(p[1:], reservedVersion)
	binary.BigEndian.PutUint64(p[7+idBytes:], uint64(size))
	return p
}

// answeredSize returns the size of the ping that a packet answers, or 0.
func answeredSize(p []byte) int {
	if len(p) < 6+idBytes || p[0]&0x80 == 0 || binary.BigEndian.Uint32(p[1:]) != 0 || p[5] != idBytes {
		return 0
	}
	if size := binary.BigEndian.Uint64(p[6:]); size > pingBytesMin && size <= uint64(packetSizes[0]) {
		return int(size)
	}
	return 0
}

// measure returns the largest IP packet that reaches a QUIC server, or 0 if none does.
func measure(ctx context.Context, conn net.PacketConn, to *net.UDPAddr) (largest int, dropsLarger bool) {
	headers := headersV6
	if to.IP.To4() != nil {
		headers = headersV4
	}
	answers, stop := readAnswers(conn)
	defer stop()
	sent := 0 // the largest ping of this round that the system took; it refuses those above a known MTU
	wait := func(d time.Duration) {
		for end := time.After(d); largest < sent; {
			select {
			case size := <-answers:
				largest = max(largest, size)
			case <-end:
				return
			case <-ctx.Done():
				return
			}
		}
	}
	sizes := append(slices.Clone(packetSizes), pingBytesMin+headers)
	for range rounds {
		sent = 0
		for _, size := range sizes {
			if size <= largest || ctx.Err() != nil {
				break
			}
			if _, err := conn.WriteTo(ping(size, headers), to); err == nil {
				sent = max(sent, size)
				wait(pingGap)
			}
		}
		wait(probeTimeout / rounds)
	}
	return largest, largest > 0 && sent > largest
}

// readAnswers delivers the sizes of answered pings until stop is called.
func readAnswers(conn net.PacketConn) (sizes <-chan int, stop func()) {
	answers := make(chan int, rounds*(len(packetSizes)+1))
	var reading sync.WaitGroup
	reading.Go(func() { // ends at the deadline that stop sets
		for packet := make([]byte, packetSizes[0]); ; {
			n, _, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			select {
			case answers <- answeredSize(packet[:n]):
			default: // more answers than pings
			}
		}
	})
	return answers, func() {
		_ = conn.SetReadDeadline(time.Unix(1, 0)) // this fails only on a closed socket
		reading.Wait()
		_ = conn.SetReadDeadline(time.Time{})
	}
}
