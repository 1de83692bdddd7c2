package nodetest

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// A copiedRing has three sites of one node, and one study of 2+1 shards without hot copies.
type copiedRing struct {
	*scenario
	objects []*object
	// downloads counts how often a shard in the off-ring copy was opened.
	downloads *atomic.Int64
}

func newCopiedRing(t *testing.T, seed uint64, first ...func(*scenario)) copiedRing {
	s := copiedRing{downloads: new(atomic.Int64), scenario: newDenseRing(t, seed, 3, func(cfg *config.Config) {
		withCopy(cfg)
		cfg.Survive = place.SurviveSite
	})}
	for _, prepare := range first {
		prepare(s.scenario)
	}
	s.objects = s.sealImages()
	s.ring.Await("the copy has the pack", func() bool {
		time.Sleep(10 * time.Second)
		for _, from := range s.ring.Nodes() { // each simulated node has a share of its own
			for _, to := range s.ring.Nodes() {
				for _, path := range append(s.filesIn(from.Name, "/shards"), "/ring") {
					if fs := to.Disk.Mount(); from != to {
						s.ring.must(fs.MkdirAll(fs.PathDir(path), 0o700))
						sure(vfs.Clone(from.Disk.Mount(), fs, path, path))
					}
				}
			}
		}
		return len(s.filesIn("a1", "/shards")) == 2
	})
	for _, n := range s.ring.Nodes() {
		n.Disk.opening.Store(new(func(name string) {
			if strings.HasPrefix(name, "/shards/") && strings.HasSuffix(name, ".shard") {
				s.downloads.Add(1)
			}
		}))
	}
	return s
}

func (s copiedRing) loseShards(names ...string) {
	for _, name := range names {
		s.ring.must(s.node(name).Disk.Mount().Remove(s.filesIn(name, "/osteon/shards")[0]))
	}
	for _, name := range names {
		s.node(name).Node().Archive().Scrubber().CompareSoon()
	}
}

func (s copiedRing) awaitShards() {
	s.Helper()
	s.ring.Await("every node has its shard", func() bool {
		return len(s.filesIn("a1", "/osteon/shards"))*len(s.filesIn("b1", "/osteon/shards"))*len(s.filesIn("c1", "/osteon/shards")) == 1
	})
}

func (s copiedRing) wantNoDownload(when string) {
	if s.Helper(); s.downloads.Load() > 0 {
		s.Fatalf("%s: the copy was read", when)
	}
}

func TestTheCopyIsTheLastSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCopiedRing(t, 661)
		s.loseShards("a1")
		s.wantAllReadable(s.objects)
		s.awaitShards()
		s.wantNoDownload("with one shard lost")

		s.node("c1").Kill()
		time.Sleep(30 * time.Second)
		s.loseShards("a1")
		time.Sleep(time.Minute)
		s.node("c1").Start()
		s.awaitShards()
		s.wantNoDownload("with one shard lost and one away")

		s.loseShards("a1", "b1")
		s.wantAllReadable(s.objects)
		s.awaitShards()
	})
}

func TestRepairDoesNotWaitForAReplacedNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCopiedRing(t, 664)
		s.loseAndNotice("c1")
		sure(s.change("a1", "c1", "replace", safety.DutyRequest{}))
		s.loseShards("a1")
		s.ring.Await("a1 has its shard", func() bool { return len(s.filesIn("a1", "/osteon/shards")) > 0 })
	})
}

func TestAnIslandReadsTheCopyOnlyForClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCopiedRing(t, 662)
		a, ctx := s.node("a1").Node(), t.Context()
		s.node("b1").Kill()
		s.node("c1").Kill()
		s.loseShards("a1")
		time.Sleep(time.Duration(s.node("a1").Config().Repair.Grace) + time.Minute)
		source := a.Archive().Source()
		located := sure(a.Catalog().Find(ctx, s.objects[0].version))
		var reseal retrieve.Copier
		prepared := reseal.Prepare(sure(source.Open(ctx, retrieve.NewInstance(located))))
		_, err := reseal.Copy(nil, prepared)
		s.wantError(err, "cannot reach now")
		s.ring.must(prepared.Close())
		s.wantNoDownload("on an island")

		isCutOff := func() bool { return sure(source.Outage().Affects(ctx, a.Catalog().Reader, s.objects[0].study, "")) }
		if s.wantAllReadable(s.objects); isCutOff() {
			t.Error("a study that the copy serves counts as unavailable")
		}
		s.ring.must(s.node("a1").Disk.Mount().Remove("/ring"))
		if time.Sleep(time.Minute); !isCutOff() {
			t.Error("the study counts as available without the copy")
		}
	})
}

func TestARestoreEndsBeforeTheDownload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 663, 1, withCopy)
		s.guard("a1", 0)
		a := s.node("a1")
		key, kept, erased := a.BeginBackups(), s.sealOne(3901), s.sealOne(3902)
		s.awaitCopied(2)
		time.Sleep(time.Minute)
		a.Kill()
		s.ring.must(a.Disk.Mount().RemoveAll("/osteon"))
		var downloads []string
		for _, path := range s.filesIn("a1", "/shards") { // the copy also keeps them, as if locked
			downloads = append(downloads, path, "/osteon"+path[:strings.LastIndex(path, "/")])
		}
		s.refuse(downloads...)
		a.RestoreInPlace(node.RestoreRequest{Identity: key, Rehearsal: true})
		s.wantError(s.finishRestore(true), "a rehearsal cannot end")
		time.Sleep(time.Minute)
		a.Kill()
		_, err := node.RestoreInPlace(t.Context(), a.Config(), a.Env(), node.RestoreRequest{NodeName: "a1", Site: "a", Identity: key})
		s.wantError(err, "add --rehearsal")
		s.ring.must(a.Disk.Mount().RemoveAll("/osteon"))
		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		if r := s.restoreReport(); r.OnlyInCopy != 2 || len(r.Problems) > 0 {
			t.Fatalf("got %+v", r)
		}
		s.ring.must(s.finishRestore(false))
		s.wantReadable("a1", kept)
		s.awaitConcern("copy", health.HealthWarn, "2 shards")
		if advice := sure(a.Node().Assessor().Survive(t.Context(), 0)).Advice; len(advice) != 1 || !strings.Contains(advice[0].Found, "yet to rebuild") {
			t.Errorf("survive says %q, want the missing shards", advice)
		}

		committed := func(o *object) *atomic.Bool {
			var done atomic.Bool
			sure(a.Node().Archive().Commitment().Accept(t.Context(), commitment.Request{
				Principal: storePrincipal, CallingAE: "AE" + o.study[len(o.study)-4:], CalledAE: "OSTEON",
				CommitmentRequest: dimse.CommitmentRequest{
					TransactionUID: o.uid, Instances: []dimse.Reference{{SOPClass: objectClass, SOPInstance: o.uid}},
				},
			}))(func(_ context.Context, r *dimse.CommitmentResult) error {
				done.Store(len(r.Committed) == 1)
				return nil
			})
			return &done
		}
		old := committed(kept)
		s.ring.Await("a new study is committed", committed(s.sealOne(3903)).Load)
		if s.awaitCopied(3); old.Load() {
			t.Error("a study without a shard in the ring was committed")
		}
		s.ring.must(s.request("a1", catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{erased.study}, Why: "asked for"}))
		s.outcome("a1", [16]byte{1})

		s.refuse("/shards/")
		s.ring.Await("the old study is committed", old.Load)
		s.ring.Await("no shard waits", func() bool { return a.Node().Archive().Scrubber().Damaged() == 0 })
		if got, files := s.readable("a1", erased), s.filesIn("a1", "/osteon/shards"); got != "not found" || len(files) != 2 {
			t.Errorf("the erased study: %s; the node has %v", got, files)
		}
	})
}

