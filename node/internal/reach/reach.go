// Package reach tests the link port of another node with UDP and with TCP, and says in plain words
// which protocol is blocked. Its door is [Net.Probe]. A probe needs no certificate, and nodes of
// every release answer it.
package reach

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"
)

const (
	// probeTimeout bounds the test of each protocol. It outlasts one lost SYN.
	probeTimeout = 2 * time.Second
	// lookupTimeout outlasts one name server that is down.
	lookupTimeout = 8 * time.Second
)

// Net is the network, as config.Env has it.
type Net struct {
	ListenPacket func(address string) (net.PacketConn, error)
	Dial         func(ctx context.Context, network, address string) (net.Conn, error)
}

// A Result says which protocols reach a port.
type Result struct {
	// Tested is false if the probe could not run, as on a simulated network.
	Tested   bool
	UDP, TCP bool
	// Simulated is set if the network has no real sockets.
	Simulated bool
	// PacketBytes is the largest tested IP packet that arrived.
	PacketBytes int
	// DropsLarger is set if larger packets were lost, and no router said so.
	DropsLarger bool

	host, port string
	lookupErr  error
	tcpErr     error
}

// Probe tests the port at address, which is host:port.
func (n Net) Probe(ctx context.Context, address string) (r Result) {
	conn, err := n.ListenPacket("")
	if err != nil {
		return r
	}
	defer conn.Close()
	socket, ok := conn.(*net.UDPConn)
	r.Simulated = !ok
	if r.host, r.port, err = net.SplitHostPort(address); err != nil || !ok {
		return r
	}
	var targets []*net.UDPAddr
	if targets, r.lookupErr = resolve(ctx, r.host, r.port); r.lookupErr == nil {
		var tcp sync.WaitGroup
		tcp.Go(func() { r.tcpErr = n.connect(ctx, address) }) // ends within probeTimeout
		forbidFragments(socket)
		for _, to := range targets {
			if r.PacketBytes, r.DropsLarger = measure(ctx, socket, to); r.PacketBytes > 0 {
				break
			}
		}
		tcp.Wait()
		r.UDP, r.TCP = r.PacketBytes > 0, r.tcpErr == nil
	}
	r.Tested = ctx.Err() == nil
	return r
}

// ProbeAll tests several ports at once, and returns the results in the same order.
func (n Net) ProbeAll(ctx context.Context, addresses []string) []Result {
	results := make([]Result, len(addresses))
	var probing sync.WaitGroup
	for i, address := range addresses {
		probing.Go(func() { results[i] = n.Probe(ctx, address) }) // each step has a timeout
	}
	probing.Wait()
	return results
}

// Endpoints returns what address, which is host:port, stands for.
func Endpoints(ctx context.Context, address string) (all []netip.AddrPort) {
	if literal, err := netip.ParseAddrPort(address); err == nil {
		return []netip.AddrPort{literal}
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil
	}
	targets, _ := resolve(ctx, host, port) // an unknown name stands for nothing
	for _, t := range targets {
		all = append(all, netip.AddrPortFrom(t.AddrPort().Addr().Unmap(), t.AddrPort().Port()))
	}
	return all
}

// resolve returns the host's first IPv4 address and its first IPv6 address, in that order.
func resolve(ctx context.Context, host, port string) (targets []*net.UDPAddr, err error) {
	number, err := net.DefaultResolver.LookupPort(ctx, "udp", port)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	all, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	for _, wantV4 := range []bool{true, false} {
		for _, a := range all {
			if (a.IP.To4() != nil) == wantV4 {
				targets = append(targets, &net.UDPAddr{IP: a.IP, Zone: a.Zone, Port: number})
				break
			}
		}
	}
	return targets, err
}

func (n Net) connect(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := n.Dial(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return err
}

// Fault names the blocked protocol and the next step. Both are empty if no protocol is blocked.
func (r Result) Fault() (found, remedy string) {
	port := fmt.Sprintf("port %s of %s", r.port, r.host)
	allow := func(protocol string) string {
		return fmt.Sprintf(" %s port %s between the nodes in both directions, in every firewall on the path.", protocol, r.port)
	}
	switch {
	case !r.Tested, r.UDP && r.TCP:
		return "", ""
	case r.lookupErr != nil:
		return fmt.Sprintf("the address of %s cannot be looked up: %v", r.host, r.lookupErr),
			"Add the name to DNS or /etc/hosts, or correct link.advertise on that node."
	case r.TCP:
		return "UDP " + port + " is blocked, while TCP is open", "Allow" + allow("UDP")
	case r.UDP:
		return "TCP " + port + " is blocked, while UDP is open", "Allow" + allow("TCP")
	case errors.Is(r.tcpErr, syscall.ECONNREFUSED):
		return "UDP " + port + " is silent and TCP is refused, so the node is probably stopped",
			"Start that node. If it is running, check its link.listen, and allow" + allow("UDP and TCP")
	}
	return "neither UDP nor TCP " + port + " answers",
		"Start that node's machine, and check the network. If the node is running, allow" + allow("UDP and TCP")
}
