package rescue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"
	"unique"

	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// This file finds the issuer that a ring assigned to a Patient ID on arrival. Most objects do not
// name it, so another archive cannot tell the equal IDs of two hospitals apart.

// ErrSharedIDs ends a rescue before its first send. Config.WithIssuer avoids it.
var ErrSharedIDs = errors.New("patients of different issuers have the same Patient ID, and the receiver could join them")

// patients holds what a rescue has seen of Patient IDs. It grows with the archive, so it keeps the
// studyTag of a UID or an ID in place of the text.
type patients struct {
	founders map[uint64]founder // by study
	doubted  map[string]bool    // has a study if the ring had an open question about its patient
	// bare lists the studies, as shown, that left under a Patient ID without an issuer.
	bare []bareStudy
	// issuer holds the first issuer of each Patient ID, and isShared the IDs that have another.
	issuer   map[uint64]unique.Handle[string]
	isShared map[uint64]bool
}

func newPatients() patients {
	return patients{founders: map[uint64]founder{}, issuer: map[uint64]unique.Handle[string]{}, isShared: map[uint64]bool{}}
}

type bareStudy struct {
	study string
	id    uint64
}

// A founder is the patient of a study's first instance, who is the study's patient.
type founder struct {
	id     uint64
	issuer unique.Handle[string]
	rank   int64
}

// An identity is the patient of an instance that leaves.
type identity struct {
	catalog.PatientKey
	named        *person // in the header; nil if that cannot be parsed
	isBare       bool    // the header lacks the issuer
	isUnrecorded bool    // the header names no issuer, and the backup does not know whether it had one
	isUnsafe     bool    // the issuer must not be written into the header
}

// identify returns the patient whom an instance named on arrival. It is zero for a header that cannot
// be parsed. The error is that of a read.
func (r *run) identify(ctx context.Context, at origin, in *erasure.ManifestInstance, from erasure.Object) (id identity, _ error) {
	source := &watched{Object: from}
	header, err := receivedHeader(ctx, in, source, dicom.LeanLimits)
	if err != nil || source.failed != nil {
		return id, source.failed
	}
	named := personIn(header)
	if id.PatientKey, id.named = named.key, &named; id.ID == "" || id.Issuer != "" {
		return id, nil
	}
	arrival := r.vouch(ctx, at, in, leaving{})
	id.Issuer, id.isUnrecorded = arrival.Issuer, arrival.IssuerUnknown
	if first := r.patients.founders[studyTag(at.study)]; first.id == studyTag(id.ID) && first.rank <= r.rank(at.study, in) &&
		!r.strays[in.Version] && !id.isUnrecorded && catalog.SameID(id.PatientKey, catalog.PatientKey{ID: id.ID, Issuer: first.issuer.Value()}) {
		id.Issuer = first.issuer.Value()
	}
	// An issuer beyond ASCII would declare a character set, and the name may be in another one.
	garbles := header.Charset() == "" && !isASCII(id.Issuer) && !isASCII(named.Name)
	id.isBare = id.Issuer != ""
	_, isDoubted := r.patients.doubted[at.study]
	id.isUnsafe = garbles || r.strays[in.Version] || isDoubted
	return id, nil
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c > unicode.MaxASCII })
}

// noteFounder records the patient of an instance, if it is the first of its study so far.
func (r *run) noteFounder(ctx context.Context, at origin, in *erasure.ManifestInstance, from erasure.Object) error {
	study, rank := studyTag(at.study), r.rank(at.study, in)
	if first, known := r.patients.founders[study]; known && first.rank <= rank {
		return nil
	}
	id, err := r.identify(ctx, at, in, from)
	if err == nil {
		r.patients.founders[study] = founder{studyTag(id.ID), unique.Make(id.Issuer), rank}
	}
	return err
}

// arrivalPrecision is that of a manifest. A journal's copy must give the same file as a pack's.
const arrivalPrecision = time.Millisecond

// withIssuer returns a change that also writes an issuer, as that of an export does. change may be nil.
func withIssuer(change *catalog.Amendment, in *erasure.ManifestInstance, issuer string) (*catalog.Amendment, error) {
	with := *cmp.Or(change, &catalog.Amendment{At: in.Provenance.At.Truncate(arrivalPrecision)})
	patient, err := dicom.Decode(with.PatientAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, err
	}
	patient.SetStrings(dicom.IssuerOfPatientID, issuer)
	with.PatientAttributes, err = patient.Encode(nil, dicom.ExplicitVRLittleEndian)
	return &with, err
}

// rehearse notes under which patient an instance will be sent, and which notes it overrules.
func (r *run) rehearse(ctx context.Context, at origin, in *erasure.ManifestInstance, from erasure.Object) error {
	if reason, _ := r.rejection(ctx, at.study, in); reason != 0 {
		return nil
	}
	id, err := r.identify(ctx, at, in, from)
	shownIn, _, change, _ := r.amendment(ctx, at.study, in)
	if change != nil && change.NewPatient && !r.cfg.Original {
		id = identity{PatientKey: change.PatientKey}
	}
	r.patients.add(shownIn, id)
	return err
}

// countPatient notes the patient of an instance whose receiver learns only the data set.
func (r *run) countPatient(out leaving) {
	r.patients.add(out.study, out.identity)
	if out.identity.isUnrecorded {
		r.report.IssuerUnrecorded++
	}
	if !out.identity.isBare {
		return
	}
	if r.report.WithoutIssuer++; r.cfg.WithIssuer {
		r.suspects.note(out.study, false)
	}
}

// lacksIssuer reports whether the data set has a Patient ID and no issuer. The ring may have had none.
func (id identity) lacksIssuer() bool { return id.ID != "" && (id.isBare || id.Issuer == "") }

func (ps *patients) add(study string, id identity) {
	entry := bareStudy{study, studyTag(id.ID)}
	if last := len(ps.bare) - 1; id.lacksIssuer() && (last < 0 || ps.bare[last] != entry) {
		ps.bare = append(ps.bare, entry)
	}
	if ps.shares(id) {
		ps.isShared[entry.id] = true
	} else if id.ID != "" && !id.isUnrecorded {
		ps.issuer[entry.id] = unique.Make(id.Issuer)
	}
}

// shares reports whether a patient of another issuer has the ID.
func (ps *patients) shares(id identity) bool {
	tag := studyTag(id.ID)
	first, known := ps.issuer[tag]
	return ps.isShared[tag] || known && !id.isUnrecorded && first.Value() != id.Issuer
}

// sharedStudies returns the studies that lack an issuer although another patient has their ID.
func (ps *patients) sharedStudies() (studies []string) {
	for _, entry := range ps.bare {
		if ps.isShared[entry.id] {
			studies = append(studies, entry.study)
		}
	}
	slices.Sort(studies)
	return slices.Compact(studies)
}
