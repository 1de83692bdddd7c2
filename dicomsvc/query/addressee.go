package query

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// idRunesMax is the length of the VR LO, which holds a Patient ID.
const idRunesMax = 64

// idHashBytes is the length of the hash that stands for an issuer and an ID that do not fit.
const idHashBytes = 16

// markTimeout is how long a reader waits for the ring to note who came first under an ID.
const markTimeout = time.Second

// defaultPrefix begins a foreign ID for a device that has no prefix of its own.
const defaultPrefix = "X"

// An Addressee is a device that gets instances in one request. Such a device files them by their Patient
// ID, and takes that ID to be one of its own hospital. It is safe for concurrent use.
type Addressee struct {
	finder *Finder
	ae     catalog.AE
	// hospitals holds the issuers of the registered AEs, if the device has none. It is nil for a ring.
	hospitals map[string]bool

	mu    sync.Mutex
	study string // the last one, with its answer
	from  catalog.PatientKey
	own   catalog.PatientKey
	// sharers is the last answer of sharersOf, which was about sharing.
	sharing catalog.PatientKey
	sharers map[string]bool
}

// Addressee returns the addressee with an AE title.
func (f *Finder) Addressee(title string) *Addressee {
	ae, _ := f.guard.Directory().Lookup(title)
	ae.ForeignPrefix = cmp.Or(ae.ForeignPrefix, defaultPrefix)
	a := &Addressee{finder: f, ae: ae}
	if ae.Issuer == "" && !ae.KeepsForeignIDs {
		a.hospitals = f.guard.Directory().Hospitals()
	}
	return a
}

// RingAddresseeOf is AddresseeOf for another ring that retrieves. A ring tells issuers apart and would
// store a prefix for good, so it gets none by default.
func RingAddresseeOf(s *Service, title string) *Addressee {
	ae, _ := s.finder.guard.Directory().Lookup(title)
	return &Addressee{finder: s.finder, ae: ae}
}

// AddresseeOf is Finder.Addressee.
func AddresseeOf(s *Service, title string) *Addressee { return s.finder.Addressee(title) }

// rewrites reports whether the device gets foreign patients under other IDs. a may be nil.
func (a *Addressee) rewrites() bool {
	return a != nil && (a.ae.Issuer != "" || a.hospitals != nil) && !a.ae.KeepsForeignIDs
}

// For returns an instance as the device must get it. A foreign patient leaves under another ID.
// A device without an issuer also gets the patient's issuer if several patients have the ID.
// a may be nil.
func (a *Addressee) For(ctx context.Context, in *retrieve.Instance) (*retrieve.Instance, error) {
	whose := in.Whose()
	if named := in.Located().Instance.PatientKey; whose.Stray && a != nil && named.Issuer != a.ae.Issuer && named.Issuer != "" {
		whose.Patient = named // a stray's file may not show a merge
	}
	to, isForeign, err := a.patientFor(ctx, in.ShownIn(), whose)
	if err == nil && !isForeign {
		if isForeign, err = a.NeedsIssuer(ctx, in.ShownIn(), to); isForeign && err == nil { // a file that names its issuer leaves as it came
			var header *dicom.Dataset
			header, err = a.finder.source.Header(ctx, in, dicom.LeanLimits)
			isForeign = err == nil && header.String(dicom.IssuerOfPatientID) != to.Issuer
		}
	}
	if err != nil {
		return nil, err
	} else if !isForeign {
		return in, nil
	}
	return retrieve.ForReceiver(a.finder.source, in, to), nil
}

// sharersOf is catalog.SharersOf for the patient of a study, which may be empty.
func (a *Addressee) sharersOf(ctx context.Context, study string, key catalog.PatientKey) (map[string]bool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sharing == key {
		return a.sharers, nil
	}
	r, done, err := a.finder.backlog.ReaderOf(ctx, backlog.OutlineOf(study))
	if err != nil {
		return nil, err
	}
	defer done()
	others, err := catalog.SharersOf(ctx, r, key)
	if err == nil {
		a.sharing, a.sharers = key, others
	}
	return others, err
}

// Rename gives a match the patient that For gives its files, and returns that patient. a may be nil.
func (a *Addressee) Rename(ctx context.Context, m *catalog.Match) (catalog.PatientKey, error) {
	to, isForeign, err := a.patientFor(ctx, m.StudyInstanceUID, catalog.Whose{Patient: m.PatientKey, Stray: m.Stray})
	if isForeign {
		m.Attributes.SetStrings(dicom.PatientID, to.ID)
		m.Attributes.SetStrings(dicom.IssuerOfPatientID, to.Issuer)
		if to.Issuer != m.PatientKey.Issuer {
			m.Attributes.Remove(dicom.IssuerOfPatientIDQualifiersSequence)
		}
	}
	return to, err
}

// NeedsIssuer reports whether only the issuer tells the patient of a study, as the device knows her, from
// another patient. a may be nil.
func (a *Addressee) NeedsIssuer(ctx context.Context, study string, patient catalog.PatientKey) (bool, error) {
	if a == nil || a.ae.Issuer != "" || a.ae.KeepsForeignIDs || patient.ID == "" || patient.Issuer == "" {
		return false, nil
	}
	others, err := a.sharersOf(ctx, study, patient)
	return len(others) > 0, err
}

