package dicomsvc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// matches returns what a node answers to a relational query with one key.
func (m *member) matches(t *testing.T, level catalog.Level, tag dicom.Tag, values ...string) (found []*catalog.Match) {
	t.Helper()
	q := &catalog.Query{Level: level, Relational: true, Keys: []catalog.Key{{Tag: tag, VR: dicom.VROf(tag), Values: values}}}
	for match, err := range verdict.Aside(m.archive.Search(t.Context(), anyone, q)) {
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, match)
	}
	return found
}

// retrieves returns how many instances a node has for the retrieval of a study, of patients where any are given.
func (m *member) retrieves(t *testing.T, study string, patients ...string) (count int) {
	t.Helper()
	count, err := m.retrievesFor(anyone, query.Selection{StudyInstanceUIDs: []string{study}, PatientIDs: patients})
	if err != nil {
		t.Fatal(err)
	}
	return count
}

func (m *member) retrievesFor(who catalog.Principal, s query.Selection) (count int, err error) {
	for _, err := range verdict.Aside(m.archive.Instances(context.Background(), who, s)) {
		if err != nil {
			return count, err
		}
		count++
	}
	return count, nil
}

// overflowingIsland returns the one node of a ring without a quorum that keeps nothing of what waits in memory.
func overflowingIsland(t *testing.T, adjust func(*dicomsvc.Config, *erasure.Config)) *member {
	t.Helper()
	c := newCluster(t, []string{"a"}, adjust)
	c.nodes[0].archive.Probe().KeepInMemory(0)
	c.setQuorum(false)
	return c.nodes[0]
}

// heal gives a node of overflowingIsland a quorum, and room for its offers.
func (m *member) heal() {
	m.t.Helper()
	m.c.setQuorum(true)
	m.archive.Probe().KeepInMemory(16)
	m.c.settled()
}

// An island takes more than it keeps in memory (design P2, P7): both holders find and give all of it.
func TestIslandGivesWhatIsBeyondItsMemory(t *testing.T) {
	t.Parallel()
	const studies, series, instances = 4, 2, 3
	c := newCluster(t, []string{"a", "b"}, patient)
	for _, m := range c.nodes {
		m.archive.Probe().KeepInMemory(4) // a part of the first study
	}
	c.setQuorum(false)
	sent := map[string][]byte{}
	put := func(study, series, instance int) {
		uid := fmt.Sprintf("1.%d.%d.%d", study, series, instance)
		sent[uid] = object(t, fmt.Sprint("1.", study), fmt.Sprintf("1.%d.%d", study, series), uid, 1000, "P1")
		c.nodes[0].mustPut(sent[uid])
	}
	for n := range studies * series * instances {
		put(1+n/instances/series, 1+n/instances%series, 1+n%instances)
	}
	whole := func(when string) {
		t.Helper()
		for i, m := range c.nodes {
			if got := len(m.matches(t, catalog.LevelStudy, dicom.PatientID, "P1")); got != studies || unlisted(m.archive) != 0 {
				t.Errorf("%s, node %d lists %d studies and not %d series, want %d and 0", when, i, got, unlisted(m.archive), studies)
			}
			if got, want := m.tally(t, "P1"), (tally{studies, studies * series, len(sent)}); got != want {
				t.Errorf("%s, node %d counts %+v, want %+v", when, i, got, want)
			}
			retrieved, queried := 0, 0
			for study := range studies {
				retrieved += m.retrieves(t, fmt.Sprint("1.", 1+study))
				queried += len(m.matches(t, catalog.LevelImage, dicom.StudyInstanceUID, fmt.Sprint("1.", 1+study)))
			}
			if retrieved != len(sent) || queried != len(sent) {
				t.Errorf("%s, node %d retrieves %d instances and finds %d, want %d", when, i, retrieved, queried, len(sent))
			}
			if got := len(m.matches(t, catalog.LevelImage, dicom.StudyInstanceUID, "1.1", "1.2", "1.3", "1.4")); got != len(sent) {
				t.Errorf("%s, node %d finds %d instances of a list of studies", when, i, got)
			}
			if got := len(m.matches(t, catalog.LevelImage, dicom.SOPInstanceUID, slices.Collect(maps.Keys(sent))...)); got != len(sent) {
				t.Errorf("%s, node %d finds %d of a list of instances", when, i, got)
			}
			if own, other := m.retrieves(t, "1.4", "P1"), m.retrieves(t, "1.4", "P2"); own != series*instances || other != 0 {
				t.Errorf("%s, node %d retrieves %d instances of the last study for its patient and %d for another", when, i, own, other)
			}
			for uid, want := range sent {
				if got, err := m.fetch(uid); err != nil || !bytes.Equal(got, want) || len(m.matches(t, catalog.LevelImage, dicom.SOPInstanceUID, uid)) != 1 {
					t.Errorf("%s, node %d does not give or find %s: %v", when, i, uid, err)
				}
			}
		}
	}
	whole("on the island")

	put(3, 2, 9) // to a study that was read a moment ago
	if got := c.nodes[0].mustPut(sent["1.4.2.3"]).Outcome; got != ingest.OutcomeIdentical {
		t.Errorf("an instance on disk that comes again is %v", got)
	}
	if got := c.nodes[0].mustPut(object(t, "1.4", "1.4.2", "1.4.2.3", 2000, "P1")).Outcome; got != ingest.OutcomeFurtherVersion {
		t.Errorf("other content under the UID of an instance on disk is %v", got)
	}
	c.nodes[0].mustPut(object(t, "1.2", "1.2.1", "1.4.1.3", 1000, "P1")) // under a UID of another study, which keeps it
	whole("after more has come")

	c.setQuorum(true)
	c.settled()
	whole("with a quorum")
}

