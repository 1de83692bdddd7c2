package catalog

import (
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// The catalog cannot read the bodies of work records, so an erasure cannot remove those that name
// its patient. It leaves a WorkErased record for each study instead. The services remove their own
// records, and then that one. Its body is: version u8 | study | issuer | patient ID.

// An ErasedStudy is an erased study that other work records may still name.
type ErasedStudy struct {
	Study   string
	Patient PatientKey
	At      time.Time // ring time of the erasure
	// Done removes the WorkErased record.
	Done PutWork
}

// noteErased leaves a WorkErased record, unless the ring has no record that it could concern.
func (s *state) noteErased(study string, patient PatientKey) error {
	any, err := s.hasWork(WorkHL7Message, WorkOutbound)
	if !any && err == nil {
		any, err = s.hasWork(WorkMigration, WorkRouted)
	}
	if !any || err != nil {
		return err
	}
	hash := s.sealed.keys.hash(study)
	put := PutWork{Kind: WorkErased, Key: hex.EncodeToString(hash[:16])}
	number, err := s.count(metaWork)
	if err != nil {
		return err
	}
	s.setCount(metaWork, number+1)
	body := appendString(appendString(appendString([]byte{workVersion}, study), patient.Issuer), patient.ID)
	row := workRow{WorkRecord: WorkRecord{Number: number + 1, At: s.now, Body: body}}
	s.set(keyWork(put.Kind, put.Key), row.encode())
	s.mark(keyWorkIndex(put.Kind, "", put.Key))
	return nil
}

// hasWork reports whether there is a record of any kind from first to last.
func (s *state) hasWork(first, last WorkKind) (bool, error) {
	low, high := append(keyOf(tableWork), byte(first)), append(keyOf(tableWork), byte(last)+1)
	for _, writes := range []map[string][]byte{s.under, s.writes} {
		for key := range writes {
			if key < string(low) || key >= string(high) {
				continue
			}
			if row, err := s.get([]byte(key)); row != nil || err != nil {
				return row != nil, err
			}
		}
	}
	iter, err := s.base.NewIter(&pebble.IterOptions{LowerBound: low, UpperBound: high})
	if err != nil {
		return false, s.fault(fmt.Errorf("scan the catalog: %w", err))
	}
	defer iter.Close()
	for valid := iter.First(); valid; valid = iter.Next() {
		if row, err := s.get(iter.Key()); row != nil || err != nil { // nil if a pending write removes it
			return row != nil, err
		}
	}
	if err := iter.Error(); err != nil {
		return false, s.fault(fmt.Errorf("scan the catalog: %w", err))
	}
	return false, nil
}

// ErasedStudies returns the erased studies that other work records may still name.
func (r *Reader) ErasedStudies(ctx context.Context) (list []ErasedStudy, err error) {
	for w, err := range r.WorkBetween(ctx, WorkErased, "", "") {
		if err != nil {
			return nil, err
		}
		e := ErasedStudy{At: w.At, Done: w.Removal()}
		d := &decoder{b: w.Body}
		d.version(workVersion)
		e.Study, e.Patient.Issuer, e.Patient.ID = d.string(maxUIDBytes), d.string(MaxWorkBytes), d.string(MaxWorkBytes)
		if err := rowError("erased study", d); err != nil {
			return nil, err
		}
		list = append(list, e)
	}
	return list, nil
}

// Removal returns the command that removes the record, unless it has changed since it was read.
func (w WorkRecord) Removal() PutWork {
	put := PutWork{Kind: w.Kind, Key: w.Key, Base: w.Number}
	copy(put.Change[:], appendUint([]byte("remove"), w.Number))
	return put
}

// PatientsWithStudies returns those of the patients who have a study, even a hidden one. It reads
// the rows of all studies, unless each of the patients has a study that is shown.
func (r *Reader) PatientsWithStudies(ctx context.Context, patients map[PatientKey]time.Time) (map[PatientKey]bool, error) {
	found := map[PatientKey]bool{}
	for key := range patients {
		if shown, err := r.PatientStudies(ctx, key); err != nil {
			return nil, err
		} else if len(shown) > 0 {
			found[key] = true
		}
	}
	if len(found) == len(patients) {
		return found, nil
	}
	for row, err := range eachRow(ctx, r, tableStudy, func(_, value []byte) (*studyRow, error) { return decodeStudyRow("", value) }) {
		if err != nil {
			return nil, err
		}
		if _, wanted := patients[row.patient]; wanted {
			found[row.patient] = true
		}
	}
	return found, nil
}
