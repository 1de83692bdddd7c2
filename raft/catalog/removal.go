package catalog

import "fmt"

// Removal names instances of one study: those of Instances, else all of one series, else all.
type Removal struct {
	Study     string   // StudyInstanceUID
	Series    string   // SeriesInstanceUID; empty: any
	Instances []string // SOP Instance UIDs, at most MaxRemovalUIDs; empty: all
}

// Reject hides instances, those that arrive later included, as the rule of the reason says. Refused with CodeUnknown
// when it names no instance and there is none.
type Reject struct {
	Removal
	Reason Reason
	// Note is the SOP Instance UID of the rejection note and NoteStudy the study that it is in; both are empty when an
	// admin decides without one. A note is as visible as what it rejects. Rejecting it revokes it.
	Note, NoteStudy string

	double bool // carries the mark of doubles into a new ring
}

// Restore ends all rejections of instances. On behalf of PrincipalSystem it leaves alone what is rejected for another reason than RejectedAsExpired.
type Restore struct{ Removal }

// Delete removes instances for good: their UIDs are remembered as erased, their bytes are let go. Refused with CodeHeld
// while the study is held, with CodeShown while something of it is shown and not Shown, with CodeUnknown when there is
// nothing to delete and never was. Versions in limbo go too, unless PrincipalSystem deletes what is not Shown: then its retention is over, and
// not theirs; what was rejected for another reason counts as shown to it.
type Delete struct {
	Removal
	Why   string // for people; no patient data
	Shown bool   // delete although it was not rejected
}

// Readmit takes back a deletion for what was sent again since, and is in limbo: the tombstones over it go, and so does its
// place in limbo, so that its holders offer it anew. Refused with CodeUnknown when there is none.
type Readmit struct{ Removal }

const (
	numberReject  commandNumber = 30
	numberRestore commandNumber = 31
	numberDelete  commandNumber = 32
	numberReadmit commandNumber = 33
)

func (Reject) number() commandNumber  { return numberReject }
func (Restore) number() commandNumber { return numberRestore }
func (Delete) number() commandNumber  { return numberDelete }
func (Readmit) number() commandNumber { return numberReadmit }

func (r *Removal) check() error {
	if len(r.Instances) > MaxRemovalUIDs {
		return invalid("Instances", "more than one command holds")
	}
	for _, uid := range r.Instances {
		if err := checkUID("Instances", uid); err != nil {
			return err
		}
	}
	if len(r.Series) > maxUIDBytes {
		return invalid("Series", "want at most 128 bytes")
	}
	return checkUID("Study", r.Study)
}

func (c Reject) check() error {
	if c.Reason.Rule().Reason == 0 {
		return invalid("Reject.Reason", "unknown")
	}
	if len(c.Note) > maxUIDBytes || len(c.NoteStudy) > maxUIDBytes || (c.Note == "") != (c.NoteStudy == "") {
		return invalid("Reject.Note", "want a note with its study, or neither")
	}
	return c.Removal.check()
}

func (c Restore) check() error { return c.Removal.check() }
func (c Readmit) check() error { return c.Removal.check() }
func (c Delete) check() error  { return firstError(c.Removal.check(), checkText("Delete.Why", c.Why)) }

func (r *Removal) append(b []byte) []byte {
	return appendUIDs(appendString(appendString(b, r.Study), r.Series), r.Instances)
}

func decodeRemoval(d *decoder) Removal {
	r := Removal{Study: d.string(maxUIDBytes), Series: d.string(maxUIDBytes)}
	r.Instances = decodeUIDs(d)
	return r
}

func (c Reject) append(b []byte, _ *blobWriter) []byte {
	return appendString(appendString(appendReason(c.Removal.append(b), c.Reason, c.double), c.Note), c.NoteStudy)
}

func (c Restore) append(b []byte, _ *blobWriter) []byte { return c.Removal.append(b) }
func (c Readmit) append(b []byte, _ *blobWriter) []byte { return c.Removal.append(b) }

func (c Delete) append(b []byte, _ *blobWriter) []byte {
	var flags byte
	if c.Shown {
		flags = 1
	}
	return append(appendString(c.Removal.append(b), c.Why), flags)
}

// decodeRemovalCommand reads the commands of this file. A reason of a newer program is ErrUnknownCommand.
func decodeRemovalCommand(n commandNumber, d *decoder) (Command, error) {
	removal := decodeRemoval(d)
	switch n {
	case numberRestore:
		return Restore{Removal: removal}, nil
	case numberReadmit:
		return Readmit{Removal: removal}, nil
	case numberDelete:
		c := Delete{Removal: removal, Why: d.string(maxStringBytes)}
		flags := d.byte()
		if flags > 1 {
			return nil, fmt.Errorf("%w: flags %d of a deletion", ErrUnknownCommand, flags)
		}
		c.Shown = flags == 1
		return c, nil
	}
	c := Reject{Removal: removal}
	c.Reason, c.double = decodeReason(d)
	if c.Reason.Rule().Reason == 0 && !d.bad {
		return nil, fmt.Errorf("%w: reason %d of a rejection", ErrUnknownCommand, c.Reason)
	}
	c.Note, c.NoteStudy = d.string(maxUIDBytes), d.string(maxUIDBytes)
	return c, nil
}
