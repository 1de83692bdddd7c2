//go:build full

package main

import (
	"bytes"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
)

// valve is a relay that holds back what goes towards one side, behind so many bytes, until it is cut: what it holds is lost then, as what lies in a
// machine's buffers is lost with the machine.
type valve struct {
	listener net.Listener
	to       string
	passes   int64
	held     chan struct{} // closed when it holds something back
	end      chan struct{} // closed by cut
	once     sync.Once
	serving  sync.WaitGroup
}

// startValve relays to an address. outward holds back what callers send, else what they are sent.
func startValve(t *testing.T, to string, outward bool, passes int64) *valve {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	v := &valve{listener: l, to: to, passes: passes, held: make(chan struct{}), end: make(chan struct{})}
	v.serving.Add(1)
	go func() { // ends when the listener is closed
		defer v.serving.Done()
		for {
			caller, err := l.Accept()
			if err != nil {
				return
			}
			v.serving.Add(1)
			go func() { // ends with either connection, or when the valve is cut
				defer v.serving.Done()
				v.relay(caller, outward)
			}()
		}
	}()
	t.Cleanup(func() {
		l.Close()
		v.cut()
		v.serving.Wait()
	})
	return v
}

func (v *valve) address() string { return v.listener.Addr().String() }

func (v *valve) cut() { v.once.Do(func() { close(v.end) }) }

func (v *valve) relay(caller net.Conn, outward bool) {
	defer caller.Close()
	called, err := net.Dial("tcp", v.to)
	if err != nil {
		return
	}
	defer called.Close()
	slow, quick := [2]net.Conn{called, caller}, [2]net.Conn{caller, called} // to, from
	if !outward {
		slow, quick = [2]net.Conn{caller, called}, [2]net.Conn{called, caller}
	}
	done := make(chan struct{})
	go func() { // ends with either connection
		defer close(done)
		_, _ = io.Copy(quick[0], quick[1])
		quick[0].Close()
	}()
	if _, err := io.CopyN(slow[0], slow[1], v.passes); err == nil {
		select {
		case <-v.held:
		default:
			close(v.held)
		}
		<-v.end
	}
	slow[0].Close()
	slow[1].Close()
	<-done
}

// through returns the node as a client sees it whose operation stops half-way, at a valve: on its way in, on its way out, or for C-MOVE on its way to a
// third party, whose title is returned too.
func (c *foreignCall) through(t *testing.T, n *testNode, peer *orthanc) (seen *testNode, destination string, v *valve) {
	t.Helper()
	const passes = 32 << 10
	seen = new(*n)
	switch c.service {
	case "C-STORE":
		v = startValve(t, n.DIMSE, true, passes)
		seen.DIMSE = v.address()
	case "C-FIND", "C-GET":
		v = startValve(t, n.DIMSE, false, passes)
		seen.DIMSE = v.address()
	case "C-MOVE":
		v = startValve(t, peer.address, true, passes)
		destination = "SLOW-" + strings.ToUpper(c.client)
		must(t, nil, "ae", "add", destination, "--address", v.address(), "--dir", n.Dir)
	case "STOW-RS":
		v = startValve(t, n.HTTP, true, passes)
		seen.HTTP = v.address()
	case "QIDO-RS", "WADO-RS":
		v = startValve(t, n.HTTP, false, passes)
		seen.HTTP = v.address()
	}
	return seen, destination, v
}

// killed ends a node with kill -9 in the middle of everything that clients ask of it, all at once. Each hears that it failed; what was acknowledged is
// read at another node, and there each succeeds.
func (f *foreign) killed(peer *orthanc) {
	t := f.t
	peer.clear()
	m := newKillMaterial(f)
	calls := m.calls(peer)
	type ended struct {
		got []string
		err error
	}
	results := make([]chan ended, len(calls))
	start := func(i int, n *testNode, destination string) {
		go func() { // ends with its client, which has a time limit
			got, err := calls[i].run(n, destination)
			slices.Sort(got)
			results[i] <- ended{got, err}
		}()
	}
	victim := f.next()
	valves := make([]*valve, len(calls))
	for i := range calls {
		seen, destination, v := calls[i].through(t, victim, peer)
		results[i], valves[i] = make(chan ended, 1), v
		start(i, seen, destination)
	}
	for i, v := range valves {
		select {
		case <-v.held:
		case r := <-results[i]: // too soon, which is judged below
			results[i] <- r
		}
	}
	f.kill(victim)
	for _, v := range valves {
		v.cut()
	}
	whole := f.nodes
	f.nodes = slices.DeleteFunc(slices.Clone(whole), func(n *testNode) bool { return n == victim })
	for i, c := range calls {
		r := <-results[i]
		if r.err == nil {
			t.Errorf("%s took for whole what it got from a node that was killed: %v", c, r.got)
		}
		if c.service != "C-STORE" || c.want == nil {
			continue
		}
		if len(r.got) != 1 { // the second was under way
			t.Errorf("%s: %d instances were acknowledged, want 1", c, len(r.got))
		}
		for _, path := range r.got {
			f.eventually("what was acknowledged to "+c.client+" is read", func() bool { // the other holder offers it after 2 s
				got, err := get(t.Context(), f.next(), m.files[path])
				return err == nil && bytes.Equal(got, m.files[path].data)
			})
		}
	}

	for i := range calls {
		start(i, f.next(), peer.title)
	}
	for i, c := range calls {
		if r := <-results[i]; r.err != nil || !slices.Equal(r.got, c.want) {
			t.Errorf("%s at another node: %v, %v, want %v", c, r.got, r.err, c.want)
		}
	}
	for _, in := range m.files {
		f.checkReadable(f.next(), in)
	}
	received := peer.files()
	for _, uid := range m.taken {
		if _, ok := received[uid]; !ok {
			t.Errorf("Orthanc has no %s", uid)
		}
	}
	f.nodes = whole
	f.start(victim)
}
