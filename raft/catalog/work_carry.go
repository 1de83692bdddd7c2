package catalog

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"
)

// CarryRecord creates a work record from a backup, with the number and the time that it had. A
// record that exists stays as it is.
type CarryRecord struct{ Record WorkRecord }

func (CarryRecord) number() commandNumber { return numberCarryRecord }
func (CarryRecord) edition() int          { return EditionRecords }

func (c CarryRecord) check() error {
	w := c.Record
	if w.Number == 0 || w.Number > 1<<62 || len(w.Body) == 0 {
		return invalid("CarryRecord", "want a number and a body")
	}
	return PutWork{Kind: w.Kind, Key: w.Key, Index: w.Index, Body: w.Body}.check()
}

// append writes: version u8 | kind u8 | key | number | at | index | body
func (c CarryRecord) append(b []byte, _ *blobWriter) []byte {
	w := c.Record
	b = appendUint(appendString(append(b, envelopeVersion, byte(w.Kind)), w.Key), w.Number)
	return appendBytes(appendString(appendTime(b, w.At), w.Index), w.Body)
}

func decodeCarryRecord(d *decoder) CarryRecord {
	return CarryRecord{WorkRecord{
		Kind: WorkKind(d.byte()), Key: d.string(maxStringBytes), Number: d.uint(), At: d.time(),
		Index: d.string(maxStringBytes), Body: d.bytes(MaxWorkBytes),
	}}
}

func (c CarryRecord) applyTo(s *state) (Result, error) {
	w := c.Record
	if known, err := s.get(keyWork(w.Kind, w.Key)); known != nil || err != nil {
		return Result{}, err
	}
	last, err := s.count(metaWork)
	if err != nil {
		return Result{}, err
	}
	s.setCount(metaWork, max(last, w.Number)) // workitems and subscriptions hold such numbers
	row := workRow{WorkRecord: w}
	copy(row.change[:], "carried") // otherwise an unnamed change would count as a repeat
	s.set(keyWork(w.Kind, w.Key), row.encode())
	s.mark(keyWorkIndex(w.Kind, w.Index, w.Key))
	return Result{}, s.unwrap(w.Kind, w.Key, true)
}

// workToCarry yields the commands that restore the work records and the performed steps. Before
// EditionRecords it yields none, because the previous release must be able to restore the backup.
func (r *Reader) workToCarry(ctx context.Context) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		if !r.catalog.Reached(EditionRecords) {
			return
		}
		hasStudies := map[PatientKey]bool{}
		for _, k := range kindsOfWork {
			if k.Kind >= WorkPerformed || k.NoBackup != "" && k.NoBackupOf == "" {
				continue
			}
			for w, err := range r.Records(ctx, k.Kind, "", "") {
				if err == nil && k.NoBackup != "" && strings.HasPrefix(w.Key, k.NoBackupOf) {
					continue
				}
				if err == nil && k.Kind == WorkErased {
					w.Body, err = r.erasedToCarry(ctx, w, hasStudies)
				}
				if !yield(CarryRecord{w}, err) {
					return
				}
			}
		}
		if err := r.stepsToCarry(ctx, yield); err != nil {
			yield(nil, err)
		}
	}
}

// erasedToCarry returns the body of a WorkErased record for a backup. It omits a patient who has
// other studies. A restored ring has no studies at first, and would take the patient for erased.
func (r *Reader) erasedToCarry(ctx context.Context, w WorkRecord, hasStudies map[PatientKey]bool) ([]byte, error) {
	e, err := decodeErased(w)
	if err != nil || e.Patient.ID == "" {
		return w.Body, err
	}
	survivor, err := r.Survivor(ctx, e.Patient)
	if err != nil {
		return nil, err
	}
	if _, known := hasStudies[survivor]; !known {
		var left map[PatientKey]bool
		left, err = r.PatientsWithStudies(ctx, map[PatientKey]time.Time{survivor: e.At})
		hasStudies[survivor] = left[survivor]
	}
	if hasStudies[survivor] {
		e.Patient = PatientKey{}
	}
	return encodeErased(e.Study, e.Patient), err
}

// stepsToCarry yields the messages of all performed steps. The oldest step comes first, because the
// last step decides the status of a worklist entry.
func (r *Reader) stepsToCarry(ctx context.Context, yield func(Command, error) bool) error {
	steps, err := collect(r.PerformedSteps(ctx))
	slices.SortStableFunc(steps, func(a, b PerformedStep) int { return a.First.Compare(b.First) })
	for _, step := range steps {
		messages, err := r.Performed(ctx, step.SOPInstanceUID)
		if err != nil {
			return err
		}
		slices.SortFunc(messages, func(a, b PerformedMessage) int { return a.Number - b.Number })
		for _, m := range messages {
			if !yield(m.AddPerformed, nil) {
				return nil
			}
		}
	}
	return err
}
