package nodetest

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/raft/catalog"
)

func (s *scenario) compression(name string) health.CompressionReport {
	s.Helper()
	r, err := s.node(name).Node().Health().Compression(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	return r
}

func (s *scenario) startCompression(name string) error {
	n := s.node(name).Node()
	return n.Archive().Sealer().StartCompression(s.Context(), n.Member().System(), s.compression(name).Usage.UncompressedBytes)
}

// awaitCompression waits, for longer than the job's backoff, until ok accepts a node's report.
func (s *scenario) awaitCompression(name, what string, ok func(health.CompressionReport) bool) {
	s.Helper()
	for end := time.Now().Add(6 * time.Minute); !ok(s.compression(name)); time.Sleep(time.Second) {
		if time.Now().After(end) {
			r := s.compression(name)
			s.Fatalf("waited in vain until %s: %+v, %+v", what, r.Usage, r.Job)
		}
	}
}

func waitsFor(words string) func(health.CompressionReport) bool {
	return func(r health.CompressionReport) bool { return r.Job != nil && strings.Contains(r.Job.Waits, words) }
}

func jobIsOver(r health.CompressionReport) bool { return r.Job == nil }

// The job is refused before finalize, leaves packs alone while a site is away, outlasts the restart
// of the node that started it, and ends when each pack has been rewritten once.
func TestOldPacksAreCompressed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 240, 3, 1, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Storage.Compress = config.Duration(time.Second), new(true)
		})
		s.set(catalog.SettingEdition, "4")
		time.Sleep(time.Second) // every node has applied it
		var received int64
		objects := s.sealSome(3)
		for _, o := range objects {
			received += int64(len(o.data))
		}
		if u := s.compression("a1").Usage; u.ReceivedBytes != received || u.StoredBytes != received || u.UncompressedBytes != received || u.Ratio != 1 {
			t.Fatalf("before finalize: %+v, want %d bytes, none compressed", u, received)
		}
		if err := s.startCompression("a1"); !errors.Is(err, catalog.ErrEdition) || !errors.Is(err, status.ErrConflict) {
			t.Errorf("start before finalize: %v", err)
		}
		s.set(catalog.SettingEdition, "5")
		held := objects[0].study
		if _, err := s.node("a1").Node().Archive().Curation().Hold(t.Context(), personPrincipal, held, "lawsuit"); err != nil {
			t.Fatal(err)
		}

		s.node("c1").Kill()
		time.Sleep(10 * time.Second) // the others have noticed
		if err := s.startCompression("a1"); err != nil {
			t.Fatal(err)
		}
		s.awaitCompression("b1", "the job waits for the site", waitsFor("less safe"))
		if job := s.compression("b1").Job; job.LeftBytes != received || job.TotalBytes != received {
			t.Errorf("with a site away: %+v, want all %d bytes left", job, received)
		}
		s.node("a1").Kill()
		s.node("a1").Start()
		s.node("c1").Start()
		s.ring.AwaitReady()
		s.awaitCompression("b1", "the job ends", jobIsOver)

		var stored int64
		cat := s.node("b1").Node().Catalog()
		for p, err := range cat.AllPacks(t.Context()) {
			if err != nil || !p.IsCompressed() || !place.Survives(p.Geometry, p.Placement, nil).Meets(place.SurviveSite) {
				t.Fatalf("pack %+v, %v", p, err)
			}
			stored += p.ManifestOffset
		}
		u := s.compression("b1").Usage
		if u.ReceivedBytes != received || u.StoredBytes != stored || u.UncompressedPacks != 0 || u.ShardBytes < stored*3/2 {
			t.Errorf("afterwards: %+v, want %d bytes stored as %d", u, received, stored)
		}
		if holds, err := s.node("b1").Node().Archive().Curation().Holds(t.Context(), held); err != nil || len(holds) != 1 {
			t.Errorf("holds afterwards: %+v, %v", holds, err)
		}
		s.finish()
	})
}

// A node whose compression is off would rewrite its packs for ever. It reports that instead. Once
// it is gone, the other nodes do its share.
func TestCompressionJobStopsAndChangesOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 241, 2, 2, func(cfg *config.Config) {
			cfg.Seal.Anew = config.Duration(100 * time.Hour)
			cfg.Seal.Quiet, cfg.Storage.Compress = config.Duration(time.Second), new(true)
		})
		s.set("ring/survive", "site") // which the ring still meets without one node
		s.set(catalog.SettingEdition, "4")
		time.Sleep(time.Second) // every node has applied it
		study := s.sealSome(2)[0].study
		var owner, other string
		for _, n := range s.ring.Nodes() {
			if n.Node().Archive().Ring().Owns(study, place.NodeID{}) {
				owner = n.Name
			} else {
				other = n.Name
			}
		}
		configure := s.ring.cfg.Configure
		s.ring.cfg.Configure = func(name string, cfg *config.Config) {
			configure(name, cfg)
			cfg.Storage.Compress = new(name != owner)
		}
		s.node(owner).Stop()
		s.node(owner).Start()
		s.ring.AwaitReady()
		s.set(catalog.SettingEdition, "5")
		time.Sleep(10 * time.Second) // every node sees the owner again
		if err := s.startCompression(owner); !errors.Is(err, status.ErrConflict) {
			t.Errorf("start at a node that does not compress: %v", err)
		}
		if err := s.startCompression(other); err != nil {
			t.Fatal(err)
		}
		s.awaitCompression(other, "the job names the node", waitsFor("node "+owner+" has compression turned off"))
		a := s.node(other).Node()
		if err := a.Archive().Sealer().StopCompression(t.Context(), a.Member().System()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		stopped := s.compression(other)
		if stopped.Job != nil || stopped.Usage.UncompressedPacks == 0 {
			t.Fatalf("after the stop: %+v, %+v", stopped.Job, stopped.Usage)
		}
		s.node(owner).Kill()
		time.Sleep(20 * time.Second)
		if now := s.compression(other); *now.Usage != *stopped.Usage {
			t.Errorf("a stopped job went on: %+v, was %+v", now.Usage, stopped.Usage)
		}
		if err := s.startCompression(other); err != nil {
			t.Fatal(err)
		}
		s.awaitCompression(other, "the job ends", jobIsOver)
		if u := s.compression(other).Usage; u.UncompressedPacks != 0 || u.ReceivedBytes != stopped.Usage.ReceivedBytes {
			t.Errorf("afterwards: %+v", u)
		}
	})
}
