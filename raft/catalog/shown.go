package catalog

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"
)

// Shown is a served version as it leaves the archive: with the UIDs and attributes that corrections give it.
type Shown struct {
	Located // as it is stored
	// SOPInstanceUID and StudyInstanceUID are those under which it is served.
	SOPInstanceUID, StudyInstanceUID string
	// Amendment is what else differs from what was received, nil when nothing does.
	Amendment *Amendment
	// Whose is the patient of the instance.
	Whose Whose
}

// Amendment is what corrections make of the header of an instance. Attribute sets are in Explicit VR Little Endian and UTF-8. It is shared
// by the instances of a series and not to be changed.
type Amendment struct {
	// NewPatient tells that the object names another patient than it belongs to: none of what it says of the patient stays. PatientKey and
	// PatientAttributes are what it says then.
	NewPatient bool
	PatientKey PatientKey
	// IsSamePerson limits NewPatient to the attributes that the catalog has. Only the object's own device
	// has changed the patient, so the allergies and the address still hold.
	IsSamePerson bool
	// NewStudy tells the same of the study.
	NewStudy                                             bool
	PatientAttributes, StudyAttributes, SeriesAttributes []byte
	// Moved are series of the study that the object names, with the study that shows each now. Nil for objects of classes that do not refer to
	// instances by both.
	Moved map[string]string
	// At is the ring time of the latest correction that has a part in it.
	At time.Time
}

// Served yields the served versions that are shown in a study, or in one of its series, in the order of series UID, instance number and
// UID. A study that is not there yields nothing.
func (r *Reader) Served(ctx context.Context, study, series string) iter.Seq2[Shown, error] {
	return func(yield func(Shown, error) bool) {
		err := r.read(ctx, func(v *view) error {
			return v.eachShown(study, series, func(row *seriesRow) (bool, error) {
				change, err := v.amendment(row, study)
				if err != nil {
					return false, err
				}
				more := true
				err = v.eachServed(row, nil, func(l Located, _ int32) bool {
					shown, err := v.withPatient(shownAs(l, study, change))
					more = yield(shown, err) && err == nil
					return more
				})
				return more, err
			})
		})
		if err != nil {
			yield(Shown{}, err)
		}
	}
}

// ServedAs returns the version that is served under a SOP Instance UID. ErrNotFound when there is none.
func (r *Reader) ServedAs(ctx context.Context, sopInstanceUID string) (shown Shown, err error) {
	err = r.read(ctx, func(v *view) error {
		l, err := v.served(sopInstanceUID)
		if err != nil {
			return err
		}
		if l == nil {
			return fmt.Errorf("locate instance: %w", ErrNotFound)
		}
		shown, err = v.shown(*l)
		return err
	})
	return shown, err
}

// Shown returns a version, served or not, and where it is shown. ErrNotFound when it is not in the catalog.
func (r *Reader) Shown(ctx context.Context, version VersionID) (shown Shown, err error) {
	err = r.read(ctx, func(v *view) error {
		l, err := v.find(version)
		if err != nil {
			return err
		}
		shown, err = v.shown(l)
		return err
	})
	return shown, err
}

func (v *view) shown(l Located) (Shown, error) {
	name := seriesName{l.Instance.StudyInstanceUID, l.Instance.SeriesInstanceUID}
	home, err := v.home(name)
	if err != nil {
		return Shown{}, err
	}
	row, err := v.seriesRow(name.study, name.series)
	if row == nil || err != nil { // in limbo
		return shownAs(l, home, nil), err
	}
	change, err := v.amendment(row, home)
	if err != nil {
		return Shown{}, err
	}
	return v.withPatient(shownAs(l, home, change))
}

