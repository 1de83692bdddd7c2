package catalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"
)

// CarryCorrection puts a correction that was in force in another ring into force here before there is anything that it corrects: what arrives
// later follows it. It is refused with CodeRaced when that is here already, or when another correction has its ID.
type CarryCorrection struct{ Record CorrectionRecord }

const numberCarryCorrection commandNumber = 40

func (CarryCorrection) number() commandNumber { return numberCarryCorrection }

func (c CarryCorrection) check() error {
	r := &c.Record
	if err := (Correct{r.Correction}).check(); err != nil {
		return err
	}
	switch r.Kind {
	case CorrectPatient, MergePatient:
		return nil
	case CorrectStudy, MoveStudy:
		return checkUID("Correction.Study", r.Study)
	case CorrectSeries:
		return firstError(checkUID("Correction.Series", r.Series), checkUID("Correction.Study", r.stored))
	case MoveSeries:
		return firstError(checkUID("Correction.ToUID", r.ToUID), checkUID("Correction.Study", r.stored))
	}
	return invalid("Correction.Kind", "want one about patients, studies or series")
}

func (c CarryCorrection) append(b []byte, _ *blobWriter) []byte {
	return appendBytes(b, c.Record.encode())
}

func decodeCarryCorrection(d *decoder) (Command, error) {
	row := d.bytes(3 * maxCorrectionBytes)
	switch {
	case d.bad:
		return CarryCorrection{}, nil
	case len(row) > 0 && !knownCorrectionVersion(row[0]):
		return nil, fmt.Errorf("%w: correction version %d", ErrUnknownCommand, row[0])
	}
	r, err := decodeCorrectionRow(row)
	if err != nil {
		d.fail()
		return CarryCorrection{}, nil
	}
	return CarryCorrection{*r}, nil
}

func (s *state) carry(c CarryCorrection) (Result, error) {
	r := c.Record
	known, err := s.rulings().record(r.ID)
	if err != nil {
		return Result{}, s.fault(err)
	}
	if known != nil {
		if bytes.Equal(appendCorrection(nil, &known.Correction), appendCorrection(nil, &r.Correction)) {
			return Result{}, nil
		}
		return refuse(CodeRaced, "another correction has this ID"), nil
	}
	if there, err := s.corrects(&r); there || err != nil {
		return refuse(CodeRaced, "what it corrects is here already"), err
	}
	if refusal, err := s.full(r.target(), &r); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	n, err := s.count(metaCorrections)
	if err != nil {
		return Result{}, err
	}
	r.Number = n + 1
	s.setCount(metaCorrections, r.Number)
	s.mark(keyMeta(metaCarried))
	if able, err := s.reached(EditionIdentity); err != nil {
		return Result{}, err
	} else if able && r.Kind == MergePatient {
		s.mark(append(keyMergedInto(r.To), r.ID[:]...))
	} else if able {
		if err := s.awaitStudies(&r); err != nil {
			return Result{}, err
		}
	}
	s.ruled = nil
	s.keepCorrection(&r)
	return Result{}, s.list(r.target(), func(ids [][16]byte) [][16]byte { return append(ids, r.ID) })
}

// corrects reports whether there is anything that r corrects.
func (s *state) corrects(r *CorrectionRecord) (bool, error) {
	switch r.Kind {
	case CorrectPatient, MergePatient:
		row, err := s.patient(r.Patient)
		return row != nil && row.studies > 0, err
	case CorrectStudy, MoveStudy:
		row, err := s.study(r.Study)
		return row != nil, err
	}
	row, err := s.study(r.stored)
	return row != nil, err
}

// describeCarried gives a new series what a carried correction says of it. Any other correction came after its series.
func (s *state) describeCarried(series *seriesRow) error {
	if any, err := s.corrected(); !any || err != nil {
		return err
	}
	if carried, err := s.get(keyMeta(metaCarried)); carried == nil || err != nil {
		return err
	}
	searched := s.searched[series.study]
	err := s.describeSeries(seriesName{series.study, series.uid})
	if !searched {
		delete(s.searched, series.study) // nothing of it is there yet
	}
	return err
}

