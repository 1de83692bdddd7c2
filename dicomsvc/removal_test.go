package dicomsvc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// rejectionNote builds a Key Object Selection document titled with a code of DCM that refers to instances of one series.
func rejectionNote(t testing.TB, code, study, series, sop string, refs ...string) []byte {
	t.Helper()
	sequence := func(tag dicom.Tag, items ...*dicom.Dataset) dicom.Element {
		return dicom.Element{Tag: tag, VR: dicom.SQ, Items: items}
	}
	item := func(pairs ...any) *dicom.Dataset {
		d := new(dicom.Dataset)
		for i := 0; i < len(pairs); i += 2 {
			d.SetStrings(pairs[i].(dicom.Tag), pairs[i+1].(string))
		}
		return d
	}
	var named []*dicom.Dataset
	for _, ref := range refs {
		named = append(named, item(dicom.ReferencedSOPClassUID, "1.2.840.10008.5.1.4.1.1.2", dicom.ReferencedSOPInstanceUID, ref))
	}
	ofSeries := item(dicom.SeriesInstanceUID, series)
	ofSeries.Set(sequence(dicom.ReferencedSOPSequence, named...))
	ofStudy := item(dicom.StudyInstanceUID, study)
	ofStudy.Set(sequence(dicom.ReferencedSeriesSequence, ofSeries))
	d := item(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.88.59", dicom.SOPInstanceUID, sop, dicom.Modality, "KO",
		dicom.PatientID, "P1", dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, study+".99", dicom.ValueType, "CONTAINER")
	d.Set(sequence(dicom.ConceptNameCodeSequence, item(dicom.CodeValue, code, dicom.CodingSchemeDesignator, "DCM", dicom.CodeMeaning, "Rejected")))
	d.Set(sequence(dicom.CurrentRequestedProcedureEvidenceSequence, ofStudy))
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

var administrator = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin"}

// shown returns how many instances of the study p is given, by retrieval and by query alike. The two are read one after the other, so
// they may differ for as long as the catalog changes.
func (m *member) shown(p catalog.Principal, study string) (retrieved int) {
	m.t.Helper()
	eventually(m.t, m.place.Name+" retrieves as many instances as it finds", func() bool {
		retrieved = m.retrieved(p, study)
		return retrieved == m.found(p, study)
	})
	return retrieved
}

func (m *member) retrieved(p catalog.Principal, study string) (n int) {
	m.t.Helper()
	for _, err := range verdict.Aside(m.archive.Instances(context.Background(), p, query.Selection{StudyInstanceUIDs: []string{study}})) {
		if err != nil {
			m.t.Fatal(err)
		}
		n++
	}
	return n
}

func (m *member) found(p catalog.Principal, study string) (n int) {
	m.t.Helper()
	q := &catalog.Query{Level: catalog.LevelImage, Relational: true, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}}}}
	for _, err := range verdict.Aside(m.archive.Search(context.Background(), p, q)) {
		if err != nil {
			m.t.Fatal(err)
		}
		n++
	}
	return n
}

