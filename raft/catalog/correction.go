package catalog

import (
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
)

// CorrectionKind tells what a correction does. Numbers are never given out again.
type CorrectionKind uint8

// The kinds of corrections.
const (
	// CorrectPatient gives attributes of Patient the values of PatientAttributes.
	CorrectPatient CorrectionKind = iota + 1
	// MergePatient gives all studies of Patient, those to come too, to the patient To.
	MergePatient
	// CorrectStudy gives attributes of Study the values of Attributes.
	CorrectStudy
	// MoveStudy gives Study to the patient To.
	MoveStudy
	// CorrectSeries gives attributes of Series the values of Attributes.
	CorrectSeries
	// MoveSeries shows Series of Study in the study ToUID; without Series all of Study, with what is still to come.
	MoveSeries
	// ServeVersion serves Version in place of the one that is served for its UID.
	ServeVersion
	// SplitVersion serves Version besides, under the SOP Instance UID ToUID.
	SplitVersion
	// KeepVersion changes nothing: what QC asked about is right as it is.
	KeepVersion
)

// String returns the word that lists use.
func (k CorrectionKind) String() string {
	return word(int(k), "none", "patient correct", "patient merge", "study correct", "study move", "series correct", "series move",
		"serve", "both", "keep")
}

// Correction is a decision of a person over what was received. It is applied on output and never touches the original. Attribute
// sets are in Explicit VR Little Endian and UTF-8; an element without a value empties the attribute.
type Correction struct {
	ID      [16]byte // random; a repetition of the command has the same
	Kind    CorrectionKind
	Patient PatientKey // CorrectPatient and MergePatient: whom it is about
	Study   string     // StudyInstanceUID as it is shown, of the kinds about studies and series
	Series  string
	Version VersionID // of the kinds about versions, and of a QC item
	To      PatientKey
	ToUID   string
	// PatientAttributes are all attributes of the patient To, or those that CorrectPatient sets; Attributes those that CorrectStudy and
	// CorrectSeries set. MoveSeries needs all four where the study ToUID is new.
	PatientAttributes []byte
	Attributes        []byte
	// QC is the kind of the QC item about Version that this settles, 0 for none.
	QC  QCKind
	Why string
	// Ahead lets CorrectPatient and MergePatient name a patient who has no study yet. It also makes
	// room below the limit of corrections in force. It needs EditionHL7.
	Ahead bool
	// KeepOwn makes MergePatient set PatientAttributes on top of each study's own patient
	// attributes, instead of replacing them all. It needs EditionHL7.
	KeepOwn bool
	// Image says that the Series of a MoveSeries holds only a copy of Version. That original is
	// hidden while the move is in force. It needs EditionIdentity.
	Image bool

	names []string // folded component groups of the name in PatientAttributes
}

// CorrectionRecord is a correction and what became of it.
type CorrectionRecord struct {
	Correction
	Number    uint64 // in the order of decisions, from 1
	By        Principal
	At        time.Time // ring time
	UndoneBy  Principal
	UndoneAt  time.Time // zero while it is in force
	UndoneWhy string

	stored string    // of a series, or a whole study that was moved: the study that its objects name
	before VersionID // ServeVersion: what was served
	item   []byte    // the row of the QC item
	// original is where an Image lies: the study that it names, and its SOP Instance UID.
	original struct{ study, uid string }
}

// Undone reports whether the correction is no longer in force.
func (r *CorrectionRecord) Undone() bool { return !r.UndoneAt.IsZero() }

// Correct puts a correction into force. It is refused with CodeUnknown when what it corrects is not in the catalog, and with
// CodeRaced when another decision stands in its way; the detail says which.
type Correct struct{ Correction }

// UndoCorrection ends a correction. It is refused with CodeUnknown when there is none of that ID, and with CodeRaced when a later
// decision rests on it.
type UndoCorrection struct {
	ID  [16]byte
	Why string
}

func (Correct) number() commandNumber        { return numberCorrect }
func (UndoCorrection) number() commandNumber { return numberUndoCorrection }