// decisionsAtOnce bounds the commands of one entry of Decisions, which the ring applies in some milliseconds.
const decisionsAtOnce = 256

// Decisions yields log entries, as [DecodeNote] reads them, whose commands make an empty catalog of another ring decide as this one does: settings
// of the ring, AEs, CAs and HTTP tokens, approvers, holds, what was deleted, what people rejected, the corrections in force, and a freeze. That other
// ring must have the MAC key of this one. Not in them are decisions about single versions, which quality control asks about again, what rejection notes
// say, which come with the notes, retention that is over, which is found anew, and limits of deletions other than the standard ones.
//
// From EditionRecords on, they also hold the records that KindsOfWork does not exempt.
func (r *Reader) Decisions(ctx context.Context) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		var page []Command
		var size int
		var encoded []byte
		flush := func() bool {
			if len(page) == 0 {
				return true
			}
			entry, err := Encode(Batch{Commands: page})
			page, size = page[:0], 0
			return yield(entry, err) && err == nil
		}
		for c, err := range r.decisions(ctx) {
			if err != nil {
				yield(nil, err)
				return
			}
			encoded = c.append(encoded[:0], &blobWriter{refs: map[string]uint64{}, names: folder{}})
			bytes := len(encoded)
			if (len(page) == decisionsAtOnce || size+bytes > MaxBatchBytes) && !flush() {
				return
			}
			page, size = append(page, c), size+bytes
		}
		flush()
	}
}

// decisions yields the commands of Decisions. Holds come before tombstones, which would refuse them, and approvers behind retention rules, which they
// would have to sign.
func (r *Reader) decisions(ctx context.Context) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		for _, part := range []iter.Seq2[Command, error]{
			r.settingsAndRegistry(ctx), r.approversToCarry(ctx), r.heldStudies(ctx), r.tombstones(ctx), r.rejectedByPeople(ctx), r.correctionsToCarry(ctx), r.freezeToCarry(ctx),
			r.foundersToCarry(ctx), r.workToCarry(ctx), r.doubtsToCarry(ctx),
		} {
			for c, err := range part {
				if !yield(c, err) || err != nil {
					return
				}
			}
		}
	}
}

func (r *Reader) settingsAndRegistry(ctx context.Context) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		var all []Command
		settings, err := r.Settings(ctx, "")
		for _, key := range slices.Sorted(maps.Keys(settings)) {
			if key != SettingEdition && key != SettingRestoring && !strings.HasPrefix(key, SettingOfCopy) {
				all = append(all, PutSetting{Key: key, Value: settings[key]})
			}
		}
		aes, aerr := r.AEs(ctx)
		for _, ae := range aes {
			all = append(all, PutAE{AE: ae})
		}
		cas, caerr := r.CAs(ctx)
		for _, ca := range cas {
			all = append(all, PutCA{CA: ca})
		}
		bearers, berr := r.Bearers(ctx)
		for _, b := range bearers {
			all = append(all, PutBearer{Bearer: b})
		}
		if err := firstError(err, aerr, caerr, berr); err != nil {
			yield(nil, err)
			return
		}
		for _, c := range all {
			if !yield(c, nil) {
				return
			}
		}
	}
}

// approversToCarry yields the requests by which a ring that never had a study takes approvers at once.
func (r *Reader) approversToCarry(ctx context.Context) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		approvers, err := r.Approvers(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, a := range approvers {
			if !yield(PutRequest{Request{ID: [16]byte(a.Key[:16]), Kind: AdmitApprover, Approver: a, Why: "approver of the ring before"}}, nil) {
				return
			}
		}
	}
}

func (r *Reader) freezeToCarry(ctx context.Context) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		if g, err := r.Safeguard(ctx); err != nil || !g.Frozen.IsZero() {
			yield(Freeze{Why: g.FrozenWhy}, err)
		}
	}
}

