//go:build full && long && linux

package main

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"time"

	"osteon/dicomsvc/dicomtest/corpus"
	"osteon/node/disks"
)

// awaitDisk waits until the node reports a state, or a reason for it, for one of its disks.
func (g *guest) awaitDisk(path, state string) (found disks.DiskReport) {
	g.lab.t.Helper()
	g.lab.until(path+" is "+state, func() (any, bool) {
		list, err := g.admin().Disks(g.lab.t.Context())
		for _, found = range list {
			if found.Path == path && strings.Contains(found.State+" "+found.Why, state) {
				return nil, true
			}
		}
		return []any{list, err}, false
	})
	return found
}

// wantDiskUsed stores studies until a disk holds more shards than now.
func (g *guest) wantDiskUsed(path string) {
	g.lab.t.Helper()
	before := g.awaitDisk(path, "active").Holds.Shards
	g.lab.until(path+" gets shards", func() (any, bool) {
		g.lab.storeSealed(g)
		now := g.awaitDisk(path, "active")
		return now, now.Holds.Shards > before
	})
}

// wantNoDiskFailure returns a function that fails the test if the node has given up a disk since.
func (g *guest) wantNoDiskFailure() func() {
	log := g.watchLog()
	return func() {
		if strings.Contains(log(), "disk failed") {
			g.lab.t.Errorf("%s declared a disk failed", g.ID)
		}
	}
}

// A disk at the path of the help's example still takes shards after a reboot.
func labDiskElsewhere(_ *lab, north, south, _ *guest) {
	north.wantDiskUsed("/srv/early")
	defer south.wantNoDiskFailure()()
	south.addDisk("disk2", "/srv/disk2")
	south.wantDiskUsed("/srv/disk2")
	south.reboot()
	south.wantDiskUsed("/srv/disk2")
}

// A node boots and serves without an additional disk, or with a read-only one. It uses the disk
// again when it can.
func labDiskMissing(l *lab, _, _, east *guest) {
	defer east.wantNoDiskFailure()()
	east.wantDiskUsed(labDisk1)
	east.disks = []string{"root", "ssd", "disk2"}
	east.reboot()
	east.awaitDisk(labDisk1, "not mounted")
	east.await("osteon status | grep " + labDisk1)
	l.awaitWhole()
	l.checkReadable(east.testNode, l.storeSealed(east))
	east.run(`test -z "$(ls -A %s)"`, labDisk1)

	east.disks = append(east.disks, "disk1")
	east.run("sed -i /disk1/s/nofail/nofail,ro/ /etc/fstab")
	east.reboot()
	if d := east.awaitDisk(labDisk1, "read-only"); d.Holds.Shards == 0 {
		l.t.Errorf("the disk has lost its shards: %+v", d)
	}
	l.awaitWhole()
	l.storeSealed(east)
	east.run("sed -i s/nofail,ro/nofail/ /etc/fstab; umount %s; mount %[1]s", labDisk1)
	east.wantDiskUsed(labDisk1)
}

// At a shutdown, systemd may unmount a disk before the node has stopped. This step forces that order.
func labDiskUnmounted(l *lab, north, _, _ *guest) {
	defer north.wantNoDiskFailure()()
	north.wantDiskUsed(labDisk1)
	north.run("umount --lazy %s", labDisk1)
	l.storeSealed(north)
	north.awaitDisk(labDisk1, "mounted")
	north.reboot()
	l.awaitWhole()
	north.wantDiskUsed(labDisk1)
}

func labRollback(_ *lab, _, south, _ *guest) {
	south.shutDown()
	south.rollBack()
}

// rollBack lets a stopped guest work for a while, and then starts it from its old files again. The
// node must notice that, get its shards back, and leave the audit log intact.
func (g *guest) rollBack() {
	l := g.lab
	restore := g.saveDisks()
	boot(g)
	l.awaitWhole()
	const listShards = `find /var/lib/osteon /srv -name '*.shard' -printf '%f\n'`
	old := g.run("%s", listShards)
	l.storeSealed(g)
	lost := g.run("%s | grep -vxF '%s'", listShards, old)
	l.store(g)
	cutPower(g)
	restore()
	log := g.watchLog()
	boot(g)
	l.until("the node logs the rollback", func() (any, bool) { return log(), strings.Contains(log(), "rejoins without a vote") })
	l.awaitWhole()
	l.storeSealed(g)
	for _, shard := range strings.Fields(lost) {
		g.await(listShards + " | grep " + shard)
	}
	l.guests[0].await("osteon audit accept --reason snapshot; osteon audit verify")
}

// A node with a new address says that nobody reaches it, and where the others see it.
func labAddress(l *lab, north, _, east *guest) {
	old := east.line.address
	east.shutDown()
	east.setAddress(3)
	boot(east)
	east.await(fmt.Sprintf("osteon doctor | tee /run/said; grep -qF link.advertise /run/said; grep -qF %s /run/said", east.line.address))
	east.run("sed -i s/%s/%s/ %s; systemctl restart osteon", old, east.line.address, labConfig)
	l.awaitWhole()
	l.storeSealed(north)
}

