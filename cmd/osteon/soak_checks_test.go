//go:build full && long && linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/migrate"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
)

// The checks of this file follow the load. None of them ends the test, so that all of them run.

// awaitTidy polls until pending names nothing. The checks share soakTidy.
func (s *soak) awaitTidy(kind string, pending func() string) {
	s.t.Helper()
	for began := time.Now(); ; time.Sleep(15 * time.Second) {
		s.wantNoExit()
		what := pending()
		if what != "" && time.Since(s.ended) > soakTidy && time.Since(began) > soakTidyEach {
			s.fail(kind, "%s after the load: %s", time.Since(s.ended).Round(time.Second), what)
			what = ""
		}
		s.mu.Lock()
		s.awaited = fmt.Sprintf("%.300s", what)
		s.mu.Unlock()
		if what == "" {
			return
		}
	}
}

func (s *soak) awaitMigration() {
	s.awaitTidy("the migration does not end", func() string {
		list, err := s.nodes[0].admin().Migrations(s.day)
		if err != nil || len(list) != 1 || list[0].State != migrate.UpToDate || list[0].Copied != int64(s.patients.old) {
			return fmt.Sprintf("%+v, %v", list, err)
		}
		s.logf("the migration has copied %d studies with %d instances", list[0].Copied, list[0].CopiedInstances)
		return ""
	})
}

// checkShards wants every study to be sealed against the loss of a site. Each node must then have
// exactly the shards that the catalog lists, and all of them intact.
func (s *soak) checkShards() {
	var last map[string]int
	s.awaitTidy("studies or shards are not in order", func() string {
		have, err := s.shardsOnDisks()
		if err != nil {
			return err.Error()
		}
		if !maps.Equal(have, last) { // the other steps take minutes, and would meet a moving target
			last = have
			return fmt.Sprint("the numbers of shards still change: ", have)
		}
		listed, err := s.shardsInCatalog()
		if err == nil {
			err = s.scrub() // a node looks for surplus shards only once a day
		}
		if err == nil {
			have, err = s.shardsOnDisks()
		}
		if err != nil {
			return err.Error()
		}
		if !maps.Equal(have, listed) {
			return fmt.Sprintf("the disks have %v shards, and the catalog lists %v", have, listed)
		}
		s.logf("every study is sealed, and the disks have the catalog's shards: %v", listed)
		return ""
	})
	for _, n := range s.nodes {
		// A node that was away for long can bring back shards of packs that the ring has forgotten.
		wasLost := s.history.has(s.began, func(f *soakFault) bool { return f.isLoss() && slices.Contains(f.hit, n) })
		q, err := n.admin().Scrubbed(s.day)
		s.logf("%s has scrubbed %d shards, and has %d in quarantine", n.ID, q.Checked, q.Quarantined)
		if err != nil || q.Quarantined > 0 && !wasLost || q.Waiting > 0 {
			s.fail("unknown or damaged shards", "%s has %d unknown and %d damaged: %v", n.ID, q.Quarantined, q.Waiting, err)
		}
	}
}

func (s *soak) shardsOnDisks() (map[string]int, error) {
	have := map[string]int{}
	for _, n := range s.nodes {
		status, err := n.admin().Status(s.day)
		if err != nil || !status.Ready || status.Waiting > 0 {
			return nil, fmt.Errorf("%s is not ready, or has %d instances waiting: %v", n.ID, status.Waiting, err)
		}
		if have[n.ID], err = shard.Count(vfs.Default, filepath.Join(n.Dir, "shards")); err != nil {
			return nil, err
		}
	}
	return have, nil
}

// shardsInCatalog counts each node's shards. It fails unless every study survives the loss of a site.
func (s *soak) shardsInCatalog() (map[string]int, error) {
	listed, seen := map[string]int{}, map[place.PackID]bool{}
	for _, study := range slices.Backward(s.patients.studies) { // the newest is sealed last
		if study.deleted.Load() {
			continue
		}
		report, err := s.nodes[0].admin().Study(s.day, study.uid())
		if study.acked.Load() == 0 && errors.Is(err, config.ErrNotFound) {
			continue // the load ended before its first image arrived
		}
		if err != nil || report.State != "sealed" || !report.Survives.Data.Meets(place.SurviveSite) {
			return nil, fmt.Errorf("study %d is %s and survives %s: %v", study.number, report.State, report.Survives.Data, err)
		}
		countShards(report, seen, listed)
	}
	return listed, nil
}

func countShards(report health.StudyReport, seen map[place.PackID]bool, byNode map[string]int) {
	for _, p := range report.Packs {
		if seen[p.Pack] {
			continue
		}
		seen[p.Pack] = true
		for _, at := range p.Shards {
			byNode[at.Node]++
		}
	}
}

// scrub has every node read all its shards. No fault of the day may have damaged one, although the
// node would mend it.
func (s *soak) scrub() error {
	ctx, cancel := context.WithTimeout(s.day, 10*time.Minute)
	defer cancel()
	for _, n := range s.nodes {
		if _, err := n.admin().Scrub(ctx); err != nil {
			return fmt.Errorf("scrub at %s: %w", n.ID, err)
		}
	}
	for _, n := range s.nodes {
		q, err := n.admin().Scrubbed(ctx)
		for err == nil && q.Running {
			time.Sleep(time.Second)
			q, err = n.admin().Scrubbed(ctx)
		}
		if err != nil {
			return fmt.Errorf("scrub at %s: %w", n.ID, err)
		}
		if q.Bad > 0 {
			s.fail("unknown or damaged shards", "the scrub at %s found %d of %d damaged or missing", n.ID, q.Bad, q.Checked)
		}
	}
	return nil
}