func (r *Reader) heldStudies(ctx context.Context) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		for h, err := range r.Holds(ctx) {
			if !yield(Hold{Target: h.Target, ID: h.ID, Body: h.Body}, err) {
				return
			}
		}
	}
}

func (r *Reader) tombstones(ctx context.Context) iter.Seq2[Command, error] {
	return eachRow(ctx, r, tableTombstone, func(key, value []byte) (Command, error) {
		var c Tombstone
		if copy(c.UIDHash[:], key[2:]) != len(c.UIDHash) {
			return nil, fmt.Errorf("%w key of a tombstone", ErrMalformed)
		}
		d := &decoder{b: value}
		d.version(rowVersion)
		c.Level, c.Reason = Level(d.byte()), d.string(maxStringBytes)
		d.time()
		return c, rowError("tombstone", d)
	})
}

// SettingHidden begins the name of the setting that marks a whole study as expired.
const SettingHidden = "retention/hidden/"

// rejectedByPeople yields the rejections that came without a note, one command for each study and reason as far as one holds them.
// It leaves out the expired instances of a study that has the mark, because they may be millions.
func (r *Reader) rejectedByPeople(ctx context.Context) iter.Seq2[Command, error] {
	type rejected struct {
		study, uid string
		why        causes
	}
	return func(yield func(Command, error) bool) {
		open := map[Reason]*Reject{}
		flush := func() bool {
			for _, reason := range slices.Sorted(maps.Keys(open)) {
				if !yield(*open[reason], nil) {
					return false
				}
			}
			clear(open)
			return true
		}
		study, isMarked := "", false
		for row, err := range eachRow(ctx, r, tableRejection, func(key, value []byte) (row rejected, err error) {
			var ok1, ok2 bool
			row.study, ok1 = keyStringAt(key, 0)
			row.uid, ok2 = keyStringAt(key, 1)
			if !ok1 || !ok2 {
				return row, fmt.Errorf("%w key of a rejection", ErrMalformed)
			}
			row.why, err = decodeCauses(value)
			return row, err
		}) {
			if err != nil {
				yield(nil, err)
				return
			}
			if row.study != study {
				if !flush() {
					return
				}
				by, err := r.Setting(SettingHidden + row.study)
				if err != nil && !errors.Is(err, ErrNotFound) {
					yield(nil, err)
					return
				}
				study, isMarked = row.study, len(by) > 0
			}
			for _, c := range row.why {
				if c.note != "" || c.reason == RejectedAsExpired && isMarked {
					continue
				}
				if c.double {
					if !yield(Reject{Removal: Removal{Study: study, Instances: []string{row.uid}}, Reason: c.reason, double: true}, nil) {
						return
					}
					continue
				}
				if open[c.reason] == nil {
					open[c.reason] = &Reject{Removal: Removal{Study: study}, Reason: c.reason}
				}
				to := open[c.reason]
				if to.Instances = append(to.Instances, row.uid); len(to.Instances) == MaxRemovalUIDs && !flush() {
					return
				}
			}
		}
		flush()
	}
}

func (r *Reader) correctionsToCarry(ctx context.Context) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		for c, err := range CorrectionsIn(ctx, r, CorrectionRange{}) {
			if err != nil {
				yield(nil, err)
				return
			}
			if c.Undone() || c.target() == nil {
				continue
			}
			carried := *c
			carried.QC, carried.item = 0, nil // asked again where it is asked again
			if err := r.describeDestination(ctx, &carried); !yield(CarryCorrection{carried}, err) || err != nil {
				return
			}
		}
	}
}

