package identity

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Change asks to link or unlink two identities. Neither needs to have a study.
type Change struct {
	Patient, Other catalog.PatientKey
	Why            string
	// At is when the message that asks for the change was received. An older change never replaces
	// a newer one. It is zero for a person's decision, which always holds.
	At time.Time
	// Implied marks a link that comes from a list of identifiers, such as the repeats of PID-3. It
	// never joins identities that were unlinked. It raises a doubt instead of joining two IDs of
	// one issuer.
	Implied bool
	// Message is the ID of the HL7 message, for a doubt.
	Message string

	named [2]catalog.PatientKey // Patient and Other before merges
}

// An Outcome tells what a Change did.
type Outcome string

// The outcomes of Link and Unlink.
const (
	Changed   Outcome = "changed"
	Unchanged Outcome = "unchanged" // it was so already
	Overruled Outcome = "overruled" // a newer decision or an unlink says otherwise
	Doubted   Outcome = "doubted"   // quality control was asked instead
)

// Link records that two identities are one person. Links are transitive. p needs access.Curate.
// Errors wrap status.ErrDenied, ErrMalformed, ErrConflict (all final) or ErrUnavailable.
func (s *Service) Link(ctx context.Context, p catalog.Principal, c Change) (Outcome, error) {
	return s.change(ctx, p, "link patients", c, s.link)
}

// Unlink records that two identities are different people. If other identities connect them,
// c.Other leaves the group of c.Patient. Permissions and errors are those of Link.
func (s *Service) Unlink(ctx context.Context, p catalog.Principal, c Change) (Outcome, error) {
	return s.change(ctx, p, "unlink patients", c, s.unlink)
}

func (s *Service) change(ctx context.Context, p catalog.Principal, operation string, c Change,
	apply func(context.Context, catalog.Principal, Change) (Outcome, error)) (outcome Outcome, err error) {
	call, err := s.cfg.Guard.BeginChange(p, access.Curate)
	call.Operation = operation
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return "", err
	}
	if err := c.check(); err != nil {
		return "", err
	}
	call.Show(ctx, "", c.Patient)
	call.Show(ctx, "", c.Other)
	err = s.decide(ctx, func() (err error) {
		now := c
		now.named = pairOf(c.Patient, c.Other)
		if now.Patient, err = s.cfg.Catalog.Survivor(ctx, c.Patient); err != nil {
			return err
		}
		if now.Other, err = s.cfg.Catalog.Survivor(ctx, c.Other); err != nil {
			return err
		}
		if err := s.require(ctx, call.Who, now.Patient, now.Other); err != nil {
			return err
		}
		outcome, err = apply(ctx, call.Who, now)
		return err
	})
	if err == nil && (outcome == Changed || !c.Implied) {
		s.reviewSoon(ctx, c.Patient, c.Other)
	}
	return outcome, err
}

func (c Change) check() error {
	for _, k := range []catalog.PatientKey{c.Patient, c.Other} {
		both := k.ID + k.Issuer
		if k.ID == "" || max(utf8.RuneCountInString(k.ID), utf8.RuneCountInString(k.Issuer)) > keyRunesMax ||
			!utf8.ValidString(both) || strings.ContainsFunc(both, unicode.IsControl) {
			return fmt.Errorf("%w: a patient needs an ID; the ID and its issuer have at most %d printable characters each", status.ErrMalformed, keyRunesMax)
		}
	}
	if c.Patient == c.Other && c.At.IsZero() {
		return fmt.Errorf("%w: both patients are %s; name two different identities", status.ErrMalformed, text(c.Patient))
	}
	return checkWhy(c.Why)
}

func checkWhy(why string) error {
	if len(why) > whyBytesMax {
		return fmt.Errorf("%w: the reason is too long; shorten it to %d bytes", status.ErrMalformed, whyBytesMax)
	}
	return nil
}

// olderThan reports whether c comes from a message that was received before l was decided.
func (c Change) olderThan(l link) bool { return !c.At.IsZero() && c.At.Before(l.At) }

