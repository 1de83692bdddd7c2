package catalog

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"
)

// A doubted study contradicts the patient whom its ID names. It keeps the identity that it came with:
// merges and corrections of that patient pass it by. A move of the study answers the doubt, so each
// doubt lies under the ID of the move that was the study's last. Undoing the answer brings it back.
//
//	tableDoubt  study | move [16] -> version u8 | kind u8 | patient | time
//	tableMixed  study
//	tableMixed  study | version [32] -> misfit u8 | keyed hash of the person [8]
//	metaChecked version u8 | change | walk u8 | study
const (
	// EditionIdentity is the edition that brought doubts, and erasures that are bound to a person.
	EditionIdentity = 6

	numberDoubt   commandNumber = 61
	numberAsk     commandNumber = 62
	numberChecked commandNumber = 63

	tableDoubt table = 0x7d
	// tableMixed lists the studies that have had an instance of another patient.
	tableMixed table = 0x7e

	// metaDoubts exists once either table has had a row. Most reads then need not look further.
	metaDoubts  = "doubts"
	metaChecked = "identities checked"

	doubtVersion = 1

	// comparedMax bounds the studies of one patient with which a study is compared.
	comparedMax = 512
	// identifiedFor is how long after a patient was identified their first study may come under the alias.
	identifiedFor = 7 * 24 * time.Hour
)

// A Doubt sets what is doubted about a study. The study need not exist yet.
type Doubt struct {
	Study string
	// Move is the ID of the study's last move, or zero.
	Move [16]byte
	// Kind is QCIdentity, QCOrder or QCMove. Zero accepts the study as its patient's.
	Kind QCKind
	// Of is the patient whom the study's ID named, after merges.
	Of PatientKey
	// At is zero for the present.
	At time.Time
}

// AskPatient raises the question QCPatient about a version, unless it is open already.
type AskPatient struct{ Version VersionID }

// Checked records how far the background check of identities has come.
type Checked struct {
	// Change is the last entry of the change feed that was checked.
	Change uint64
	// Walk is set while the studies after the UID Study are still to be checked.
	Walk  Walk
	Study string
}

// A Walk is a reason to check all studies.
type Walk uint8

// The reasons for a walk.
const (
	WalkAfterGap Walk = iota + 1
	WalkAfterUpgrade
)

func (Doubt) number() commandNumber      { return numberDoubt }
func (AskPatient) number() commandNumber { return numberAsk }
func (Checked) number() commandNumber    { return numberChecked }
func (Doubt) edition() int               { return EditionIdentity }
func (AskPatient) edition() int          { return EditionIdentity }
func (Checked) edition() int             { return EditionIdentity }
func (AskPatient) check() error          { return nil }
func (c Checked) check() error           { return checkText("Checked.Study", c.Study) }

func (c Doubt) check() error {
	if c.Kind != 0 && !c.Kind.OfStudy() {
		return invalid("Doubt.Kind", "want a question about a study")
	}
	return firstError(checkUID("Doubt.Study", c.Study), checkPatient(c.Of))
}

func checkPatient(p PatientKey) error {
	return firstError(checkText("Patient.ID", p.ID), checkText("Patient.Issuer", p.Issuer))
}

// OfStudy reports whether a question is about a whole study, and names no instance.
func (k QCKind) OfStudy() bool { return k == QCIdentity || k == QCOrder || k == QCMove }

func (c Doubt) key() []byte { return keyTarget(tableDoubt, c.Study, c.Move) }

func (c Doubt) row() []byte {
	return appendTime(appendPatientKey([]byte{doubtVersion, byte(c.Kind)}, c.Of), c.At)
}

// append writes: row | study | move [16]
func (c Doubt) append(b []byte, _ *blobWriter) []byte {
	return append(appendString(append(b, c.row()...), c.Study), c.Move[:]...)
}

func (c AskPatient) append(b []byte, _ *blobWriter) []byte {
	return append(append(b, doubtVersion), c.Version[:]...)
}

func (c Checked) append(b []byte, _ *blobWriter) []byte {
	return appendString(append(appendUint(append(b, doubtVersion), c.Change), byte(c.Walk)), c.Study)
}

func (d *decoder) doubt() Doubt {
	return Doubt{Kind: QCKind(d.byte()), Of: d.patientKey(), At: d.time()}
}

func (d *decoder) checked() Checked {
	return Checked{Change: d.uint(), Walk: Walk(d.byte()), Study: d.string(maxStringBytes)}
}

// decodeIdentityCommand reads the commands of EditionIdentity.
func decodeIdentityCommand(n commandNumber, d *decoder) (Command, error) {
	if v := d.byte(); v != doubtVersion && !d.bad {
		return nil, fmt.Errorf("%w: command %d, version %d", ErrUnknownCommand, n, v)
	}
	switch n {
	case numberChecked:
		return d.checked(), nil
	case numberForgetPerson:
		return decodeForgetPerson(d), nil
	case numberCarryFounder:
		return carryFounder{d.string(maxUIDBytes), *d.original()}, nil
	case numberAsk:
		var c AskPatient
		d.fixed(c.Version[:])
		return c, nil
	}
	c := d.doubt()
	c.Study = d.string(maxUIDBytes)
	d.fixed(c.Move[:])
	return c, nil
}