// An instance can arrive again while a read opens it: its sender repeats it, or the other holder
// copies it once more. The journal then replaces the record, and the read must follow.
func TestReadWhileTheInstanceArrivesAgain(t *testing.T) {
	t.Parallel()
	var meanwhile atomic.Pointer[func()]
	c := newCluster(t, []string{"a"}, func(_ *dicomsvc.Config, e *erasure.Config) {
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && bytes.Contains(debug.Stack(), []byte("OpenStored")) {
				if do := meanwhile.Swap(nil); do != nil {
					(*do)()
				}
			}
			return nil
		}))
	})
	c.setQuorum(false)
	m, want := c.nodes[0], object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1")
	m.mustPut(want)
	record := func() []journal.Info { return slices.Collect(m.archive.Store().Journal().Keys) }
	before, again := record(), func() { m.mustPut(want) }
	meanwhile.Store(&again)
	if got, err := m.fetch("1.2.1.1"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d of %d bytes: %v", len(got), len(want), err)
	}
	if slices.Equal(record(), before) {
		t.Error("the journal record was not replaced during the read")
	}
}

// While no other site takes the oldest of what is spooled, the rest is left alone: going round it would keep a processor busy for as long as the cut lasts.
func TestIslandRestsOverItsBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var looks []time.Time // at a batch, by the receiver
		begun := false
		c := newCluster(t, []string{"a", "a", "b"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
			first := !begun
			begun = true
			cfg.CatchUp = func(context.Context) error {
				if mu.Lock(); first && bytes.Contains(debug.Stack(), []byte("copyOut")) { // repair asks too, now and then
					looks = append(looks, time.Now())
				}
				mu.Unlock()
				return errors.New("no quorum")
			}
		})
		c.nodes[2].shut()
		c.setQuorum(false)
		base := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.100000000", 0, "P1")
		for i := range int64(5 * backlog.OfferItemsMax) {
			c.nodes[0].mustPut(withUID(base, i))
		}
		mu.Lock()
		looks = nil
		mu.Unlock()
		var took time.Duration
		eventually(t, "four more looks", func() bool {
			mu.Lock()
			defer mu.Unlock()
			if len(looks) < 4 {
				return false
			}
			took = looks[3].Sub(looks[1])
			return true
		})
		if took < time.Second {
			t.Errorf("three batches were looked at within %v", took)
		}
	})
}

// However many studies are read, an island has one queue and one draft on its disk. They hold no
// plain patient data, and go when the backlog is worked off.
func TestIslandKeepsOneDraft(t *testing.T) {
	t.Parallel()
	m := overflowingIsland(t, nil)
	for round := range 2 {
		for i := range 35 {
			study := fmt.Sprint("1.", i+1)
			m.mustPut(object(t, study, study+".1", fmt.Sprint(study, ".1.", round+1), 1000, "SECRET-PATIENT"))
			if got := m.retrieves(t, study); got != round+1 {
				t.Fatalf("study %d has %d instances, want %d", i, got, round+1)
			}
			if got := len(m.matches(t, catalog.LevelStudy, dicom.PatientID, "SECRET-PATIENT")); got != max(i+1, 35*round) {
				t.Fatalf("round %d: %d studies are listed after study %d", round, got, i)
			}
		}
	}
	scratch := func(pattern string) []string {
		names, _ := filepath.Glob(m.dir + "/catalog/scratch-" + pattern)
		return names
	}
	if got := scratch("*"); len(got) != 2 {
		t.Errorf("scratch databases: %v, want two", got)
	}
	for _, name := range scratch("*/*") {
		if b, _ := os.ReadFile(name); bytes.Contains(b, []byte("SECRET-PATIENT")) || bytes.Contains(b, []byte("leveldb.BytewiseComparator")) {
			t.Errorf("%s is not encrypted", name)
		}
	}
	m.heal()
	eventually(t, "the scratch databases are removed", func() bool { return len(scratch("*")) == 0 })
}