// shownAs makes a Shown of what view.served and view.eachServed give: a version whose UID is the one that it is served under.
func shownAs(l Located, study string, change *Amendment) Shown {
	s := Shown{Located: l, SOPInstanceUID: l.Instance.SOPInstanceUID, StudyInstanceUID: study, Amendment: change}
	if l.ownUID != "" {
		s.Instance.SOPInstanceUID, s.ownUID = l.ownUID, ""
		if change == nil {
			s.Amendment = &Amendment{At: l.ownAt}
		}
	}
	return s
}

func (v *view) rulings() rulings { return rulings{get: v.get, people: v} }

// corrected reports whether anything was ever corrected.
func (v *view) corrected() (bool, error) {
	if v.straight == nil {
		any, err := v.rulings().any()
		if err != nil {
			return false, err
		}
		none := !any
		v.straight = &none
	}
	return !*v.straight, nil
}

// home returns the study in which a series is shown.
func (v *view) home(name seriesName) (string, error) {
	if yes, err := v.corrected(); !yes || err != nil {
		return name.study, err
	}
	return v.rulings().home(name)
}

// eachShown calls f with the rows of the series that are shown in a study, or of the one named, in the order of UIDs.
func (v *view) eachShown(study, series string, f func(*seriesRow) (more bool, err error)) error {
	return v.eachShownFrom(study, series, "", f)
}

// eachShownFrom is eachShown that leaves out the series whose UIDs come before first.
func (v *view) eachShownFrom(study, series, first string, f func(*seriesRow) (more bool, err error)) error {
	if yes, err := v.corrected(); !yes || err != nil {
		if err != nil {
			return err
		}
		return v.eachSeriesFrom(study, series, first, f)
	}
	others, err := v.movedInto(study, series)
	if err != nil {
		return err
	}
	others = slices.DeleteFunc(others, func(row *seriesRow) bool { return row.uid < first })
	more := true
	before := func(uid string) error { // those of others that come before uid
		for len(others) > 0 && more && (uid == "" || others[0].uid < uid) {
			var err error
			if more, err = f(others[0]); err != nil {
				return err
			}
			others = others[1:]
		}
		return nil
	}
	err = v.eachSeriesFrom(study, series, first, func(row *seriesRow) (bool, error) {
		if err := before(row.uid); err != nil || !more {
			return false, err
		}
		home, err := v.rulings().home(seriesName{row.study, row.uid})
		if err != nil || home != study {
			return true, err
		}
		more, err = f(row)
		return more, err
	})
	if err != nil {
		return err
	}
	return before("")
}

// movedInto returns the series of other studies that are shown in study, in the order of UIDs.
func (v *view) movedInto(study, series string) ([]*seriesRow, error) {
	prefix := appendKeyString(keyOf(tableShown), study)
	if series != "" {
		prefix = keyShown(study, series, "")
	}
	c, err := v.scanPrefix(prefix)
	if err != nil {
		return nil, err
	}
	defer c.close()
	var list []*seriesRow
	for c.next() {
		uid, ok1 := keyStringAt(c.key, 1)
		stored, ok2 := keyStringAt(c.key, 2)
		if !ok1 || !ok2 {
			return nil, fmt.Errorf("%w key of a moved series", ErrMalformed)
		}
		row, err := v.seriesRow(stored, uid)
		if err != nil {
			return nil, err
		}
		if row != nil {
			list = append(list, row)
		}
	}
	return list, c.err
}

// eachServed calls f with the served versions of a series in their order. One that is served under a UID of its own has that one.
// It starts at from, unless that is nil.
func (v *view) eachServed(row *seriesRow, from *bookmark, f func(l Located, number int32) (more bool)) error {
	corrected, err := v.corrected()
	if err != nil {
		return err
	}
	var inner error
	err = v.eachVersionFrom(row, from, func(l Located, number int32) bool {
		if !l.Served && corrected {
			inner = v.split(&l)
		}
		return inner == nil && (!l.Served || f(l, number))
	})
	return firstError(err, inner)
}

