package dicomsvc_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/offsite"
	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/local"
	"osteon/raft/setting"
)

func (c *copied) check(errs ...error) {
	c.t.Helper()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *copied) beginRestore() {
	c.do(setting.Restoring.Put(setting.Restoration{Version: 1, Began: c.now(), Backup: c.now()}))
}

func (c *copied) wipe(nodes ...*member) {
	for _, m := range nodes {
		for _, file := range m.shardFiles() {
			c.check(os.Remove(file))
		}
	}
}

func (c *copied) packOf(study string) *catalog.Pack {
	packs, err := c.nodes[0].cat.Packs(c.t.Context(), study)
	c.check(err)
	return &packs[0]
}

// readPacked reads the first instance of a study from its pack, past any hot copy.
func (c *copied) readPacked(study string) error {
	l, err := c.nodes[0].located(study + ".1.1")
	c.check(err)
	o, err := c.nodes[0].archive.Source().OpenPacked(c.t.Context(), l)
	c.check(err)
	defer o.Close()
	return o.CopyRange(c.t.Context(), io.Discard, 0, o.Size())
}

func (c *copied) listing(in *bucket.Bucket, prefix string) (versions []bucket.Version) {
	for all, err := range in.ListVersions(c.t.Context(), prefix) {
		c.check(err)
		versions = append(versions, all...)
	}
	return versions
}

func (c *copied) restoredCopier() *offsite.Copier {
	records, err := local.Open(local.Config{FS: vfs.NewMem(), Dir: "local"})
	c.check(err)
	c.t.Cleanup(func() { c.check(records.Close()) })
	return c.nodes[0].archive.RestoredCopier(records)
}

// watchedShare calls a function before a shard is opened.
type watchedShare struct {
	vfs.FS
	opening atomic.Pointer[func(file string)]
}

func (f *watchedShare) watch(opening func(file string)) { f.opening.Store(&opening) }

func (f *watchedShare) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if opening := f.opening.Load(); opening != nil && strings.HasSuffix(name, ".shard") {
		(*opening)(path.Base(name))
	}
	return f.FS.Open(name, opts...)
}

func TestRestoreFromLockedCopy(t *testing.T) {
	t.Parallel()
	c, shards := newLockedCopy(t, 3)
	ctx, m := t.Context(), c.nodes[0]
	c.hide(shards[0].Name)
	junk := c.overwrite(shards[1].Name, shards[1].Size)
	c.wipe(m)
	readAll := func() error { return errors.Join(c.readPacked("1.2.1"), c.readPacked("1.2.2"), c.readPacked("1.2.3")) }
	copier := c.restoredCopier()
	c.beginRestore()
	c.seal("1.2.4")
	before := c.listing(c.to, "")
	c.check(readAll())
	c.round(0) // its check reads the overwritten shard
	c.round(0)
	c.check(readAll())
	c.wantRequests("GET lock=false", 3)
	c.ahead.Add(int64(48 * time.Hour))
	c.check(copier.Copy(ctx), copier.Check(ctx), copyBack(copier, ctx))
	if s, _ := copier.Status(); s.Foreign != 2 || s.Missing+s.Waiting+s.Back.Left != 0 || !s.Restoring || len(m.shardFiles()) != 4 {
		t.Errorf("%+v, %d shards; want all four, and only the two true alarms", s, len(m.shardFiles()))
	}
	c.wantRenewed(true, append(shards, c.listing(c.to, "keys.age")...)...)
	c.wantRenewed(false, junk)
	if after := c.listing(c.to, ""); !slices.Equal(after, before) {
		t.Errorf("the copy has %v, and had %v", after, before)
	}
	c.round(0)
	c.check(readAll(), copyBack(c.restoredCopier(), ctx))
	c.wantRequests("GET lock=false", 0)

	c.do(setting.Restoring.Remove())
	c.check(readAll(), copier.Copy(ctx), copier.Check(ctx))
	if s, _ := copier.Status(); s.Copied != 1 || s.Rewritten != 0 || s.Missing+s.Waiting != 0 || s.Restoring {
		t.Errorf("%+v; want only the new study uploaded", s)
	}
}