// A rejection note is stored like any object and counts at every node at once, for what is sealed and what is not.
func TestRejectionNote(t *testing.T) {
	t.Parallel()
	viewer := catalog.Principal{Kind: catalog.PrincipalAE, Name: "QUALITY"}
	c := newCluster(t, []string{"a", "b", "c"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Policy.Quality = func(p catalog.Principal) bool { return p.Name == viewer.Name }
	})
	a, b := c.nodes[0], c.nodes[1]
	first := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
	a.mustPut(first)
	if err := a.archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	a.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.2", 1000, "P1"))
	c.settled()
	for i, test := range []struct {
		code           string
		quality        int // instances and notes; those of the first case stay to be seen
		again          error
		outcome        ingest.Outcome
		shownWhenAgain int
	}{
		{"113001", 3, nil, ingest.OutcomeRejected, 0},
		{"113037", 2, status.ErrRejected, 0, 0},
		{"113038", 2, status.ErrRejected, 0, 0},
		{"113039", 2, nil, ingest.OutcomeIdentical, 1},
	} {
		note := "1.2.3.99." + string(rune('1'+i))
		b.mustPut(rejectionNote(t, test.code, "1.2.3", "1.2.3.1", note, "1.2.3.1.1", "1.2.3.1.2"))
		for _, m := range c.nodes {
			if n := m.shown(anyone, "1.2.3"); n != 0 {
				t.Errorf("%s: %s shows %d instances", test.code, m.place.Name, n)
			}
			if n := m.shown(viewer, "1.2.3"); n != test.quality {
				t.Errorf("%s: %s shows %d instances to the quality view, want %d", test.code, m.place.Name, n, test.quality)
			}
		}
		r, err := c.nodes[2].put(first)
		if !errors.Is(err, test.again) || err == nil && r.Outcome != test.outcome {
			t.Errorf("%s: sent again: got %s, %v", test.code, r.Outcome, err)
		}
		eventually(t, "the effect of sending it again", func() bool { return a.shown(anyone, "1.2.3") == test.shownWhenAgain })
		revoke := note + ".1"
		b.mustPut(rejectionNote(t, test.code, "1.2.3", "1.2.3.99", revoke, note))
		for _, m := range c.nodes {
			if n := m.shown(anyone, "1.2.3"); n != 2 {
				t.Errorf("%s: its note was rejected, %s shows %d instances, want 2", test.code, m.place.Name, n)
			}
		}
	}
}

// Nothing that was deleted comes back: not from the journal of a node that was away, nor after a restart, nor when it is sent
// again. Its space does.
func TestDeletedStaysAway(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, nil)
	ctx := context.Background()
	sealed, fresh := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 5000, "P1"), object(t, "1.2.4", "1.2.4.1", "1.2.4.1.1", 5000, "P1")
	c.nodes[0].mustPut(sealed)
	if err := c.nodes[0].archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
		t.Fatal(err)
	}
	stored := c.nodes[0].mustPut(fresh)
	c.settled()
	l, err := c.nodes[0].located(stored.SOPInstanceUID)
	if err != nil {
		t.Fatal(err)
	}
	away, here := c.nodes[2], c.nodes[0]
	for _, m := range c.nodes {
		if slices.Contains(l.Holders, m.place.ID) {
			away, here = m, away // a holder is away
		}
	}
	if here == away {
		here = c.nodes[0]
	}
	away.shut()
	for _, study := range []string{"1.2.3", "1.2.4"} {
		what := curate.Removal{Study: study}
		if err := here.archive.Delete(ctx, administrator, what, "test", false); !errors.Is(err, status.ErrConflict) {
			t.Errorf("delete before it was rejected: got %v", err)
		}
		hold, err := here.archive.Hold(ctx, administrator, study, "lawsuit")
		if err != nil {
			t.Fatal(err)
		}
		if err := here.archive.Delete(ctx, administrator, what, "test", true); !errors.Is(err, status.ErrConflict) || !strings.Contains(err.Error(), "hold") {
			t.Errorf("delete while held: got %v", err)
		}
		for _, err := range []error{
			here.archive.Release(ctx, administrator, study, hold), here.archive.Reject(ctx, administrator, what, "113039"), here.archive.Delete(ctx, administrator, what, "test", false),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	away.start()
	key := journal.Key(l.Instance.Version)
	clean := func() bool {
		for _, m := range c.nodes {
			if _, held := m.archive.Store().Journal().Stat(key); held || m.archive.Backlog().Waiting() > 0 || shardsAt(t, m) > 0 {
				return false
			}
		}
		return true
	}
	eventually(t, "journals and shards let go of what was deleted", clean)
	away.shut()
	away.start()
	eventually(t, "the same after a restart", clean)
	for _, b := range [][]byte{sealed, fresh} {
		if r := away.mustPut(b); r.Outcome != ingest.OutcomeLimbo {
			t.Errorf("sent again: %s, want limbo", r.Outcome)
		}
	}
	c.settled()
	for _, m := range c.nodes {
		if n := m.shown(anyone, "1.2.3") + m.shown(anyone, "1.2.4"); n != 0 {
			t.Errorf("%s shows %d deleted instances", m.place.Name, n)
		}
	}
	if left := limboAt(t, here); left != 2 {
		t.Errorf("%d instances are in limbo, want 2", left)
	}
	if err := here.archive.Readmit(ctx, administrator, curate.Removal{Study: "1.2.4"}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the study that is readmitted", func() bool { return here.shown(anyone, "1.2.4") == 1 && away.shown(anyone, "1.2.4") == 1 })
	if got, err := here.fetch(stored.SOPInstanceUID); err != nil || !bytes.Equal(got, fresh) {
		t.Errorf("readmitted: %d bytes, %v", len(got), err)
	}
}

// Every node looks through its hot copies after each deletion. It must not search the index of the
// sealed instances for each of them.
func TestADeletionCostsLittleForEachHotCopy(t *testing.T) {
	t.Parallel()
	const copies = 200
	c := newCluster(t, []string{"a"}, nil)
	m, ctx := c.nodes[0], t.Context()
	m.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 100, "P1"))
	for i := range copies {
		m.mustPut(object(t, "1.2.4", "1.2.4.1", fmt.Sprint("1.2.4.1.", i), 100, "P2"))
	}
	for _, study := range []string{"1.2.3", "1.2.4"} {
		if err := m.archive.Sealer().SealNow(ctx, study); err != nil {
			t.Fatal(err)
		}
	}
	hot := func() (n int) {
		for info := range m.archive.Store().Journal().Keys {
			if info.Released {
				n++
			}
		}
		return n
	}
	eventually(t, "all copies are hot", func() bool { return hot() == copies+1 })
	m.stop() // only the background jobs
	if err := m.archive.Delete(ctx, administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
		t.Fatal(err)
	}
	before := catalog.RowsRead(m.cat)
	if err := m.archive.Backlog().SettleDeletions(ctx); err != nil {
		t.Fatal(err)
	}
	if rows := catalog.RowsRead(m.cat) - before; rows >= 3*copies || hot() != copies {
		t.Errorf("%d rows were read and %d copies stay, want two rows for each of %d", rows, hot(), copies)
	}
}

