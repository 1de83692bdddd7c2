package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file lists and removes single links for a bulk undo.

// A MadeLink is a link in force, with the last decision about it.
type MadeLink struct {
	Patients [2]catalog.PatientKey
	By       string
	At       time.Time
	// Stamp identifies that decision. It reveals no patient.
	Stamp string
	// Batch names the bulk answer that made the decision, if any. That may have kept the patients apart.
	Batch string
}

var batchMark = regexp.MustCompile(` \(batch ([0-9a-f]{8})\)$`)

// InBatch returns the reason that each decision of a bulk answer carries.
func InBatch(why, batch string) string { return why + " (batch " + batch + ")" }

// BatchOf returns the batch that a reason names, or "".
func BatchOf(why string) string {
	if found := batchMark.FindStringSubmatch(why); found != nil {
		return found[1]
	}
	return ""
}

func (l link) stamp() string { return fmt.Sprint(l.key, "/", l.number) }

// LinksMade returns the links that keep selects within the limits of p, newest first. It leaves out
// those that the ring made by itself. It reads all links. p needs access.Curate.
func (s *Service) LinksMade(ctx context.Context, p catalog.Principal, keep func(MadeLink) bool) (list []MadeLink, err error) {
	if err := s.cfg.Guard.Authorize(ctx, p, access.Curate); err != nil {
		return nil, err
	}
	for l, err := range linkTable.Scan(ctx, s.cfg.Catalog.Reader, "", "") {
		if err != nil {
			return nil, err
		}
		made := MadeLink{l.Patients, l.By, l.At, l.stamp(), BatchOf(l.Why)}
		if l.Pointer || l.Removed && made.Batch == "" || l.By == "" || !keep(made) {
			continue
		}
		a, err1 := s.cfg.Catalog.Survivor(ctx, l.Patients[0])
		b, err2 := s.cfg.Catalog.Survivor(ctx, l.Patients[1])
		if err := cmp.Or(err1, err2, s.require(ctx, p, a, b)); err == nil {
			list = append(list, made)
		} else if !errors.Is(err, access.ErrBeyondLimit) {
			return nil, err
		}
	}
	slices.SortFunc(list, func(a, b MadeLink) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Stamp, b.Stamp)) })
	return list, nil
}

// Withdraw removes one link. Unlike Unlink, it leaves other links that connect the two patients. It
// returns status.ErrConflict if the link was decided again. Permissions and errors are those of Link.
func (s *Service) Withdraw(ctx context.Context, p catalog.Principal, made MadeLink, why string) error {
	change := Change{Patient: made.Patients[0], Other: made.Patients[1], Why: why}
	_, err := s.change(ctx, p, "unlink patients", change, func(ctx context.Context, by catalog.Principal, _ Change) (Outcome, error) {
		l, err := s.read(ctx, made.Patients)
		if err != nil || l.Removed && BatchOf(l.Why) == "" {
			return Unchanged, err
		}
		if l.stamp() != made.Stamp {
			return "", fmt.Errorf("%w: the link was confirmed meanwhile; if it is wrong, use osteon patient unlink", status.ErrConflict)
		}
		if made.Batch != "" { // nothing was decided before, so the question opens again
			return Changed, s.put(ctx, by, linkTable.Remove(l.key, l.number))
		}
		l.Removed, l.At, l.By, l.Why = true, s.cfg.Now().UTC(), by.Name, why
		return Changed, s.put(ctx, by, linkTable.Put(l))
	})
	return err
}
