package record

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// clockSkewMax is how far a record's time may lie after an erasure and still count as earlier. The
// two times come from different nodes.
const clockSkewMax = 10 * time.Second

// Erased lists what erasures have removed from the archive.
type Erased struct {
	Studies map[string]bool
	// Patients are those whose last study was erased, each with the time of the erasure.
	Patients map[catalog.PatientKey]time.Time
}

// Covers reports whether a patient was erased after a time.
func (e Erased) Covers(key catalog.PatientKey, since time.Time) bool {
	at, ok := e.Patients[key]
	return ok && !since.After(at.Add(clockSkewMax))
}

// Erase removes the records of all kinds that an erasure concerns. After an error, call it again.
func (s *Store) Erase(ctx context.Context, e Erased) (unreadable error) {
	requested, err := s.requested(ctx, e)
	if err != nil {
		return err
	}
	for _, d := range declared {
		concerned := e
		switch d.Rules.Erasure {
		case GoesWithPerson:
			concerned = requested
		case GoesWithItsStudy:
			concerned.Patients = nil
		}
		if d.Number == catalog.WorkPerformed && !s.cfg.Catalog.Reached(catalog.EditionRecords) {
			continue // Remains reports these, and Wrap removes them
		}
		changes, err := s.erasable(ctx, d, concerned)
		if errors.Is(err, errUnreadable) { // which must not keep the other records
			unreadable = err
		} else if err != nil {
			return err
		}
		for batch := range slices.Chunk(changes, batchMax) {
			if err := s.Commit(ctx, s.cfg.Ring.AsNode(), batch...); err != nil {
				return fmt.Errorf("%s: %w", d.Name, err)
			}
		}
	}
	return unreadable
}

var errUnreadable = errors.New("a record may name an erased patient")

// Erasable returns the commands by which Erase would remove the table's records.
func (t Table[T]) Erasable(ctx context.Context, s *Store, e Erased) ([]catalog.PutWork, error) {
	changes, err := s.erasable(ctx, t.kind, e)
	return Commands(changes), err
}

// Commands returns changes of work records as plain commands, for the released functions that
// return such commands.
func Commands(changes []Change) (list []catalog.PutWork) {
	for _, c := range changes {
		if c.command == nil {
			list = append(list, c.work())
		}
	}
	return list
}

func (s *Store) erasable(ctx context.Context, d *Declared, e Erased) (changes []Change, err error) {
	if !d.Rules.erasable() {
		return nil, nil
	}
	spans := []span{{tagUnsure, tagUnsure}}
	for uid := range e.Studies {
		spans = append(spans, span{tagOf(tagStudy, uid), tagOf(tagStudy, uid)})
	}
	patients := map[string]catalog.PatientKey{}
	for key := range e.Patients {
		patients[patientTag(key)] = key
		spans = append(spans, span{patientTag(key), patientTag(key)})
	}
	slices.SortFunc(spans, func(a, b span) int { return strings.Compare(a.low, b.low) })
	planned, err := s.patientIDs(ctx, d)
	if err != nil {
		return nil, err
	}
	var unreadable error
	seen := map[string]bool{}
	for w, err := range s.find(ctx, d, spans...) {
		if err != nil {
			unreadable = fmt.Errorf("%w: %w", errUnreadable, err)
		}
		if err != nil || seen[w.Key] {
			continue
		}
		v, envelope, err := s.open(ctx, d, w.WorkRecord)
		if key, ok := patients[w.Tag]; ok { // the default issuer may have changed since the record came
			envelope.Patients = []catalog.PatientKey{key}
		}
		named := slices.ContainsFunc(envelope.Studies, func(uid string) bool { return e.Studies[uid] && !planned.isAnothers(uid, envelope) }) ||
			slices.ContainsFunc(envelope.Patients, func(key catalog.PatientKey) bool { return e.Covers(key, envelope.Since) })
		if err == nil && !named && envelope.Unsure && d.Mentions != nil {
			named, err = d.Mentions(s.Source(ctx), v, e)
		}
		if seen[w.Key] = named; err == nil && named && markOf(d, v) != nil {
			changes, err = s.appendMark(ctx, changes, d, w.WorkRecord, e)
		} else if err == nil && named {
			changes, err = s.appendErasure(ctx, changes, d, w.WorkRecord, v)
		} else if slices.ContainsFunc(envelope.Studies, func(uid string) bool { return e.Studies[uid] }) {
			changes = append(changes, Command(s.spared(d, w.Key).Put([]byte{1})))
		}
		if err != nil {
			return nil, err
		}
	}
	return changes, unreadable
}

