package record

import (
	"context"
	"slices"
	"time"

	"osteon/raft/catalog"
)

// StillHolds reports whether a study is still the person's for whom a record was made. A record of
// edition 5 has no holder, so the time of its making stands for one.
func (s Source) StillHolds(study string, granted *catalog.Holder, made time.Time) (bool, error) {
	if granted == nil {
		then, err := s.Catalog.HolderAt(s.Context, study, made)
		if err != nil {
			return false, err
		}
		granted = &then
	}
	h := *granted
	if !made.IsZero() && h.At.Sub(made) > clockSkewMax { // ring time stood still, so an act of the same date may be later
		h.At = h.At.Add(-time.Nanosecond)
	}
	return s.Catalog.StillHolds(s.Context, study, h)
}

// Lost reports whether the owner of a record was removed.
func (s Source) Lost(ownerOf func(Source) (Owner, error)) (bool, error) {
	owner, err := ownerOf(s)
	if err != nil {
		return false, err
	}
	return s.Gone(owner)
}

// Grants describes the records that still give one of the studies to somebody, such as links and
// queued sends. It checks no permission.
func (s *Store) Grants(ctx context.Context, studies []string) (list []string, err error) {
	var spans []span
	for _, uid := range slices.Compact(slices.Sorted(slices.Values(studies))) {
		spans = append(spans, span{tagOf(tagStudy, uid), tagOf(tagStudy, uid)})
	}
	for _, d := range declared {
		if d.Grant == nil {
			continue
		}
		for w, err := range s.find(ctx, d, spans...) {
			var v any
			if err == nil {
				v, err = d.Decode(w.WorkRecord)
			}
			if err != nil {
				return nil, err
			}
			if text := d.Grant(v, s.cfg.Now()); text != "" {
				list = append(list, text)
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}

// Names reports whether a record that an erasure would remove names a patient.
func (s *Store) Names(ctx context.Context, patient catalog.PatientKey) (bool, error) {
	for _, d := range declared {
		if d.Rules.erasable() {
			for _, err := range s.find(ctx, d, span{patientTag(patient), patientTag(patient)}) {
				return err == nil, err
			}
		}
	}
	return false, nil
}