func (c Correct) check() error {
	r := &c.Correction
	if r.Kind < CorrectPatient || r.Kind > KeepVersion || r.QC > QCErased || r.ID == [16]byte{} {
		return invalid("Correction", "want an ID and known kinds")
	}
	if err := r.checkFlags(); err != nil {
		return err
	}
	if len(r.PatientAttributes) > maxCorrectionBytes || len(r.Attributes) > maxCorrectionBytes {
		return invalid("Correction", "more than 32 KiB of attributes")
	}
	for _, set := range [][]byte{r.PatientAttributes, r.Attributes} {
		if !eachAttribute(set, func(attribute) bool { return true }) {
			return invalid("Correction", "attributes that cannot be read")
		}
	}
	for _, uid := range []string{r.Study, r.Series, r.ToUID} {
		if len(uid) > maxUIDBytes {
			return invalid("Correction", "a UID longer than 128 bytes")
		}
	}
	return firstError(checkText("Correction.Why", r.Why), checkText("Patient.ID", r.Patient.ID), checkText("Patient.Issuer", r.Patient.Issuer),
		checkText("To.ID", r.To.ID), checkText("To.Issuer", r.To.Issuer))
}

func (c UndoCorrection) check() error { return checkText("UndoCorrection.Why", c.Why) }

// The layout of a correction in log entries and rows:
//
//	version u8 | id [16] | kind u8 | patient | study | series | version [32] | to | to uid | patient attributes | attributes | qc u8 | why |
//	names: count, strings
//
// A patient is issuer and id. A row goes on with what became of it, see encode.
// Version 2 has a byte of flags behind the version, and is written only if one is set.
const (
	correctionVersion        = 1
	correctionVersionFlagged = 2
)

func appendPatientKey(b []byte, k PatientKey) []byte {
	return appendString(appendString(b, k.Issuer), k.ID)
}

func (d *decoder) patientKey() PatientKey {
	return PatientKey{Issuer: d.string(maxStringBytes), ID: d.string(maxStringBytes)}
}

func appendCorrection(b []byte, c *Correction) []byte {
	b = append(append(c.appendLayout(b), c.ID[:]...), byte(c.Kind))
	b = appendPatientKey(b, c.Patient)
	b = append(appendString(appendString(b, c.Study), c.Series), c.Version[:]...)
	b = appendString(appendPatientKey(b, c.To), c.ToUID)
	b = append(appendBytes(appendBytes(b, c.PatientAttributes), c.Attributes), byte(c.QC))
	b = appendUint(appendString(b, c.Why), uint64(len(c.names)))
	for _, name := range c.names {
		b = appendString(b, name)
	}
	return b
}

// decodeCorrection reads what appendCorrection wrote behind the version.
func decodeCorrection(version byte, d *decoder) (c Correction) {
	c.decodeFlags(version, d)
	d.fixed(c.ID[:])
	c.Kind = CorrectionKind(d.byte())
	c.Patient = d.patientKey()
	c.Study, c.Series = d.string(maxUIDBytes), d.string(maxUIDBytes)
	d.fixed(c.Version[:])
	c.To, c.ToUID = d.patientKey(), d.string(maxUIDBytes)
	c.PatientAttributes, c.Attributes = d.bytes(maxCorrectionBytes), d.bytes(maxCorrectionBytes)
	c.QC = QCKind(d.byte())
	c.Why = d.string(maxStringBytes)
	for n := d.count(maxNames); n > 0; n-- {
		c.names = append(c.names, d.string(maxIndexBytes))
	}
	return c
}

func (c Correct) append(b []byte, w *blobWriter) []byte {
	c.names = w.names.names(c.PatientAttributes)
	return appendCorrection(b, &c.Correction)
}

func (c UndoCorrection) append(b []byte, _ *blobWriter) []byte {
	return appendString(append(b, c.ID[:]...), c.Why)
}

// decodeCorrectionCommand reads the commands of this file. A layout of a newer program is ErrUnknownCommand.
func decodeCorrectionCommand(n commandNumber, d *decoder) (Command, error) {
	switch n {
	case numberCorrect:
		v := d.byte()
		if !knownCorrectionVersion(v) && !d.bad {
			return nil, fmt.Errorf("%w: correction version %d", ErrUnknownCommand, v)
		}
		return Correct{decodeCorrection(v, d)}, nil
	case numberUndoCorrection:
		var c UndoCorrection
		d.fixed(c.ID[:])
		c.Why = d.string(maxStringBytes)
		return c, nil
	case numberCarryCorrection:
		return decodeCarryCorrection(d)
	}
	return nil, fmt.Errorf("%w: command %d", ErrUnknownCommand, n)
}

func appendPrincipal(b []byte, p Principal) []byte {
	return append(appendString(append(b, byte(p.Kind)), p.Name), p.Node[:]...)
}

func (d *decoder) principal() (p Principal) {
	p.Kind, p.Name = PrincipalKind(d.byte()), d.string(maxStringBytes)
	d.fixed(p.Node[:])
	return p
}

