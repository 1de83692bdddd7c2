package adt

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// linkRepeats links a patient with the identifiers of other issuers in the same PID.
func (j *job) linkRepeats(ctx context.Context, key catalog.PatientKey, p Patient) error {
	done := []string{key.Issuer}
	for _, id := range p.IDs {
		if slices.Contains(done, id.Issuer) {
			continue
		}
		done = append(done, id.Issuer)
		other, ok, err := j.resolve(ctx, Patient{IDs: ofIssuer(p.IDs, id.Issuer), own: true})
		if ok && other != key {
			err = j.linkRepeat(ctx, key, other, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// linkRepeat links two identifiers of one PID, unless the other is known as another person.
func (j *job) linkRepeat(ctx context.Context, key, other catalog.PatientKey, p Patient) error {
	linked, err := j.cfg.Identity.Linked(ctx, key)
	if err != nil || slices.Contains(linked, other) {
		return err
	}
	reason, err := j.conflictWithLinked(ctx, other, traitsIn(p.Values))
	if err != nil {
		return err
	}
	if reason != "" {
		why := fmt.Sprintf("One PID segment names %s and %s, who is known as another person. %s They were not linked.", label(key), label(other), reason)
		return j.doubt(ctx, identity.TwoPatients, why, key, other)
	}
	if catalog.PlaceholderID(other.ID) {
		why := fmt.Sprintf("PID segments list %s, which looks like a placeholder. Nobody is linked by it.", label(other))
		return j.doubt(ctx, identity.TwoPatients, why, other)
	}
	own, err1 := j.named(ctx, key, p)
	other, err2 := j.named(ctx, other, p)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	return j.changeLink(ctx, link, identity.Change{Patient: own, Other: other, Implied: true})
}

// conflictWithLinked returns what speaks against a patient or a linked identity being the stated person.
// A national number has no studies of its own, so only its links say whose it is.
func (j *job) conflictWithLinked(ctx context.Context, key catalog.PatientKey, stated catalog.Traits) (string, error) {
	linked, err := j.cfg.Identity.Linked(ctx, key)
	for _, member := range linked {
		known, err := j.cfg.Identity.Traits(ctx, member)
		if c := j.cfg.Identity.Rule().Compare(stated, known); c.Conflicts || err != nil {
			return c.Why(), err
		}
	}
	return "", err
}

// linkRecords applies an A24 or an A37 to the patient of the first PID and each of the others.
func (j *job) linkRecords(ctx context.Context, act action, subjects []subject) error {
	keys := make([]catalog.PatientKey, len(subjects))
	for i, s := range subjects {
		key, ok, err := j.resolve(ctx, s.Patient)
		if !ok {
			return err
		}
		if keys[i], err = j.named(ctx, key, s.Patient); err != nil {
			return err
		}
	}
	for _, other := range keys[1:] {
		if other == keys[0] {
			j.say("Both PID segments name %s, so nothing changed.", label(other))
		} else if err := j.changeLink(ctx, act, identity.Change{Patient: keys[0], Other: other}); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) changeLink(ctx context.Context, act action, c identity.Change) error {
	c.Why, c.At, c.Message = j.source(), j.At, j.messageID()
	change, word := j.cfg.Identity.Link, "linked"
	if act == unlink {
		change, word = j.cfg.Identity.Unlink, "unlinked"
	}
	outcome, err := change(ctx, j.Who, c)
	if err != nil {
		return err
	}
	both := label(c.Patient) + " and " + label(c.Other)
	switch outcome {
	case identity.Overruled:
		j.say("%s were not %s, because another decision stands.", both, word)
	case identity.Doubted:
		j.effect.Doubt = true
		j.say("%s were not %s. Quality control was asked.", both, word)
	default:
		j.did("%s are %s.", both, word)
	}
	return nil
}
