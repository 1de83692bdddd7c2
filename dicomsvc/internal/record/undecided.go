package record

import (
	"context"
	"slices"

	"osteon/raft/catalog"
)

// An undecided record may hold the only copy of other people's data, so no erasure removes it. A
// request that concerns it is refused. If the record comes after the request, the erasure marks it,
// and stays incomplete until the record is gone.

// A Mark lists the erased studies and patients that an undecided record names. It is a stored format.
type Mark struct {
	Studies  []string             `json:"studies,omitempty"`
	Patients []catalog.PatientKey `json:"patients,omitempty"`
	// Requests are the erasures that wait. A restored ring may not know them.
	Requests [][16]byte `json:"requests,omitempty"`
}

// IsZero reports whether no erasure waits for the record.
func (m Mark) IsZero() bool { return m.size() == 0 }

func (m Mark) size() int { return len(m.Studies) + len(m.Patients) + len(m.Requests) }

// Uncover returns the changes that must precede the record's removal. Old copies of the catalog
// still have the record, so its erasures need another change of keys.
func (m Mark) Uncover() (changes []Change) {
	for _, id := range m.Requests {
		changes = append(changes, Command(catalog.Uncover{Request: id}))
	}
	return changes
}

// markOf returns the mark of an undecided record, or nil for any other record.
func markOf(d *Declared, v any) *Mark {
	if d.Undecided == nil {
		return nil
	}
	return d.Undecided(v)
}

// Obstacles returns the keys of the undecided records that name a request's studies or patient.
func (s *Store) Obstacles(ctx context.Context, r catalog.Request) (keys []string, err error) {
	var ids []catalog.PatientKey
	if r.Patient.ID != "" {
		if ids, err = s.Reader().MergedKeys(ctx, r.Patient); err != nil {
			return nil, err
		}
	}
	studies := map[string]bool{}
	for _, uid := range r.Studies {
		studies[uid] = true
	}
	err = s.eachUndecided(ctx, func(w catalog.WorkRecord, e Envelope, v any) error {
		if markOf(KindOf(w), v) == nil {
			return nil
		}
		if slices.ContainsFunc(e.Studies, func(uid string) bool { return studies[uid] }) ||
			slices.ContainsFunc(e.Patients, func(p catalog.PatientKey) bool { return slices.Contains(ids, p) }) {
			keys = append(keys, w.Key)
		}
		return nil
	})
	return keys, err
}

// awaited names the kinds of the records for which an erasure waits. They have its mark, or may
// still get it.
func (s *Store) awaited(ctx context.Context, r *catalog.RequestRecord) (kinds []string, err error) {
	p, err := s.pastOf(r)
	if err != nil {
		return nil, err
	}
	err = s.eachUndecided(ctx, func(w catalog.WorkRecord, e Envelope, v any) error {
		d := KindOf(w)
		m := d.Undecided(v)
		isMarked := m != nil && slices.Contains(m.Requests, r.ID)
		missed, err := s.missed(ctx, p, d, w.Key, e)
		if isMarked || missed != nil || d.Unread(v) && !e.Since.After(r.Ended) {
			kinds = including(kinds, d.Name)
		}
		return err
	})
	return kinds, err
}

// eachUndecided visits all records of the kinds that can be undecided.
func (s *Store) eachUndecided(ctx context.Context, visit func(catalog.WorkRecord, Envelope, any) error) error {
	for _, d := range declared {
		if d.Undecided == nil {
			continue
		}
		for w, err := range s.Reader().Records(ctx, d.Number, "", "") {
			if err != nil {
				return err
			}
			if !d.Holds(w.Key) {
				continue
			}
			v, e, err := s.open(ctx, d, w)
			if err != nil {
				return err
			}
			if err := visit(w, e, v); err != nil {
				return err
			}
		}
	}
	return nil
}

// MarkMissed marks an undecided record for the erasures that ran before its envelope was complete.
func (s *Store) MarkMissed(ctx context.Context, w catalog.WorkRecord) error {
	changes, err := s.appendMark(ctx, nil, KindOf(w), w, Erased{})
	if err != nil {
		return err
	}
	return s.Apply(ctx, changes...)
}

// appendMark marks an undecided record for the running erasures, and for those that have missed it.
// It appends nothing if the mark is complete.
func (s *Store) appendMark(ctx context.Context, changes []Change, d *Declared, w catalog.WorkRecord,
	running Erased) ([]Change, error) {
	v, e, err := s.open(ctx, d, w)
	if err != nil {
		return nil, err
	}
	p, err := s.wholePast(ctx)()
	m := markOf(d, v)
	if m == nil || err != nil {
		return changes, err
	}
	before := m.size()
	for _, uid := range e.Studies {
		r, isRunning := p[s.cfg.Catalog.UIDHash(uid)], running.Studies[uid]
		if !isRunning {
			r, err = s.missed(ctx, p, d, w.Key, Envelope{Studies: []string{uid}, Since: e.Since})
		}
		if err != nil {
			return nil, err
		}
		if isRunning || r != nil {
			m.Studies = including(m.Studies, uid)
			m.await(r)
		}
	}
	for _, key := range e.Patients {
		r, err := s.erasedPerson(ctx, p, key)
		isRunning := running.Covers(key, e.Since)
		if r != nil && !isRunning {
			r, err = s.missed(ctx, p, d, w.Key, Envelope{Patients: []catalog.PatientKey{key}, Since: e.Since})
		}
		if err != nil {
			return nil, err
		}
		if isRunning || r != nil {
			m.Patients = including(m.Patients, key)
			m.await(r)
		}
	}
	if m.size() == before {
		return changes, nil
	}
	return append(changes, put(d, v)), nil
}

func (m *Mark) await(r *catalog.RequestRecord) {
	if r != nil {
		m.Requests = including(m.Requests, r.ID)
	}
}

func including[T comparable](list []T, member T) []T {
	if slices.Contains(list, member) {
		return list
	}
	return append(list, member)
}