// encode returns the row: the correction, then number | by | at | undone by | undone at | undone why | stored in | served before [32] | QC row.
// The move of an image ends with the study and the UID of its original.
func (r *CorrectionRecord) encode() []byte {
	b := appendUint(appendCorrection(nil, &r.Correction), r.Number)
	b = appendTime(appendPrincipal(b, r.By), r.At)
	b = appendString(appendTime(appendPrincipal(b, r.UndoneBy), r.UndoneAt), r.UndoneWhy)
	b = appendBytes(append(appendString(b, r.stored), r.before[:]...), r.item)
	if r.Image {
		b = appendString(appendString(b, r.original.study), r.original.uid)
	}
	return b
}

func decodeCorrectionRow(b []byte) (*CorrectionRecord, error) {
	d := &decoder{b: b}
	version := byte(correctionVersion)
	if len(b) > 0 && knownCorrectionVersion(b[0]) {
		version = b[0]
	}
	d.version(version)
	r := &CorrectionRecord{Correction: decodeCorrection(version, d), Number: d.uint()}
	r.By, r.At = d.principal(), d.time()
	r.UndoneBy, r.UndoneAt, r.UndoneWhy = d.principal(), d.time(), d.string(maxStringBytes)
	r.stored = d.string(maxUIDBytes)
	d.fixed(r.before[:])
	r.item = d.bytes(maxStringBytes)
	if r.Image {
		r.original.study, r.original.uid = d.string(maxUIDBytes), d.string(maxUIDBytes)
	}
	return r, rowError("correction", d)
}

// The keys of what is corrected, under which tableCorrected lists the corrections in force and tableOriginal keeps what was received:
// the level, then the strings that name it.

func appendPatientTarget(b []byte, p PatientKey) []byte {
	return appendKeyString(appendKeyString(append(b, byte(LevelPatient)), p.ID), p.Issuer)
}

func appendStudyTarget(b []byte, study string) []byte {
	return appendKeyString(append(b, byte(LevelStudy)), study)
}

func appendSeriesTarget(b []byte, s seriesName) []byte {
	return appendKeyString(appendKeyString(append(b, byte(LevelSeries)), s.study), s.series)
}

// rulings reads the corrections in force, in a state or a view.
type rulings struct {
	get    func(key []byte) ([]byte, error)
	people interface{ relate(a, b likeness) relation }
	// past, if set, replaces the corrections in force by those of an earlier time.
	past func(target []byte) ([]*CorrectionRecord, error)
}

// any reports whether anything was ever corrected: most catalogs need not look further.
func (c rulings) any() (bool, error) {
	v, err := c.get(keyMeta(metaCorrections))
	return v != nil, err
}

// record returns a correction, nil when there is none of that ID.
func (c rulings) record(id [16]byte) (*CorrectionRecord, error) {
	v, err := c.get(keyID(tableCorrection, id))
	if v == nil || err != nil {
		return nil, err
	}
	return decodeCorrectionRow(v)
}

// of returns the corrections in force of what target names, in the order of their numbers.
func (c rulings) of(target []byte) ([]*CorrectionRecord, error) {
	if c.past != nil {
		return c.past(target)
	}
	v, err := c.get(append(keyOf(tableCorrected), target...))
	if v == nil || err != nil {
		return nil, err
	}
	ids, err := decodeIDs(v)
	if err != nil {
		return nil, err
	}
	list := make([]*CorrectionRecord, len(ids))
	for i, id := range ids {
		if list[i], err = c.record(id); err != nil {
			return nil, err
		}
		if list[i] == nil {
			return nil, fmt.Errorf("%w catalog: a correction in force has no record", ErrMalformed)
		}
	}
	return list, nil
}

func encodeIDs(ids [][16]byte) []byte {
	if len(ids) == 0 {
		return nil
	}
	b := append(make([]byte, 0, 1+16*len(ids)), rowVersion)
	for _, id := range ids {
		b = append(b, id[:]...)
	}
	return b
}

func decodeIDs(b []byte) ([][16]byte, error) {
	d := &decoder{b: b}
	d.version(rowVersion)
	var ids [][16]byte
	for len(d.b) > 0 {
		var id [16]byte
		d.fixed(id[:])
		ids = append(ids, id)
	}
	return ids, rowError("corrections in force", d)
}

