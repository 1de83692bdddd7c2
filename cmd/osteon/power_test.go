//go:build full && linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"osteon/node/config"
)

// The tests of this file take the power away: from all processes at once, and from the file systems
// below them. What was acknowledged must be there afterwards, bit for bit.

// Every node keeps its directory on a file system of its own, which is shut down as by a power cut: what
// was not flushed is gone. All of them at once, then one, then two.
func TestF16PowerCut(t *testing.T) {
	t.Parallel()
	needLoopMounts(t)
	dir := t.TempDir()
	volumes := map[string]*volume{}
	for _, id := range []string{"a1", "b1", "c1"} {
		volumes[id] = newVolume(t, filepath.Join(dir, id))
		configureNode(t, filepath.Join(dir, id), func(cfg *config.Config) {
			// No hot copies: what is sealed is soon nowhere but in its shards.
			cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = 1<<20, 1
		})
	}
	r := startRingIn(t, dir, 3, 1, "--seal-quiet", "1s")
	var acked []instance
	for round, ids := range [][]string{{"a1", "b1", "c1"}, {"b1"}, {"c1", "a1"}} {
		var victims []*testNode
		for _, id := range ids {
			victims = append(victims, r.node(id))
		}
		sealed := r.sealedStudies()
		l := r.startPowerLoad(round)
		l.await(40)
		r.eventually("studies sealed under load", func() bool { return r.sealedStudies() >= sealed+3 })
		l.await(10)
		for _, id := range ids {
			volumes[id].cut()
		}
		r.killDying(victims...)
		if len(ids) == 1 {
			l.await(10) // the others go on
		}
		acked = append(acked, l.stop()...)
		for _, id := range ids {
			volumes[id].unmount()
		}
		if round == 0 {
			r.checkRefusesUnmounted(victims[0])
		}
		for _, id := range ids {
			volumes[id].mount()
		}
		r.start(victims...)
		r.checkAcked(fmt.Sprintf("round %d, power back at %v", round, ids), acked, r.nodes...)
	}
	// Each journal kept its own copy: with any one node gone the others still have everything.
	for _, lost := range r.nodes {
		r.kill(lost)
		left := slices.DeleteFunc(slices.Clone(r.nodes), func(n *testNode) bool { return n == lost })
		r.checkAcked("node "+lost.ID+" gone", acked, left...)
		r.start(lost)
	}
	t.Logf("%d acknowledged instances read back", len(acked))
}

// killDying is kill for nodes that may have ended by themselves, for want of a disk.
func (r *testRing) killDying(nodes ...*testNode) {
	r.t.Helper()
	for _, n := range nodes {
		if err := syscall.Kill(n.PID, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			r.t.Fatalf("kill %s: %v", n.ID, err)
		}
	}
	for _, n := range nodes {
		r.awaitEvent("down", n.ID)
	}
}

// sealedStudies counts the studies that are sealed as far as the first node knows.
func (r *testRing) sealedStudies() (sealed int) {
	r.t.Helper()
	studies, err := r.nodes[0].admin().Studies(context.Background(), 1000)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, s := range studies {
		if s.State == "sealed" {
			sealed++
		}
	}
	return sealed
}

// configureNode writes the configuration of a node that osteon dev is to start, with ports that are free
// now and what set changes.
func configureNode(t *testing.T, dir string, set func(*config.Config)) {
	t.Helper()
	writeDevConfig(t, filepath.Dir(dir), filepath.Base(dir), set)
}

// checkRefusesUnmounted starts a node whose volume is not there: it must end, say why, and leave the
// empty directory empty.
func (r *testRing) checkRefusesUnmounted(n *testNode) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
	defer cancel()
	out, err := exec.CommandContext(ctx, r.process.Path, "serve", "--config", n.Dir+".yaml").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "mount the volume") {
		r.t.Errorf("serve without its volume: %v, said %q", err, out)
	}
	left, err := os.ReadDir(n.Dir)
	if err != nil || len(left) > 0 {
		r.t.Errorf("serve without its volume left %v, %v", left, err)
	}
}

