package project

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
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
}

func (r record) patient() catalog.PatientKey {
	return catalog.PatientKey{Issuer: r.Issuer, ID: r.Patient}
}

func decodeRecord(w catalog.WorkRecord) (r record, err error) {
	if err := json.Unmarshal(w.Body, &r); err != nil {
		return r, fmt.Errorf("read the record of a pseudonym: %w", err)
	}
	if r.Version != version {
		return r, fmt.Errorf("the record of a pseudonym has version %d; upgrade this node", r.Version)
	}
	return r, nil
}

// store writes a record unless the catalog has it already.
func (s *Service) store(ctx context.Context, r record, newUID, pseudonym string) error {
	r.Version = version
	body, _ := json.Marshal(r) // strings and a number cannot fail
	put := catalog.PutWork{Kind: catalog.WorkPseudonym, Key: newUID, Index: pseudonym + " ", Body: body}
	if newUID == r.Study {
		put.Key = r.Profile + " " + r.Study
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.DecideTimeout)
	defer cancel()
	for {
		known, err := s.cfg.Catalog.Work(ctx, put.Kind, put.Key)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
		if known.Index == put.Index && slices.Equal(known.Body, body) {
			return nil
		}
		put.Base = known.Number
		sum := sha256.Sum256(fmt.Append(nil, put.Key, put.Base, put.Index, string(body)))
		put.Change = [16]byte(sum[:])
		if err := s.cfg.Ring.Propose(ctx, put); !errors.Is(err, catalog.ErrRaced) {
			return err
		}
		if err := s.cfg.Ring.CatchUp(ctx, cluster.DecideTimeout); err != nil {
			return err
		}
	}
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
	switch w, err := s.cfg.Catalog.Work(ctx, catalog.WorkPseudonym, studyUID); {
	case err == nil:
		r, err := decodeRecord(w)
		if err != nil {
			return nil, err
		}
		o = &Origin{Profile: r.Profile, Study: r.Study, Patient: r.patient()}
		patientID = w.Index[:len(w.Index)-1]
	case !errors.Is(err, catalog.ErrNotFound):
		return nil, err
	case patientID == "":
		return nil, nil
	}
	index := patientID + " "
	for w, err := range s.cfg.Catalog.WorkBetween(ctx, catalog.WorkPseudonym, index, index) {
		if err != nil {
			return nil, err
		}
		r, err := decodeRecord(w)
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
	for w, err := range s.cfg.Catalog.WorkBetween(ctx, catalog.WorkPseudonym, "", "") {
		if err != nil {
			return nil, err
		}
		r, err := decodeRecord(w)
		if err != nil {
			return nil, err
		}
		if erased.Studies[r.Study] || erased.Has(r.patient()) {
			removals = append(removals, w.Removal())
		}
	}
	return removals, nil
}
