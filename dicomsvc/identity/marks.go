package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// The check marks the likely duplicates on which nobody has decided. A list reads only these marks and
// the changes that the check has not seen. It compares each pair again, so a mark that is out of date
// does no harm. A mark is a WorkDoubt record.
const (
	// markPair needs edition 7. Its index goes on with the rank and the ID of the question.
	markPair Kind = "pair"
	// markCandidate and markPieced name one patient. They belong to edition 6.
	markCandidate Kind = "candidate"
	markPieced    Kind = "pieced"
)

// place returns the index of a proposal's mark. The sure ones come first, and then the heavier evidence.
func (f *finder) place(p proposal) string {
	rank := "1"
	if p.isSure {
		rank = "0"
	}
	id := f.idOf(Doubt{Kind: Duplicate, Patients: p.patients[:]})
	return fmt.Sprintf("%s %s%02d %s", markPair, rank, 60-max(-30, min(p.evidence.Weight, 60)), id)
}

func isSurePlace(index string) bool { return strings.HasPrefix(index, string(markPair)+" 0") }

// pairMark returns the key of the mark for the ID of a Duplicate.
func pairMark(id string) string { return string(markPair) + "-" + id }

// review brings the marks up to date for some patients, their linked identities and their duplicates.
func (s *Service) review(ctx context.Context, patients ...catalog.PatientKey) error {
	if !s.cfg.Catalog.Reached(catalog.EditionIdentity) {
		return nil
	}
	for some := range slices.Chunk(slices.Compact(slices.SortedFunc(slices.Values(patients), compare)), reviewedAtOnce) {
		if err := s.reviewTogether(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) reviewTogether(ctx context.Context, patients []catalog.PatientKey) error {
	changes, err := s.finder().remarks(ctx, patients)
	if len(changes) == 0 || err != nil {
		return err
	}
	if !s.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) { // a patient may have been erased
		return job.ErrNoQuorum
	}
	if changes, err = s.finder().remarks(ctx, patients); err != nil {
		return err
	}
	return s.cfg.Ring.Records().Apply(ctx, changes...)
}

// reviewSoon is review after a decision that holds in any case. After an error the check tries again.
func (s *Service) reviewSoon(ctx context.Context, patients ...catalog.PatientKey) {
	if s.review(ctx, patients...) != nil {
		s.reviewLater(patients)
	}
}

func (s *Service) reviewLater(patients []catalog.PatientKey) {
	for _, key := range patients {
		s.checker.unreviewed.Store(key, true)
	}
}

// around returns some patients, their linked identities, and those who were unlinked from them.
func (s *Service) around(ctx context.Context, patients []catalog.PatientKey) ([]catalog.PatientKey, error) {
	all := map[catalog.PatientKey]bool{}
	for _, key := range slices.Compact(slices.Clone(patients)) {
		if key.ID == "" {
			continue
		}
		g, err := s.groupOf(ctx, key)
		if err != nil {
			return nil, err
		}
		all[key], all[g.members[0]] = true, true
		for _, e := range g.edges {
			all[e.to] = true
		}
	}
	return slices.SortedFunc(maps.Keys(all), compare), nil
}

// placesAround returns the proposals for some patients and for their duplicates, with the index of each
// mark. The index is empty if somebody has decided.
func (f *finder) placesAround(ctx context.Context, patients []catalog.PatientKey) (map[[2]catalog.PatientKey]string, error) {
	places, named := map[[2]catalog.PatientKey]string{}, len(patients)
	for i := 0; i < len(patients); i++ {
		list, err := f.proposalsFor(ctx, patients[i])
		for j := 0; j < len(list) && err == nil; j++ {
			p := list[j]
			if _, isKnown := places[p.patients]; isKnown {
				continue
			}
			var isOpen bool
			if isOpen, err = f.isOpen(ctx, p.patients); isOpen {
				places[p.patients] = f.place(p)
			} else {
				places[p.patients] = ""
			}
			for _, key := range p.patients {
				if i < named && len(list) > 1 && !slices.Contains(patients, key) { // their own pairs may no longer be sure
					patients = append(patients, key)
				}
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return places, nil
}

// remarks returns the changes that review must make.
func (f *finder) remarks(ctx context.Context, patients []catalog.PatientKey) (changes []record.Change, _ error) {
	patients, err := f.around(ctx, patients)
	if err != nil {
		return nil, err
	}
	places, err := f.placesAround(ctx, slices.Clone(patients))
	marksPairs := f.cfg.Catalog.Reached(catalog.EditionVerdicts)
	mark := func(d Doubt, index string) {
		was, failed := f.cfg.Catalog.Record(ctx, catalog.WorkDoubt, d.ID)
		if err = errors.Join(err, failed); was.Index != index && index == "" {
			changes = append(changes, record.Removal(was))
		} else if was.Index != index {
			changes = append(changes, doubts.Put(doubtRecord{Version: recordVersion, Doubt: d, Mark: index, number: was.Number}))
		}
	}
	marked := map[catalog.PatientKey]string{}
	for _, pair := range slices.SortedFunc(maps.Keys(places), comparePairs) {
		if id := f.idOf(Doubt{Kind: Duplicate, Patients: pair[:]}); marksPairs {
			mark(Doubt{ID: pairMark(id), Kind: markPair, Patients: pair[:]}, places[pair])
		} else if places[pair] != "" {
			marked[pair[0]], marked[pair[1]] = string(markCandidate), string(markCandidate)
		}
	}
	for _, key := range patients {
		d := Doubt{Kind: markCandidate, Patients: []catalog.PatientKey{key}}
		d.ID = f.idOf(d)
		if mark(d, marked[key]); marksPairs {
			d.Kind = markPieced
			d.ID = f.idOf(d)
			mark(d, "")
		}
		if f.isIncomplete && f.checker.awaitsIndex.Add(1) <= awaitingIndexMax {
			f.checker.unreviewed.Store(key, true)
		}
	}
	return changes, err
}

func comparePairs(a, b [2]catalog.PatientKey) int {
	return cmp.Or(compare(a[0], b[0]), compare(a[1], b[1]))
}

// unmarked returns the patients whose duplicates may lack a mark: those of the changes that the check
// has not seen, and some more until it has walked over the older studies in edition 7.
func (f *finder) unmarked(ctx context.Context) ([]catalog.PatientKey, error) {
	saved, err := f.cfg.Catalog.Checked(ctx)
	if err != nil {
		return nil, err
	}
	patients, isComplete := map[catalog.PatientKey]bool{}, saved.Walk == 0 && f.cfg.Catalog.Reached(catalog.EditionIdentity)
	_, more, err := job.Follow(ctx, f.cfg.Catalog.Reader, max(saved.Change, f.checker.position.Load()), job.Follower{
		Pages: uncheckedPagesMax,
		Gap: func(uint64) error {
			isComplete = false
			return nil
		},
		Page: func(changes []catalog.ChangeEntry) error {
			for _, change := range changes {
				if study, err := f.cfg.Catalog.Study(ctx, change.StudyInstanceUID); err == nil {
					patients[study.PatientKey] = true
				} else if !status.IsNotFound(err) {
					return err
				}
			}
			return nil
		},
	})
	if more {
		f.cfg.Log.Info("search for duplicate patients still runs; a later QC list shows its proposals")
	}
	marks, failed := doubts.First(ctx, f.cfg.Catalog.Reader, string(markCandidate), string(markCandidate), proposalsListedMax)
	for _, mark := range marks {
		patients[mark.Patients[0]] = true
	}
	if err = errors.Join(err, failed); !isComplete && err == nil {
		err = f.addNamesakes(ctx, patients)
	}
	return slices.SortedFunc(maps.Keys(patients), compare), err
}

// addNamesakes looks among the first patients for those with one name and birth date.
func (f *finder) addNamesakes(ctx context.Context, patients map[catalog.PatientKey]bool) error {
	seen, added := map[string]bool{}, 0
	for m, err := range f.cfg.Catalog.Search(ctx, f.cfg.Ring.AsSystem(), &catalog.Query{Level: catalog.LevelPatient, Limit: scannedMax}) {
		if err != nil {
			return err
		}
		traits := catalog.ShortName(m.Attributes.String(dicom.PatientName)) + m.Attributes.String(dicom.PatientBirthDate)
		if seen[traits] && added < proposalsListedMax {
			patients[m.PatientKey], added = true, added+1
		}
		seen[traits] = true
	}
	return nil
}

// A placed proposal has the index of its mark.
type placed struct {
	patients [2]catalog.PatientKey
	index    string
}

// marked yields the marks whose index follows after, together with those that the check has yet to make.
func (f *finder) marked(ctx context.Context, after string) iter.Seq2[placed, error] {
	return func(yield func(placed, error) bool) {
		patients, err := f.unmarked(ctx)
		places, failed := f.placesAround(ctx, patients)
		if err := errors.Join(err, failed); err != nil {
			yield(placed{}, err)
			return
		}
		var fresh []placed
		for pair, index := range places {
			if index > after {
				fresh = append(fresh, placed{pair, index})
			}
		}
		slices.SortFunc(fresh, func(a, b placed) int { return cmp.Compare(a.index, b.index) })
		for mark, err := range doubts.Scan(ctx, f.cfg.Catalog.Reader, max(after, string(markPair)), string(markPair)) {
			if err != nil {
				yield(placed{}, err)
				return
			}
			for ; len(fresh) > 0 && fresh[0].index <= mark.Mark; fresh = fresh[1:] {
				if !yield(fresh[0], nil) {
					return
				}
			}
			p := placed{[2]catalog.PatientKey(mark.Patients), mark.Mark}
			if _, isFresh := places[p.patients]; !isFresh && p.index != after && !yield(p, nil) {
				return
			}
		}
		for i := 0; i < len(fresh) && yield(fresh[i], nil); i++ {
		}
	}
}

// placesAmong returns the open proposals for Register.DuplicatesAmong, in their order.
func (f *finder) placesAmong(ctx context.Context, patients []catalog.PatientKey) (list []placed, _ error) {
	saved, err := f.cfg.Catalog.Checked(ctx)
	if len(patients) == 0 || err != nil {
		return nil, err
	}
	find := f.searchedPlaces
	if saved.Walk == 0 && f.cfg.Catalog.Reached(catalog.EditionVerdicts) {
		find = f.markedPlaces
	}
	places, err := find(ctx, patients)
	wanted := map[catalog.PatientKey]bool{}
	for _, key := range patients {
		wanted[key] = true
	}
	isWanted := func(key catalog.PatientKey) bool { return wanted[key] || wanted[catalog.PatientKey{ID: key.ID}] }
	for pair, index := range places {
		if index != "" && slices.ContainsFunc(pair[:], isWanted) {
			list = append(list, placed{pair, index})
		}
	}
	slices.SortFunc(list, func(a, b placed) int { return cmp.Compare(a.index, b.index) })
	return list, err
}

// searchedPlaces is placesAround for all who have the ID of one of some patients.
func (f *finder) searchedPlaces(ctx context.Context, patients []catalog.PatientKey) (map[[2]catalog.PatientKey]string, error) {
	var all []catalog.PatientKey
	for _, key := range patients {
		keys, err := f.WithID(ctx, key.ID)
		if err != nil {
			return nil, err
		}
		all = append(all, keys...)
	}
	return f.placesAround(ctx, all)
}

// markedPlaces replaces searchedPlaces once every open pair has a mark, or awaits the next check.
func (f *finder) markedPlaces(ctx context.Context, patients []catalog.PatientKey) (map[[2]catalog.PatientKey]string, error) {
	unmarked, err1 := f.unmarked(ctx)
	places, err2 := f.placesAround(ctx, unmarked)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	for _, key := range patients {
		for mark, err := range doubts.FindID(ctx, f.cfg.Ring.Records(), key.ID+`\`) {
			if err != nil {
				return nil, err
			}
			if mark.Kind != markPair {
				continue
			}
			pair := [2]catalog.PatientKey(mark.Patients)
			if _, isFresh := places[pair]; !isFresh {
				places[pair] = mark.Mark
			}
		}
	}
	return places, nil
}

// confirm compares a marked pair again. The check removes a mark that no longer holds.
func (f *finder) confirm(ctx context.Context, m placed) (d Doubt, holds bool, err error) {
	p, holds, err := f.compare(ctx, m.patients[0], m.patients[1], 1)
	if holds && err == nil {
		holds, err = f.isOpen(ctx, m.patients)
	}
	if !holds || err != nil {
		f.checker.stale.Store(m.patients, true)
		return d, false, err
	}
	p.isSure = isSurePlace(m.index) && p.evidence.IsCertain()
	d, err = f.doubt(ctx, p)
	return d, true, err
}

// duplicate returns the open proposal with an ID. Its Kind is empty if there is none.
func (f *finder) duplicate(ctx context.Context, id string) (Doubt, error) {
	mark, err := doubts.Get(ctx, f.cfg.Catalog.Reader, pairMark(id))
	if err == nil {
		d, _, err := f.confirm(ctx, placed{[2]catalog.PatientKey(mark.Patients), mark.Mark})
		return d, err
	}
	if !status.IsNotFound(err) {
		return Doubt{}, err
	}
	patients, err1 := f.unmarked(ctx)
	places, err2 := f.placesAround(ctx, patients)
	for pair, index := range places {
		if strings.HasSuffix(index, " "+id) {
			d, _, err := f.confirm(ctx, placed{pair, index})
			return d, err
		}
	}
	return Doubt{}, errors.Join(err1, err2)
}

// dropStale removes the marks that a list has found out of date. It has their patients reviewed again,
// because such a mark may have stood for their linked identities too.
func (s *Service) dropStale(ctx context.Context) error {
	if erased, err := s.cfg.Catalog.ErasedStudies(ctx); len(erased) > 0 || err != nil {
		return err // hasMark still needs them
	}
	var changes []record.Change
	for key := range s.checker.stale.Range {
		pair := key.([2]catalog.PatientKey)
		was, err1 := s.cfg.Catalog.Record(ctx, catalog.WorkDoubt, pairMark(s.idOf(Doubt{Kind: Duplicate, Patients: pair[:]})))
		_, holds, err2 := s.finder().confirm(ctx, placed{pair, was.Index})
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		if s.checker.stale.Delete(key); !holds && was.Index != "" {
			s.reviewLater(pair[:])
			if changes = append(changes, record.Removal(was)); len(changes) == removedAtOnce {
				break
			}
		}
	}
	return s.cfg.Ring.Records().Apply(ctx, changes...)
}

// hasMark reports whether one of some erased IDs is marked as a likely duplicate of a patient who stays.
func (s *Service) hasMark(ctx context.Context, e Erased, ids []catalog.PatientKey) (bool, error) {
	own := record.Erased{Patients: map[catalog.PatientKey]time.Time{}}
	for _, id := range ids {
		own.Patients[id] = e.Patients[id]
	}
	removals, err := doubts.Erasable(ctx, s.cfg.Ring.Records(), own)
	for i := 0; i < len(removals) && err == nil; i++ {
		var mark doubtRecord
		if mark, err = doubts.Get(ctx, s.cfg.Catalog.Reader, removals[i].Key); err == nil && mark.Kind == markPair {
			for _, key := range mark.Patients {
				if studies, _, _ := s.cfg.Catalog.Patient(ctx, key); studies > 0 && !e.Has(key) { // an unknown one has none
					return true, nil
				}
			}
		}
	}
	return false, err
}