// patientFor returns the patient under whom the device knows a study, or a whole patient if study
// is empty.
func (a *Addressee) patientFor(ctx context.Context, study string, whose catalog.Whose) (to catalog.PatientKey, isForeign bool, err error) {
	from := whose.Patient
	if !a.rewrites() || from.ID == "" || from.Issuer == a.ae.Issuer {
		return from, false, nil
	}
	if !whose.Stray && a.ae.Issuer != "" {
		if to, err = a.ownID(ctx, study, from); err != nil {
			return from, false, err
		} else if to.ID != "" {
			if to.ID == from.ID && from.Issuer == "" {
				return from, false, nil
			}
			return to, true, nil
		}
	}
	// If one side has no issuer, only another person under the same ID shows that it may be foreign.
	if a.ae.Issuer == "" || from.Issuer == "" {
		others, err := a.sharersOf(ctx, study, from)
		for issuer, isStranger := range others {
			switch {
			case !isStranger || isForeign || err != nil:
			case a.ae.Issuer == issuer, len(a.hospitals) > 1:
				isForeign = true
			case a.ae.Issuer == "": // within one hospital, its devices know the first one under the ID
				isForeign, err = a.cameAfter(ctx, study, from, catalog.PatientKey{ID: from.ID, Issuer: issuer})
			}
		}
		if !isForeign || err != nil {
			return from, false, err
		}
	}
	return catalog.PatientKey{ID: a.prefixed(from), Issuer: from.Issuer}, true, nil
}

// cameAfter reports whether the first study of a patient came after that of another one. The ring keeps
// the first answer, because devices have filed by it, and a deletion must not turn it round.
func (a *Addressee) cameAfter(ctx context.Context, study string, patient, other catalog.PatientKey) (bool, error) {
	cfg := a.finder.service
	mark := func(later, first catalog.PatientKey) setting.Key[bool] {
		sum := cfg.Catalog.UIDHash(catalog.StableText("%q %q %q", later.ID, later.Issuer, first.Issuer))
		return setting.CameLater.Key(hex.EncodeToString(sum[:idHashBytes]))
	}
	later, first := mark(patient, other), mark(other, patient)
	for _, m := range []setting.Key[bool]{later, first} {
		if isSet, _ := m.Get(cfg.Catalog); isSet { // a pair that is new has none
			return m.Name() == later.Name(), nil
		}
	}
	r, done, err := a.finder.backlog.ReaderOf(ctx, backlog.OutlineOf(study))
	if err != nil {
		return false, err
	}
	defer done()
	own, err1 := r.Claims(ctx, patient)
	others, err2 := r.Claims(ctx, other)
	isFirst := slices.ContainsFunc(own, func(c catalog.Claim) bool {
		return !slices.ContainsFunc(others, func(o catalog.Claim) bool { return !o.First.After(c.First) })
	})
	if err = cmp.Or(err1, err2); err == nil && len(own) > 0 && len(others) > 0 && cfg.Ring.Standing().IsPlain() {
		if isFirst {
			later = first
		}
		ctx, cancel := context.WithTimeout(ctx, markTimeout)
		defer cancel()
		_ = cfg.Ring.Propose(ctx, later.Put(true)) // the next reader tries again
	}
	return !isFirst, err
}

// Widen makes a query for one Patient ID find the foreign patients who leave under that ID. The
// caller must then drop each match that Rename gives another ID than asked. If asked is empty, the
// query is q itself. a may be nil.
func (a *Addressee) Widen(ctx context.Context, p catalog.Principal, q *catalog.Query) (_ *catalog.Query, asked string, _ error) {
	key, isOne := patientIn(q)
	if !isOne {
		return q, "", nil
	}
	patients, err := a.behind(ctx, key, a != nil && !a.finder.guard.FollowsLinks(p)) // else Search follows them
	if len(patients) == 0 || err != nil {
		return q, "", err
	}
	return among(q, patients), key.ID, nil
}

// WidenSelection is Widen for a retrieval. a may be nil.
func (a *Addressee) WidenSelection(ctx context.Context, s Selection, issuer string) (Selection, error) {
	asked := only(s.PatientIDs)
	patients, err := a.behind(ctx, catalog.PatientKey{ID: asked, Issuer: issuer}, true)
	if len(patients) == 0 || err != nil {
		return s, err
	}
	s.PatientIDs, s.Issuer = idsOf(patients), ""
	isNamed := len(s.StudyInstanceUIDs) > 0
	s.means = func(study string, whose catalog.Whose) bool {
		if isNamed {
			return slices.Contains(patients, whose.Patient) || whose.Stray
		}
		to, _, err := a.patientFor(ctx, study, whose)
		// An instance that is left out after an error would go unnoticed.
		return slices.Contains(patients, whose.Patient) && (to.ID == asked || err != nil)
	}
	s.Filter = func(in *retrieve.Instance) bool { return s.means(in.ShownIn(), in.Whose()) }
	return s, nil
}

