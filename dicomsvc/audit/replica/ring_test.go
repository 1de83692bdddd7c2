package replica

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit"
	"osteon/erasure/place"
	"osteon/raft/link"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A testRing has keepers on real links. Their loops do not run, so a test decides on each exchange.
type testRing struct {
	t     testing.TB
	ca    *link.CA
	nodes []*testNode
}

type testNode struct {
	*Keeper
	ring *testRing
	node place.Node
	link *link.Link
	fs   vfs.FS
}

func newRing(t testing.TB) *testRing {
	return &testRing{t: t, ca: must(link.NewCA(must(place.NewRingID(rand.Reader)), rand.Reader, time.Now))}
}

// connect adds a member that has a link but no keeper, as a node of an older release.
func (r *testRing) connect(name string) *testNode {
	n := &testNode{ring: r, node: place.Node{ID: must(place.NewNodeID(rand.Reader)), Name: name, Site: place.SiteID(name), Live: true}}
	key := must(link.NewNodeKey(rand.Reader))
	cert := must(r.ca.Sign(must(link.NewCSR(rand.Reader, key)), n.node.ID, n.node.Site, time.Hour))
	n.link = must(link.Open(link.Config{
		Conn: must(net.ListenPacket("udp", "127.0.0.1:0")), Identity: must(link.NewIdentity(r.ca.Certificate().Raw, cert, key)),
		Rand: rand.Reader, Now: time.Now, Resolve: r.address,
	}))
	r.t.Cleanup(func() { n.link.Close() })
	r.nodes = append(r.nodes, n)
	return n
}

func (r *testRing) address(id place.NodeID) (string, bool) {
	for _, n := range r.nodes {
		if n.node.ID == id {
			return n.link.Addr().String(), true
		}
	}
	return "", false
}

func (r *testRing) members() (all []place.Node) {
	for _, n := range r.nodes {
		all = append(all, n.node)
	}
	return all
}

func (r *testRing) add(name string) *testNode {
	n := r.connect(name)
	n.restart(vfs.NewMem())
	return n
}

func openStore(t testing.TB, fs vfs.FS) *audit.Store {
	store := audit.Open(audit.Config{FS: fs, Dir: "audit"})
	t.Cleanup(func() { store.Close() })
	return store
}

// restart starts the node's keeper anew on a disk.
func (n *testNode) restart(fs vfs.FS) {
	if n.Keeper != nil {
		n.store.Close()
	}
	n.fs = fs
	n.Keeper = New(Config{
		Store: openStore(n.ring.t, fs), Mesh: n.link, Self: n.node.ID, Name: n.node.Name, Site: n.node.Site,
		Nodes: n.ring.members, CAs: func() []*x509.Certificate { return []*x509.Certificate{n.ring.ca.Certificate()} },
		ExpiredBefore: func() time.Time { return noon.AddDate(-6, 0, 0) },
		Now:           func() time.Time { return noon }, Rand: rand.Reader, Log: slog.New(slog.DiscardHandler),
	})
}

// snapshot returns a copy of the node's disk, and restarts the node.
func (n *testNode) snapshot() vfs.FS {
	n.store.Close()
	disk := vfs.NewMem()
	must(vfs.Clone(n.fs, disk, "audit", "audit"))
	n.restart(n.fs)
	return disk
}

func read(user string, at time.Time) audit.Record {
	return audit.Record{
		Time: at, Last: at, Kind: "person", User: user, Action: "retrieve", Outcome: "ok", Requests: 1,
		Subjects: []audit.Subject{{Study: "1.2.3", Patient: "P1"}},
	}
}

// write records and signs one read for each user.
func (n *testNode) write(users ...string) {
	for _, user := range users {
		must(n.store.Append(read(user, noon)))
	}
	must(0, n.settle(context.Background()))
}

// writeMany writes a log of several pieces.
func (n *testNode) writeMany() (entries int64) {
	for ; entries < 2000; entries++ {
		r := read(fmt.Sprint("user", entries), noon)
		r.Object, r.Outcome = strings.Repeat("x", 200), strings.Repeat("y", 200)
		must(n.store.Append(r))
	}
	n.write()
	return entries
}

func (n *testNode) readers() string {
	var users []string
	for _, r := range must(n.store.List(context.Background(), audit.Filter{Study: "1.2.3"}, "", 100)).Records {
		users = append(users, r.User)
	}
	slices.Sort(users)
	return strings.Join(users, " ")
}

// wantReport verifies at the node. Each text must be part of one problem or open loss.
func (n *testNode) wantReport(texts ...string) Report {
	t := n.ring.t
	t.Helper()
	r := must(n.Verify(context.Background()))
	var found string
	for _, p := range r.Problems {
		found += p.Node + ": " + p.What + "\n"
	}
	for _, l := range r.Losses {
		if l.AcceptedBy == "" {
			found += l.Node + ": " + l.What + "\n"
		}
	}
	if r.Intact != (len(texts) == 0) {
		t.Errorf("verify at %s: intact is %t, with findings:\n%s", n.node.Name, r.Intact, found)
	}
	for _, text := range texts {
		if !strings.Contains(found, text) {
			t.Errorf("verify at %s found:\n%swant %q", n.node.Name, found, text)
		}
	}
	return r
}