// What is sent again right after a start is kept, also by a node whose clock is behind the deletion.
func TestSentAgainAfterDeletionByLateClock(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Now = func() time.Time { return time.Now().Add(-time.Hour) }
	})
	m, b := c.nodes[0], object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
	m.mustPut(b)
	c.settled()
	if err := m.archive.Delete(context.Background(), administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
		t.Fatal(err)
	}
	m.shut()
	m.start()
	m.mustPut(b)
	c.settled()
	if n := limboAt(t, m); n != 1 {
		t.Errorf("%d instances are in limbo, want the one that was acknowledged", n)
	}
}

// A study is deleted at the moment in which the catalog has taken it and this node does not know that yet: its copy goes all the same.
func TestDeletedWhileItIsOffered(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, nil)
	m := c.nodes[0]
	m.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"))
	c.settled()
	if n := len(m.journalled()); n != 1 {
		t.Fatalf("the journal has %d instances, want 1", n)
	}
	version := m.journalled()[0]
	m.archive.Probe().SetWaiting(version, true)
	if err := m.archive.Delete(context.Background(), administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
		t.Fatal(err)
	}
	if _, err := m.archive.Backlog().RenewJournal(context.Background(), 0); err != nil { // which follows deletions
		t.Fatal(err)
	}
	m.archive.Probe().SetWaiting(version, false)
	eventually(t, "an empty journal", func() bool { return len(m.journalled()) == 0 })
}

// An instance is deleted and sent again while its other holder still waits for the catalog to list the first copy: that one keeps the new copy.
func TestSentAgainAfterDeletionAtOtherHolder(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "a"}, patient)
	m, partner, b := c.nodes[0], c.nodes[1], object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
	partner.lag(true)
	m.mustPut(b)
	eventually(t, "the catalog has it", func() bool { return m.archive.Backlog().Waiting() == 0 })
	if err := m.archive.Delete(context.Background(), administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
		t.Fatal(err)
	}
	c.setQuorum(false)
	m.mustPut(b)
	m.shut()
	partner.lag(false)
	partner.catchUp()
	c.setQuorum(true)
	c.settled()
	if n, listed := len(partner.journalled()), limboAt(t, partner); n != 1 || listed != 1 {
		t.Errorf("the journal has %d copies and the catalog lists %d, want the one that was acknowledged", n, listed)
	}
}