func decodeDoubtRow(key, row []byte) (Doubt, error) {
	d := &decoder{b: row}
	d.version(doubtVersion)
	c := d.doubt()
	study, move, ok := cutKeyString(key[2:])
	if c.Study = study; !ok || copy(c.Move[:], move) != len(c.Move) {
		d.fail()
	}
	return c, rowError("doubt", d)
}

// moves returns the moves of a study to other patients that are in force, oldest first.
func (c rulings) moves(study string) ([]*CorrectionRecord, error) {
	list, err := c.of(appendStudyTarget(nil, study))
	return slices.DeleteFunc(list, func(r *CorrectionRecord) bool { return r.Kind != MoveStudy }), err
}

// doubt returns the row that counts for a study with these moves. Its At is zero if there is none.
func (c rulings) doubt(study string, moves []*CorrectionRecord) (Doubt, error) {
	if len(moves) == 0 {
		return c.doubtAfter(study, noMove)
	}
	return c.doubtAfter(study, moves[len(moves)-1].ID)
}

// noMove is the Move of a doubt about a study that was never moved.
var noMove [16]byte

// doubtAfter is doubt for a study whose last move has this ID.
func (c rulings) doubtAfter(study string, move [16]byte) (Doubt, error) {
	none := Doubt{Study: study, Move: move}
	row, err := c.get(none.key())
	if row == nil || err != nil {
		return none, err
	}
	return decodeDoubtRow(none.key(), row)
}

// doubted reports whether a doubt about a study is open.
func (c rulings) doubted(study string) (bool, error) {
	kind, err := c.openDoubt(study)
	return kind != 0, err
}

// openDoubt returns the kind of the open doubt about a study, or zero.
func (c rulings) openDoubt(study string) (QCKind, error) {
	if any, err := c.get(keyMeta(metaDoubts)); any == nil || err != nil {
		return 0, err
	}
	moves, err1 := c.moves(study)
	d, err2 := c.doubt(study, moves)
	return d.Kind, firstError(err1, err2)
}

// Doubts yields the open doubts about the served studies whose UIDs follow a UID.
func (r *Reader) Doubts(ctx context.Context, uid string) iter.Seq2[Doubt, error] {
	all := eachRowOf(ctx, r, after(keyText(tableDoubt, uid)), after(keyOf(tableDoubt)), func(v *view, key, row []byte) (Doubt, error) {
		d, err := decodeDoubtRow(key, row)
		if d.Kind == 0 || err != nil {
			return d, err
		}
		study, err1 := v.studyRow(d.Study)
		moves, err2 := v.rulings().moves(d.Study)
		now, err3 := v.rulings().doubt(d.Study, moves)
		if study == nil || study.instances == 0 || now.Move != d.Move {
			d.Kind = 0
		}
		return d, firstError(err1, err2, err3)
	})
	return func(yield func(Doubt, error) bool) {
		var isIndexed bool
		err := r.read(ctx, func(v *view) (err error) {
			isIndexed, err = v.eachIndexedDoubt(uid, yield)
			return err
		})
		if err != nil {
			yield(Doubt{}, err)
		} else if !isIndexed {
			all(func(d Doubt, err error) bool { return d.Kind == 0 && err == nil || yield(d, err) })
		}
	}
}

// Checked returns how far the background check of identities has come.
func (r *Reader) Checked(ctx context.Context) (c Checked, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyMeta(metaChecked))
		if row == nil || err != nil {
			return err
		}
		d := &decoder{b: row}
		d.version(doubtVersion)
		c = d.checked()
		return rowError("check of identities", d)
	})
	return c, err
}

// doubtsToCarry yields the doubts. It also accepts each study that corrections have changed,
// because a restored ring gets the studies in any order.
func (r *Reader) doubtsToCarry(ctx context.Context) iter.Seq2[Command, error] {
	corrected := append(keyOf(tableOriginal), byte(LevelStudy))
	accepted := eachRowOf(ctx, r, corrected, after(corrected), func(v *view, key, _ []byte) (Doubt, error) {
		uid, _, _ := cutKeyString(key[len(corrected):])
		study, err := v.studyRow(uid)
		if study == nil || err != nil {
			return Doubt{}, err
		}
		c, err := v.rulings().claim(study)
		if !c.Doubt.At.IsZero() || c.Own == c.Filed && c.Named == c.Patient {
			return Doubt{}, err
		}
		return c.Doubt, err
	})
	return func(yield func(Command, error) bool) {
		if !r.catalog.Reached(EditionIdentity) {
			return
		}
		for _, part := range []iter.Seq2[Doubt, error]{eachRow(ctx, r, tableDoubt, decodeDoubtRow), accepted} {
			for d, err := range part {
				if (d.Study != "" || err != nil) && !yield(d, err) {
					return
				}
			}
		}
	}
}