// identity is what corrections make of a study.
type identity struct {
	patient  PatientKey
	replaced bool   // another patient than the objects name: all attributes of the patient are those of set
	set      []byte // where replaced
	onTop    bool   // set goes on top of the study's own patient attributes
	renamed  bool   // names are those of the patient, folded
	names    []string
	patients []byte    // what was corrected of the patient
	study    []byte    // what was corrected of the study
	at       time.Time // of the latest of these corrections
	byPerson bool      // a person has merged or corrected the ID that the study came with
	// reassigned is set if a move or a merge is not automatic.
	reassigned bool
}

// note remembers when something was decided.
func (id *identity) note(r *CorrectionRecord) {
	id.byPerson = id.byPerson || !r.Ahead && !id.replaced && (r.Kind == MergePatient || r.Kind == CorrectPatient)
	if r.At.After(id.at) {
		id.at = r.At
	}
}

// identity replays the corrections of a study whose objects name the patient named.
func (c rulings) identity(study string, named PatientKey) (identity, error) {
	id := identity{patient: named}
	moves, err := c.of(appendStudyTarget(nil, study))
	if err != nil {
		return id, err
	}
	for _, r := range moves {
		if r.Kind == CorrectStudy {
			id.study = overlaid(id.study, r.Attributes)
			id.note(r)
		}
	}
	moves = slices.DeleteFunc(moves, func(r *CorrectionRecord) bool { return r.Kind != MoveStudy })
	doubt, err := c.doubt(study, moves)
	if doubt.Kind != 0 || err != nil {
		id.move(moves)
		return id, err
	}
	err = c.file(&id, moves)
	return id, err
}

// move applies the moves of a study, and no correction of a patient.
func (id *identity) move(moves []*CorrectionRecord) {
	for _, r := range moves {
		id.note(r)
		id.giveTo(r)
	}
}

// applied returns the patient of a study that came as was.
func (id *identity) applied(was *original) *original {
	now := &original{patient: id.patient, patientSet: was.patientSet, names: was.names}
	if id.replaced {
		now.patientSet = id.attributes(was)
	}
	if id.renamed {
		now.names = id.names
	}
	now.patientSet = overlaid(now.patientSet, id.patients)
	return now
}

// file applies the moves of a study, and the merges and corrections of its patient.
func (c rulings) file(id *identity, moves []*CorrectionRecord) error {
	for after := uint64(0); ; {
		r, err := c.nextPatient(id.patient, moves, after)
		if err != nil {
			return err
		}
		if r == nil {
			break
		}
		if after = r.Number; len(moves) > 0 && r == moves[len(moves)-1] { // an automatic move may name a merged patient
			after, moves = 0, nil
		}
		id.note(r)
		id.giveTo(r)
	}
	edits, err := c.of(appendPatientTarget(nil, id.patient))
	for _, r := range edits {
		if r.Kind != CorrectPatient {
			continue
		}
		id.patients = overlaid(id.patients, r.PatientAttributes)
		id.note(r)
		if _, named := findAttribute(r.PatientAttributes, dicom.PatientName); named {
			id.renamed, id.names = true, r.names
		}
	}
	return err
}

// nextPatient returns the first correction behind the one numbered after that gives a study of the patient to another one: a move of
// the study or a merge of the patient; nil when there is none.
func (c rulings) nextPatient(patient PatientKey, moves []*CorrectionRecord, after uint64) (next *CorrectionRecord, err error) {
	merges, err := c.of(appendPatientTarget(nil, patient))
	if err != nil {
		return nil, err
	}
	merges = slices.DeleteFunc(merges, func(r *CorrectionRecord) bool { return r.Kind != MergePatient })
	for _, r := range append(merges, moves...) {
		if r.Number > after && (next == nil || r.Number < next.Number) {
			next = r
		}
	}
	return next, nil
}

// living returns the patient to whom the studies of a patient belong now: itself unless it was merged.
func (c rulings) living(p PatientKey) (PatientKey, error) {
	for after := uint64(0); ; {
		r, err := c.nextPatient(p, nil, after)
		if r == nil || err != nil {
			return p, err
		}
		p, after = r.To, r.Number
	}
}

// overlaid returns set with the elements of edits in place of its own, in the order of tags, within what a row holds.
func overlaid(set, edits []byte) []byte {
	if len(edits) == 0 {
		return set
	}
	out := make([]byte, 0, len(set)+len(edits))
	eachAttribute(set, func(a attribute) bool {
		for len(edits) > 0 {
			e, rest, ok := nextAttribute(edits)
			if !ok || e.tag > a.tag {
				break
			}
			out, edits = append(out, e.raw...), rest
			if e.tag == a.tag {
				return true
			}
		}
		out = append(out, a.raw...)
		return true
	})
	return trimAttributes(append(out, edits...), maxAttributesBytes)
}