// spared marks a record that plans an erased study for another patient. Only the erasure can tell
// that, because the study's patient is unknown afterwards.
func (s *Store) spared(d *Declared, key string) setting.Key[[]byte] {
	return setting.SparedRecords.Key(fmt.Sprintf("%.16x", s.cfg.Catalog.UIDHash(fmt.Sprint(d.Number, " ", key))))
}

// studyPatients holds the IDs of each erased study's patient, merged ones included.
type studyPatients map[string][]catalog.PatientKey

// patientIDs returns the patients of the erased studies, if a kind holds planned work.
func (s *Store) patientIDs(ctx context.Context, d *Declared) (studyPatients, error) {
	if d.Rules.Erasure != GoesWithPerson || d.Number == catalog.WorkPerformed || d.Undecided != nil {
		return nil, nil
	}
	notes, err := s.Reader().ErasedStudies(ctx)
	of := studyPatients{}
	for _, note := range notes {
		if err == nil && note.Patient.ID != "" {
			of[note.Study], err = s.Reader().MergedKeys(ctx, note.Patient)
		}
	}
	return of, err
}

// isAnothers reports whether a record plans a study for another patient, as after an exam under the
// wrong worklist entry. It ignores issuers, which modalities often drop.
func (of studyPatients) isAnothers(study string, e Envelope) bool {
	return len(of[study]) > 0 && slices.ContainsFunc(e.Patients, func(named catalog.PatientKey) bool {
		return named.ID != "" && !slices.ContainsFunc(of[study], func(own catalog.PatientKey) bool { return own.ID == named.ID })
	})
}

func (s *Store) appendErasure(ctx context.Context, changes []Change, d *Declared, w catalog.WorkRecord, v any) ([]Change, error) {
	if d.BeforeErasure != nil {
		before, err := d.BeforeErasure(s.Source(ctx), v)
		if err != nil {
			return nil, err
		}
		changes = append(changes, before...)
	}
	return s.appendRemoval(ctx, changes, d, w, v)
}

// appendRemoval removes a record after its parts, so that an interrupted removal can be resumed.
func (s *Store) appendRemoval(ctx context.Context, changes []Change, d *Declared, w catalog.WorkRecord, v any) ([]Change, error) {
	if d.Parts != nil {
		parts, err := d.Parts(s.Source(ctx), v)
		if err != nil {
			return nil, err
		}
		changes = append(changes, parts...)
	}
	return append(changes, Removal(w)), nil
}

// past holds the request that erased each study and each person, by keyed hash.
type past map[[32]byte]*catalog.RequestRecord

// pastOf collects what some requests have erased.
func (s *Store) pastOf(requests ...*catalog.RequestRecord) (past, error) {
	p := past{}
	for _, r := range requests {
		if len(r.Erased) == 0 && !r.OfPerson {
			continue
		}
		for _, hash := range r.Erased {
			p[hash] = r
		}
		person, err := setting.ErasedPerson(r.ID).Get(s.cfg.Catalog)
		if err != nil && !status.IsNotFound(err) {
			return nil, err
		}
		if len(person) == 32 && (r.Kept == 0 || r.OfPerson) && !r.Regrouped() && r.State == catalog.RequestDone {
			p[[32]byte(person)] = r
		}
	}
	return p, nil
}

// A stampedPast holds all erasures, as of a catalog.ErasureStamp.
type stampedPast struct {
	past
	stamp string
}

// wholePast returns a function that returns all erasures. It reads them only after they have changed.
func (s *Store) wholePast(ctx context.Context) func() (past, error) {
	return sync.OnceValues(func() (past, error) {
		stamp, err1 := catalog.ErasureStamp(ctx, s.Reader())
		if known := s.past.Load(); known != nil && stamp != "" && known.stamp == stamp {
			return known.past, nil
		}
		requests, err2 := s.Reader().Requests(ctx)
		p, err3 := s.pastOf(requests...)
		err := cmp.Or(err1, err2, err3)
		if err == nil {
			s.past.Store(&stampedPast{p, stamp})
		}
		return p, err
	})
}

// erasedPerson returns the request that erased a patient, under this ID or a merged one, or nil.
func (s *Store) erasedPerson(ctx context.Context, p past, key catalog.PatientKey) (r *catalog.RequestRecord, err error) {
	keys, err := s.Reader().MergedKeys(ctx, key)
	for _, k := range keys {
		r = cmp.Or(r, p[setting.PersonHash(s.cfg.Catalog, k)])
	}
	return r, err
}

