//go:build full && long && linux

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"osteon/node/config"
)

const (
	soakDiskBytes = 16 << 30
	soakDiskFree  = 20 // percent, at the start
	// Each site has one line to the others. The round trip between two sites is 20 ms.
	soakLine, soakLineNarrow, soakLineWide = "20mbit", "2mbit", "1000mbit"
	soakLineDelay                          = 5 * time.Millisecond
	// soakSpared is the site whose nodes are never started anew, so that a leak shows there.
	soakSpared = "c"
	soakHL7    = "127.0.0.1:2575"
)

// A soakWorld has three sites of two nodes, and an old archive in a fourth place.
type soakWorld struct {
	*fleet
	volumes map[*testNode]*volume
	ballast []*ballast // of the fault "full disk"
	old     *orthanc
	token   string // of the viewers
}

func newSoakWorld(t *testing.T) *soakWorld {
	needNamespaces(t)
	needLoopMounts(t)
	dir, err := os.MkdirTemp("", "osteon-soak-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // after the ring has stopped
		if t.Failed() {
			t.Logf("the nodes' logs and disk images stay in %s", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	plan := seats(3, 2)
	var volumes []*volume
	for i := range plan {
		volumes = append(volumes, newVolumeOf(t, filepath.Join(dir, plan[i].id), soakDiskBytes))
		plan[i].configure = func(c *config.Config, _ *host) {
			c.Seal.Quiet, c.DIMSE.StrictCalled = 0, nil // back to the defaults
			on := true
			c.HTTP.Auth, c.HL7.Listen = &on, soakHL7 // as setup does
		}
	}
	w := &soakWorld{fleet: startFleetIn(t, dir, plan), volumes: map[*testNode]*volume{}}
	for i, n := range w.nodes {
		w.volumes[n] = volumes[i]
		w.fillDisk(n, soakDiskFree, "old-ballast")
	}
	for _, site := range w.siteList() {
		w.layLine(site)
	}
	w.setLines(soakLine, w.siteList()...)

	h := w.lan.attach()
	w.old = newOrthanc(t, "OLDPACS")
	_, port, _ := net.SplitHostPort(w.old.address)
	w.old.command, w.old.web, w.old.address = h.command, h.client(), net.JoinHostPort(h.address, port)
	w.old.start(w.nodes)
	return w
}

func (w *soakWorld) siteList() []string { return []string{"a", "b", soakSpared} }

// layLine moves a site's nodes to a bridge of their own, and joins it to the others. The test
// carries the packets itself, because many kernels lack netem.
func (w *soakWorld) layLine(site string) {
	hub := w.lan.hub
	var ends [2]*os.File
	for i, name := range []string{"out-" + site, "in-" + site} {
		if err := hub.within(func() (err error) {
			ends[i], err = openTUN(name, unix.IFF_TAP)
			return err
		}); err != nil {
			w.t.Fatal(err)
		}
		w.t.Cleanup(func() { ends[i].Close() })
	}
	for i, from := range ends {
		go carry(from, soakLineDelay, func([]byte) *os.File { return ends[1-i] }) // until it is closed
	}
	script := fmt.Sprintf("link add lan-%s up type bridge\nlink set out-%[1]s master lan-%[1]s up\nlink set in-%[1]s master br0 up\n", site)
	for i, n := range w.nodes {
		if n.Site == site {
			script += fmt.Sprintf("link set wire%d master lan-%s\n", i+1, site)
		}
	}
	hub.must(w.t, script, "ip", "-batch", "-")
}

func (w *soakWorld) setLines(rate string, sites ...string) {
	for _, site := range sites {
		for _, device := range []string{"out-" + site, "in-" + site} {
			w.lan.hub.must(w.t, "", "tc", "qdisc", "replace", "dev", device, "root", "tbf",
				"rate", rate, "burst", "32kb", "latency", "100ms")
		}
	}
}

func (w *soakWorld) freePercent(n *testNode) uint64 {
	var s unix.Statfs_t
	if err := unix.Statfs(n.Dir, &s); err != nil {
		return 0
	}
	return 100 * s.Bavail / (s.Blocks - s.Bfree + s.Bavail)
}

// listen opens a port on a node's machine, which the node reaches also on an island.
func (w *soakWorld) listen(n *testNode, address string) (l net.Listener) {
	if err := w.members[n.ID].host.within(func() (err error) {
		l, err = net.Listen("tcp", address)
		return err
	}); err != nil {
		w.t.Fatal(err)
	}
	return l
}

// fillDisk adds a file with the given name that leaves so much of a node's disk free.
func (w *soakWorld) fillDisk(n *testNode, freePercent uint64, name string) *ballast {
	b := w.volumes[n].fill(freePercent)
	path := filepath.Join(n.Dir, name)
	if err := os.Rename(b.path, path); err != nil {
		w.t.Fatal(err)
	}
	b.path = path
	return b
}

// command runs a command at the first node, and returns its JSON.
func (w *soakWorld) command(args ...string) []byte {
	w.t.Helper()
	var out, stderr bytes.Buffer
	if code := run(append(args, "--json", "--dir", w.nodes[0].Dir), &out, &stderr); code != exitOK {
		w.t.Fatalf("osteon %v: exit code %d\n%s%s", args, code, &out, &stderr)
	}
	return out.Bytes()
}

// register does what an admin does before the day begins.
func (s *soak) register() {
	s.command("survive", "set", "site")
	for _, issuer := range soakIssuers {
		s.command("ae", "add", "CT-"+issuer, "--from", "127.0.0.1", "--issuer", issuer,
			"--allow", "store,commitment", "--commitment", soakReports)
		s.command("hl7", "sender", "add", issuer, "--from", "127.0.0.1", "--issuer", issuer)
	}
	s.command("ae", "add", "RESEARCH", "--from", "127.0.0.1", "--allow", "query,retrieve")
	s.command("ae", "bulk", "RESEARCH")
	s.command("alert", "add", "it", "--webhook", "http://"+soakWebhook)
	var made struct{ Token string }
	if err := json.Unmarshal(s.command("token", "create", "--http", "--name", "viewer", "--role", "read"), &made); err != nil {
		s.t.Fatal(err)
	}
	s.token = made.Token
	s.command("ae", "add", s.old.title, "--address", s.old.address, "--issuer", soakOldIssuer)
	s.command("migrate", "start", s.old.title, "--rate", "12KB")
	s.awaitApplied(s.nodes...)
}

// fillOldArchive gives the migration about as much as it can copy during the run.
func (s *soak) fillOldArchive() {
	for range int(soakTime.Minutes() * 20) {
		study := s.patients.newOldStudy()
		var images []instance
		for i := range study.images {
			images = append(images, study.image(i))
		}
		s.old.keep(images)
	}
}
