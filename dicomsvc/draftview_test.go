package dicomsvc_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// fill stores one series of a study.
func (m *member) fill(t *testing.T, study, patient string, instances int) {
	t.Helper()
	for i := range instances {
		m.mustPut(object(t, study, study+".1", fmt.Sprint(study, ".1.", i+1), 100, patient))
	}
}

// A node that restarts on an island fills its overflow from the journal, and removes what a crash left.
func TestIslandRestartsWithItsOverflow(t *testing.T) {
	t.Parallel()
	m := overflowingIsland(t, nil)
	m.fill(t, "1.1", "P1", 3)
	m.fill(t, "1.2", "P1", 4)
	m.shut()
	left := m.dir + "/catalog/scratch-1"
	if err := os.Mkdir(left, 0o700); err != nil {
		t.Fatal(err)
	}
	m.start()
	if _, err := os.Stat(left); !os.IsNotExist(err) {
		t.Errorf("the old scratch database: %v", err)
	}
	m.archive.Probe().KeepInMemory(7)
	m.fill(t, "1.2", "P1", 6)
	for _, when := range []string{"on the island", "with a quorum"} {
		if got, want := m.tally(t, "P1"), (tally{2, 2, 9}); got != want {
			t.Errorf("%s: %+v, want %+v", when, got, want)
		}
		m.heal()
	}
}

// While a backlog still waits, reads see what the majority has stored, deleted and rejected meanwhile.
func TestBacklogMeetsWhatTheMajorityDid(t *testing.T) {
	t.Parallel()
	for _, exact := range []int{100, 2} { // the backlog is below the limit of exact reads, and above
		t.Run(fmt.Sprint(exact), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, []string{"a", "b"}, patient)
			island, other := c.nodes[0], c.nodes[1]
			island.archive.Probe().KeepInMemory(0) // so it offers nothing
			island.archive.Probe().ReadAtMost(exact)
			island.lag(true)
			island.fill(t, "1.1", "P1", 2)
			island.fill(t, "1.2", "P1", 4)
			island.fill(t, "1.3", "P1", 2)
			if got, want := island.tally(t, "P1"), (tally{3, 3, 8}); got != want {
				t.Errorf("on the island: %+v, want %+v", got, want)
			}
			eventually(t, "the other holder has offered everything", func() bool { return other.archive.Backlog().Waiting() == 0 })
			if err := other.archive.Delete(t.Context(), administrator, curate.Removal{Study: "1.1"}, "test", true); err != nil {
				t.Fatal(err)
			}
			island.lag(false)
			island.catchUp()
			island.fill(t, "1.4", "P2", 1)
			if got := len(island.matches(t, catalog.LevelStudy, dicom.PatientID, "P2")); got != 1 {
				t.Errorf("limit %d: %d new studies are listed, want 1", exact, got)
			}
			if exact < 100 { // lists may lag, until a retrieval by patient has a new draft made
				if got, err := island.retrievesFor(anyone, query.Selection{PatientIDs: []string{"P2"}}); got != 1 || err != nil {
					t.Errorf("by patient: %d instances, %v; want 1", got, err)
				}
			}
			if got, want := island.tally(t, "P1"), (tally{2, 2, 6}); got != want {
				t.Errorf("limit %d, after the deletion: %+v, want %+v", exact, got, want)
			}
			if err := other.archive.Reject(t.Context(), administrator, curate.Removal{Study: "1.2", Instances: []string{"1.2.1.4"}}, "113037"); err != nil {
				t.Fatal(err)
			}
			for _, when := range []string{"while the backlog waits", "afterwards"} {
				for i, want := range []int{0, 3, 2, 1} {
					if got := island.retrieves(t, fmt.Sprint("1.", i+1)); got != want {
						t.Errorf("limit %d, %s: study %d has %d instances, want %d", exact, when, i+1, got, want)
					}
				}
				if got, want := island.tally(t, "P1"), (tally{2, 2, 5}); got != want { // the study above the limit had a draft made
					t.Errorf("limit %d, %s: %+v, want %+v", exact, when, got, want)
				}
				island.heal()
			}
		})
	}
}

// No instance is missed or counted twice while it moves from the disk to memory and into the catalog.
func TestCountsHoldWhileTheBacklogDrains(t *testing.T) {
	t.Parallel()
	m := overflowingIsland(t, nil)
	for i := range 6 {
		m.fill(t, fmt.Sprint("1.", i+1), "P1", 10)
	}
	m.c.setQuorum(true)
	m.archive.Probe().KeepInMemory(4)
	var readers sync.WaitGroup
	defer readers.Wait()
	for range 2 {
		readers.Add(1)
		go func() {
			defer readers.Done()
			for more := true; more && !t.Failed(); {
				more = m.archive.Backlog().Waiting() > 0
				if got, want := m.tally(t, "P1"), (tally{6, 6, 60}); got != want {
					t.Errorf("%+v, want %+v", got, want)
				}
				if got := m.retrieves(t, "1.6"); got != 10 {
					t.Errorf("%d instances of the last study, want 10", got)
				}
			}
		}()
	}
}

func TestAnAnnotationCannotNameAWaitingImageOfAnotherPatient(t *testing.T) {
	t.Parallel()
	annotator := catalog.Principal{Kind: catalog.PrincipalPerson, Name: "annotator"}
	c := newCluster(t, []string{"a"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Policy.KnowsAnnotate = true
		d.Policy.Allow = func(p catalog.Principal, act access.Action) bool {
			return p.Name != annotator.Name || act != access.Store
		}
	})
	m := c.nodes[0]
	edition := catalog.PutSetting{Key: catalog.SettingEdition, Value: fmt.Append(nil, catalog.Edition)}
	if err := m.archive.Ring().Propose(t.Context(), edition); err != nil {
		t.Fatal(err)
	}
	m.archive.Probe().KeepInMemory(0)
	m.fill(t, "1.1", "P1", 1)
	m.fill(t, "1.2", "P2", 1)
	_, err := m.archive.Put(t.Context(), ingest.PutRequest{
		Principal: annotator, TransferSyntaxUID: dicom.ExplicitVRLittleEndian,
		Body: bytes.NewReader(rejectionNote(t, "113000", "1.1", "1.2.1", "1.1.99.1", "1.2.1.1")),
	})
	if !strings.Contains(fmt.Sprint(err), "images of another patient") {
		t.Errorf("got %v, want a refusal", err)
	}
}