// checkArchive reads every study, at the nodes in turn. No node may have a deleted one.
func (s *soak) checkArchive() {
	var readers sync.WaitGroup
	kept := s.patients.kept()
	for first, n := range s.nodes {
		readers.Go(func() {
			for i := first; i < len(kept); i += len(s.nodes) {
				ctx, cancel := context.WithTimeout(s.day, 2*soakPatience)
				err := errors.Join(s.listStudies(ctx, n, kept[i], true), s.readStudy(ctx, n, kept[i], true))
				cancel()
				if errors.Is(err, errHarm) {
					s.fail("a wrong answer", "at %s: %v", n.ID, err)
				} else if err != nil {
					s.fail("the last reading failed", "at %s: %v", n.ID, err)
				}
			}
			for _, study := range s.patients.studies {
				if !study.deleted.Load() {
					continue
				}
				if matches, _, err := s.search(s.day, n, "StudyInstanceUID="+study.uid()); err != nil || len(matches) > 0 {
					s.fail("a deleted study is back", "study %d at %s: %v", study.number, n.ID, err)
				}
			}
		})
	}
	readers.Wait()
	s.logf("%d studies were read back", len(kept))
}

// A soakID is a Patient ID with its issuer.
type soakID struct{ id, issuer string }

// listedID is the ID under which the archive has a study after its merge.
func (s *soakStudy) listedID() soakID {
	if s.emergency {
		return soakID{s.person.id, s.person.issuer}
	}
	return soakID{s.sentID, s.person.issuer}
}

// checkQuestions wants a question wherever twins share an ID, and no question without a cause.
func (s *soak) checkQuestions() {
	questions, err := s.nodes[0].admin().Questions(s.day)
	if err != nil {
		s.fail("no questions", "%v", err)
		return
	}
	people, own := map[soakID]*soakPerson{}, map[soakID]bool{}
	for _, study := range s.patients.studies {
		people[soakID{study.person.id, study.person.issuer}] = study.person
	}
	for _, study := range s.patients.studies {
		if study.emergency {
			people[soakID{study.sentID, study.person.issuer}] = study.person
		} else if study.careless && people[study.listedID()] == nil { // the twin never came
			people[study.listedID()] = &soakPerson{birth: study.person.birth}
			people[study.listedID()].mixedUp.Store(true)
		}
	}
	asked, kinds := map[soakID]bool{}, map[string]int{}
	for _, q := range questions {
		kinds[q.Kind]++
		hasCause := isSoakDoubt(q, people)
		if study := s.patients.study(q.Study); study != nil {
			asked[study.listedID()] = true
			hasCause = study.careless || study.person.mixedUp.Load()
		}
		if !hasCause {
			whole, err := s.nodes[0].admin().Question(s.day, q.ID)
			s.fail("a needless question", "%+v, %+v: %v", whole, q.Doubt, err)
		}
	}
	s.logf("open questions: %v", kinds)
	for _, study := range s.patients.kept() {
		own[study.listedID()] = own[study.listedID()] || !study.careless && !study.emergency
	}
	for _, study := range s.patients.kept() {
		if id := study.listedID(); study.careless && own[id] && !asked[id] {
			s.fail("a missing question", "study %d has the ID of its patient's twin", study.number)
		}
	}
}

// isSoakDoubt reports whether a question about patients has a cause. One cause is an ID under which
// a twin's study came. The other is chance: the ring may propose strangers with one birth date and
// given name as duplicates, because a family name can change. It must not be sure of them.
func isSoakDoubt(q admin.Question, people map[soakID]*soakPerson) bool {
	if q.Doubt == nil {
		return false
	}
	var named []*soakPerson
	for _, patient := range q.Doubt.Patients {
		p := people[soakID{patient.ID, patient.Issuer}]
		if p == nil {
			return false
		}
		named = append(named, p)
	}
	if q.Kind != string(identity.Duplicate) {
		return slices.ContainsFunc(named, func(p *soakPerson) bool { return p.mixedUp.Load() })
	}
	if len(named) != 2 || named[0].birth != named[1].birth {
		return false
	}
	a, b := named[0], named[1]
	return a == b || a.mixedUp.Load() || b.mixedUp.Load() || a.given == b.given && !q.Doubt.Sure
}

// checkCatalogs wants equal catalogs. It asks all nodes at once, because each reads its whole catalog
// while the ring goes on.
func (s *soak) checkCatalogs() {
	s.awaitTidy("the nodes are never at one index", func() string {
		states, errs := make([]admin.StateReport, len(s.nodes)), make([]error, len(s.nodes))
		var calls sync.WaitGroup
		for i, n := range s.nodes {
			calls.Go(func() { states[i], errs[i] = n.admin().State(s.day) })
		}
		calls.Wait()
		isElsewhere := func(r admin.StateReport) bool { return r.Applied != states[0].Applied }
		if err := errors.Join(errs...); err != nil || slices.ContainsFunc(states, isElsewhere) {
			return fmt.Sprintf("%.12v, %v", states, err)
		}
		if len(slices.Compact(slices.Clone(states))) > 1 {
			s.fail("the catalogs differ", "%v", states)
		}
		s.logf("the catalogs were compared at index %d", states[0].Applied)
		return ""
	})
}