// requested returns e with only those patients whom its requests named.
func (s *Store) requested(ctx context.Context, e Erased) (Erased, error) {
	people, err := s.People(ctx, e)
	named := Erased{Studies: e.Studies, Patients: map[catalog.PatientKey]time.Time{}}
	for _, ids := range people {
		for _, key := range ids {
			named.Patients[key] = e.Patients[key]
		}
	}
	return named, err
}

// People returns those patients of e whom a request named, by the ID of that request.
func (s *Store) People(ctx context.Context, e Erased) (map[[16]byte][]catalog.PatientKey, error) {
	studies := map[[32]byte]bool{}
	for uid := range e.Studies {
		studies[s.cfg.Catalog.UIDHash(uid)] = true
	}
	requests, err := catalog.UnfinishedRequests(ctx, s.Reader())
	if err != nil {
		return nil, err
	}
	p, err := s.pastOf(slices.DeleteFunc(slices.Clone(requests), func(r *catalog.RequestRecord) bool {
		return !e.Studies[catalog.PersonNote(r.ID)] && !slices.ContainsFunc(r.Erased, func(hash [32]byte) bool { return studies[hash] })
	})...)
	if err == nil && len(p) == 0 { // a restored ring has the notes of erasures, but not their requests
		for person, err := range setting.ErasedPeople.Each(ctx, s.cfg.Catalog) {
			if err != nil {
				return nil, err
			}
			if len(person.Stored) == 32 {
				p[[32]byte(person.Stored)] = new(catalog.RequestRecord)
			}
		}
	}
	named := map[[16]byte][]catalog.PatientKey{}
	for key := range e.Patients {
		if r, err := s.erasedPerson(ctx, p, key); err != nil {
			return nil, err
		} else if r != nil {
			named[r.ID] = append(named[r.ID], key)
		}
	}
	if err != nil || len(named) == 0 {
		return named, err
	}
	for _, r := range requests { // an earlier request for the same person ends now too
		if !r.OfPerson || r.Forgotten || r.State != catalog.RequestDone {
			continue
		}
		if person, _ := setting.ErasedPerson(r.ID).Get(s.cfg.Catalog); len(person) == 32 {
			if last := p[[32]byte(person)]; last != nil && len(named[last.ID]) > 0 {
				named[r.ID] = named[last.ID]
			}
		}
	}
	return named, err
}

// missed returns the earlier erasure that should have removed a record, or nil. A study or a patient
// that the archive has again does not count.
func (s *Store) missed(ctx context.Context, p past, d *Declared, key string, e Envelope) (*catalog.RequestRecord, error) {
	if len(p) == 0 || !d.Rules.erasable() {
		return nil, nil
	}
	for _, uid := range e.Studies {
		r := p[s.cfg.Catalog.UIDHash(uid)]
		if r == nil || d.Rules.Erasure == GoesWithPerson && e.Since.After(r.Ended) { // which is a new exam
			continue
		}
		if _, err := s.spared(d, key).Get(s.cfg.Catalog); err == nil {
			continue
		}
		if _, err := s.Reader().Study(ctx, uid); status.IsNotFound(err) {
			return r, nil
		} else if err != nil {
			return nil, err
		}
	}
	if d.Rules.Erasure != GoesWithPerson {
		return nil, nil // edition 5 erased these by patient too
	}
	for _, key := range e.Patients {
		r, err := s.erasedPerson(ctx, p, key)
		if err != nil {
			return nil, err
		}
		if r == nil || e.Since.After(r.Ended) {
			continue
		}
		if left, err := s.Reader().PatientStudies(ctx, key); len(left) == 0 {
			return r, err
		}
	}
	return nil, nil
}

// Remains names the kinds whose records still name what a request has erased. Before edition 6, an
// erasure does not reach all kinds. It never removes an undecided record.
func (s *Store) Remains(ctx context.Context, request [16]byte) (kinds []string, err error) {
	r, err := s.Reader().Request(ctx, request)
	if status.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if kinds, err = s.awaited(ctx, r); err != nil {
		return nil, err
	}
	p, err := s.pastOf(r)
	for _, d := range declared {
		if d.Rules.Erasure != GoesWithPerson || s.Indexed(d.Number) {
			continue
		}
		for w, err := range s.unwrapped(ctx, d) {
			var e Envelope
			if err == nil {
				_, e, err = s.open(ctx, d, w)
			}
			if err != nil {
				return nil, err
			}
			if missed, err := s.missed(ctx, p, d, w.Key, e); err != nil {
				return nil, err
			} else if missed != nil {
				kinds = including(kinds, d.Name)
				break
			}
		}
	}
	return kinds, err
}
