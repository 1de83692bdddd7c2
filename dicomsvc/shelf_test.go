package dicomsvc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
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
	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// matches returns what a node answers to a relational query with one key.
func (m *member) matches(t *testing.T, level dicomsvc.Level, tag dicom.Tag, values ...string) (found []*dicomsvc.Match) {
	t.Helper()
	q := &dicomsvc.Query{Level: level, Relational: true, Keys: []dicomsvc.Key{{Tag: tag, VR: dicom.VROf(tag), Values: values}}}
	for match, err := range m.archive.Search(t.Context(), anyone, q) {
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
	count, err := m.retrievesFor(anyone, dicomsvc.Selection{StudyInstanceUIDs: []string{study}, PatientIDs: patients})
	if err != nil {
		t.Fatal(err)
	}
	return count
}

func (m *member) retrievesFor(who dicomsvc.Principal, s dicomsvc.Selection) (count int, err error) {
	for _, err := range m.archive.Instances(context.Background(), who, s) {
		if err != nil {
			return count, err
		}
		count++
	}
	return count, nil
}

// shelvingIsland returns the one node of a ring without a quorum that keeps nothing of what waits in memory.
func shelvingIsland(t *testing.T, adjust func(*dicomsvc.Config, *erasure.Config)) *member {
	t.Helper()
	c := newCluster(t, []string{"a"}, adjust)
	c.nodes[0].archive.KeepPending(0, 0)
	c.setQuorum(false)
	return c.nodes[0]
}

// An island takes more than it keeps in memory (design P2, P7): both holders find and give all of it.
func TestIslandGivesWhatIsBeyondItsMemory(t *testing.T) {
	t.Parallel()
	const studies, series, instances = 4, 2, 3
	c := newCluster(t, []string{"a", "b"}, patient)
	for _, m := range c.nodes {
		m.archive.KeepPending(4, 4) // the first study, and one instance of each series of the next two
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
	whole := func(when string, listed, unlisted int) {
		t.Helper()
		for i, m := range c.nodes {
			if got := len(m.matches(t, dicomsvc.LevelStudy, dicom.PatientID, "P1")); got != listed || m.archive.Unlisted() != unlisted {
				t.Errorf("%s, node %d lists %d studies and not %d series, want %d and %d", when, i, got, m.archive.Unlisted(), listed, unlisted)
			}
			retrieved, queried := 0, 0
			for study := range studies {
				retrieved += m.retrieves(t, fmt.Sprint("1.", 1+study))
				queried += len(m.matches(t, dicomsvc.LevelImage, dicom.StudyInstanceUID, fmt.Sprint("1.", 1+study)))
			}
			if retrieved != len(sent) || queried != len(sent) {
				t.Errorf("%s, node %d retrieves %d instances and finds %d, want %d", when, i, retrieved, queried, len(sent))
			}
			if got := len(m.matches(t, dicomsvc.LevelImage, dicom.StudyInstanceUID, "1.1", "1.2", "1.3", "1.4")); got != len(sent) {
				t.Errorf("%s, node %d finds %d instances of a list of studies", when, i, got)
			}
			if got := len(m.matches(t, dicomsvc.LevelImage, dicom.SOPInstanceUID, slices.Collect(maps.Keys(sent))...)); got != len(sent) {
				t.Errorf("%s, node %d finds %d of a list of instances", when, i, got)
			}
			if own, other := m.retrieves(t, "1.4", "P1"), m.retrieves(t, "1.4", "P2"); own != series*instances || other != 0 {
				t.Errorf("%s, node %d retrieves %d instances of the last study for its patient and %d for another", when, i, own, other)
			}
			for uid, want := range sent {
				if got, err := m.fetch(uid); err != nil || !bytes.Equal(got, want) || len(m.matches(t, dicomsvc.LevelImage, dicom.SOPInstanceUID, uid)) != 1 {
					t.Errorf("%s, node %d does not give or find %s: %v", when, i, uid, err)
				}
			}
		}
	}
	whole("on the island", studies-1, series)

	put(3, 2, 9) // to a study that was read a moment ago
	if got := c.nodes[0].mustPut(sent["1.4.2.3"]).Outcome; got != dicomsvc.OutcomeIdentical {
		t.Errorf("a shelved instance that comes again is %v", got)
	}
	if got := c.nodes[0].mustPut(object(t, "1.4", "1.4.2", "1.4.2.3", 2000, "P1")).Outcome; got != dicomsvc.OutcomeFurtherVersion {
		t.Errorf("other content under the UID of a shelved instance is %v", got)
	}
	c.nodes[0].mustPut(object(t, "1.2", "1.2.1", "1.4.1.3", 1000, "P1")) // under a UID of another study, which keeps it
	whole("after more has come", studies-1, series)

	c.setQuorum(true)
	c.settled()
	whole("with a quorum", studies, 0)
}

// An instance can arrive again while a read opens it: its sender repeats it, or the other holder
// copies it once more. The journal then replaces the record, and the read must follow.
func TestReadWhileTheInstanceArrivesAgain(t *testing.T) {
	t.Parallel()
	var meanwhile atomic.Pointer[func()]
	c := newCluster(t, []string{"a"}, func(_ *dicomsvc.Config, e *erasure.Config) {
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && bytes.Contains(debug.Stack(), []byte("OpenJournalled")) {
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
		for i := range int64(5 * dicomsvc.OfferItemsMax) {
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

// The views of shelved studies are bounded in number, and a node closes with them.
func TestFewShelvesAreKept(t *testing.T) {
	t.Parallel()
	m := shelvingIsland(t, nil)
	for round := range 2 {
		for i := range dicomsvc.ShelvesMax + 3 {
			study := fmt.Sprint("1.", i+1)
			m.mustPut(object(t, study, study+".1", fmt.Sprint(study, ".1.", round+1), 1000, "P1"))
			if got := m.retrieves(t, study); got != round+1 {
				t.Fatalf("study %d has %d instances, want %d", i, got, round+1)
			}
		}
	}
	if got := m.archive.Shelves(); got != dicomsvc.ShelvesMax {
		t.Errorf("%d views are kept, want %d", got, dicomsvc.ShelvesMax)
	}
}

// A disk that fails to read for a while, or a process without descriptors, makes a node forget nothing that it has acknowledged (design P1, P2).
func TestShelvedInstanceOutlastsFailedReads(t *testing.T) {
	t.Parallel()
	var failing atomic.Bool
	var failedOffers, ahead atomic.Int64
	m := shelvingIsland(t, func(d *dicomsvc.Config, e *erasure.Config) {
		d.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind != errorfs.OpFileReadAt || !failing.Load() {
				return nil
			}
			if bytes.Contains(debug.Stack(), []byte("offerLoop")) {
				failedOffers.Add(1)
			}
			return syscall.EIO
		}))
	})
	m.mustPut(object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1"))
	failing.Store(true)
	eventually(t, "an offer fails to read it twice, or forgets it", func() bool {
		ahead.Add(int64(time.Second))
		return failedOffers.Load() >= 2 || m.archive.Waiting() == 0
	})
	if got, err := m.retrievesFor(anyone, dicomsvc.Selection{StudyInstanceUIDs: []string{"1.2"}}); !errors.Is(err, dicomsvc.ErrUnavailable) {
		t.Errorf("while reads fail: %d instances, %v; want ErrUnavailable", got, err)
	}
	failing.Store(false)
	if got := m.retrieves(t, "1.2"); got != 1 {
		t.Errorf("afterwards: %d instances, want 1", got)
	}
	m.c.setQuorum(true)
	eventually(t, "nothing waits", func() bool {
		ahead.Add(int64(time.Second))
		return m.archive.Waiting() == 0
	})
	if _, err := m.located("1.2.1.1"); err != nil {
		t.Errorf("in the catalog: %v", err)
	}
}

// A study of which more waits than can be read back is refused, never given in part. Its instances are given by their UIDs.
func TestTooLargeAShelfIsRefusedWhole(t *testing.T) {
	t.Parallel()
	m := shelvingIsland(t, nil)
	m.archive.ReadBackAtMost(3)
	put := func(i int) { m.mustPut(object(t, "1.2", "1.2.1", fmt.Sprint("1.2.1.", i), 1000, "P1")) }
	for i := range 3 {
		put(1 + i)
	}
	if got := m.retrieves(t, "1.2"); got != 3 {
		t.Errorf("at the limit: %d instances, want 3", got)
	}
	put(4)
	for _, shelf := range []string{"grown", "made anew"} {
		if got, err := m.retrievesFor(anyone, dicomsvc.Selection{StudyInstanceUIDs: []string{"1.2"}}); got != 0 || !errors.Is(err, dicomsvc.ErrUnavailable) {
			t.Errorf("beyond it, %s: %d instances, %v; want none and ErrUnavailable", shelf, got, err)
		}
	}
	if _, err := m.fetch("1.2.1.4"); err != nil {
		t.Errorf("by its UID: %v", err)
	}
	m.c.setQuorum(true)
	m.c.settled()
	if got := m.retrieves(t, "1.2"); got != 4 {
		t.Errorf("with a quorum: %d instances, want 4", got)
	}
}

// The view of an AE holds for what is shelved, however it is named.
func TestViewsHoldOnAnIsland(t *testing.T) {
	t.Parallel()
	m := shelvingIsland(t, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Directory = knows(dicomsvc.AE{Title: "WARD", Views: []catalog.View{{Keys: []dicomsvc.Key{{Tag: dicom.InstitutionName, Values: []string{"SOUTH"}}}}}})
	})
	m.mustPut(instanceAt(t, "1.1", "P1", "SOUTH", "CT"))
	m.mustPut(instanceAt(t, "1.2", "P1", "NORTH", "CT"))
	ward := aePrincipal("WARD", "OSTEON")
	for study, want := range map[string]int{"1.1": 1, "1.2": 0} {
		for _, s := range []dicomsvc.Selection{{StudyInstanceUIDs: []string{study}}, {SOPInstanceUIDs: []string{study + ".1.1"}}} {
			if got, err := m.retrievesFor(ward, s); got != want || err != nil {
				t.Errorf("%+v: %d instances, %v; want %d", s, got, err, want)
			}
		}
		found := 0
		for _, err := range m.archive.Search(t.Context(), ward, &dicomsvc.Query{Level: dicomsvc.LevelStudy, Keys: []dicomsvc.Key{{Tag: dicom.StudyInstanceUID, Values: []string{study}}}}) {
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
