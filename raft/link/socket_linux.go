package link

import (
	"encoding/binary"
	"net"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

const (
	// offloadReads is how many runs of packets one system call can return.
	offloadReads = 8
	// offloadRunBytes holds the longest run that the kernel builds, which is one IP packet.
	offloadRunBytes = 64 << 10
	// offloadControlBytes holds the control messages of a run: its packet size, ECN and addresses.
	offloadControlBytes = 128
)

// offloadSocket is a UDP socket with generic receive offload (GRO), which quic-go lacks. The kernel
// delivers a run of packets from one sender as one buffer, and ReadBatch splits the run. Only the
// receive loop of quic-go reads from the socket.
type offloadSocket struct {
	*net.UDPConn
	kernel interface {
		ReadBatch([]ipv4.Message, int) (int, error)
	}
	buffers []ipv4.Message
	waiting []ipv4.Message // runs that were received and not yet begun

	run         *ipv4.Message // the run that is being split
	rest        []byte        // its remaining packets
	packetBytes int           // the size of each of them; the last one may be shorter
}

// withOffload returns conn with receive offload, or conn itself if it is not a real UDP socket or
// the kernel has no such offload.
func withOffload(conn net.PacketConn) net.PacketConn {
	udp, ok := conn.(*net.UDPConn)
	if !ok {
		return conn
	}
	raw, err := udp.SyscallConn()
	if err != nil {
		return conn
	}
	var refused error
	err = raw.Control(func(fd uintptr) { refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_UDP, unix.UDP_GRO, 1) })
	if err != nil || refused != nil {
		return conn
	}
	s := &offloadSocket{UDPConn: udp, kernel: ipv4.NewPacketConn(udp), buffers: make([]ipv4.Message, offloadReads)}
	for i := range s.buffers {
		s.buffers[i].Buffers = [][]byte{make([]byte, offloadRunBytes)}
		s.buffers[i].OOB = make([]byte, offloadControlBytes)
	}
	return s
}

// ReadBatch puts one packet into the first buffer of each message, and returns how many it filled.
// It waits only if no packet is left from the last system call. Like the kernel, it truncates a
// packet that is longer than its buffer.
func (s *offloadSocket) ReadBatch(packets []ipv4.Message, flags int) (int, error) {
	filled := 0
	for filled < len(packets) {
		switch {
		case len(s.rest) > 0:
			size := min(s.packetBytes, len(s.rest))
			p := &packets[filled]
			p.N = copy(p.Buffers[0], s.rest[:size])
			p.NN = copy(p.OOB, s.run.OOB[:s.run.NN])
			p.Addr = s.run.Addr
			s.rest = s.rest[size:]
			filled++
		case len(s.waiting) > 0:
			s.run, s.waiting = &s.waiting[0], s.waiting[1:]
			s.rest = s.run.Buffers[0][:s.run.N]
			s.packetBytes = runPacketBytes(s.run)
		case filled > 0:
			return filled, nil
		default:
			n, err := s.kernel.ReadBatch(s.buffers, flags)
			if err != nil {
				return 0, err
			}
			s.waiting = s.buffers[:n]
		}
	}
	return filled, nil
}

// runPacketBytes returns the size of the packets in a run. A lone packet has no control message
// that gives its size.
func runPacketBytes(run *ipv4.Message) int {
	for control := run.OOB[:run.NN]; len(control) >= unix.SizeofCmsghdr; {
		header, body, rest, err := unix.ParseOneSocketControlMessage(control)
		if err != nil {
			break
		}
		if header.Level == unix.IPPROTO_UDP && header.Type == unix.UDP_GRO && len(body) >= 4 {
			if size := int(binary.NativeEndian.Uint32(body)); size > 0 {
				return size
			}
		}
		control = rest
	}
	return run.N
}