// split marks a version as served when a decision gave it a UID of its own, unless it was rejected under that one.
func (v *view) split(l *Located) error {
	row, err := v.get(keySplitVersion(l.Instance.Version))
	if row == nil || err != nil {
		return err
	}
	d := &decoder{b: row}
	at, uid := d.time(), d.string(maxUIDBytes)
	if err := rowError("split version", d); err != nil {
		return err
	}
	rejected, err := v.rejections(l.Instance.StudyInstanceUID)
	c := rejected[uid]
	l.ownUID, l.ownAt, l.Instance.SOPInstanceUID, l.Served = l.Instance.SOPInstanceUID, at, uid, v.sees(c.sight())
	l.Rejected, l.causes = c.reason(), c
	return err
}

// served returns the version that is served under a SOP Instance UID, nil when there is none.
func (v *view) served(uid string) (*Located, error) {
	found, err := v.locate(uid)
	if err != nil {
		return nil, err
	}
	if len(found) > 0 && found[0].Served {
		return &found[0], nil
	}
	if yes, err := v.corrected(); !yes || err != nil {
		return nil, err
	}
	version, err := v.get(keySplitUID(uid))
	if len(version) != len(VersionID{}) || err != nil {
		return nil, err
	}
	l, err := v.find(VersionID(version))
	if err != nil {
		return nil, err
	}
	if err := v.split(&l); err != nil || !l.Served {
		return nil, err
	}
	return &l, nil
}

// amendment returns what corrections make of the headers of a series that is shown in the study home, nil when they leave them alone.
func (v *view) amendment(row *seriesRow, home string) (*Amendment, error) {
	if yes, err := v.corrected(); !yes || err != nil {
		return nil, err
	}
	study, err := v.studyRow(home)
	if study == nil || err != nil {
		return nil, err
	}
	c := &Amendment{PatientKey: study.patient}
	was, err := v.rulings().original(appendStudyTarget(nil, home))
	if err != nil {
		return nil, err
	}
	if was != nil {
		id, err := v.rulings().identity(home, was.patient)
		if err != nil {
			return nil, err
		}
		c.NewPatient, c.PatientAttributes, c.StudyAttributes, c.At = id.replaced, id.patients, id.study, id.at
		c.IsSamePerson = id.replaced && !id.reassigned && home == row.study
	}
	if home != row.study {
		c.NewPatient, c.NewStudy, c.StudyAttributes = true, true, study.studySet
		if err := v.latest(c, appendStudyTarget(nil, row.study)); err != nil {
			return nil, err
		}
	}
	if err := v.latest(c, appendSeriesTarget(nil, seriesName{row.study, row.uid})); err != nil {
		return nil, err
	}
	if c.NewPatient {
		c.PatientAttributes = study.patientSet
	}
	if c.SeriesAttributes, err = v.rulings().seriesEdits(seriesName{row.study, row.uid}); err != nil {
		return nil, err
	}
	if err := v.follow(c, row); err != nil {
		return nil, err
	}
	if !c.NewPatient && !c.NewStudy && len(c.PatientAttributes)+len(c.StudyAttributes)+len(c.SeriesAttributes)+len(c.Moved) == 0 {
		return nil, nil
	}
	return c, nil
}

// refers reports whether objects of a SOP class are about others, to which they refer by study and series (PS3.3 §C.17.2.1, §C.12.2): presentation states,
// parametric maps, registrations and segmentations, real world value mappings, structured reports and key object selections, assessments, annotations,
// encapsulated documents, radiotherapy.
func refers(class string) bool {
	kind, _, _ := strings.Cut(strings.TrimPrefix(class, "1.2.840.10008.5.1.4.1.1."), ".")
	return slices.Contains([]string{"11", "30", "66", "67", "88", "90", "91", "104", "481"}, kind)
}

