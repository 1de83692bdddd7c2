package identity

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// Erased lists what an erasure has removed from the archive.
type Erased struct {
	Studies map[string]bool
	// Patients are those whose last study was erased, and the IDs that were merged into them. Each
	// has the time of the erasure.
	Patients map[catalog.PatientKey]time.Time
}

// Has reports whether a patient was erased.
func (e Erased) Has(key catalog.PatientKey) bool { _, ok := e.Patients[key]; return ok }

// Covers reports whether a patient was erased after a message was received.
func (e Erased) Covers(key catalog.PatientKey, received time.Time) bool {
	return record.Erased(e).Covers(key, received)
}

// A Holder keeps work records that name patients or studies.
type Holder interface {
	// Erasable returns the records that an erasure must remove, in a safe order for their removal.
	// After an error, it is asked again later.
	Erasable(context.Context, Erased) ([]catalog.PutWork, error)
}

// RunErasure removes the records that name what was erased. Osteon's own records need no holder. It
// asks other holders first, in their order. One node of the ring does the work. It returns when ctx ends.
func (s *Service) RunErasure(ctx context.Context, holders ...Holder) {
	s.holders.Store(&holders, holders)
	defer s.holders.Delete(&holders)
	s.cfg.Ring.Run(ctx, job.Job{Name: "remove records of erased studies", Owner: job.OneNode("erased patients"), Every: erasureEvery, Step: s.finishErasures})
}

func (s *Service) finishErasures(ctx context.Context) error {
	if studies, err := s.cfg.Catalog.ErasedStudies(ctx); len(studies) == 0 || err != nil {
		return err
	}
	if err := s.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil {
		return err
	}
	studies, err := s.cfg.Catalog.ErasedStudies(ctx)
	if len(studies) == 0 || err != nil {
		return err
	}
	erased, err := s.erasedBy(ctx, studies)
	if err != nil {
		return err
	}
	var holders []Holder
	for _, list := range s.holders.Range {
		holders = append(holders, list.([]Holder)...)
	}
	for _, h := range holders {
		removals, err := h.Erasable(ctx, erased)
		if err == nil {
			err = s.remove(ctx, removals)
		}
		if err != nil {
			return err
		}
	}
	ends, err := s.forgettable(ctx, erased)
	if err != nil {
		return err
	}
	if err := errors.Join(s.markErased(ctx, erased), s.bridgeAll(ctx, erased)); err != nil {
		return err
	}
	// The erased links and answers may have decided about other identities too.
	relatives, err := s.around(ctx, slices.Collect(maps.Keys(erased.Patients)))
	if err != nil {
		return err
	}
	defer s.reviewSoon(ctx, slices.DeleteFunc(relatives, erased.Has)...)
	if err := s.cfg.Ring.Records().Erase(ctx, record.Erased(erased)); err != nil {
		return err
	}
	if err := s.propose(ctx, ends...); err != nil {
		return err
	}
	var done []catalog.PutWork
	for _, study := range studies {
		done = append(done, study.Done)
	}
	return s.remove(ctx, done)
}

// forgettable returns the commands that end the erasures of people. They must come last, because the
// records of merged IDs cannot be found afterwards.
func (s *Service) forgettable(ctx context.Context, e Erased) (commands []catalog.Command, err error) {
	if !s.cfg.Catalog.Reached(catalog.EditionIdentity) {
		return nil, nil
	}
	people, err := s.cfg.Ring.Records().People(ctx, record.Erased(e))
	for request, ids := range people {
		c := catalog.ForgetPerson{Request: request, IDs: ids}
		linked, err := s.Linked(ctx, ids[0])
		for i := 1; i < len(linked) && err == nil && !c.Linked; i++ {
			var studies []catalog.PatientStudy
			studies, err = s.cfg.Catalog.PatientStudies(ctx, linked[i])
			c.Linked = len(studies) > 0
		}
		if err == nil {
			c.HasDuplicate, err = s.hasMark(ctx, e, ids)
		}
		if err != nil {
			return nil, err
		}
		commands = append(commands, c)
	}
	return commands, err
}

// erasedBy finds the patients whom the erasure of some studies has left without any.
func (s *Service) erasedBy(ctx context.Context, studies []catalog.ErasedStudy) (Erased, error) {
	e := Erased{Studies: map[string]bool{}, Patients: map[catalog.PatientKey]time.Time{}}
	merged := map[catalog.PatientKey][]catalog.PatientKey{}
	for _, study := range studies {
		if e.Studies[study.Study] = true; study.Patient.ID == "" {
			continue
		}
		keys, err := s.cfg.Catalog.MergedKeys(ctx, study.Patient)
		if err != nil {
			return e, err
		}
		for _, key := range keys {
			if merged[key] = keys; !e.Has(key) || study.At.After(e.Patients[key]) {
				e.Patients[key] = study.At
			}
		}
	}
	left, err := s.cfg.Catalog.PatientsWithStudies(ctx, e.Patients)
	maps.DeleteFunc(e.Patients, func(key catalog.PatientKey, _ time.Time) bool {
		return slices.ContainsFunc(merged[key], func(k catalog.PatientKey) bool { return left[k] })
	})
	return e, err
}

// remove applies removals in their order. It fails if one of the records has changed.
func (s *Service) remove(ctx context.Context, removals []catalog.PutWork) error {
	for batch := range slices.Chunk(removals, removedAtOnce) {
		changes := make([]record.Change, len(batch))
		for i, put := range batch {
			changes[i] = record.Command(put)
		}
		if err := s.cfg.Ring.Records().Commit(ctx, s.cfg.Ring.AsSystem(), changes...); err != nil {
			return err
		}
	}
	return nil
}

// Erasable returns the links and doubts that name an erased patient. It first links the identities
// that only such a patient connects, because they are still one person.
func (s *Service) Erasable(ctx context.Context, e Erased) (removals []catalog.PutWork, err error) {
	if err := s.bridgeAll(ctx, e); err != nil {
		return nil, err
	}
	links, err1 := linkTable.Erasable(ctx, s.cfg.Ring.Records(), record.Erased(e))
	questions, err2 := doubts.Erasable(ctx, s.cfg.Ring.Records(), record.Erased(e))
	return append(links, questions...), errors.Join(err1, err2)
}

func (s *Service) bridgeAll(ctx context.Context, e Erased) error {
	gone := slices.SortedFunc(maps.Keys(e.Patients), compare)
	for _, key := range gone {
		if err := s.bridge(ctx, key, gone); err != nil {
			return err
		}
	}
	return nil
}

// bridge makes the group of a patient hold together without the patients in gone.
func (s *Service) bridge(ctx context.Context, key catalog.PatientKey, gone []catalog.PatientKey) error {
	g, err := s.groupOf(ctx, key)
	if err != nil {
		return err
	}
	rest := slices.DeleteFunc(g.members, func(k catalog.PatientKey) bool { return slices.Contains(gone, k) })
	for i := 1; i < len(rest); i++ {
		joined, err := s.groupOf(ctx, rest[0], gone...)
		if err == nil && !joined.has(rest[i]) {
			c := Change{Why: whyBridged}
			err = s.write(ctx, s.cfg.Ring.AsSystem(), c, pairOf(rest[0], rest[i]), false)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