func TestAStudyThatTheCopyLacksCountsAsUnavailable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newCopiedRing(t, 665), t.Context()
		s.refuse("/shards/")
		s.node("a1").Stop() // so that it gets no hot copy
		s.load.next += 100  // past the UIDs of the first study
		late := s.noise(300_000)
		sure(putObject(ctx, s.node("b1").Node(), late))
		s.node("a1").Start()
		time.Sleep(20 * time.Second)
		s.ring.must(s.node("b1").Node().Archive().Sealer().SealNow(ctx, late.study))
		time.Sleep(time.Second)
		a := s.node("a1").Node()
		s.node("b1").Kill()
		s.node("c1").Kill()
		time.Sleep(time.Minute)
		for o, want := range map[*object]bool{s.objects[0]: false, late: true} {
			if got := sure(a.Archive().Source().Outage().Affects(ctx, a.Catalog().Reader, o.study, "")); got != want {
				t.Errorf("study %s is unavailable: got %t, and a read says %q", o.study, got, s.readable("a1", o))
			}
		}
	})
}

// A scanner sends a study again while its shard has yet to come back. The off-ring copy is no reason
// to give up that journal copy.
func TestJournalCopiesOutlastAnEarlyEndOfTheRestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 666, 1, withCopy)
		a := s.node("a1")
		key, o := a.BeginBackups(), s.scan("a1", 200_000)
		s.awaitCopied(1)
		time.Sleep(time.Minute)
		a.Kill()
		s.ring.must(a.Disk.Mount().RemoveAll("/osteon"))
		path := s.filesIn("a1", "/shards")[0]
		s.refuse("/osteon" + path[:strings.LastIndex(path, "/")])
		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		sure(putObject(t.Context(), a.Node(), o))
		isKept := func() bool {
			time.Sleep(time.Minute)
			return a.Node().Archive().Store().Journal().Stats().Objects > a.Node().Archive().Store().Journal().Stats().Released
		}
		if !isKept() {
			t.Fatal("the journal gave up its copy during the restore")
		}
		s.ring.must(s.finishRestore(false))
		if !isKept() {
			t.Fatal("the journal gave up its copy before the shard was back")
		}
		s.refuse()
		s.ring.Await("the shard replaces the journal's copy", func() bool { return !isKept() })
	})
}

// The other sites may have erased the study meanwhile, and a lock keeps its shards in the copy.
func TestAnIslandLeavesAnApprovedErasureInTheCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCopiedRing(t, 666, func(s *scenario) { s.guard("a1", 7*24*time.Hour) })
		s.ring.must(s.request("a1", catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{s.objects[0].study}, Why: "test"}))
		s.node("b1").Kill()
		s.node("c1").Kill()
		s.loseShards("a1")
		time.Sleep(time.Minute)
		if got := s.readable("a1", s.objects[0]); !strings.Contains(got, "erasure") {
			t.Errorf("got %q, want a refusal that names the erasure", got)
		}
		s.wantNoDownload("on an island")
	})
}

// The search cannot wait for the copy, so it does not know whether the study can be read.
func TestASlowCopyMakesAStudyNearline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCopiedRing(t, 667)
		s.node("b1").Kill()
		s.node("c1").Kill()
		time.Sleep(time.Minute)
		a := s.node("a1").Node().Archive()
		source := retrieve.NewSource(retrieve.SourceConfig{Ring: a.Ring(), Catalog: s.node("a1").Node().Catalog(), Store: a.Store(), Copy: slowCopy{}})
		for _, want := range []string{"NEARLINE", ""} {
			got, err := source.Outage().Availability(t.Context(), s.node("a1").Node().Catalog().Reader, s.objects[0].study, "", "")
			if got != want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
			time.Sleep(time.Minute)
		}
	})
}

type slowCopy struct{}

func (slowCopy) Answers(context.Context) bool { return true }

func (slowCopy) HasPack(context.Context, *catalog.Pack) (bool, error) {
	time.Sleep(2 * time.Second)
	return true, nil
}