// follow fills in where the series are to which objects of a series may refer.
func (v *view) follow(c *Amendment, row *seriesRow) error {
	if !slices.ContainsFunc(row.classes.names(), refers) {
		return nil
	}
	moved, err := v.scanPrefix(appendKeyString(keyOf(tableMoved), row.study))
	if err != nil {
		return err
	}
	defer moved.close()
	for moved.next() {
		series, ok := keyStringAt(moved.key, 1)
		if !ok {
			return fmt.Errorf("%w key of a moved series", ErrMalformed)
		}
		if c.Moved == nil {
			c.Moved = map[string]string{}
			if err := v.latest(c, appendStudyTarget(nil, row.study)); err != nil {
				return err
			}
		}
		c.Moved[series] = string(moved.value)
		if err := v.latest(c, appendSeriesTarget(nil, seriesName{row.study, series})); err != nil {
			return err
		}
	}
	return moved.err
}

// latest makes c as late as the corrections of target.
func (v *view) latest(c *Amendment, target []byte) error {
	list, err := v.rulings().of(target)
	for _, r := range list {
		if r.At.After(c.At) {
			c.At = r.At
		}
	}
	return err
}

// Patient returns how many studies a patient has, and the attributes that its objects give it, corrections of the patient apart.
// ErrNotFound when none of them is served, and for an empty ID, which names nobody.
func (r *Reader) Patient(ctx context.Context, key PatientKey) (studies int, attributes []byte, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.patientRow(key)
		if err != nil {
			return err
		}
		if row == nil || key.ID == "" {
			return fmt.Errorf("%w: there is no such patient", ErrNotFound)
		}
		sets, err := v.descriptions(row)
		if err != nil {
			return err
		}
		studies, attributes = row.studies, sets[0]
		edits, err := v.rulings().of(appendPatientTarget(nil, key))
		if err != nil || !slices.ContainsFunc(edits, func(r *CorrectionRecord) bool { return r.Kind == CorrectPatient }) {
			return err
		}
		attributes, err = v.uncorrectedPatient(key)
		return err
	})
	return studies, attributes, err
}

// uncorrectedPatient returns the attributes that a study gives its patient before that was corrected.
func (v *view) uncorrectedPatient(key PatientKey) (fallback []byte, _ error) {
	c, err := v.scanPrefix(appendKeyString(keyOf(tableByPatientID), clip(key.ID, maxIndexBytes)))
	if err != nil {
		return nil, err
	}
	defer c.close()
	for c.next() {
		uid, _ := keyStringAt(c.key, 1)
		study, err := v.studyRow(uid)
		if err != nil {
			return nil, err
		}
		if study == nil || study.patient != key {
			continue
		}
		if doubted, err := v.rulings().doubted(uid); err != nil {
			return nil, err
		} else if doubted {
			fallback = study.patientSet
			continue
		}
		was, err := v.rulings().original(appendStudyTarget(nil, uid))
		if was == nil || err != nil {
			return study.patientSet, err
		}
		id, err := v.rulings().identity(uid, was.patient)
		if id.replaced {
			return id.attributes(was), err
		}
		return was.patientSet, err
	}
	return fallback, c.err
}

// Corrections returns all corrections, undone ones included, in the order of their numbers.
func (r *Reader) Corrections(ctx context.Context) ([]*CorrectionRecord, error) {
	list, err := collect(eachRow(ctx, r, tableCorrection, func(_, value []byte) (*CorrectionRecord, error) { return decodeCorrectionRow(value) }))
	slices.SortFunc(list, func(a, b *CorrectionRecord) int { return cmp.Compare(a.Number, b.Number) })
	return list, err
}

// Correction returns a correction by its ID. ErrNotFound.
func (r *Reader) Correction(ctx context.Context, id [16]byte) (record *CorrectionRecord, err error) {
	err = r.read(ctx, func(v *view) error {
		record, err = v.rulings().record(id)
		if record == nil && err == nil {
			err = fmt.Errorf("correction: %w", ErrNotFound)
		}
		return err
	})
	return record, err
}
