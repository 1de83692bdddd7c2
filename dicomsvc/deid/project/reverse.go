package project

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A record says that a study left under a profile. Its key is the study's new UID, or the profile
// and the UID if the profile retains UIDs. Its index is the patient's pseudonym and a space.
type record struct {
	Version int    `json:"version"`
	Profile string `json:"profile"`
	Study   string `json:"study"`
	Issuer  string `json:"issuer,omitempty"`
	Patient string `json:"patient,omitempty"`

	key, index string
	base       uint64
}

func (r record) patient() catalog.PatientKey {
	return catalog.PatientKey{Issuer: r.Issuer, ID: r.Patient}
}

var pseudonyms = rec.Register(rec.Kind[record]{
	Number: catalog.WorkPseudonym, Name: "pseudonyms",
	Rules: rec.Rules{
		Identity: rec.FollowsStudy, Erasure: rec.GoesWithStudies, OwnerLoss: rec.NoOwner,
		Expiry: rec.UntilRemoved, Backup: rec.Carried,
	},
	Decode: decodeRecord,
	Encode: func(r record) (rec.Row, error) { return rec.JSON(r.key, r.base, r.index, r) },
	Blank:  func(string) record { return record{} },
	Envelope: func(_ rec.Source, r record) (rec.Envelope, error) {
		return rec.Envelope{Studies: []string{r.Study}, Patients: []catalog.PatientKey{r.patient()}}, nil
	},
})

func decodeRecord(w catalog.WorkRecord) (record, error) {
	r := record{key: w.Key, index: w.Index, base: w.Number}
	err := rec.DecodeJSON(w, &r, &r.Version, version)
	return r, err
}

// store writes a record unless the catalog has it already.
func (s *Service) store(ctx context.Context, r record, newUID, pseudonym string) error {
	if r.Version, r.key, r.index = version, newUID, pseudonym+" "; newUID == r.Study {
		r.key = r.Profile + " " + r.Study
	}
	_, err := pseudonyms.Update(ctx, s.cfg.Ring.Records(), s.cfg.Ring.AsNode(), r.key, func(known *record) error {
		if r.base = known.base; r == *known {
			return rec.ErrUnchanged
		}
		*known = r
		return nil
	})
	return err
}

// An Origin says whose data a de-identified object was made from.
type Origin struct {
	Profile string
	// Study is the original Study Instance UID. It is empty if only the pseudonym was recognised.
	Study string
	// Patient is the patient of Study as the archive has it now, after any correction. Without Study,
	// it is the patient who got the pseudonym.
	Patient catalog.PatientKey
	// Studies are the original UIDs of all studies that left under the pseudonym, Study included.
	Studies []string
}

// Reverse looks up the Study Instance UID and the Patient ID of an object that has arrived. It
// returns nil if neither came from de-identification, which costs two lookups in this node's catalog.
func (s *Service) Reverse(ctx context.Context, studyUID, patientID string) (*Origin, error) {
	var o *Origin
	switch r, err := pseudonyms.Get(ctx, s.cfg.Catalog.Reader, studyUID); {
	case err == nil:
		o = &Origin{Profile: r.Profile, Study: r.Study, Patient: r.patient()}
		patientID = strings.TrimSuffix(r.index, " ")
	case !errors.Is(err, catalog.ErrNotFound):
		return nil, err
	case patientID == "":
		return nil, nil
	}
	index := patientID + " "
	for r, err := range pseudonyms.Scan(ctx, s.cfg.Catalog.Reader, index, index) {
		if err != nil {
			return nil, err
		}
		if o == nil {
			o = &Origin{Profile: r.Profile, Patient: r.patient()}
		}
		if r.Study == studyUID { // the profile retains UIDs
			o.Study = r.Study
		}
		o.Studies = append(o.Studies, r.Study)
	}
	if o == nil || o.Study == "" {
		return o, nil
	}
	if study, err := s.cfg.Catalog.Study(ctx, o.Study); err == nil {
		o.Patient = study.PatientKey
	} else if !errors.Is(err, catalog.ErrNotFound) {
		return nil, err
	}
	return o, nil
}

// OriginalUIDs maps each UID that a profile gives to anything in some studies back to the original:
// studies, series, instances, frames of reference and all others. It reads the headers of the
// studies, and also works for a profile that was removed.
func (s *Service) OriginalUIDs(ctx context.Context, profile string, studies ...string) (map[string]string, error) {
	key, err := setting.DeidKey.Key(Name(profile)).Get(s.cfg.Catalog)
	if err != nil {
		return nil, fmt.Errorf("read the key of the profile %s: %w", profile, err)
	}
	cleaner, err := deid.New(basic(), key) // the map depends on the key alone
	if err != nil {
		return nil, err
	}
	originals, seen := map[string]string{}, map[string]bool{}
	note := func(uid string) {
		if uid != "" && !seen[uid] {
			seen[uid], originals[cleaner.UID(uid)] = true, uid
		}
	}
	for _, study := range studies {
		note(study)
		for found, err := range s.cfg.Headers(ctx, study) {
			if err != nil {
				return nil, err
			}
			eachUID(found.Header, note)
		}
	}
	return originals, nil
}

func eachUID(d *dicom.Dataset, visit func(string)) {
	for i := range d.Elements {
		el := &d.Elements[i]
		if el.VR == dicom.UI {
			for _, uid := range d.Strings(el.Tag) {
				visit(uid)
			}
		}
		for _, item := range el.Items {
			eachUID(item, visit)
		}
	}
}

// Erasable returns the records that name an erased study or patient. It implements identity.Holder.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	return pseudonyms.Erasable(ctx, s.cfg.Ring.Records(), rec.Erased(erased))
}
