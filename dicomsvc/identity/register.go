package identity

import (
	"context"
	"errors"
	"iter"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Register reads the doubts piece by piece, for a list in pages. It writes no audit record, and only
// Describe checks a permission.
type Register struct{ Service *Service }

// Update raises the questions about the latest studies now, but does not search for their duplicates.
// Without a quorum it does nothing.
func (r Register) Update(ctx context.Context) {
	if r.Service.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout) == nil {
		soon, cancel := context.WithTimeout(ctx, cluster.CatchUpTimeout)
		defer cancel()
		_ = r.Service.check(soon, screening) // RunCheck reports a lasting error
	}
}

// Raised yields the open doubts that messages and services have raised, oldest first.
func (r Register) Raised(ctx context.Context) iter.Seq2[Doubt, error] {
	return func(yield func(Doubt, error) bool) {
		for record, err := range doubts.Scan(ctx, r.Service.cfg.Catalog.Reader, indexOpen, indexOpen) {
			if !yield(record.Doubt, err) {
				return
			}
		}
	}
}

// RaisedAs returns the doubt of Raised that has an ID. Its Kind is empty if there is none.
func (r Register) RaisedAs(ctx context.Context, id string) (Doubt, error) {
	record, err := doubts.Get(ctx, r.Service.cfg.Catalog.Reader, id)
	if status.IsNotFound(err) || err == nil && (record.Answer != "" || record.Mark != "") {
		return Doubt{}, nil
	}
	return record.Doubt, err
}

// Duplicates yields the likely duplicates that follow a Doubt.Place, the surest first. wants, unless nil,
// chooses among them before they are compared.
func (r Register) Duplicates(ctx context.Context, after string, wants func([2]catalog.PatientKey) bool) iter.Seq2[Doubt, error] {
	return func(yield func(Doubt, error) bool) {
		f := r.Service.finder()
		for m, err := range f.marked(ctx, after) {
			if err == nil && wants != nil && !wants(m.patients) {
				continue
			}
			d, holds := Doubt{}, false
			if clear(f.known); err == nil {
				d, holds, err = f.confirm(ctx, m)
			}
			if d.Place = m.index; (holds || err != nil) && !yield(d, err) || err != nil {
				return
			}
		}
	}
}

// DuplicatesAmong returns the open likely duplicates of some patients, in the order of Duplicates. A
// patient without an issuer stands for all who have that ID. It reads the marks once these are
// complete, because a search reads all of a patient's namesakes.
func (r Register) DuplicatesAmong(ctx context.Context, patients []catalog.PatientKey) (list []Doubt, _ error) {
	f := r.Service.finder()
	places, err := f.placesAmong(ctx, patients)
	if err != nil {
		return nil, err
	}
	for _, m := range places {
		d, holds, err := f.confirm(ctx, m)
		if err != nil {
			return nil, err
		}
		if d.Place = m.index; holds {
			list = append(list, d)
		}
	}
	return list, nil
}

// DuplicatesOf returns the open likely duplicates of one patient.
func (r Register) DuplicatesOf(ctx context.Context, key catalog.PatientKey) (list []Doubt, err error) {
	f := r.Service.finder()
	proposals, err := f.proposalsFor(ctx, key)
	for i := 0; i < len(proposals) && err == nil; i++ {
		var isOpen bool
		if isOpen, err = f.isOpen(ctx, proposals[i].patients); isOpen {
			var d Doubt
			d, err = f.doubt(ctx, proposals[i])
			d.Place = f.place(proposals[i])
			list = append(list, d)
		}
	}
	return list, err
}

// Describe fills in the Identities of a doubt, if p may curate all of its patients.
func (r Register) Describe(ctx context.Context, p catalog.Principal, d *Doubt) (isWithin bool, _ error) {
	if err := r.Service.require(ctx, p, d.Patients...); errors.Is(err, access.ErrBeyondLimit) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	d.Identities = nil
	for _, key := range d.Patients {
		id, err := r.Service.describe(ctx, p, access.Curate, key)
		if err != nil {
			return false, err
		}
		d.Identities = append(d.Identities, id)
	}
	return true, nil
}

// Duplicate returns the doubt of Duplicates that has an ID. Its Kind is empty if there is none.
func (r Register) Duplicate(ctx context.Context, id string) (Doubt, error) {
	return r.Service.finder().duplicate(ctx, id)
}

// IsRankedSure reports whether a doubt of Duplicates stands among the sure ones, which come first.
func (d Doubt) IsRankedSure() bool { return isSurePlace(d.Place) }