// needLoopMounts skips the test for a user who is not root. Anything else that is missing fails it.
func needLoopMounts(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a power cut needs root: it mounts file systems of its own")
	}
	if _, err := os.Stat("/dev/loop-control"); errors.Is(err, os.ErrNotExist) {
		t.Fatal("a power cut needs loop devices, and /dev/loop-control is missing (a container needs --privileged)")
	}
	needTools(t, "mkfs.ext4", "mount", "umount", "losetup")
}

func needTools(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Fatalf("%v: install it (Debian packages: e2fsprogs, mount, strace)", err)
		}
	}
}

// volume is an ext4 file system in a file, mounted on a directory.
type volume struct {
	t          *testing.T
	image, dir string
	mounted    bool
}

const volumeBytes = 1 << 30 // sparse: only what is written takes room

// newVolume makes and mounts a file system on dir. It is gone at the end of the test, and also when the
// test process dies before that.
func newVolume(t *testing.T, dir string) *volume {
	t.Helper()
	return newVolumeOf(t, dir, volumeBytes)
}

func newVolumeOf(t *testing.T, dir string, bytes int64) *volume {
	t.Helper()
	v := &volume{t: t, image: dir + ".ext4", dir: dir}
	for _, err := range []error{os.Mkdir(dir, 0o700), os.WriteFile(v.image, nil, 0o600), os.Truncate(v.image, bytes)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	v.command("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=1,lazy_journal_init=1", v.image)
	v.watch()
	t.Cleanup(v.unmount)
	v.mount()
	return v
}

// watch starts a process that unmounts the volume when this one ends, however it ends.
func (v *volume) watch() {
	v.t.Helper()
	watcher := exec.Command("sh", "-c", `cat >/dev/null; while umount -l "$0" 2>/dev/null; do :; done`, v.dir)
	watcher.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := watcher.StdinPipe()
	if err != nil {
		v.t.Fatal(err)
	}
	if err := watcher.Start(); err != nil {
		v.t.Fatal(err)
	}
	v.t.Cleanup(func() {
		stdin.Close()
		watcher.Wait()
	})
}

func (v *volume) command(name string, args ...string) {
	v.t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		v.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// mount mounts the volume, which replays the file system's journal. The file system writes by itself as
// seldom as it may, so that all that is durable was made so by a sync.
func (v *volume) mount() {
	v.t.Helper()
	v.command("mount", "-t", "ext4", "-o", "loop,commit=300", v.image, v.dir)
	v.mounted = true
}

// unmount waits until nobody uses the volume, in copies of this machine's mounts neither: whoever makes a container has one, and as long as
// it is there the next mount would get the file system that was shut down.
func (v *volume) unmount() {
	v.t.Helper()
	if !v.mounted {
		return
	}
	deadline := time.Now().Add(ringPatience)
	for {
		err := unix.Unmount(v.dir, 0)
		if err == nil {
			v.mounted = false
			break
		}
		if !errors.Is(err, unix.EBUSY) || time.Now().After(deadline) {
			v.t.Errorf("unmount %s: %v", v.dir, err)
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	for {
		devices, err := exec.Command("losetup", "--associated", v.image).Output()
		if err == nil && len(devices) == 0 {
			return
		}
		if err != nil || time.Now().After(deadline) {
			v.t.Errorf("%s is unmounted and still in use, perhaps by a container made meanwhile: %s, %v", v.dir, devices, err)
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}

const (
	ext4IOCShutdown          = 0x8004587d // _IOR('X', 125, __u32)
	ext4GoingFlagsNoLogFlush = 2
)

// cut shuts the file system down as a power cut does: nothing more reaches the disk, not even its
// journal.
func (v *volume) cut() {
	v.t.Helper()
	d, err := os.Open(v.dir)
	if err != nil {
		v.t.Fatal(err)
	}
	defer d.Close()
	if err := unix.IoctlSetPointerInt(int(d.Fd()), ext4IOCShutdown, ext4GoingFlagsNoLogFlush); err != nil {
		v.t.Fatalf("shut the file system of %s down: %v", v.dir, err)
	}
}