func TestMissingShardsReturnNewestFirst(t *testing.T) {
	t.Parallel()
	const studies, atOnce = 11, 4
	fs := &watchedShare{FS: vfs.NewMem()}
	to := openShare(t, fs)
	c := newCopied(t, offsite.Policy{To: to})
	ctx, m := t.Context(), c.nodes[0]
	c.beginRestore()
	c.check(m.archive.CopyNow(ctx))
	if files, err := fs.List("share"); len(files) > 0 || err != nil {
		t.Errorf("a restore began a copy: %v, %v", files, err)
	}
	c.do(setting.Restoring.Remove())
	dayOf := map[place.EncodeID]int{}
	for i := range studies {
		study, day := fmt.Sprint("1.2.", i+1), i*5%studies
		m.mustPut(bytes.Replace(object(t, study, study+".1", study+".1.1", 100, "P1"), []byte("20250102"), fmt.Append(nil, 20200110+day), 1))
		c.settled()
		c.check(m.archive.Sealer().SealNow(ctx, study))
		dayOf[c.packOf(study).Encode] = day
	}
	c.check(m.archive.CopyNow(ctx))
	c.wipe(m)
	c.beginRestore()
	oldest := shard.Path(fs, "share/shards", c.packOf("1.2.1").Encode, 0)
	c.check(fs.Rename(oldest, "aside"))
	var opened atomic.Int64
	var first sync.WaitGroup
	first.Add(atOnce)
	fs.watch(func(file string) {
		if name, _ := shard.NameOf(file); opened.Add(1) <= atOnce {
			if day := dayOf[name.Encode]; day < studies-atOnce {
				t.Errorf("the study of day %d is among the first", day)
			}
			first.Done()
			first.Wait()
		}
	})
	copier := c.restoredCopier()
	c.running.Store(true)
	back := func() offsite.BackStatus { s, _ := copier.Status(); return s.Back }
	eventually(t, "one shard has failed", func() bool { return back().Left == 1 && back().Failed == 1 })
	c.check(fs.Rename("aside", oldest))
	eventually(t, "every shard is back", func() bool { return back().Left == 0 })
	if c.running.Store(false); opened.Load() != studies || len(m.shardFiles()) != studies {
		t.Errorf("%d reads; want each shard read once", opened.Load())
	}

	// The old shards do not count as a backlog, but they are verified.
	c.do(setting.Restoring.Remove())
	c.ahead.Add(int64(48 * time.Hour))
	v := c.listing(to, "shards/")[0]
	c.check(to.Put(ctx, v.Name, v.Size, bytes.NewReader(make([]byte, v.Size)), time.Time{}))
	fs.watch(func(string) {
		if s, _ := copier.Status(); s.Waiting > 0 {
			t.Errorf("%d shards wait since %v", s.Waiting, s.Oldest)
		}
	})
	c.check(copier.Copy(ctx))
	if s, _ := copier.Status(); s.Copied != 1 {
		t.Errorf("%+v; want only the damaged shard uploaded", s)
	}
}

func TestRepairFromTheCopy(t *testing.T) {
	t.Parallel()
	var running atomic.Bool
	to := openShare(t, vfs.NewMem())
	c := &copied{cluster: newCluster(t, []string{"a", "a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		cfg.Copy, cfg.Settled = offsite.Policy{To: to, Rate: 1 << 40}, running.Load
		cfg.Survive = func() place.Survive { return place.SurviveSite }
	})}
	ctx, fresh, old := t.Context(), c.nodes[0], c.nodes[1:]
	fresh.removed.Store(true)
	old[0].mustPut(object(t, "1.2.1", "1.2.1.1", "1.2.1.1.1", 5<<20, "P1"))
	c.settled()
	c.check(old[0].archive.Sealer().SealNow(ctx, "1.2.1"))
	for _, m := range old {
		_ = m.archive.Offsite().Copy(ctx) // only one of them can begin the copy
	}
	for _, m := range old {
		c.check(m.archive.Offsite().Copy(ctx))
	}
	p := c.packOf("1.2.1")
	if p.Geometry != (place.Geometry{K: 2, M: 1}) {
		t.Fatalf("geometry %v", p.Geometry)
	}
	fresh.removed.Store(false)
	for _, m := range old {
		f, err := os.OpenFile(m.shardFiles()[0], os.O_WRONLY, 0)
		c.check(err)
		_, err = f.WriteAt([]byte("encrypted"), 1<<20)
		c.check(err, f.Close())
	}
	c.check(c.readPacked("1.2.1"))
	for _, i := range []int{2, 0, 1} {
		holder := old[slices.IndexFunc(old, func(m *member) bool { return m.place.ID == p.Placement[i].Node })]
		if good, err := holder.archive.Scrubber().Verify(ctx, p, i, nil); good || err != nil {
			t.Fatalf("shard %d, with the same block damaged in all: good %t, %v", i, good, err)
		}
	}

	c.do(setting.LastRestore.Put(setting.Restoration{Version: 1, Began: c.now()}))
	c.wipe(old[0])
	if got := old[1].archive.Source().Present(ctx, p); place.Held(got, old[0].place.ID) != 0 || place.Held(got, place.NodeID{}) != 1 {
		t.Errorf("Storage Commitment would count on %v; want all but the missing shard", got)
	}

	for _, m := range old {
		m.shut()
	}
	old[0].removed.Store(true)
	running.Store(true)
	eventually(t, "repair has looked", func() bool { return fresh.archive.Repairer().Status().Unreadable == 1 })
	if s := fresh.archive.Repairer().Status(); s.Here > 0 {
		t.Errorf("while enough nodes may come back: %+v", s)
	}
	old[1].removed.Store(true)
	old[2].removed.Store(true)
	eventually(t, "two shards get a new place", func() bool { return place.Held(c.packOf("1.2.1").Placement, fresh.place.ID) >= 2 })
	c.check(to.Remove(ctx, c.listing(to, "shards/")[0].Name), c.readPacked("1.2.1"))
}

