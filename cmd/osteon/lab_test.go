//go:build full && long && linux

package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicomtest/corpus"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/health"
)

var (
	labDir   = flag.String("lab.dir", "", "the absolute path of the directory that make lab prepares")
	labSteps = flag.String("lab.steps", "", "run only the steps of TestLab whose names match this expression")
)

// labStory is the life of one ring. Each step but the last leaves the ring whole, so any selection
// of steps can run.
var labStory = []struct {
	name string
	run  func(l *lab, north, south, east *guest)
}{
	{"real-ct", labRealCT},
	{"upgrade", labUpgrade},
	{"power-cut", labPowerCut},
	{"start", labStart},
	{"clock", labClock},
	{"restore-at", labRestoreAt},
	{"disk-elsewhere", labDiskElsewhere},
	{"disk-missing", labDiskMissing},
	{"disk-unmounted", labDiskUnmounted},
	{"rollback", labRollback},
	{"snapshot", labSnapshot},
	{"address", labAddress},
	{"root", labRoot},
	{"remove", labRemove},
	{"purge", labPurge},
	{"jpeg-2000", labJPEG2000},
	{"image", labImage},
	{"tang", labTang},
	{"site-loss", labSiteLoss},
}

// TestLab takes the Debian package through labStory on three guests, with the default settings.
func TestLab(t *testing.T) {
	if *labDir == "" {
		t.Skip("run make lab")
	}
	isChosen := regexp.MustCompile(*labSteps).MatchString
	l := newLab(t, "north", "south", "east")
	t.Logf("the guests' logs will be in %s", *labDir)
	step := func(name string, run func()) {
		isWhole := false
		t.Run(name, func(t *testing.T) {
			l.t = t
			l.lan.report(t)
			defer func() { // the story goes on after a failure that leaves the ring whole
				defer l.examineSilent()
				l.awaitWhole()
				isWhole = !t.Skipped()
			}()
			run()
		})
		if !isWhole {
			t.Fatalf("the story cannot go on after the step %s", name)
		}
	}
	first := "new.deb"
	if isChosen("upgrade") {
		first = "old.deb"
	}
	step("install", func() { l.install(first) })
	for _, s := range labStory {
		if isChosen(s.name) {
			step(s.name, func() { s.run(l, l.guests[0], l.guests[1], l.guests[2]) })
		}
	}
	step("read-back", l.readBack)
}

const (
	labConfig  = "/etc/osteon/osteon.yaml"
	labNodeDir = "/var/lib/osteon/node"
	labDisk1   = "/var/lib/osteon/disks/c"
)

// install follows docs/guide/first-ring.md, and gives each node an additional disk.
func (l *lab) install(file string) {
	boot(l.guests...)
	l.each(func(g *guest) {
		g.mount("ssd", "/var/lib/osteon", "defaults")
		g.run(`printf 'net.core.rmem_max=7500000\nnet.core.wmem_max=7500000\n' >/etc/sysctl.d/60-osteon.conf
			sysctl --system; dpkg -i /share/%s`, file)
	})
	first := l.guests[0]
	first.run("%s", first.firstSetup())
	first.run("osteon key escrow --save-recovery-key /run/recovery.key")
	key := first.run("cat /run/recovery.key")
	l.check(os.WriteFile(*labDir+"/share/recovery.key", []byte(key+"\n"), 0o600))
	for _, g := range l.guests[1:] {
		join, err := first.admin().JoinLine(l.t.Context(),
			admin.JoinLineRequest{Host: g.line.address, Site: place.SiteID(g.Site)})
		l.check(err)
		g.run("%s --name %s", join.Line, g.ID)
	}
	l.each(func(g *guest) { g.addDisk("disk1", labDisk1) })
	first.addDisk("disk2", "/srv/early") // the old unit makes it read-only at the next start
	first.run("for ae in TEST DCMTK; do osteon ae add $ae --allow store,query,retrieve,commitment --from %s; done", l.desk.address)
	l.awaitWhole()
	l.storeSealed(first)
}

func (g *guest) firstSetup() string {
	return fmt.Sprintf("osteon setup --host %s --name %s --site %s", g.line.address, g.ID, g.Site)
}

// mount mounts a disk now and at every boot.
func (g *guest) mount(disk, path, options string) {
	g.run(`mkdir -p %[2]s; echo LABEL=%[1]s %[2]s auto %[3]s >>/etc/fstab
		sync /etc/fstab; systemctl daemon-reload; mount %[2]s`, disk, path, options)
}

func (g *guest) addDisk(disk, path string) {
	g.mount(disk, path, "nofail")
	g.run("chown osteon: %[1]s; sudo -u osteon osteon disk add %[1]s", path)
}

// awaitWhole waits until every node is ready, and takes all of them for live voters.
func (l *lab) awaitWhole() {
	l.t.Helper()
	for _, n := range l.nodes {
		l.until(n.ID+" sees a whole ring", func() (any, bool) {
			ctx, cancel := context.WithTimeout(l.t.Context(), patienceStep)
			defer cancel()
			s, err := n.admin().Status(ctx)
			voters := slices.DeleteFunc(slices.Clone(s.Nodes), func(m health.NodeStatus) bool { return !m.Live || !m.Voter })
			return []any{s.NotReady, s.Nodes, err}, s.Ready && len(voters) == len(l.nodes)
		})
	}
}