// An instance is sent again at the moment in which this node reads its old copy to see whether it was deleted: the new one stays.
func TestSentAgainWhileDeletionIsSettled(t *testing.T) {
	t.Parallel()
	var onRead atomic.Pointer[func()]
	c := newCluster(t, []string{"a"}, func(_ *dicomsvc.Config, e *erasure.Config) {
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt {
				if f := onRead.Swap(nil); f != nil {
					(*f)()
				}
			}
			return nil
		}))
	})
	m, b := c.nodes[0], object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
	m.mustPut(b)
	c.settled()
	version := m.journalled()[0]
	m.archive.Probe().SetWaiting(version, true)
	if err := m.archive.Delete(context.Background(), administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
		t.Fatal(err)
	}
	var again error
	sendAgain := func() { _, again = m.put(b) }
	onRead.Store(&sendAgain)
	m.archive.Probe().SetWaiting(version, false)
	if _, err := m.archive.Backlog().RenewJournal(context.Background(), 0); err != nil || again != nil || onRead.Load() != nil { // which follows deletions
		t.Fatalf("settle deletions: %v; sent again: %v, read: %t", err, again, onRead.Load() == nil)
	}
	c.settled()
	if n := len(m.journalled()); n != 1 {
		t.Errorf("%d copies in the journal, want the one that was acknowledged", n)
	}
}

// A node that cannot read a copy for the moment does not know whether it is the deleted one or was sent again: it decides when it can.
func TestFailedReadDoesNotSettleADeletion(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int{"deleted": 0, "sent again": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var failing atomic.Bool
			m := newCluster(t, []string{"a"}, func(_ *dicomsvc.Config, e *erasure.Config) {
				e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
					if op.Kind == errorfs.OpFileReadAt && failing.Load() {
						return syscall.EIO
					}
					return nil
				}))
			}).nodes[0]
			b := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
			m.mustPut(b)
			m.c.settled()
			version := m.journalled()[0]
			m.archive.Probe().SetWaiting(version, true)
			if err := m.archive.Delete(t.Context(), administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
				t.Fatal(err)
			}
			m.c.setQuorum(false)
			if want > 0 {
				m.mustPut(b)
			}
			failing.Store(true)
			m.archive.Probe().SetWaiting(version, false)
			if _, err := m.archive.Backlog().RenewJournal(t.Context(), 0); !errors.Is(err, syscall.EIO) || len(m.journalled()) != 1 {
				t.Fatalf("while reads fail: %v and %d copies, want EIO and the one there was", err, len(m.journalled()))
			}
			failing.Store(false)
			if _, err := m.archive.Backlog().RenewJournal(t.Context(), 0); err != nil || len(m.journalled()) != want || m.archive.Backlog().Waiting() != want {
				t.Errorf("afterwards: %v, %d copies and %d waiting, want %d", err, len(m.journalled()), m.archive.Backlog().Waiting(), want)
			}
		})
	}
}

// journalled returns the versions of which the node's journal has a copy.
func (m *member) journalled() (versions []catalog.VersionID) {
	for info := range m.archive.Store().Journal().Keys {
		versions = append(versions, catalog.VersionID(info.Key))
	}
	return versions
}

