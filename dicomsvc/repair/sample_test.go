package repair

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/seal"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// A surveyed is a Repairer whose catalog has packs without shards.
type surveyed struct {
	*Repairer
	t     *testing.T
	ring  []place.Node
	packs byte
}

func newSurveyed(t *testing.T) *surveyed {
	mac := func(string, ...[]byte) [32]byte { return [32]byte{1} }
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cat.Close() })
	s := &surveyed{t: t, ring: ringOf(6, 6, 6)}
	s.Repairer = repairerOf(func() time.Time { return time.Unix(1e9, 0) },
		func() []place.Node { return s.ring }, func() place.Survive { return place.SurviveSite })
	s.cfg.Ring = cluster.New(cluster.Config{Catalog: cat, Topology: s.cfg.Ring.Nodes, Survive: s.cfg.Ring.Survive, Now: s.cfg.Now})
	s.cfg.Catalog, s.self = cat, s.ring[1].ID
	s.apply(catalog.PutSetting{Key: catalog.SettingEdition, Value: fmt.Append(nil, catalog.EditionCounters)})
	return s
}

func (s *surveyed) apply(cmds ...catalog.Command) {
	cat := s.cfg.Catalog
	entry, err1 := catalog.Encode(catalog.Batch{Time: s.cfg.Now(), Commands: cmds})
	results, err2 := catalog.DecodeResults(cat.Apply([]ring.Entry{{Index: cat.Applied() + 1, Term: 1, Data: entry}})[0])
	_, err3 := cat.CountOldStudies(s.t.Context(), catalog.CountStep{Rows: 1e6})
	_, err4 := cat.CountChanges(s.t.Context(), catalog.CountStep{Rows: 1e6})
	err := errors.Join(err1, err2, err3, err4)
	for _, r := range results {
		err = errors.Join(err, r.Err())
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *surveyed) seal(packs int, on []place.Node) {
	var cmds []catalog.Command
	for range packs {
		s.packs++
		uid := fmt.Sprint("1.2.", s.packs)
		in := catalog.Instance{
			StudyInstanceUID: uid, SeriesInstanceUID: uid + ".1", SOPInstanceUID: uid + ".1.1",
			SOPClassUID: "1.2.3", TransferSyntaxUID: "1.2.840.10008.1.2.1", Size: 1000,
		}
		in.Version = catalog.VersionOf(in.SOPInstanceUID, in.TransferSyntaxUID, in.Digest)
		plan, err := place.Choose(on, place.SurviveSite, []byte(uid))
		if err != nil {
			s.t.Fatal(err)
		}
		cmds = append(cmds, catalog.Add{Items: []catalog.AddItem{{Instance: in, Holders: []place.NodeID{s.self}}}},
			catalog.SealBegin{
				Encode: place.EncodeID{s.packs}, Pack: place.PackID{s.packs}, Study: uid, Sealer: s.self,
				Geometry: plan.Geometry, Placement: plan.Placement, Generation: 1,
				CellBytes: 1 << 16, BlockBytes: 1 << 12, Versions: []catalog.VersionID{in.Version},
			}, catalog.Seal{
				Encode: place.EncodeID{s.packs}, StreamBytes: 9000 + 7*int64(s.packs), PlainBytes: 2000,
				ManifestOffset: 1000, ManifestSize: 99, Roots: make([][32]byte, len(plan.Placement)),
				WrappedKey: []byte("key"), Entries: []catalog.SealEntry{{Version: in.Version, Size: in.Size}},
			})
	}
	s.apply(cmds...)
}

func (s *surveyed) run() (jobs []repairJob, rows int64) {
	before := catalog.RowsRead(s.cfg.Catalog)
	jobs, _, err := s.survey(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return jobs, catalog.RowsRead(s.cfg.Catalog) - before
}

func TestSurveyReadsNoMoreInALargerArchive(t *testing.T) {
	s := newSurveyed(t)
	s.sampler.most, s.away[s.ring[0].ID] = 8, time.Unix(1, 0)
	var calm, hurt [2]int64
	for i, more := range []int{30, 170} {
		s.ring[0].Live = true
		s.seal(more, s.ring)
		_, calm[i] = s.run()
		s.ring[0].Live = false
		_, hurt[i] = s.run()
	}
	if calm[1] != calm[0] || hurt[1] > hurt[0]+20 {
		t.Errorf("rows read with 30 and with 200 packs: %v, and %v without a node", calm, hurt)
	}
}

func TestSampledSurveysCountAllAndFindAll(t *testing.T) {
	s := newSurveyed(t)
	s.seal(40, s.ring)
	s.seal(1, []place.Node{s.ring[0], s.ring[6]}) // it will have one copy left
	s.seal(40, s.ring)
	s.ring[0].Live, s.away[s.ring[0].ID] = false, time.Unix(1, 0)
	want, missed, v := Status{Urgent: 1}, map[place.PackID]bool{}, s.view()
	for p, err := range s.cfg.Catalog.AllPacks(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range s.plan(p, &v).moves {
			want.Shards, want.Bytes = want.Shards+1, want.Bytes+shardBytes(p)
			if m.To.Node == s.self {
				missed[p.ID] = true
			}
		}
	}
	s.sampler.most = 16
	all := len(missed)
	for range 25 {
		jobs, _ := s.run()
		got := s.Status()
		if got.Shards != want.Shards || got.Awaited != want.Shards || got.Bytes != want.Bytes || got.Urgent != want.Urgent {
			t.Fatalf("got %+v, want %+v", got, want)
		}
		for _, job := range jobs {
			delete(missed, job.pack)
		}
	}
	if len(missed) > 0 || all == 0 || !s.sampler.partial {
		t.Errorf("%d of %d jobs were never found; sampled: %t", len(missed), all, s.sampler.partial)
	}
}

// A node that joined late has its packs close together, among many others.
func TestSurveysPassPacksThatStayDamaged(t *testing.T) {
	s := newSurveyed(t)
	s.seal(150, s.ring[1:])
	s.seal(12, []place.Node{s.ring[0], s.ring[6]})
	s.seal(12, []place.Node{s.ring[0], s.ring[6], s.ring[12]})
	s.ring[0].Live, s.away[s.ring[0].ID], s.sampler.most = false, time.Unix(1, 0), 6
	v, seen := s.view(), map[place.PackID]bool{}
	weak, err := seal.NewSurvey(s.cfg.Ring, s.ring, place.SurviveSite)
	for i := 0; i < 8 && err == nil; i++ {
		s.sampler.next()
		err = s.eachTroubled(t.Context(), &v, weak, func(p *catalog.Pack, _ catalog.PackTotals) error {
			seen[p.ID] = true
			return nil
		})
	}
	if len(seen) != 24 || err != nil {
		t.Errorf("eight surveys reached %d of 24 damaged packs: %v", len(seen), err)
	}
}

func TestFailedRebuildIsReportedOutsideTheSample(t *testing.T) {
	s := newSurveyed(t)
	s.seal(12, []place.Node{s.ring[0], s.ring[6]})
	s.ring[0].Live, s.away[s.ring[0].ID], s.sampler.most = false, time.Unix(1, 0), 3
	p, err := s.cfg.Catalog.Pack(t.Context(), place.PackID{1})
	if err != nil {
		t.Fatal(err)
	}
	move := s.plan(p, new(s.view())).moves[0]
	s.self = move.To.Node
	s.retries.note(shardName{p.Encode, move.Index}, s.cfg.Now(), erasure.ErrTooFewShards)
	s.retries.note(shardName{place.EncodeID{99}, 0}, s.cfg.Now(), erasure.ErrTooFewShards) // deleted
	for range 4 {
		if s.run(); s.Status().Unmendable != 1 || !s.Status().Estimated {
			t.Fatalf("got %+v, want an estimate with one unmendable shard", s.Status())
		}
	}
	s.ring[0].Live = true
	if s.run(); s.Status().Unmendable != 0 {
		t.Errorf("after the node's return: %+v", s.Status())
	}
}

func TestComparisonRestsAndResumes(t *testing.T) {
	s, now := newSurveyed(t), time.Unix(1e9, 0)
	s.seal(30, s.ring) // one pack in each of the parts 1 to 30
	p := patrolAt(&now, nil)
	p.cfg.Catalog = s.cfg.Catalog
	for _, want := range []int{11, 21, 31} {
		if pause, err := p.compare(t.Context(), 10); err != nil || pause != 10*compareRest || p.compared != want {
			t.Fatalf("got a pause of %v before part %d, %v; want one before part %d", pause, p.compared, err, want)
		}
	}
}

func TestScrubRateFollowsTheDeadline(t *testing.T) {
	now := time.Unix(1e9, 0)
	p, large, small := patrolAt(&now, nil), place.DiskID{1}, place.DiskID{2}
	seconds := int64(p.cfg.Policy.Every.Seconds())
	p.held = map[place.DiskID]int64{large: 7e6 * seconds, small: 1000 * seconds}
	if a, b := p.diskRate(large), p.diskRate(small); a != 28e6 || b != scrubDiskRateMin {
		t.Errorf("got %d and %d bytes a second", a, b)
	}
	want := ScrubDeadline{Rate: 64 << 20, Needed: 7_001_000, NeededBusy: 16 * 7_001_000}
	now = now.Add(48 * time.Hour) // the node was stopped
	if p.beginReading(p.cursor.Started); p.Deadline() != want || p.diskRate(large) >= 0 {
		t.Errorf("as it begins to catch up: got %+v and the rate %d, want %+v", p.Deadline(), p.diskRate(large), want)
	}
	now = now.Add(2 * time.Hour)
	if got := p.Deadline().Behind.Round(time.Hour); got != 50*time.Hour {
		t.Errorf("after two hours without progress: %v behind", got)
	}
}

func TestChangingEstimatesDoNotHoldUpMoves(t *testing.T) {
	var w awaited
	for i, tt := range []struct{ estimate, missing, awaited int }{
		{70, 100, 70}, {60, 100, 60}, {80, 100, 0}, {90, 100, 0}, {90, 99, 90},
	} {
		lost, now := map[place.NodeID]int{{1}: tt.estimate}, time.Unix(1e9, 0).Add(time.Duration(i)*repairStall/2)
		w.steady(lost, tt.missing, now)
		if got, _ := w.count(lost, now); got != tt.awaited {
			t.Errorf("survey %d: got %d awaited shards, want %d", i, got, tt.awaited)
		}
	}
}

func TestASampledSurveyNoticesAStall(t *testing.T) {
	s, now := newSurveyed(t), time.Unix(1e9, 0)
	s.seal(12, []place.Node{s.ring[0], s.ring[6]})
	s.ring[0].Live, s.away[s.ring[0].ID], s.sampler.most = false, time.Unix(1, 0), 5
	s.cfg.Now = func() time.Time { return now }
	for _, want := range []bool{false, false, true} {
		s.run()
		if got := s.Status(); got.Stalled != want || (got.Awaited == 0) != want || s.await.missing != 12 {
			t.Errorf("got %+v with %d missing shards; want stalled: %t", got, s.await.missing, want)
		}
		now = now.Add(repairStall / 2)
	}
}

// A drain's reseals need no search of the archive, however few packs are left.
func TestSurveyFindsTheResealsOfADrainWithoutReadingTheArchive(t *testing.T) {
	s := newSurveyed(t)
	s.ring = ringOf(1, 1, 1, 1)
	s.self, s.sampler.most = s.ring[1].ID, 8
	s.seal(20, s.ring)
	s.ring[3].Draining, s.ring[3].Cordoned = true, true
	var rows [2]int64
	for i, more := range []int{30, 170} {
		s.seal(more, s.ring[:3])
		found := map[string]bool{}
		for range 3 {
			_, read := s.run()
			rows[i] += read
			for _, study := range s.TakeReseals() {
				found[study] = true
			}
		}
		if len(found) != 20 {
			t.Errorf("three surveys of 8 packs found %d of 20 studies", len(found))
		}
	}
	if rows[1] > rows[0]+20 {
		t.Errorf("rows read with 30 and with 200 other packs: %v", rows)
	}
}
