package curate

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A mover gives all studies with one description to a patient. It makes one move for each, in one log
// entry. Their IDs share all but the last two bytes, which tells an undo that they belong together.
type mover struct{ *Service }

const sharedIDBytes = 14

// addAlike finds the other studies of a Decision with Alike.
func (m mover) addAlike(ctx context.Context, who catalog.Principal, d *Decision) error {
	if d.others = nil; !d.Alike || m.cfg.Identities == nil {
		return nil
	}
	if d.Kind != catalog.MoveStudy {
		return fmt.Errorf("%w: only the move of a whole study can take the alike studies along", status.ErrMalformed)
	}
	described, err := m.cfg.Identities.Descriptions(ctx, d.Study)
	if err != nil {
		return decisionError(err)
	}
	reach := m.cfg.Finder.Reach(who, access.Curate)
	others := slices.DeleteFunc(described[0].Studies, func(uid string) bool { return uid == d.Study })
	d.others, err = keepWithin(others, func(uid string) error { return requireStudies(ctx, reach, uid) })
	return err
}

// ownDescription returns the attributes with which a study becomes a new patient's. Another name is another
// person, who starts without any.
func (m mover) ownDescription(ctx context.Context, d *Decision) ([]byte, error) {
	study, err := m.catalog.Study(ctx, d.Study)
	if err != nil || !d.New {
		return nil, nil // the catalog refuses a missing study
	}
	own := catalog.TraitsOf(study.PatientAttributes)
	named := catalog.Traits{Name: cmp.Or(d.Values["PatientName"], own.Name), BirthDate: own.BirthDate, Sex: own.Sex}
	if own.Name == "" || !catalog.RuleOf(m.catalog).Same(own, named) {
		return nil, nil
	}
	return encodeTraits(own)
}

// decide proposes a completed Decision. If it moves studies to another patient, those left behind may no
// longer be in question.
func (m mover) decide(ctx context.Context, c *access.Call, d *Decision) error {
	commands := []catalog.Command{catalog.Correct{Correction: d.Correction}}
	for i, uid := range d.others {
		other := d.Correction
		other.Study = uid
		binary.BigEndian.PutUint16(other.ID[sharedIDBytes:], binary.BigEndian.Uint16(d.ID[sharedIDBytes:])+uint16(i+1))
		m.noteStudy(ctx, c, uid)
		commands = append(commands, catalog.Correct{Correction: other})
	}
	var was catalog.Claim
	if d.Kind == catalog.MoveStudy && m.cfg.Identities != nil {
		was, _ = m.catalog.Claim(ctx, d.Study) // the catalog refuses a missing study
	}
	if err := m.Service.decide(ctx, c.Who, commands...); err != nil || was.Patient.ID == "" || was.Patient == d.To {
		return err
	}
	if err := m.cfg.Identities.Vacated(ctx, was.Patient); err != nil {
		m.cfg.Log.Warn("the studies that a move has left behind stay in question; answer them with osteon qc list", "err", err)
	}
	return nil
}

// madeWith returns a correction, and the others in force that decide made with it.
func (m mover) madeWith(ctx context.Context, made *catalog.CorrectionRecord) ([]*catalog.CorrectionRecord, error) {
	list := []*catalog.CorrectionRecord{made}
	if made.Kind != catalog.MoveStudy || made.Undone() {
		return list, nil
	}
	for _, in := range []catalog.CorrectionRange{{First: made.Number}, {Last: made.Number, NewestFirst: true}} {
		for r, err := range catalog.CorrectionsIn(ctx, m.catalog.Reader, in) {
			if err != nil {
				return nil, err
			}
			if r.Kind != made.Kind || r.To != made.To || !slices.Equal(r.ID[:sharedIDBytes], made.ID[:sharedIDBytes]) || !r.At.Equal(made.At) {
				break
			}
			if r.Number != made.Number && !r.Undone() {
				list = append(list, r)
			}
		}
	}
	return list, nil
}