func limboAt(t *testing.T, m *member) (n int) {
	t.Helper()
	for _, err := range m.cat.Limbo(context.Background()) {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	return n
}

// shardsAt counts the shard files of a node.
func shardsAt(t *testing.T, m *member) (n int) {
	t.Helper()
	err := filepath.WalkDir(m.dir+"/shards", func(_ string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			n++
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// A study is deleted at two nodes at once while instances of it arrive at all three: nobody fails, and what is left is either
// shown everywhere or aside everywhere.
// Behaviours 71.
func TestDeleteWhileStoring(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, func(_ *dicomsvc.Config, e *erasure.Config) {
		e.Ack.Wait = time.Minute // a busy machine refuses nothing
	})
	ctx := context.Background()
	c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"))
	var all sync.WaitGroup
	began := make(chan struct{})
	for i, m := range c.nodes {
		all.Go(func() {
			for j := range 12 {
				if _, err := m.put(object(t, "1.2.3", "1.2.3.1", fmt.Sprintf("1.2.3.%d.%d", i+2, j), 1000, "P1")); err != nil {
					t.Errorf("store while it is deleted: %v", err)
				}
				if i == 0 && j == 3 {
					close(began)
				}
			}
		})
	}
	<-began
	for _, m := range c.nodes[:2] {
		all.Go(func() {
			if err := m.archive.Delete(ctx, administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil && !errors.Is(err, status.ErrNotFound) {
				t.Errorf("delete at %s: %v", m.place.Name, err)
			}
		})
	}
	all.Wait()
	c.settled()
	for _, m := range c.nodes {
		if n := m.shown(anyone, "1.2.3"); n != 0 {
			t.Errorf("%s shows %d instances of a deleted study", m.place.Name, n)
		}
	}
	if err := c.nodes[2].archive.Readmit(ctx, administrator, curate.Removal{Study: "1.2.3"}); err != nil && !errors.Is(err, status.ErrNotFound) {
		t.Error(err)
	}
}

// A node whose clock is late takes again what was deleted, before it has heard of the deletion, or of the first copy at all: the new one stays.
func TestSentAgainToANodeThatIsBehindItsDeletion(t *testing.T) {
	t.Parallel()
	for _, listed := range []bool{true, false} {
		t.Run(fmt.Sprintf("first copy listed %t", listed), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, []string{"a", "b"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
				patient(cfg, e)
				promptly(cfg, e)
				if e.Site == "b" {
					cfg.Now = func() time.Time { return time.Now().Add(-time.Hour) }
				}
			})
			ahead, behind, b := c.nodes[0], c.nodes[1], object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
			behind.lag(!listed)
			ahead.mustPut(b)
			eventually(t, "the ring lists the first copy", func() bool {
				return ahead.archive.Backlog().Waiting() == 0 && (!listed || behind.archive.Backlog().Waiting() == 0)
			})
			behind.lag(true)
			if err := ahead.archive.Delete(t.Context(), administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
				t.Fatal(err)
			}
			if r := behind.mustPut(b); r.Outcome != ingest.OutcomeLimbo {
				t.Errorf("sent again: %s, want limbo", r.Outcome)
			}
			behind.lag(false)
			behind.catchUp()
			c.settled()
			if n := limboAt(t, ahead); n != 1 {
				t.Errorf("%d instances are in limbo, want the one that was acknowledged", n)
			}
		})
	}
}

// A version is deleted and sent again between the listing of its pack and the release of its record: the record is the only copy of the new arrival.
func TestRecordOfAnArrivalAfterDeletionIsNotReleased(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, nil)
	m, ctx := c.nodes[0], t.Context()
	first := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
	m.mustPut(first)
	m.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.2", 1000, "P1"))
	c.settled()
	if err := m.archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
		t.Fatal(err)
	}
	l, lerr := m.located("1.2.3.1.1")
	packs, _, err := m.cat.SealedAfter(ctx, 0, 1)
	what := curate.Removal{Study: "1.2.3", Instances: []string{"1.2.3.1.1"}}
	err = errors.Join(err, lerr, m.archive.Reject(ctx, administrator, what, "113039"), m.archive.Delete(ctx, administrator, what, "test", false))
	if err != nil {
		t.Fatal(err)
	}
	if r := m.mustPut(first); r.Outcome != ingest.OutcomeLimbo {
		t.Fatalf("sent again: %s, want limbo", r.Outcome)
	}
	c.settled()
	if err := m.archive.Sealer().ReleasePack(ctx, packs[0], 0); err != nil {
		t.Fatal(err)
	}
	if info, held := m.archive.Store().Journal().Stat(journal.Key(l.Instance.Version)); !held || info.Released {
		t.Errorf("held %t, released %t", held, info.Released)
	}
}

