package catalog

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// This file answers what a copy outside the ring needs to know about a study.

// ChangedSince reports whether the change feed has an entry after the number since about a study,
// or about a study from which it shows series. It also reports true if the feed has forgotten since.
func ChangedSince(ctx context.Context, r *Reader, study string, since uint64) (changed bool, _ error) {
	sources, err := SourcesOf(ctx, r, study)
	if err != nil {
		return false, err
	}
	err = r.read(ctx, func(v *view) error {
		last, err := v.counter(metaChanges)
		if changed = last > since+changesKept; err != nil || since >= last {
			return err
		}
		for _, uid := range sources {
			for kind := ChangeStored; kind < changeKinds && !changed && err == nil; kind++ {
				changed, err = v.hasChangeAfter(kind, uid, since)
			}
		}
		return err
	})
	return changed, err
}

func (v *view) hasChangeAfter(kind ChangeKind, study string, since uint64) (bool, error) {
	c, err := v.scanPrefix(appendKeyString(append(keyOf(tableChanged), byte(kind)), study))
	if err != nil {
		return false, err
	}
	defer c.close()
	for c.next() {
		d := &decoder{b: c.value}
		number := d.uint()
		if err := rowError("number", d); err != nil || number > since {
			return true, err
		}
	}
	return false, c.err
}

// A SharedID says who else has the Patient ID of a study.
type SharedID struct {
	// Patient is the study's own patient.
	Patient PatientKey
	// IsShared is set if a patient of another issuer has the ID. WithStranger is set if the
	// description of such a patient contradicts that of the study.
	IsShared, WithStranger bool
}

// SharedIDOf returns who else has the Patient ID of a study. For an unknown study that is nobody.
func SharedIDOf(ctx context.Context, r *Reader, uid string) (s SharedID, err error) {
	err = r.read(ctx, func(v *view) error {
		study, err := v.studyRow(uid)
		if study == nil || err != nil || study.patient.ID == "" {
			return err
		}
		others, err := v.sharers(study.patient, likenessOf(study.names, study.patientSet))
		s = SharedID{study.patient, len(others) > 0, slices.Contains(slices.Collect(maps.Values(others)), true)}
		return err
	})
	return s, err
}

// SharersOf returns the other issuers who have a patient with the ID of key. The value is true if the
// descriptions of the two patients contradict each other.
func SharersOf(ctx context.Context, r *Reader, key PatientKey) (others map[string]bool, err error) {
	err = r.read(ctx, func(v *view) error {
		own, err := v.patientRow(key)
		if err != nil {
			return err
		} else if own == nil { // only a stray instance names the patient
			own = new(patientRow)
		}
		others, err = v.sharers(key, likenessOf(own.names, own.set))
		return err
	})
	return others, err
}

func (v *view) sharers(key PatientKey, own likeness) (map[string]bool, error) {
	c, err := v.scanPrefix(appendKeyString(keyOf(tablePatient), key.ID))
	if err != nil {
		return nil, err
	}
	defer c.close()
	others := map[string]bool{}
	for c.next() {
		issuer, ok := keyStringAt(c.key, 1)
		if !ok {
			return nil, fmt.Errorf("%w key of a patient", ErrMalformed)
		} else if issuer == key.Issuer {
			continue
		}
		other, err := decodePatientRow(PatientKey{ID: key.ID, Issuer: issuer}, c.value)
		if err != nil {
			return nil, err
		}
		others[issuer] = v.relate(likenessOf(other.names, other.set), own) == inConflict
	}
	return others, c.err
}
