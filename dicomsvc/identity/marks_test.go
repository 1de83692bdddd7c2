package identity

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

// A clinic is a Service over a real catalog whose log has one member.
type clinic struct {
	*testing.T
	s       *Service
	cat     *catalog.Catalog
	studies int
}

var curator = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "carol"}

func (c *clinic) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	index := c.cat.Applied() + 1
	return index, c.cat.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}

func (c *clinic) must(_ any, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func newClinic(t *testing.T) *clinic {
	mac := func(label string, parts ...[]byte) [32]byte { return sha256.Sum256(fmt.Append(nil, label, parts)) }
	var cat *catalog.Catalog
	edition := func() int {
		n, _ := setting.Edition.Get(cat)
		return max(n, catalog.EditionIdentity)
	}
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac, Now: time.Now, CacheBytes: 1, Edition: edition})
	c, log, self := &clinic{T: t, cat: cat}, slog.New(slog.DiscardHandler), place.NodeID{1}
	c.must(nil, err)
	t.Cleanup(func() { c.must(nil, cat.Close()) })
	cat.SetProposer(c)
	alone := func() []place.Node { return []place.Node{{ID: self, Site: "a", Live: true, Data: true}} }
	c.s = New(Config{
		Catalog: cat, Now: time.Now, Log: log,
		Ring:   cluster.New(cluster.Config{Self: self, Catalog: cat, Now: time.Now, Topology: alone}),
		Guard:  access.New(access.Config{Self: self, Now: time.Now, Recorder: access.LogRecorder{Log: log, Hash: cat.UIDHash}}),
		Covers: func(context.Context, catalog.Principal, access.Action, string) (bool, error) { return true, nil },
	})
	c.must(nil, c.s.propose(t.Context(), setting.Edition.Put(catalog.EditionIdentity)))
	return c
}

func numbered(n int) catalog.PatientKey { return catalog.PatientKey{ID: fmt.Sprint("P", n)} }

func (c *clinic) store(patient int, name, born string) {
	c.studies++
	uid := fmt.Sprint("1.2.", c.studies)
	set, err := dicom.ItemWith(dicom.PatientName, name, dicom.PatientBirthDate, born).Encode(nil, dicom.ExplicitVRLittleEndian)
	c.must(nil, err)
	in := catalog.Instance{
		SOPInstanceUID: uid + ".1.1", SeriesInstanceUID: uid + ".1", StudyInstanceUID: uid, Size: 100,
		SOPClassUID: "1.2.840.10008.5.1.4.1.1.2", TransferSyntaxUID: dicom.ExplicitVRLittleEndian,
		PatientKey: numbered(patient), PatientAttributes: set, ReceivedAt: time.Now(),
	}
	in.Version = catalog.VersionOf(in.SOPInstanceUID, in.TransferSyntaxUID, in.Digest)
	c.must(nil, c.s.propose(c.Context(), catalog.Add{Items: []catalog.AddItem{{Instance: in, Holders: []place.NodeID{{1}, {2}}}}}))
}

func (c *clinic) index() {
	c.must(c.cat.CountChanges(c.Context(), catalog.CountStep{Rows: 1e6}))
	c.must(c.cat.CountOldStudies(c.Context(), catalog.CountStep{Rows: 1e6}))
}

func (c *clinic) ids(list []Doubt, err error) (ids []string) {
	c.must(nil, err)
	for _, d := range list {
		ids = append(ids, d.ID)
	}
	return slices.Sorted(slices.Values(ids))
}