// A disk that fails to read for a while, or a process without descriptors, makes a node forget nothing that it has acknowledged (design P1, P2).
func TestWaitingInstanceOutlastsFailedReads(t *testing.T) {
	t.Parallel()
	var failing atomic.Bool
	m := overflowingIsland(t, func(_ *dicomsvc.Config, e *erasure.Config) {
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind != errorfs.OpFileReadAt || !failing.Load() {
				return nil
			}
			return syscall.EIO
		}))
	})
	m.mustPut(object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1"))
	failing.Store(true)
	if got := m.retrieves(t, "1.2"); got != 1 {
		t.Errorf("while reads fail: %d instances, want 1", got)
	}
	if _, err := m.fetch("1.2.1.1"); err == nil {
		t.Error("the instance is read although the disk fails")
	}
	m.heal() // offers do not need the journal
	failing.Store(false)
	if got := m.retrieves(t, "1.2"); got != 1 {
		t.Errorf("afterwards: %d instances, want 1", got)
	}
	if _, err := m.fetch("1.2.1.1"); err != nil {
		t.Errorf("afterwards: %v", err)
	}
	if _, err := m.located("1.2.1.1"); err != nil {
		t.Errorf("in the catalog: %v", err)
	}
}

// A study is given whole, however much of it waits.
func TestLargeWaitingStudyIsGivenWhole(t *testing.T) {
	t.Parallel()
	m := overflowingIsland(t, nil)
	m.archive.Probe().ReadAtMost(3)
	put := func(i int) { m.mustPut(object(t, "1.2", "1.2.1", fmt.Sprint("1.2.1.", i), 1000, "P1")) }
	for i := range 3 {
		put(1 + i)
	}
	if got := m.retrieves(t, "1.2"); got != 3 {
		t.Errorf("at the limit: %d instances, want 3", got)
	}
	for _, want := range []int{4, 5} { // the draft is made, and grows
		put(want)
		if got := m.retrieves(t, "1.2"); got != want {
			t.Errorf("beyond it: %d instances, want %d", got, want)
		}
	}
	if _, err := m.fetch("1.2.1.4"); err != nil {
		t.Errorf("by its UID: %v", err)
	}
	m.heal()
	if got := m.retrieves(t, "1.2"); got != 5 {
		t.Errorf("with a quorum: %d instances, want 5", got)
	}
}

// The view of an AE holds for what waits on disk, however it is named.
func TestViewsHoldOnAnIsland(t *testing.T) {
	t.Parallel()
	m := overflowingIsland(t, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Directory = knows(catalog.AE{Title: "WARD", Views: []catalog.View{{Keys: []catalog.Key{{Tag: dicom.InstitutionName, Values: []string{"SOUTH"}}}}}})
	})
	m.mustPut(instanceAt(t, "1.1", "P1", "SOUTH", "CT"))
	m.mustPut(instanceAt(t, "1.2", "P1", "NORTH", "CT"))
	ward := aePrincipal("WARD", "OSTEON")
	for study, want := range map[string]int{"1.1": 1, "1.2": 0} {
		for _, s := range []query.Selection{{StudyInstanceUIDs: []string{study}}, {SOPInstanceUIDs: []string{study + ".1.1"}}} {
			if got, err := m.retrievesFor(ward, s); got != want || err != nil {
				t.Errorf("%+v: %d instances, %v; want %d", s, got, err, want)
			}
		}
		found := 0
		for _, err := range verdict.Aside(m.archive.Search(t.Context(), ward, &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, Values: []string{study}}}})) {
			if err != nil {
				t.Fatal(err)
			}
			found++
		}
		if found != want {
			t.Errorf("study %s: %d matches, want %d", study, found, want)
		}
	}
}