func (s *Service) link(ctx context.Context, by catalog.Principal, c Change) (Outcome, error) {
	if c.Patient == c.Other {
		return Unchanged, nil
	}
	own, err := s.groupOf(ctx, c.Patient)
	if err != nil {
		return "", err
	}
	if own.has(c.Other) {
		if c.Implied {
			return Unchanged, nil
		}
		return Unchanged, s.write(ctx, by, c, c.named, false) // so that an older unlink loses
	}
	other, err := s.groupOf(ctx, c.Other)
	if err != nil {
		return "", err
	}
	for _, e := range own.edges {
		if e.Removed && other.has(e.to) && (c.Implied || c.olderThan(e.link)) {
			return Overruled, nil
		}
	}
	if len(own.members)+len(other.members) > groupMax {
		return "", fmt.Errorf("%w: one person can have at most %d identities; look for a placeholder ID among the links of %s, and unlink it",
			status.ErrConflict, groupMax, text(c.Other))
	}
	if a, b, found := sameIssuer(own.members, other.members); found && c.Implied {
		why := fmt.Sprintf("A message lists %s with %s. That link would join %s and %s, which have the same issuer.",
			text(c.Patient), text(c.Other), text(a), text(b))
		named := withKey(withKey([]catalog.PatientKey{c.Patient, c.Other}, a), b) // a reader must be allowed to see them all
		return Doubted, s.Raise(ctx, Doubt{Kind: TwoPatients, Patients: named, Why: why, Message: c.Message})
	}
	if !c.At.IsZero() {
		needsProof := c.Implied || link{By: by.Name, Why: c.Why}.isTaken()
		if d, found, err := s.strangers(ctx, own.members, other.members, needsProof); err != nil {
			return "", err
		} else if d.Message = c.Message; found {
			return Doubted, s.Raise(ctx, d)
		}
	}
	return Changed, s.write(ctx, by, c, c.named, false)
}

// sameIssuer looks for a patient in each list such that both have one issuer.
func sameIssuer(one, other []catalog.PatientKey) (a, b catalog.PatientKey, found bool) {
	for _, a := range one {
		if i := slices.IndexFunc(other, func(b catalog.PatientKey) bool { return a.Issuer == b.Issuer }); i >= 0 {
			return a, other[i], true
		}
	}
	return a, b, false
}

func (s *Service) unlink(ctx context.Context, by catalog.Principal, c Change) (Outcome, error) {
	if c.Patient == c.Other {
		return "", fmt.Errorf("%w: both IDs mean the patient %s; to separate merged patients, undo the merge with osteon qc undo",
			status.ErrConflict, text(c.Patient))
	}
	staying, err := s.groupOf(ctx, c.Patient, c.Other)
	if err != nil {
		return "", err
	}
	cut := slices.DeleteFunc(staying.edges, func(e edge) bool { return e.Removed || e.to != c.Other })
	if slices.ContainsFunc(cut, func(e edge) bool { return c.olderThan(e.link) }) {
		return Overruled, nil
	}
	for _, e := range cut {
		if err := s.require(ctx, by, e.from); err != nil {
			return "", err
		}
	}
	for _, e := range cut {
		if err := s.write(ctx, by, c, e.Patients, true); err != nil {
			return "", err
		}
	}
	outcome := Changed
	if len(cut) == 0 {
		outcome = Unchanged
	}
	return outcome, s.write(ctx, by, c, pairOf(c.Patient, c.Other), true)
}

// write records a decision about a pair, unless the record holds that decision or a newer one.
func (s *Service) write(ctx context.Context, by catalog.Principal, c Change, pair [2]catalog.PatientKey, removed bool) error {
	was, err := s.read(ctx, pair)
	if err != nil || c.olderThan(was) || was.number != 0 && was.Removed == removed && was.At.Equal(c.At) {
		return err
	}
	key := s.pairKey(pair)
	if _, err = s.cfg.Catalog.Work(ctx, catalog.WorkLink, "to"+key); status.IsNotFound(err) {
		err = s.put(ctx, by, linkTable.Put(link{Version: recordVersion, Patients: pair, Pointer: true, key: "to" + key, index: s.indexOf(pair[1])}))
	}
	if err != nil {
		return err
	}
	l := link{Version: recordVersion, Patients: pair, Removed: removed, At: c.At.UTC(), By: by.Name, Why: c.Why}
	if c.At.IsZero() {
		l.At = s.cfg.Now().UTC()
	}
	l.key, l.number, l.index = key, was.number, s.indexOf(pair[0])
	return s.put(ctx, by, linkTable.Put(l))
}

// withKey adds a key to a list that lacks it.
func withKey(keys []catalog.PatientKey, key catalog.PatientKey) []catalog.PatientKey {
	if slices.Contains(keys, key) {
		return keys
	}
	return append(keys, key)
}