func TestMarkedDuplicatesEqualAScanOfAllPatients(t *testing.T) {
	for seed := range uint64(6) {
		c, ctx, random := newClinic(t), t.Context(), rand.New(rand.NewPCG(seed, 1))
		if seed%2 == 1 {
			c.must(nil, c.s.propose(ctx, setting.Edition.Put(catalog.EditionVerdicts)))
		}
		var open []string
		for step := range 40 {
			a := random.IntN(8)
			pair := Change{Patient: numbered(a), Other: numbered((a + 1 + random.IntN(7)) % 8)}
			switch roll := random.IntN(12); {
			case roll < 6:
				c.store(a, []string{"Müller^Anna", "MULLER^ANNA^M", "Müller^Anne"}[roll%3], []string{"", "19600405"}[min(random.IntN(3), 1)])
			case roll < 8:
				c.must(c.s.Link(ctx, curator, pair))
			case roll < 9:
				c.must(c.s.Unlink(ctx, curator, pair))
			case roll < 10 && open != nil:
				c.must(c.s.Settle(ctx, curator, open[0], AnswerKeep, "namesakes"))
			default:
				c.index()
			}
			for _, when := range []string{"before", "after"} {
				var want []string
				for n := range 8 {
					own := c.ids(Register{c.s}.DuplicatesOf(ctx, numbered(n)))
					if got := c.ids(Register{c.s}.DuplicatesAmong(ctx, []catalog.PatientKey{numbered(n)})); !slices.Equal(got, own) {
						t.Fatalf("seed %d, step %d, %s the check: patient %d has %v, want %v", seed, step, when, n, got, own)
					}
					want = append(want, own...)
				}
				want = slices.Compact(slices.Sorted(slices.Values(want)))
				if open = c.ids(c.s.Doubts(ctx, curator)); !slices.Equal(open, want) {
					t.Fatalf("seed %d, step %d, %s the check: got %v, want %v", seed, step, when, open, want)
				}
				c.must(nil, c.s.Check(ctx))
			}
		}
	}
}

func TestAListOfDuplicatesReadsNoDecidedPairs(t *testing.T) {
	c, ctx := newClinic(t), t.Context()
	c.must(nil, c.s.propose(ctx, setting.Edition.Put(catalog.EditionVerdicts)))
	rowsWith := func(pairs int) int64 {
		for n := c.studies; n < 2*pairs; n += 2 {
			name := fmt.Sprintf("Nord%c%c^Nina", 'a'+n%26, 'a'+n/26)
			born := time.Date(1930+n, 4, 5+3*n, 0, 0, 0, 0, time.UTC).Format("20060102")
			c.store(n, name, born)
			c.store(n+1, name, born)
			if c.must(nil, c.s.Check(ctx)); n > 0 {
				c.must(c.s.Link(ctx, curator, Change{Patient: numbered(n), Other: numbered(n + 1)}))
			}
		}
		c.index()
		before := catalog.RowsRead(c.cat)
		if open := c.ids(c.s.Doubts(ctx, curator)); len(open) != 1 {
			t.Fatalf("got the questions %v, want one", open)
		}
		return catalog.RowsRead(c.cat) - before
	}
	if few, many := rowsWith(3), rowsWith(30); many > few {
		t.Errorf("a list reads %d rows with 30 pairs, and %d with 3", many, few)
	}
}

func TestAListOfDuplicatesReadsNoNamesakesOfALinkedPatient(t *testing.T) {
	c, ctx := newClinic(t), t.Context()
	c.must(nil, c.s.propose(ctx, setting.Edition.Put(catalog.EditionVerdicts)))
	for n := range 3 {
		c.store(n, "Nordheim^Nina", "19600405")
	}
	c.must(c.s.Link(ctx, curator, Change{Patient: numbered(1), Other: numbered(2)}))
	rowsWith := func(patients int) int64 {
		for n := c.studies; n < patients; n++ {
			c.store(n, "Nordheim^Nina", time.Date(1965+n, 4, 5+3*n, 0, 0, 0, 0, time.UTC).Format("20060102"))
		}
		c.index()
		c.must(nil, c.s.Check(ctx))
		before := catalog.RowsRead(c.cat)
		if open := c.ids(c.s.Doubts(ctx, curator)); len(open) != 1 {
			t.Fatalf("got the questions %v, want one", open)
		}
		return catalog.RowsRead(c.cat) - before
	}
	if few, many := rowsWith(5), rowsWith(40); many > few {
		t.Errorf("a list reads %d rows with 40 namesakes, and %d with 5", many, few)
	}
}

func TestAPatientsDuplicateIsFoundBeforePairsAreMarked(t *testing.T) {
	c, ctx := newClinic(t), t.Context()
	var all []catalog.PatientKey
	const pairs = proposalsListedMax + 50
	for n := range 2 * pairs {
		born := time.Date(1930, 4, 5+97*(n/2), 0, 0, 0, 0, time.UTC).Format("20060102")
		c.store(n, fmt.Sprintf("Nord%c%c^Nina", 'a'+n/2%26, 'a'+n/52), born)
		all = append(all, numbered(n))
	}
	c.index()
	c.must(nil, c.s.Check(ctx))
	if got := c.ids(Register{c.s}.DuplicatesAmong(ctx, all)); len(got) != pairs {
		t.Errorf("got %d questions, want %d", len(got), pairs)
	}
}