// store sends a new patient's study of two images to a node, and returns the last image.
func (l *lab) store(g *guest) (in instance) {
	l.t.Helper()
	l.study++
	for number := range 2 {
		in = noiseInstance(l.study, 1, number+1, 200_000, 1)
		l.ledger.sent(in)
		l.mustStore(g.testNode, in)
		l.ledger.acked(in)
	}
	return in
}

// storeSealed stores and seals a study, and wants a shard of it on every node.
func (l *lab) storeSealed(g *guest) instance {
	l.t.Helper()
	in := l.store(g)
	l.awaitApplied(g.testNode)
	l.check(g.admin().Seal(l.t.Context(), in.study))
	l.until("the study has a shard on every node", func() (any, bool) {
		r := l.awaitStudy(g.testNode, in.study)
		return r, len(r.Packs) > 0 && len(r.Packs[0].Shards) == len(l.nodes)
	})
	return in
}

// duringStores calls f while a scanner sends to each node, with a pause between images. Every store
// must succeed, unless f has announced that its node is down.
func (l *lab) duringStores(pause time.Duration, f func(scanners *load)) {
	scanners := &load{ring: l.testRing, ledger: l.ledger, up: map[*testNode]bool{}, slow: pause / storePace}
	scanners.ctx, scanners.cancel = context.WithCancel(l.t.Context())
	defer scanners.stop()
	scanners.study.Store(int64(l.study + 1))
	l.study += studiesAtOnce
	scanners.expect(true, l.nodes...)
	for i, n := range l.nodes {
		scanners.wait.Go(func() { scanners.storer(n, rand.New(rand.NewPCG(1, uint64(i)))) })
	}
	for _, n := range l.nodes {
		l.eventually(n.ID+" takes images", func() bool { return scanners.acksAfter(n, time.Time{}) >= 10 })
	}
	f(scanners)
	for _, r := range scanners.take() {
		if r.err != nil {
			l.t.Errorf("store at %s at %s: %v", r.node.ID, r.start.Format(time.TimeOnly), r.err)
		}
	}
}

// readBack compares every running node with the ledger.
func (l *lab) readBack() {
	(&load{ring: l.testRing, ledger: l.ledger}).checkHealed(l.t.(*testing.T))
}

func labRealCT(l *lab, north, _, _ *guest) {
	files := corpus.RealCT(l.t)
	l.local("TCP_NODELAY=1 storescu %s", strings.Join(north.dcmtk(nil, files...), " "))
	for _, file := range files {
		// DCMTK encodes the lengths of sequences anew, in the same way when it sends and when it copies.
		l.local("dcmconv %s %s/sent", file, l.dir)
		in, err := fileInstance(l.dir + "/sent")
		l.check(err)
		l.ledger.sent(in)
		l.ledger.acked(in)
	}
	l.awaitApplied(l.nodes...)
	for _, study := range l.ledger.studyUIDs() {
		l.check(north.admin().Seal(l.t.Context(), study))
	}
}

// labUpgrade follows docs/guide/upgrade.md. Before that, a wrong clock takes the old release's time
// ahead. The upgrade must bring it back.
func labUpgrade(l *lab, north, south, _ *guest) {
	south.setClock(20 * 24 * time.Hour) // further ahead, that release refuses its peers' certificates
	l.store(south)
	l.awaitApplied(south.testNode)
	south.setClock(0)
	l.duringStores(6*storePace, func(scanners *load) {
		for _, g := range l.guests {
			g.await("osteon node restart-check " + g.ID)
			scanners.expect(false, g.testNode)
			g.run("dpkg -i /share/new.deb; test /proc/$(systemctl show -P MainPID osteon)/exe -ef /usr/bin/osteon")
			l.awaitWhole()
			scanners.expect(true, g.testNode)
		}
		north.await("osteon status --json | grep 'ring time'")
		north.run("osteon upgrade check; osteon upgrade finalize")
	})
	north.await("osteon status --json | tee /run/said; grep -q leader /run/said; ! grep 'ring time' /run/said")
	north.undo(north.correctNewStudy())
}

func labPowerCut(l *lab, _, _, _ *guest) {
	l.duringStores(0, func(scanners *load) {
		scanners.expect(false, l.nodes...)
		cutPower(l.guests...)
	})
	boot(l.guests...)
	l.awaitWhole()
	l.readBack()
}

// wantSoundShards scrubs a node. readBack cannot show that, because hot copies may serve it.
func (g *guest) wantSoundShards() {
	l := g.lab
	before, err := g.admin().Scrubbed(l.t.Context())
	l.check(err)
	now, err := g.admin().Scrub(l.t.Context())
	l.check(err)
	l.until(g.ID+" has scrubbed its shards", func() (any, bool) {
		now, err = g.admin().Scrubbed(l.t.Context())
		return []any{now, err}, err == nil && now.Round > before.Round && !now.Running
	})
	if l.t.Logf("%s has checked %d shards", g.ID, now.Checked); now.Checked == 0 || now.Bad > 0 {
		l.t.Errorf("%s: got %+v, want only sound shards", g.ID, now)
	}
}

// labSiteLoss loses the site that created the ring, during stores.
func labSiteLoss(l *lab, north, south, east *guest) {
	l.readBack()
	l.each((*guest).wantSoundShards)
	l.duringStores(storePace, func(scanners *load) {
		scanners.expect(false, north.testNode)
		cutPower(north)
		l.nodes = l.nodes[1:]
		l.awaitWhole()
	})
	l.storeSealed(south)
	l.storeSealed(east)
}