func TestALockedCopyDoesNotServeAnErasedStudy(t *testing.T) {
	t.Parallel()
	c, _ := newLockedCopy(t, 1)
	p := c.packOf("1.2.1")
	source := c.nodes[0].archive.Offsite().Fallback()(p.ID, shard.Name{Encode: p.Encode})
	c.check(source.ReadShard(t.Context(), make([]byte, 1), 0))
	c.approved(catalog.Request{ID: [16]byte{4}, Kind: catalog.EraseStudies, Studies: []string{"1.2.1"}, Why: "test"})
	c.do(catalog.ReportNode{Node: c.nodes[0].place.ID, At: c.now()})
	if source.ReadShard(t.Context(), make([]byte, 1), 0) == nil {
		t.Error("the shard was read after the erasure")
	}
}

func TestARehearsalRenewsNoLock(t *testing.T) {
	t.Parallel()
	c, shards := newLockedCopy(t, 1)
	c.do(setting.Restoring.Put(setting.Restoration{Version: 1, Rehearsal: true}))
	c.round(lockedKeep)
	c.wantRenewed(false, append(shards, c.listing(c.to, "")...)...)
}

func TestColdStorageIsNamed(t *testing.T) {
	t.Parallel()
	c, _ := newLockedCopy(t, 1)
	store := func(class string, thawed bool) {
		c.serving.Lock()
		defer c.serving.Unlock()
		c.class, c.thawed = class, thawed
	}
	for class, want := range map[string]int{"GLACIER_IR": 0, "GLACIER": 1, "DEEP_ARCHIVE": 1} {
		store(class, true)
		has, err := c.nodes[0].archive.Offsite().HasPack(t.Context(), c.packOf("1.2.1"))
		if s := c.round(time.Minute); s.Cold != want || want > 0 && s.ColdClass != class || !has {
			t.Errorf("in %s: %+v; has the pack: %t, %v", class, s, has, err)
		}
	}
	store("DEEP_ARCHIVE", false)
	c.wipe(c.nodes[0])
	_, sought := c.nodes[0].archive.Offsite().HasPack(t.Context(), c.packOf("1.2.1"))
	_, rebuilt := c.nodes[0].archive.Scrubber().Verify(t.Context(), c.packOf("1.2.1"), 0, nil)
	for _, err := range []error{sought, rebuilt, c.readPacked("1.2.1")} {
		jobs := c.nodes[0].archive.Ring().Jobs()
		jobs.Report(t.Context(), "read", fmt.Errorf("%600s: %w", "a long way", err))
		if !errors.Is(err, bucket.ErrCold) || !strings.Contains(fmt.Sprint(jobs.Statuses()), "(DEEP_ARCHIVE): restore the objects") {
			t.Errorf("got %v; want the class and the remedy, also when shortened", err)
		}
	}
}

