package curate

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A mover makes the corrections of one Decision: a move for each study with one description, or the
// parts of the answer to a Resend. Their IDs share all but the last two bytes, which number them. That
// tells an undo that they belong together.
type mover struct{ *Service }

const sharedIDBytes = catalog.SharedIDBytes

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
	all, move := []catalog.Correction{d.Correction}, cmp.Or(d.move, d)
	for _, uid := range d.others {
		other := d.Correction
		other.Study = uid
		m.noteStudy(ctx, c, uid)
		all = append(all, other)
	}
	if d.move != nil {
		m.noteCorrection(ctx, c, &d.move.Correction)
		all = append(all, d.move.Correction)
	}
	var commands []catalog.Command
	for i, one := range append(all, d.with...) {
		one.ID, one.Why = d.ID, d.Why
		binary.BigEndian.PutUint16(one.ID[sharedIDBytes:], uint16(i))
		commands = append(commands, catalog.Correct{Correction: one})
	}
	var was catalog.Claim
	if move.Kind == catalog.MoveStudy && m.cfg.Identities != nil {
		was, _ = m.catalog.Claim(ctx, move.Study) // the catalog refuses a missing study
	}
	propose := m.Service.decide
	if d.move != nil || len(d.with) > 0 {
		propose = m.decideAll
	}
	if err := propose(ctx, c.Who, commands...); err != nil || was.Patient.ID == "" {
		return err
	}
	var err error
	if was.Patient != move.To {
		err = m.cfg.Identities.Vacated(ctx, was.Patient)
	} else if was.Doubt.Kind == catalog.QCIdentity { // the answer has said who has the ID
		_, err = m.cfg.Identities.Screen(ctx, move.Study)
	}
	if err != nil {
		m.cfg.Log.Warn("the studies that a move has left behind stay in question; answer them with osteon qc list", "err", err)
	}
	return nil
}

// decideAll proposes corrections that belong together. If the catalog refuses one, as after another
// curator's answer, it undoes the others. After an error of the ring, the rest stays in question.
func (m mover) decideAll(ctx context.Context, who catalog.Principal, commands ...catalog.Command) error {
	var undo []catalog.Command
	var refusal error
	for part := range slices.Chunk(commands, decidedAtOnce) {
		results, index, err := m.catalog.Do(ctx, who, part...)
		if err == nil {
			err = m.catalog.WaitApplied(ctx, index)
		}
		if err != nil {
			return err
		}
		for i, result := range results {
			if refusal = cmp.Or(refusal, result.Err()); result.Err() == nil {
				undo = append(undo, catalog.UndoCorrection{ID: part[i].(catalog.Correct).ID, Why: "a part of the answer was refused"})
			}
		}
		if refusal != nil {
			slices.Reverse(undo)
			for part := range slices.Chunk(undo, decidedAtOnce) {
				refusal = errors.Join(refusal, m.Service.decide(context.WithoutCancel(ctx), who, part...))
			}
			break
		}
	}
	return decisionError(refusal)
}

// madeWith returns a correction, the others in force that decide made with it, and its twins.
func (m mover) madeWith(ctx context.Context, made *catalog.CorrectionRecord) ([]*catalog.CorrectionRecord, error) {
	list := []*catalog.CorrectionRecord{made}
	others, err := catalog.CorrectionsSharing(ctx, m.catalog.Reader, made.ID[:sharedIDBytes])
	for _, r := range slices.Backward(others) {
		if r.ID != made.ID && !r.Undone() && r.By == made.By && r.Why == made.Why {
			list = append(list, r)
		}
	}
	twins, unread := twinsOf(ctx, m.catalog.Reader, made)
	return append(list, twins...), cmp.Or(err, unread)
}

// checkServed refuses to undo only a part of an answer, because later versions were served since.
func (m mover) checkServed(who catalog.Principal, together []*catalog.CorrectionRecord) error {
	for _, r := range together {
		if r.Kind != catalog.ServeVersion {
			continue
		}
		result, err := m.catalog.Rehearse(who, catalog.UndoCorrection{ID: r.ID})
		if err = cmp.Or(err, decisionError(result.Err())); err != nil {
			return err
		}
	}
	return nil
}

// IsRepeat reports whether a correction only repeats, for one more version, the answer to a Resend.
func IsRepeat(ctx context.Context, c *catalog.Reader, r *catalog.CorrectionRecord) bool {
	first := r.ID
	clear(first[sharedIDBytes:])
	if r.Kind < catalog.ServeVersion || first == r.ID {
		return false
	}
	_, err := c.Correction(ctx, first)
	return err == nil
}