// wantOwnFiles fails if a file of the node belongs to another user.
func (g *guest) wantOwnFiles() {
	g.lab.t.Helper()
	if found := g.run("find %s %s ! -user osteon ! -name lost+found", labNodeDir, labDisk1); found != "" {
		g.lab.t.Errorf("%s has files of another user:\n%s", g.ID, found)
	}
}

// Commands that open the data directory leave it usable when root runs them.
func labRoot(_ *lab, north, _, east *guest) {
	east.addDisk("disk2", "/mnt/disk2")
	east.run(`systemctl stop osteon; umount /mnt/disk2; sed -i /disk2/d /etc/fstab
		osteon disk retire /mnt/disk2 --lost --dir %s
		osteon recover --with %s --config %s`, labNodeDir, north.ID, labConfig)
	east.wantOwnFiles()
	east.run("systemctl start osteon")
}

// systemctl start fails if the node cannot start, and otherwise returns when the node serves.
func labStart(l *lab, _, south, _ *guest) {
	south.run("systemctl stop osteon; echo 'mistyped: setting' >>%s", labConfig)
	if _, err := south.try("systemctl start osteon"); err == nil {
		l.t.Error("systemctl start succeeded with a faulty configuration")
	}
	south.run("systemctl stop osteon; sed -i /mistyped/d %s; systemctl start osteon", labConfig)
	l.store(south)
}

func labRemove(_ *lab, _, south, _ *guest) {
	south.run(`dpkg --remove osteon; test -z "$(pgrep -x osteon)"
		dpkg -i /share/new.deb; systemctl is-enabled osteon; systemctl is-active osteon`)
}

func labPurge(l *lab, north, _, _ *guest) {
	before := l.awaitReady(north.testNode)
	north.run("dpkg --purge osteon; dpkg -i /share/new.deb; %s; systemctl is-enabled osteon", north.firstSetup())
	if after := l.awaitReady(north.testNode); after.Node != before.Node || after.Endpoints != before.Endpoints {
		l.t.Errorf("got node %s at %+v, want %s at %+v", after.Node, after.Endpoints, before.Node, before.Endpoints)
	}
}

// Without osteon-codec, the unit's sandbox must not slow down the built-in decoder.
func labJPEG2000(l *lab, _, _, east *guest) {
	l.local("cp %s %s/plain; cd %[2]s; dcmodify -nb -gst -gse -gin plain; gdcmconv --j2k plain coded",
		corpus.RealCT(l.t)[0], l.dir)
	plain, err := fileInstance(l.dir + "/plain")
	l.check(err)
	coded, err := fileInstance(l.dir + "/coded")
	l.check(err)
	l.mustStore(east.testNode, coded)
	fastest := func() time.Duration {
		l.awaitWhole()
		best := ringPatience
		for range 10 {
			began := time.Now()
			got, err := get(l.t.Context(), east.testNode, plain)
			best = min(best, time.Since(began))
			if pixels := plain.data[len(plain.data)-512*512*2:]; err != nil || !bytes.HasSuffix(got, pixels) {
				l.t.Fatalf("got %d bytes and %v, want the original pixels", len(got), err)
			}
		}
		return best
	}
	east.run(`rm -f /usr/bin/osteon-codec; systemctl stop osteon
		systemd-run --unit bare --uid osteon osteon serve --config %s`, labConfig)
	outside := fastest()
	east.run("systemctl stop bare; systemctl start osteon")
	inside := fastest()
	if l.t.Logf("a CT slice takes %s under the unit, and %s outside it", inside, outside); inside > 2*outside {
		l.t.Error("the unit slows down the decoder")
	}
	l.checkReadable(east.testNode, coded)
}

// The container image creates a ring of its own, and returns an image. buildah needs no engine.
func labImage(l *lab, _, _, _ *guest) {
	machine := newNetns(l.t)
	machine.must(l.t, "", "ip", "link", "set", "lo", "up")
	buildah := fmt.Sprintf("BUILDAH_ISOLATION=chroot buildah --root %s/images --runroot %[1]s/run --storage-driver vfs", l.dir)
	l.local(`%[1]s bud --pull-never -f ../../deploy/Dockerfile -t osteon ../..
		%[1]s from --pull-never --name node osteon
		%[1]s run node -- /osteon init --name a1 --site a`, buildah)
	serve := machine.command("unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-c", buildah+" run node -- /osteon serve")
	serve.SysProcAttr = tiedTo(syscall.SIGKILL)
	runtime.LockOSThread() // the signal comes when this thread ends, which is now with the step
	speaks(l.t, serve)
	n := &testNode{ID: "a1", AET: "OSTEON", DIMSE: "127.0.0.1:11112", dialer: machine.dial}
	in := noiseInstance(1, 1, 1, 200_000, 1)
	l.until("the container takes an image", func() (any, bool) {
		response, err := store(l.t.Context(), n, in)
		return []any{response, err}, err == nil && response.Status == 0
	})
	l.checkReadable(n, in)
	if socket := machine.must(l.t, "", "ss", "-Hltne", "sport", "11112"); !strings.Contains(socket, "uid:10001") {
		l.t.Errorf("the node does not run as the image's user: %s", socket)
	}
}