// describeDestination says of the study that c moves series to what its row says: series may arrive before anything else of it.
func (r *Reader) describeDestination(ctx context.Context, c *CorrectionRecord) error {
	if c.Kind != MoveSeries || c.To.ID != "" {
		return nil
	}
	return r.read(ctx, func(v *view) error {
		study, err := v.studyRow(c.ToUID)
		if study == nil || err != nil {
			return err
		}
		c.To, c.PatientAttributes, c.Attributes, c.names = study.patient, study.patientSet, study.studySet, study.names
		was, err := v.rulings().original(appendStudyTarget(nil, c.ToUID))
		if was != nil {
			c.To, c.PatientAttributes, c.Attributes, c.names = was.patient, was.patientSet, was.set, was.names
		}
		return err
	})
}

// Amended says how the instances of a series leave the archive, or one version that a decision serves.
type Amended struct {
	// StudyInstanceUID and SeriesInstanceUID are those that the objects name; both are empty for a Version.
	StudyInstanceUID, SeriesInstanceUID string
	// ShownIn is the study that they are served in, Change what else differs, nil for nothing.
	ShownIn string
	Change  *Amendment

	// Version is served under the SOP Instance UID ServedAs since At, whatever else was received under it.
	Version  VersionID
	ServedAs string
	At       time.Time
}

// Amendments yields everything that leaves otherwise than it was received, some series twice.
func (r *Reader) Amendments(ctx context.Context) iter.Seq2[Amended, error] {
	return func(yield func(Amended, error) bool) {
		err := r.read(ctx, func(v *view) error {
			if any, err := v.corrected(); !any || err != nil {
				return err
			}
			return v.eachCorrected(func(row *seriesRow) (bool, error) {
				home, err := v.rulings().home(seriesName{row.study, row.uid})
				if err != nil {
					return false, err
				}
				change, err := v.amendment(row, home)
				if err != nil || change == nil {
					return true, err
				}
				return yield(Amended{StudyInstanceUID: row.study, SeriesInstanceUID: row.uid, ShownIn: home, Change: change}, nil), nil
			})
		})
		if err != nil {
			yield(Amended{}, err)
			return
		}
		for a, err := range r.servedByDecision(ctx) {
			if !yield(a, err) {
				return
			}
		}
	}
}

// eachCorrected calls f with the series of corrected studies, the corrected series and the moved ones, until it returns false.
func (v *view) eachCorrected(f func(*seriesRow) (more bool, err error)) error {
	for _, t := range []table{tableOriginal, tableMoved} {
		c, err := v.scanPrefix(keyOf(t))
		if err != nil {
			return err
		}
		defer c.close()
		more := true
		for more && c.next() {
			at, series := c.key[2:], true
			if t == tableOriginal {
				at, series = at[1:], Level(at[0]) == LevelSeries
			}
			name := seriesName{}
			var rest []byte
			ok1, ok2 := false, true
			if name.study, rest, ok1 = cutKeyString(at); series {
				name.series, _, ok2 = cutKeyString(rest)
			}
			if !ok1 || !ok2 {
				return fmt.Errorf("%w key of a correction", ErrMalformed)
			}
			if err := v.eachSeries(name.study, name.series, func(row *seriesRow) (bool, error) {
				more, err = f(row)
				return more, err
			}); err != nil {
				return err
			}
		}
		if c.err != nil || !more {
			return c.err
		}
	}
	return nil
}

func (r *Reader) servedByDecision(ctx context.Context) iter.Seq2[Amended, error] {
	return func(yield func(Amended, error) bool) {
		for c, err := range CorrectionsIn(ctx, r, CorrectionRange{}) {
			if err != nil {
				yield(Amended{}, err)
				return
			}
			if c.Undone() || c.Kind != ServeVersion && c.Kind != SplitVersion {
				continue
			}
			l, err := r.Find(ctx, c.Version)
			if err != nil || !l.Served && c.Kind == ServeVersion {
				continue // deleted since, or another was served later
			}
			a := Amended{Version: c.Version, ServedAs: l.Instance.SOPInstanceUID, At: c.At}
			if c.Kind == SplitVersion {
				a.ServedAs = c.ToUID
			}
			if !yield(a, nil) {
				return
			}
		}
	}
}
