package catalog

import (
	"context"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
)

// This file holds the corrections that a hospital's patient registry asks for. They may come
// before any study, and one patient may get any number of them.

// The flags of a correction in layout 2.
const (
	flagAhead   = 1 << 0
	flagKeepOwn = 1 << 1
	flagImage   = 1 << 2
)

// aheadCorrectionsKept is how many corrections of a patient stay in force before superseded ones
// end. It leaves room below maxCorrections for people's corrections.
const aheadCorrectionsKept = maxCorrections / 2

func (c Correct) edition() int         { return c.Correction.needs() }
func (c CarryCorrection) edition() int { return max(2, c.Record.needs()) }

// needs returns the edition that brought the layout of c.
func (c *Correction) needs() int {
	if _, has := findAttribute(c.Attributes, dicom.EditsTag); has {
		return EditionEdits
	}
	if c.Image {
		return EditionIdentity
	}
	if c.flags() != 0 {
		return EditionHL7
	}
	return 1
}

func (c *Correction) flags() (flags byte) {
	if c.Ahead {
		flags |= flagAhead
	}
	if c.KeepOwn {
		flags |= flagKeepOwn
	}
	if c.Image {
		flags |= flagImage
	}
	return flags
}

func (c *Correction) checkFlags() error {
	switch {
	case c.Ahead && (c.Kind != CorrectPatient && c.Kind != MergePatient || c.Patient.ID == ""):
		return invalid("Correction.Ahead", "want a correction or a merge of a patient with an ID")
	case c.KeepOwn && c.Kind != MergePatient:
		return invalid("Correction.KeepOwn", "want a merge")
	case c.Image && (c.Kind != MoveSeries || c.Series == ""):
		return invalid("Correction.Image", "want the move of a series")
	}
	return nil
}

func knownCorrectionVersion(v byte) bool {
	return v == correctionVersion || v == correctionVersionFlagged
}

// appendLayout writes the version, and the flags if there are any.
func (c *Correction) appendLayout(b []byte) []byte {
	if flags := c.flags(); flags != 0 {
		return append(b, correctionVersionFlagged, flags)
	}
	return append(b, correctionVersion)
}

func (c *Correction) decodeFlags(version byte, d *decoder) {
	if version != correctionVersionFlagged {
		return
	}
	flags := d.byte()
	c.Ahead, c.KeepOwn, c.Image = flags&flagAhead != 0, flags&flagKeepOwn != 0, flags&flagImage != 0
	if flags == 0 || flags != c.flags() {
		d.fail()
	}
}

// giveTo applies a merge or a move to the identity of a study.
func (id *identity) giveTo(r *CorrectionRecord) {
	if r.KeepOwn {
		id.onTop, id.set = id.onTop || !id.replaced, overlaid(id.set, r.PatientAttributes)
	} else {
		id.onTop, id.set = false, r.PatientAttributes
	}
	id.patient, id.replaced, id.reassigned = r.To, true, id.reassigned || !r.IsAutomatic()
	if _, named := findAttribute(r.PatientAttributes, dicom.PatientName); named || !r.KeepOwn {
		id.renamed, id.names = true, r.names
	}
}

// attributes returns the patient attributes of a study that was given to another patient.
func (id *identity) attributes(was *original) []byte {
	if id.onTop {
		return overlaid(was.patientSet, id.set)
	}
	return id.set
}

// endSuperseded ends the oldest corrections of r's patient while there are too many. It ends only
// those whose attributes were all set again later, so no study changes.
func (s *state) endSuperseded(r *CorrectionRecord) error {
	if !r.Ahead {
		return nil
	}
	list, err := s.rulings().of(r.target())
	if err != nil {
		return s.fault(err)
	}
	var superseded []*CorrectionRecord // newest first
	setLater := map[dicom.Tag]bool{}
	for _, c := range slices.Backward(list) {
		if c.Kind != CorrectPatient {
			continue
		}
		hidden := true
		eachAttribute(c.PatientAttributes, func(a attribute) bool {
			hidden, setLater[a.tag] = hidden && setLater[a.tag], true
			return true
		})
		if hidden && c.Ahead {
			superseded = append(superseded, c)
		}
	}
	excess := min(max(0, len(list)-aheadCorrectionsKept), len(superseded))
	for _, c := range superseded[len(superseded)-excess:] {
		c.UndoneBy, c.UndoneAt, c.UndoneWhy = s.by, s.now, "superseded by later corrections"
		if c.UndoneAt.IsZero() {
			c.UndoneAt = time.Unix(0, 1).UTC() // a ring whose clock never ran
		}
		s.keepCorrection(c)
		err := s.list(r.target(), func(ids [][16]byte) [][16]byte {
			return slices.DeleteFunc(ids, func(id [16]byte) bool { return id == c.ID })
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Survivor returns the patient who has the studies of key now. That is key itself unless it was
// merged.
func (r *Reader) Survivor(ctx context.Context, key PatientKey) (survivor PatientKey, err error) {
	err = r.read(ctx, func(v *view) error {
		survivor, err = v.rulings().living(key)
		return err
	})
	return survivor, err
}

// PatientCorrections returns the corrections and merges of a patient that are in force, oldest
// first. A merge is listed for the patient who went, not for the survivor.
func (r *Reader) PatientCorrections(ctx context.Context, key PatientKey) (list []*CorrectionRecord, err error) {
	err = r.read(ctx, func(v *view) error {
		list, err = v.rulings().of(appendPatientTarget(nil, key))
		return err
	})
	return list, err
}

// A PatientStudy is a study, with its patient attributes as they are served.
type PatientStudy struct {
	StudyInstanceUID  string
	PatientAttributes []byte
}

// PatientStudies returns the studies of a patient that have a served instance, in UID order. It
// uses the index of patient IDs, and does not follow merges.
func (r *Reader) PatientStudies(ctx context.Context, key PatientKey) (list []PatientStudy, err error) {
	err = r.read(ctx, func(v *view) error {
		_, err := v.eachStudyOf(key, func(study *studyRow) (bool, error) {
			list = append(list, PatientStudy{study.uid, slices.Clone(study.patientSet)})
			return true, nil
		})
		return err
	})
	return list, err
}