func TestADeletionEndsAfterThirtyDays(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	c := newCluster(t, []string{"a"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.RingTime = func(context.Context) (time.Time, error) { return time.Now().AddDate(0, 0, int(ahead.Load())), nil }
	})
	a, ctx := c.nodes[0], t.Context()
	deletions := curate.Deletions{Service: a.archive.Curation()}
	for _, study := range []string{"1.2.3", "1.2.4", "1.2.5"} {
		a.mustPut(object(t, study, study+".1", study+".1.1", 1000, "P1"))
		if err := deletions.Begin(ctx, administrator, curate.Removal{Study: study}, "test", true); err != nil {
			t.Fatal(err)
		}
	}
	_, err := a.archive.Hold(ctx, administrator, "1.2.5", "a lawsuit")
	if err = errors.Join(err, a.archive.Restore(ctx, administrator, curate.Removal{Study: "1.2.4"})); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		days int64
		want string
	}{{29, "345"}, {31, "45"}} {
		ahead.Store(step.days)
		err, got := deletions.Finish(ctx), ""
		for _, n := range []string{"3", "4", "5"} {
			if _, err := a.archive.Ring().Records().Reader().Study(ctx, "1.2."+n); err == nil {
				got += n
			}
		}
		if err != nil || got != step.want {
			t.Errorf("after %d days the studies %s are stored, want %s: %v", step.days, got, step.want, err)
		}
	}
}

func TestADeletionTakesOnlyWhatWasMeant(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	c := newCluster(t, []string{"a"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.RingTime = func(context.Context) (time.Time, error) { return time.Now().AddDate(0, 0, int(ahead.Load())), nil }
	})
	a, ctx := c.nodes[0], t.Context()
	deletions := curate.Deletions{Service: a.archive.Curation()}
	for _, series := range []string{"1.2.1", "1.2.2", "1.2.3"} {
		a.mustPut(object(t, "1.2", series, series+".1", 1000, "P1"))
		if err := deletions.Begin(ctx, administrator, curate.Removal{Study: "1.2", Series: series}, "test", true); err != nil {
			t.Fatal(err)
		}
	}
	a.mustPut(object(t, "1.2", "1.2.3", "1.2.3.1", 2000, "P1"))
	c.settled()
	if err := a.archive.Restore(ctx, administrator, curate.Removal{Study: "1.2", Series: "1.2.1"}); err != nil {
		t.Fatal(err)
	}
	ahead.Store(31)
	if err := deletions.Finish(ctx); err == nil || !strings.Contains(err.Error(), "new content") {
		t.Errorf("the deletion of a series that has changed: %v", err)
	}
	for uid, want := range map[string]int{"1.2.1.1": 1, "1.2.2.1": 0, "1.2.3.1": 2} {
		if versions, _ := a.archive.Ring().Records().Reader().Locate(ctx, uid); len(versions) != want {
			t.Errorf("%s has %d versions, want %d", uid, len(versions), want)
		}
	}
}

func TestARefusedNoteOutlastsARestoration(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, func(*dicomsvc.Config, *erasure.Config) {})
	a, ctx := c.nodes[0], t.Context()
	a.mustPut(object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1"))
	c.settled()
	if err := a.archive.Ring().Propose(ctx, setting.Edition.Put(catalog.EditionClosed)); err != nil {
		t.Fatal(err)
	}
	reader := a.archive.Ring().Records().Reader()
	note := &catalog.Instance{StudyInstanceUID: "1.2", SOPInstanceUID: "1.2.1.1"} // any object can stand for it
	cfg := backlog.Config{Ring: a.archive.Ring(), Catalog: a.cat, Now: time.Now}
	if err := backlog.ApplyNote(ctx, cfg, note, []catalog.Removal{{Study: "1.9", Instances: []string{"1.9.1.1"}}}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		err := a.archive.Reject(ctx, administrator, curate.Removal{Study: "1.2", Instances: []string{"1.2.1.1"}}, "113001")
		if err = errors.Join(err, a.archive.Restore(ctx, administrator, curate.Removal{Study: "1.2"})); err != nil {
			t.Fatal(err)
		}
		if _, err := reader.ServedAs(ctx, note.SOPInstanceUID); err == nil {
			t.Fatal("the refused note is shown")
		}
	}
}
