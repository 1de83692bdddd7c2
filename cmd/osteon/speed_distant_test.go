//go:build full && long && linux

package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkDistantSites stores real CT slices over one association, with 25 ms between three sites.
// It compares that with bare TCP exchanges of as many bytes on the same path.
func BenchmarkDistantSites(b *testing.B) {
	const count = 3 * speedStudy
	f, source := startFleet(b, seats(3, 1)), realSlices(b)
	hosts := f.hosts(f.nodes...)
	delayPackets(b, hosts, 25*time.Millisecond/2)
	source.send(b, f.nodes[0], 1, count) // lets TCP learn the path
	before := bytesAcked(b, hosts[0])
	stores := source.send(b, f.nodes[0], 2, count)
	size := (bytesAcked(b, hosts[0]) - before) / count
	bare := bareExchanges(b, hosts[0], hosts[1], size, count)
	b.ReportMetric(float64(size), "bytes/copy")
	b.ReportMetric(stores.Seconds()*1000/count, "ms/store")
	b.ReportMetric(bare.Seconds()*1000/count, "ms/exchange")
	b.ReportMetric(bare.Seconds()/stores.Seconds(), "share")
}

// bytesAcked returns how many bytes a host has delivered on its open TCP connections to other hosts.
func bytesAcked(b *testing.B, h *host) (total int) {
	for field := range strings.FieldsSeq(h.must(b, "", "ss", "-tin", "dst", "10.77.0.0/24")) {
		if text, ok := strings.CutPrefix(field, "bytes_acked:"); ok {
			n, err := strconv.Atoi(text)
			if err != nil {
				b.Fatal(err)
			}
			total += n
		}
	}
	return total
}

// bareExchanges times count requests of size bytes, each answered by one byte. As many
// requests go before them.
func bareExchanges(b *testing.B, from, to *host, size, count int) time.Duration {
	var l net.Listener
	if err := to.within(func() (err error) {
		l, err = net.Listen("tcp", to.address+":0")
		return err
	}); err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	go func() { // ends with the connection
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		for request := make([]byte, size); err == nil; {
			if _, err = io.ReadFull(conn, request); err == nil {
				_, err = conn.Write(request[:1])
			}
		}
	}()
	conn, err := from.dial(b.Context(), "tcp", l.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	var began time.Time
	request := make([]byte, size)
	for i := range 2 * count {
		if i == count {
			began = time.Now()
		}
		if _, err = conn.Write(request); err == nil {
			_, err = conn.Read(request[:1])
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	return time.Since(began)
}

// delayPackets routes the hosts to each other through TUN devices, and delays each IP packet.
// Unlike a relay of connections, this shows the delay to TCP's congestion control.
func delayPackets(b *testing.B, hosts []*host, delay time.Duration) {
	devices := map[string]*os.File{}
	for _, h := range hosts {
		if err := h.within(func() (err error) {
			devices[h.address], err = openTUN("far0", unix.IFF_TUN)
			return err
		}); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { devices[h.address].Close() })
		h.must(b, fmt.Sprintf("link set far0 up txqueuelen 10000\nroute add 10.77.0.0/25 dev far0 src %s\n", h.address), "ip", "-batch", "-")
	}
	route := func(packet []byte) *os.File { return devices[net.IP(packet[16:20]).String()] }
	for _, from := range devices {
		go carry(from, delay, route) // until the device is closed
	}
}

// openTUN makes a device of the kind IFF_TUN or IFF_TAP.
func openTUN(name string, kind uint16) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request.SetUint16(kind | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("make a TUN device: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}
