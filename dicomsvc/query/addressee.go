package query

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"unicode/utf8"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// idRunesMax is the length of the VR LO, which holds a Patient ID.
const idRunesMax = 64

// An Addressee is a device that gets instances in one request. Such a device files them by their Patient
// ID, and takes that ID to be one of its own hospital. It is safe for concurrent use.
type Addressee struct {
	finder *Finder
	ae     catalog.AE

	mu    sync.Mutex
	study string // the last one, with its answer
	from  catalog.PatientKey
	own   catalog.PatientKey
}

// Addressee returns the addressee with an AE title.
func (f *Finder) Addressee(title string) *Addressee {
	ae, _ := f.guard.Directory().Lookup(title)
	return &Addressee{finder: f, ae: ae}
}

// AddresseeOf is Finder.Addressee.
func AddresseeOf(s *Service, title string) *Addressee { return s.finder.Addressee(title) }

// For returns an instance as the device must get it. That is the instance itself, unless the device has an
// issuer and the patient has another. a may be nil.
func (a *Addressee) For(ctx context.Context, in *retrieve.Instance) (*retrieve.Instance, error) {
	from := in.Whose().Patient
	if named := in.Located().Instance.PatientKey; in.Whose().Stray && a != nil && named.Issuer != a.ae.Issuer && named.Issuer != "" {
		from = named // a stray's file may not show a merge
	}
	if a == nil || a.ae.Issuer == "" || a.ae.KeepsForeignIDs || from.ID == "" || from.Issuer == a.ae.Issuer {
		return in, nil
	}
	var to catalog.PatientKey
	if !in.Whose().Stray {
		var err error
		if to, err = a.ownID(ctx, in.ShownIn(), from); err != nil {
			return nil, err
		}
	}
	switch {
	case to.ID == from.ID && from.Issuer == "", to.ID == "" && from.Issuer == "":
		return in, nil // nothing says that it is another hospital's
	case to.ID == "":
		to = catalog.PatientKey{ID: a.prefixed(from), Issuer: from.Issuer}
	}
	return retrieve.ForReceiver(a.finder.source, in, to), nil
}

// ownID returns the ID that a study's patient has at the device's hospital, or zero. A study in question
// may be somebody else's, so it gets none.
func (a *Addressee) ownID(ctx context.Context, study string, from catalog.PatientKey) (own catalog.PatientKey, _ error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	identities := a.finder.identities
	if identities == nil || catalog.PlaceholderID(from.ID) {
		return own, nil
	} else if a.study == study && a.from == from {
		return a.own, nil
	}
	linked, err := identities.Linked(ctx, from)
	if i := slices.IndexFunc(linked, func(k catalog.PatientKey) bool { return k.Issuer == a.ae.Issuer }); i >= 0 {
		r, done, err := a.finder.backlog.ReaderOf(ctx, backlog.AboutStudy(study))
		if err != nil {
			return own, err
		}
		defer done()
		if isQuestioned, err := identities.Questioned(ctx, r, study); err != nil {
			return own, err
		} else if !isQuestioned {
			own = linked[i]
		}
	}
	if err == nil {
		a.study, a.from, a.own = study, from, own
	}
	return own, err
}

// prefixed returns a foreign ID. With a prefix it includes the issuer, because two foreign hospitals use the
// same numbers too.
func (a *Addressee) prefixed(key catalog.PatientKey) string {
	if a.ae.ForeignPrefix == "" {
		return key.ID
	}
	if id := a.ae.ForeignPrefix + key.Issuer + "-" + key.ID; utf8.RuneCountInString(id) <= idRunesMax {
		return id
	}
	return fmt.Sprintf("%s%.16X", a.ae.ForeignPrefix, sha256.Sum256(fmt.Appendf(nil, "%q %q", key.Issuer, key.ID)))
}
