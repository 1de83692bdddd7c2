package devring

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
)

// heldPort is a port of loopback that nobody else gets before release, for TCP and UDP, and no other ring as long as this process runs.
type heldPort struct {
	number int
	tcp    net.Listener
	udp    net.PacketConn
	claim  int // file descriptor
}

// The ports that holdPort chooses from lie below those that Linux gives to outgoing connections (from 32768 on), so that none of them takes
// the port of a node that is down for a moment.
const (
	heldPortFirst = 10240
	heldPortCount = 22000
)

// holdPort holds a free port, chosen at random.
func holdPort() (*heldPort, error) {
	for range 1000 {
		if port, err := holdNumber(heldPortFirst + rand.IntN(heldPortCount)); err == nil {
			return port, nil
		}
	}
	return nil, errors.New("no port is free on loopback")
}

// holdNumber holds the given port, if it is free.
func holdNumber(number int) (*heldPort, error) {
	claim, err := claimPort(number) // first: to try a port takes it from its node for a moment
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", number))
	if err != nil {
		syscall.Close(claim)
		return nil, err
	}
	u, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: number})
	if err != nil {
		l.Close()
		syscall.Close(claim)
		return nil, err
	}
	return &heldPort{number, l, u, claim}, nil
}

// choosePort holds a port for a node's listener. The first node gets the preferred port if there
// is one and it is free.
func (r *devRing) choosePort(listener string) (*heldPort, error) {
	preferred := r.preferred[listener]
	if preferred == 0 || len(r.Nodes) > 0 {
		return holdPort()
	}
	if port, err := holdNumber(preferred); err == nil {
		return port, nil
	}
	port, err := holdPort()
	if err == nil {
		r.say("   The default %s port %d is in use, so the first node takes port %d.", listener, preferred, port.number)
	}
	return port, err
}

func (p *heldPort) release() {
	p.tcp.Close()
	p.udp.Close()
}

// release frees the last ports held for a node, which is about to take them: that of the link when it enrols, the others
// when it starts.
func (r *devRing) release(n *devNode, last int) {
	held := r.held[n.Dir]
	keep := max(0, len(held)-last)
	for _, port := range held[keep:] {
		port.release()
	}
	r.held[n.Dir] = held[:keep]
}

// FreePort returns a port that is free for TCP and UDP on loopback at this moment.
func FreePort() (int, error) {
	p, err := holdPort()
	if err != nil {
		return 0, err
	}
	p.release()
	return p.number, nil
}
