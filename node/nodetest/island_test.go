package nodetest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// warm has a site keep a study and waits until it does.
func (s *scenario) warm(study, site string) {
	s.Helper()
	s.ring.Await("hot copies at site "+site, func() bool {
		list, err := s.node("a1").Node().Admin().Warm(s.Context(), socketCaller, admin.WarmRequest{Study: study, Site: place.SiteID(site)})
		return err == nil && len(list) == 1 && list[0].Here
	})
}

// again makes other content under the UID of an object.
func (s *scenario) again(o *object) *object {
	study, instance := 0, 0
	if _, err := fmt.Sscanf(o.study+" "+o.uid, "2.25.%d 2.25.7.%d", &study, &instance); err != nil {
		s.Fatal(err)
	}
	s.load.mu.Lock()
	defer s.load.mu.Unlock()
	return s.load.remember(newObject(s.load.rng, study-1000, instance, o.number+1))
}

// padded makes the same content in another encoding.
func (s *scenario) padded(o *object) *object {
	again := *o
	again.number++
	again.data = slices.Concat(o.data, dicom.AppendElementHeader(nil, true, false, dicom.DataSetTrailingPadding, dicom.OB, 0))
	again.digest = sha256.Sum256(again.data)
	again.version = catalog.VersionOf(o.uid, objectSyntax, again.digest)
	s.load.mu.Lock()
	defer s.load.mu.Unlock()
	return s.load.remember(&again, nil)
}

// put stores an object and notes that it was acknowledged.
func (s *scenario) put(name string, o *object) ingest.PutResult {
	s.Helper()
	result, err := putObject(s.Context(), s.node(name).Node(), o)
	if err != nil {
		s.Errorf("store %s at %s: %v", o, name, err)
		return result
	}
	s.load.mu.Lock()
	defer s.load.mu.Unlock()
	s.load.acked[o.version] = true
	return result
}

// A site is cut off (P7): it reads what was brought there before and takes stores. When it is back, what it took reaches a second site before the ring
// lists it, in its order and once; what differs goes to quality control, save for what differs in its encoding only, and what was deleted meanwhile
// stays deleted.
func TestF24IslandComesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 2400, 3, 2, func(cfg *config.Config) {
			cfg.Seal.Quiet = config.Duration(time.Hour)
			cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = 64<<10, 64<<20
		})
		ctx := t.Context()
		main, island := s.node("a1"), s.node("c1")

		brought := s.store("a1", false)
		s.ring.Await("known", func() bool { return !waiting(s.ring) })
		if err := main.Node().Archive().Sealer().SealNow(ctx, brought.study); err != nil {
			t.Fatal(err)
		}
		s.warm(brought.study, "c")
		if _, err := main.Node().Admin().Warm(ctx, socketCaller, admin.WarmRequest{Study: "1.2.3", Site: "c"}); !errors.Is(err, config.ErrNotFound) {
			t.Errorf("hot copies at another site of a study that there is not: %v", err)
		}
		gone, err := s.load.newRemoved()
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range gone.objects {
			if _, err := putObject(ctx, main.Node(), o); err != nil {
				t.Fatal(err)
			}
		}
		s.ring.Await("known", func() bool { return !waiting(s.ring) })

		s.ring.Net.Isolate("c")
		time.Sleep(10 * time.Second)
		s.wantReadable("c1", brought)
		s.wantReadable("c2", brought) // one of the two has it

		whole := curate.Removal{Study: gone.study}
		if err := main.Node().Archive().Delete(ctx, personPrincipal, whole, "asked for", true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, err := putObject(ctx, island.Node(), gone.objects[0]); err != nil { // it cannot know
			t.Errorf("store again at the island: %v", err)
		}
		var took []*object
		for range 12 {
			took = append(took, s.store("c1", true))
			time.Sleep(100 * time.Millisecond)
		}
		both := s.store("a1", false)
		s.put("c2", both) // the same bytes at both sides
		ours := s.store("a1", false)
		theirs := s.again(ours)
		s.put("c1", theirs) // other content under the same UID
		s.put("c2", s.padded(s.store("a1", false)))
		for _, o := range took {
			s.wantReadable("c1", o)
			s.wantReadable("c2", o)
		}

		watching, stop := context.WithCancel(ctx)
		spooled := make(chan string, 1)
		go func() { // ends with stop
			seen := ""
			for pause(watching, 5*time.Millisecond) {
				for _, study := range s.studies() {
					if listed, err := main.Node().Catalog().Study(ctx, study); err == nil && listed.Spooled > 0 {
						seen = study
					}
				}
			}
			spooled <- seen
		}()
		s.ring.Net.Heal()
		if err := s.load.Settle(false); err != nil {
			t.Fatal(err)
		}
		stop()
		if study := <-spooled; study != "" {
			t.Errorf("the ring listed instances of %s that only one site had", study)
		}

		var last time.Time
		for _, o := range took {
			l, err := main.Node().Catalog().Find(ctx, o.version)
			if err != nil || l.AddedAt.Before(last) {
				t.Errorf("%s is listed since %s, what came before it since %s, %v", o, l.AddedAt, last, err)
			}
			last = l.AddedAt
		}
		time.Sleep(time.Minute) // in which versions are compared
		questions := map[catalog.QCKind][]catalog.VersionID{}
		for q, err := range main.Node().Catalog().QC(ctx) {
			if err != nil {
				t.Fatal(err)
			}
			questions[q.Kind] = append(questions[q.Kind], q.Version)
		}
		if got := questions[catalog.QCDigest]; !slices.Equal(got, []catalog.VersionID{theirs.version}) {
			t.Errorf("quality control asks about other content of %v, want the island's %v", got, theirs.version)
		}
		if got := questions[catalog.QCErased]; !slices.Equal(got, []catalog.VersionID{gone.objects[0].version}) {
			t.Errorf("in limbo are %v, want what was deleted and sent again, %v", got, gone.objects[0].version)
		}
		for _, n := range s.ring.Nodes() {
			for in, err := range verdict.Aside(n.Node().Archive().Instances(ctx, storePrincipal, query.Selection{StudyInstanceUIDs: []string{gone.study}})) {
				if err == nil || !errors.Is(err, status.ErrNotFound) {
					t.Errorf("%s shows %v of a deleted study, %v", n.Name, in, err)
				}
			}
		}
		s.finish()
	})
}

var socketCaller = admin.SocketCaller(place.NodeID{})
