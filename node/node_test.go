package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
)

const testPatience = 60 * time.Second

// testConfig is a node of its own directory on ports that are free now.
func testConfig(t *testing.T, dir string) config.Config {
	t.Helper()
	cfg := config.Config{Dir: dir}
	cfg.DIMSE.Listen, cfg.HTTP.Listen = "127.0.0.1:0", "127.0.0.1:0"
	cfg.Link.Listen, cfg.HTTP.Trial = linkAddress(t), true // as in osteon dev
	cfg.Fill()
	return cfg
}

var linkPorts atomic.Int64

// linkAddress returns an address that this process gives out once. Its port lies below those that the
// kernel chooses, which any socket could take before the node does.
func linkAddress(t *testing.T) string {
	t.Helper()
	const first, count = 2_000, 4_000
	for range count {
		address := fmt.Sprint("127.0.0.1:", first+(int64(os.Getpid())*500+linkPorts.Add(1))%count)
		if conn, err := net.ListenPacket("udp", address); err == nil {
			l, err := net.Listen("tcp", address)
			if conn.Close(); err == nil {
				l.Close()
				return address
			}
		}
	}
	t.Fatal("no port is free")
	return ""
}

// running is a node that serves in this process.
type running struct {
	*Node
	ahead *atomic.Int64 // nanoseconds by which the node's clock is ahead
	stop  context.CancelFunc
	ended chan error
}

func startNode(t *testing.T, cfg config.Config) *running {
	t.Helper()
	ahead := new(atomic.Int64)
	n, err := Open(cfg, config.Env{Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	r := &running{Node: n, ahead: ahead, stop: cancel, ended: make(chan error, 1)}
	served := make(chan struct{})
	go func() { // ends with stop
		defer close(served)
		r.ended <- n.Serve(ctx)
	}()
	t.Cleanup(func() { // the node must stop writing before its directory is removed
		cancel()
		select {
		case <-served:
		case <-time.After(testPatience):
			t.Error("serve does not end")
		}
	})
	return r
}

// end stops the node and wants an orderly end.
func (r *running) end(t *testing.T) {
	t.Helper()
	r.stop()
	select {
	case err := <-r.ended:
		if err != nil {
			t.Errorf("serve: %v", err)
		}
	case <-time.After(testPatience):
		t.Fatal("serve does not end")
	}
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testPatience); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not so after %s", what, testPatience)
		}
	}
}

// object is an instance of the patient P without pixel data.
func object(number int) *dicom.Dataset {
	d := new(dicom.Dataset)
	d.SetStrings(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7")
	d.SetStrings(dicom.SOPInstanceUID, fmt.Sprintf("2.25.1.1.%d", number))
	d.SetStrings(dicom.StudyInstanceUID, "2.25.1")
	d.SetStrings(dicom.SeriesInstanceUID, "2.25.1.1")
	d.SetStrings(dicom.PatientID, "P")
	return d
}

func put(n *Node, number int) error {
	data, err := object(number).Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		return err
	}
	_, err = n.Archive().Put(context.Background(), ingest.PutRequest{
		Principal:         catalog.Principal{Kind: catalog.PrincipalAE, Name: "TEST"},
		TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data),
	})
	return err
}

// Two nodes of one ring in this process store, seal, stop and start again, and leave no goroutine behind.
func TestServeLeavesNothing(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	root := t.TempDir()
	first := testConfig(t, filepath.Join(root, "a1"))
	if _, err := Init(ctx, first, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	a := startNode(t, first)
	await(t, "first node ready", func() bool { return a.Ready() == nil })
	token, err := a.Member().CreateToken(ctx, a.Member().System(), "b", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	second := testConfig(t, filepath.Join(root, "b1"))
	if _, err := member.Join(ctx, second, config.Env{}, member.JoinRequest{Token: token, NodeName: "b1"}); err != nil {
		t.Fatal(err)
	}
	b := startNode(t, second)
	await(t, "second node ready", func() bool { return b.Ready() == nil })
	for i, n := range []*running{a, b} {
		if err := put(n.Node, i); err != nil {
			t.Fatal(err)
		}
	}
	await(t, "both nodes know both instances", func() bool {
		for _, n := range []*running{a, b} {
			if s, err := n.Archive().Backlog().Study(ctx, backlog.AboutStudy("2.25.1")); err != nil || s.Instances != 2 {
				return false
			}
		}
		return true
	})
	if err := a.Archive().Sealer().SealNow(ctx, "2.25.1"); err != nil {
		t.Fatal(err)
	}
	b.end(t)
	a.end(t)

	a, b = startNode(t, first), startNode(t, second)
	await(t, "both ready again", func() bool { return a.Ready() == nil && b.Ready() == nil })
	if r, err := b.Health().Verify(ctx, b.socketCaller(), "2.25.1"); err != nil || r.Good != 2 {
		t.Errorf("verify after the restart: %+v, %v", r, err)
	}
	a.end(t)
	b.end(t)
}

// A node that is opened and never served, or cannot be opened, leaves nothing behind either.
func TestOpenRefusals(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	dir := t.TempDir()
	cfg := testConfig(t, dir)
	if _, err := Open(cfg, config.Env{}); !errors.Is(err, member.ErrNoNode) {
		t.Errorf("open of an empty directory: %v, want ErrNoNode", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("open left %v in an empty directory (%v)", left, err)
	}
	if _, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	if _, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); !errors.Is(err, member.ErrNodeExists) {
		t.Errorf("init again: %v, want ErrNodeExists", err)
	}
	moved := cfg
	moved.Link.Advertise = "127.0.0.1:9"
	if _, err := Open(moved, config.Env{}); !errors.Is(err, config.ErrUsage) {
		t.Errorf("open with another link address: %v, want ErrUsage", err)
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	busy := cfg
	busy.DIMSE.Listen = taken.Addr().String()
	if _, err := Open(busy, config.Env{}); err == nil {
		t.Error("open on a port that is taken: no error")
	}
	if err := os.Rename(filepath.Join(dir, "node"), filepath.Join(dir, "elsewhere")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(cfg, config.Env{}); !errors.Is(err, member.ErrNoNode) {
		t.Errorf("open without the node's file: %v, want ErrNoNode", err)
	}
	if _, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); !errors.Is(err, member.ErrNodeExists) {
		t.Errorf("init over the remains of a node: %v, want ErrNodeExists", err)
	}
}

// TestB03FreshNodeListensOnLoopbackOnly: a node of which only the directory was set opens no socket that another machine reaches. What it takes to
// open one is in the tests beside this one.
func TestB03FreshNodeListensOnLoopbackOnly(t *testing.T) {
	cfg := config.Config{Dir: filepath.Join(t.TempDir(), "a1")}
	cfg.Fill()
	system := config.Env{}.Filled()
	var asked []string
	note := func(address string) string {
		asked = append(asked, address)
		return "127.0.0.1:0" // the ports may be taken here
	}
	env := config.Env{
		Listen: func(network, address string) (net.Listener, error) {
			if network == "unix" {
				return system.Listen(network, address)
			}
			return system.Listen(network, note(address))
		},
		ListenPacket: func(address string) (net.PacketConn, error) { return system.ListenPacket(note(address)) },
	}
	if _, err := Init(t.Context(), cfg, env, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	n, err := Open(cfg, env)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := n.Serve(ctx); err != nil {
		t.Error(err)
	}
	if len(asked) < 4 { // DIMSE, HTTP, and the link over UDP and TCP
		t.Errorf("it listens at %v", asked)
	}
	for _, address := range asked {
		if !config.IsLoopback(address) {
			t.Errorf("it listens at %s", address)
		}
	}
}