func TestPacksInTheCopy(t *testing.T) {
	t.Parallel()
	c, _ := newLockedCopy(t, 2)
	ctx, a := t.Context(), c.nodes[0].archive
	c.seal("1.2.3")
	whole, err := a.Offsite().WholePacks(ctx)
	c.check(err)
	for study, want := range map[string]bool{"1.2.1": true, "1.2.3": false} {
		has, err1 := a.Offsite().HasPack(ctx, c.packOf(study))
		ref, err2 := a.Source().PackRef(c.packOf(study))
		pack, err3 := a.Offsite().OpenPack(ctx, ref)
		c.check(err1, err2, err3)
		if _, err := pack.Manifest(ctx); has != want || whole[ref.Pack] != want || (err == nil) != want {
			t.Errorf("study %s: in the copy %t, read %v; want %t", study, has, err, want)
		}
		c.check(pack.Close())
	}

	erased := c.packOf("1.2.2").Encode
	c.approved(catalog.Request{ID: [16]byte{4}, Kind: catalog.EraseStudies, Studies: []string{"1.2.2"}, Why: "test"})
	c.do(catalog.ReportNode{Node: c.nodes[0].place.ID, At: c.now()})
	c.do(catalog.ForgetEncode{Encode: erased, Node: c.nodes[0].place.ID})
	c.beginRestore()
	put := func(id byte, ring place.RingID) string {
		fs := vfs.NewMem()
		h := shard.Header{Ring: ring, Pack: place.PackID{id}, Encode: place.EncodeID{id}, Geometry: place.Geometry{K: 1}, CellBytes: 64, BlockBytes: 64, StreamBytes: 64}
		w, err := shard.Create(fs, "shards", h)
		c.check(err)
		c.check(w.WriteCell(make([]byte, 64)))
		_, err1 := w.Commit(64)
		name := shard.Path(fs, "shards", h.Encode, 0)
		f, err2 := fs.Open(name)
		c.check(err1, err2)
		c.check(c.to.Put(ctx, name, h.Shape().FileBytes(), f, time.Time{}), f.Close())
		return name
	}
	giveUp := func(name string, after time.Duration) {
		c.overwrite(fmt.Sprintf("gone/%d-%s", c.now().Add(after).Unix(), path.Base(name)), 4)
	}
	c.hide(put(1, c.ring))
	c.overwrite(put(2, c.ring), 200)
	giveUp(put(3, c.ring), time.Hour)
	giveUp(put(4, c.ring), -time.Hour)
	put(5, place.RingID{1})
	c.overwrite(shard.Path(vfs.Default, "shards", place.EncodeID{6}, 0), 200)
	var got []place.PackID
	for h, err := range a.Offsite().Unrecorded(ctx) {
		c.check(err)
		got = append(got, h.Pack)
	}
	if want := []place.PackID{{1}, {2}, {3}}; !slices.Equal(got, want) {
		t.Errorf("unrecorded packs %v, want %v", got, want)
	}
	c.destroy("ring")
	if _, err := a.Offsite().HasPack(ctx, c.packOf("1.2.3")); err == nil {
		t.Error("a place without the marker counts as a copy without the pack")
	}
}

func TestCopyOnlyChecksTheBackup(t *testing.T) {
	t.Parallel()
	c, _ := newLockedCopy(t, 1)
	for _, name := range []string{"hidden", "longer", "changed", "twice", "twice"} {
		c.overwrite("backup/g/"+name, 4)
	}
	before := c.listing(c.to, "backup/")
	c.approved(catalog.Request{ID: [16]byte{4}, Kind: catalog.EraseStudies, Studies: []string{"1.2.1"}, Why: "test"})
	c.do(catalog.ReportNode{Node: c.nodes[0].place.ID, At: c.now()})
	c.round(2 * lockedKeep)
	if s, after := c.round(2*lockedKeep), c.listing(c.to, "backup/"); s.Foreign != 0 || s.Removed == 0 || s.Why != "" || !slices.Equal(after, before) {
		t.Errorf("%+v; the backup has %v, and had %v", s, after, before)
	}
	c.hide("backup/g/hidden")
	c.overwrite("backup/g/longer", 5)
	c.check(c.to.Put(t.Context(), "backup/g/changed", 4, strings.NewReader("junk"), time.Time{}))
	if s := c.round(time.Minute); s.Foreign != 3 || !strings.Contains(s.ForeignExample, "backup/g/changed") {
		t.Errorf("%+v; want three alarms", s)
	}
}