// behind returns the patients whom the device may know under an ID, or none if none of them is
// foreign. The issuer of asked may be empty.
func (a *Addressee) behind(ctx context.Context, asked catalog.PatientKey, withLinks bool) ([]catalog.PatientKey, error) {
	if !a.rewrites() || asked.ID == "" {
		return nil, nil
	}
	patients, err := a.unprefixed(asked.ID)
	patients = slices.DeleteFunc(patients, func(k catalog.PatientKey) bool {
		isOther := asked.Issuer != "" && k.Issuer != asked.Issuer
		if isOther || a.ae.Issuer != "" {
			return isOther
		}
		_, isForeign, failed := a.patientFor(ctx, "", catalog.Whose{Patient: k}) // a real ID may look like a foreign one
		err = cmp.Or(err, failed)
		return !isForeign
	})
	own := catalog.PatientKey{ID: asked.ID, Issuer: a.ae.Issuer}
	if err != nil || own.Issuer == "" || asked.Issuer != "" && asked != own {
		return patients, err
	}
	if (withLinks || len(patients) > 0) && a.finder.identities != nil {
		linked, err := a.finder.identities.Linked(ctx, own)
		if err != nil {
			return nil, err
		} else if linked[0] == own {
			patients = append(patients, linked[1:]...)
		}
	}
	if len(patients) == 0 {
		return nil, nil
	}
	if asked.Issuer == "" {
		patients = append(patients, asked)
	}
	return append(patients, own), nil
}

// unprefixed returns the patients for whom prefixed gives id. Issuers and IDs can contain dashes,
// so there may be several. It refuses a hash, which has no index.
func (a *Addressee) unprefixed(id string) (keys []catalog.PatientKey, _ error) {
	rest, isPrefixed := strings.CutPrefix(id, a.ae.ForeignPrefix)
	if !isPrefixed {
		return nil, nil
	}
	for i := range len(rest) - 1 {
		if rest[i] == '-' {
			keys = append(keys, catalog.PatientKey{Issuer: rest[:i], ID: rest[i+1:]})
		}
	}
	if sum, err := hex.DecodeString(rest); err != nil || len(sum) != idHashBytes {
		return keys, nil
	}
	return nil, fmt.Errorf("%w: this Patient ID stands for a longer one; ask by Study Instance UID or by name", status.ErrLimit)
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
		if study == "" { // the patient would have the name of a study in question
			claims, err := r.Claims(ctx, from)
			if err != nil || len(claims) > 0 && !slices.ContainsFunc(claims, func(c catalog.Claim) bool { return c.Doubt.Kind == 0 }) {
				return own, err
			}
			return linked[i], nil
		}
		if isQuestioned, err := identities.Questioned(ctx, r, study); err != nil && !status.IsNotFound(err) { // a migration awaits it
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

// prefixed returns a foreign ID. It includes the issuer, because two foreign hospitals use the same
// numbers too.
func (a *Addressee) prefixed(key catalog.PatientKey) string {
	if a.ae.ForeignPrefix == "" { // for a ring
		return key.ID
	}
	if id := a.ae.ForeignPrefix + key.Issuer + "-" + key.ID; utf8.RuneCountInString(id) <= idRunesMax {
		return id
	}
	return a.ae.ForeignPrefix + hashOf(key)
}

func hashOf(key catalog.PatientKey) string {
	return fmt.Sprintf("%.*X", idHashBytes, sha256.Sum256([]byte(catalog.StableText("%q %q", key.Issuer, key.ID))))
}

// MayLeaveAs reports whether some device can get a patient's studies under another key.
func (f *Finder) MayLeaveAs(ctx context.Context, patient, to catalog.PatientKey) (bool, error) {
	isPrefixed := strings.HasSuffix(to.ID, patient.Issuer+"-"+patient.ID) || strings.HasSuffix(to.ID, hashOf(patient))
	if isOwn := to.Issuer == patient.Issuer && (to.ID == patient.ID || isPrefixed); isOwn || f.identities == nil {
		return isOwn, nil
	}
	linked, err := f.identities.Linked(ctx, patient)
	return slices.Contains(linked, to), err
}

// A Ruler returns an instance as the rules for one receiver have it leave, or an error if it must not.
// It is safe for concurrent use.
type Ruler func(context.Context, *retrieve.Instance) (*retrieve.Instance, error)

// RuleWith makes RulerOf ask f.
func RuleWith(s *Service, f func(title string) Ruler) { s.finder.rulers.Store(&f) }

// RulerOf returns the Ruler for one request of the device with an AE title.
func RulerOf(s *Service, title string) Ruler {
	if f := s.finder.rulers.Load(); f != nil {
		return (*f)(title)
	}
	return nil
}

// For applies r, which may be nil.
func (r Ruler) For(ctx context.Context, in *retrieve.Instance) (*retrieve.Instance, error) {
	if r == nil {
		return in, nil
	}
	return r(ctx, in)
}
