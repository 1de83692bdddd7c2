package dicomsvc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"osteon/raft/catalog"
)

// Removal names instances of one study: those of Instances, else all of one series, else all.
type Removal = catalog.Removal

// Hold keeps a study from being deleted. It is part of the catalog, in JSON.
type Hold struct {
	ID     string    `json:"id"`
	Reason string    `json:"reason"`
	By     string    `json:"by"`
	At     time.Time `json:"at"` // ring time
}

// Reject hides instances, and counts them no more, as the rule for the code says (catalog.RejectionRules): code is the
// Code Value of a rejection note's title, "113001" for instance. Errors: ErrDenied, ErrNotFound, ErrMalformed for a code
// that rejects nothing, ErrUnavailable while the ring cannot decide.
func (a *Archive) Reject(ctx context.Context, p Principal, what Removal, code string) error {
	reason := catalog.ReasonOf(code)
	if reason == 0 {
		return fmt.Errorf("%w: %.16q is not the code of a rejection: use 113001, 113037, 113038 or 113039", ErrMalformed, code)
	}
	if err := a.mayDecide(ctx, p, ActionReject, what.Study); err != nil {
		return err
	}
	commands, err := a.noteDecision(ctx, p, what, reason)
	if err != nil {
		return err
	}
	if len(commands) == 0 {
		commands = []catalog.Command{catalog.Reject{Removal: what, Reason: reason}}
	}
	marked := what.Series == "" && len(what.Instances) == 0 && reason == catalog.RejectedAsExpired
	if marked {
		by := hiddenByPerson
		if p.Kind == PrincipalSystem {
			by = hiddenByRule
		}
		commands = append(commands, markHidden(what.Study, by))
	}
	err = a.decideRemoval(ctx, p, ActionReject, what.Study, commands...)
	if marked && (errors.Is(err, ErrConflict) || errors.Is(err, ErrNotFound)) { // refused: it was not hidden
		_, _, undo := a.catalog.Do(ctx, a.itself(), markHidden(what.Study, ""))
		err = errors.Join(err, undo)
	}
	return err
}

// Restore ends every rejection of instances, and tells the AEs that heard of it. A study whose retention is over gets a hold with that, or it would be
// hidden again. Errors: as of Reject.
func (a *Archive) Restore(ctx context.Context, p Principal, what Removal) error {
	if err := a.mayDecide(ctx, p, ActionRestore, what.Study); err != nil {
		return err
	}
	keep, err := a.keepRestored(ctx, p, what.Study)
	if err != nil {
		return err
	}
	var notes []catalog.Note
	if len(a.Notified(NoticeRejection)) > 0 {
		if notes, err = a.catalog.RejectionNotes(ctx, what.Study); err != nil {
			return err
		}
	}
	if err := a.decideRemoval(ctx, p, ActionRestore, what.Study, append([]catalog.Command{catalog.Restore{Removal: what}}, keep...)...); err != nil || len(notes) == 0 {
		return err
	}
	if err := a.noteRestored(ctx, p, what.Study, notes); err != nil {
		return fmt.Errorf("restored here; other archives were not told: %w", err)
	}
	return nil
}

// Delete removes instances for good, at every node and wherever copies turn up later. What is sent again under the same
// UIDs is kept aside for quality control. Unless shown is set, all of it must have been rejected before. Errors: ErrDenied,
// ErrNotFound, ErrConflict while the study is held or something was not rejected, ErrUnavailable while the ring cannot decide.
func (a *Archive) Delete(ctx context.Context, p Principal, what Removal, why string, shown bool) error {
	if err := a.mayDecide(ctx, p, ActionDelete, what.Study); err != nil {
		return err
	}
	if err := a.decideRemoval(ctx, p, ActionDelete, what.Study, catalog.Delete{Removal: what, Why: why, Shown: shown}); err != nil {
		return err
	}
	if by, err := a.hiddenBy(what.Study); err != nil || by == "" || what.Series != "" || len(what.Instances) > 0 {
		return nil
	}
	if _, _, err := a.catalog.Do(ctx, a.itself(), markHidden(what.Study, "")); err != nil { // it only takes space
		a.cfg.Log.Warn("a deleted study is still noted as hidden", "err", err)
	}
	return nil
}

// Readmit takes in what was sent again after it had been deleted, as if it never had been. Errors: as of Reject.
func (a *Archive) Readmit(ctx context.Context, p Principal, what Removal) error {
	return a.decideRemoval(ctx, p, ActionReadmit, what.Study, catalog.Readmit{Removal: what})
}

// Hold keeps a study from being deleted until Release is called with the ID that it returns. Errors: ErrDenied, ErrNotFound
// when there is no such study, ErrUnavailable while the ring cannot decide.
func (a *Archive) Hold(ctx context.Context, p Principal, study, reason string) (id string, err error) {
	if err := a.mayDecide(ctx, p, ActionHold, study); err != nil {
		return "", err
	}
	if _, err := a.backlog.Study(ctx, outlineOf(study)); err != nil {
		return "", err
	}
	var raw [16]byte
	if _, err := io.ReadFull(a.cfg.Rand, raw[:]); err != nil {
		return "", fmt.Errorf("draw an ID: %w", err)
	}
	body, err := json.Marshal(Hold{Reason: reason, By: p.Name})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", raw), a.decideRemoval(ctx, p, ActionHold, study, catalog.Hold{Target: study, ID: raw, Body: body})
}

// Release ends one hold on a study, or all of them where id is empty. Errors: ErrDenied, ErrNotFound when there is none,
// ErrUnavailable while the ring cannot decide.
func (a *Archive) Release(ctx context.Context, p Principal, study, id string) error {
	if err := a.mayDecide(ctx, p, ActionHold, study); err != nil {
		return err
	}
	holds, err := a.catalog.HoldsOf(ctx, study)
	if err != nil {
		return err
	}
	found := false
	for _, h := range holds {
		if id != "" && id != fmt.Sprintf("%x", h.ID) {
			continue
		}
		found = true
		if err := a.decideRemoval(ctx, p, ActionHold, study, catalog.Hold{Target: study, ID: h.ID}); err != nil {
			return err
		}
	}
	if !found {
		return fmt.Errorf("hold: %w", ErrNotFound)
	}
	return nil
}

// Holds returns the holds on a study.
func (a *Archive) Holds(ctx context.Context, study string) ([]Hold, error) {
	records, err := a.catalog.HoldsOf(ctx, study)
	if err != nil {
		return nil, err
	}
	holds := make([]Hold, 0, len(records))
	for _, r := range records {
		h := Hold{Reason: "unreadable"} // it holds all the same
		if err := json.Unmarshal(r.Body, &h); err != nil {
			a.cfg.Log.Error("hold unreadable", "err", err)
		}
		h.ID, h.At = fmt.Sprintf("%x", r.ID), r.At
		holds = append(holds, h)
	}
	return holds, nil
}

// mayDecide authorizes p, who is about to decide over a study by what this node knows then: see informed.
func (a *Archive) mayDecide(ctx context.Context, p Principal, act Action, study string) error {
	if err := a.Authorize(ctx, p, act); err != nil {
		return err
	}
	return a.informed(ctx, p, study)
}

// decideRemoval has the ring decide over a study, and returns once that is applied here. What this node took before is known to
// the ring then. The error is that of the first command that was refused.
func (a *Archive) decideRemoval(ctx context.Context, p Principal, act Action, study string, commands ...catalog.Command) (err error) {
	c := access{act: act, study: study, began: a.cfg.Now()}
	defer func() { a.record(ctx, &c, err) }()
	if c.who, err = a.permit(p, act); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, decideTimeout)
	defer cancel()
	if err := a.backlog.AwaitStudy(ctx, study); err != nil {
		return undecided(err)
	}
	results, index, err := a.catalog.Do(ctx, c.who, commands...)
	if errors.Is(err, catalog.ErrInvalid) {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if err == nil {
		err = a.catalog.WaitApplied(ctx, index)
	}
	if err != nil {
		return undecided(err)
	}
	for _, r := range results {
		if err := removalError(r.Err()); err != nil {
			return err
		}
	}
	return nil
}

// Request records a request that two approvers have to approve; see catalog.PutRequest. Errors: ErrDenied, ErrNotFound, ErrMalformed, ErrConflict
// when it stands against another decision, ErrUnavailable while the ring cannot decide.
func (a *Archive) Request(ctx context.Context, p Principal, r catalog.Request) error {
	return a.decideRemoval(ctx, p, ActionErase, only(r.Studies), catalog.PutRequest{Request: r})
}

// AnswerRequest approves or withdraws a request; see catalog.AnswerRequest. Errors: as of Request.
func (a *Archive) AnswerRequest(ctx context.Context, p Principal, answer catalog.AnswerRequest) error {
	err := a.decideRemoval(ctx, p, ActionErase, "", answer)
	if errors.Is(err, ErrNotFound) {
		return fmt.Errorf("request: %w among those that are open", ErrNotFound)
	}
	return err
}

// Freeze stops every deletion and erasure at once, until two approvers end that. Errors: ErrDenied, ErrUnavailable while the ring cannot decide.
func (a *Archive) Freeze(ctx context.Context, p Principal, why string) error {
	return a.decideRemoval(ctx, p, ActionErase, "", catalog.Freeze{Why: why})
}

// removalError names the kind of a refusal by the catalog.
func removalError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, catalog.ErrNotFound):
		return fmt.Errorf("study: %w", ErrNotFound)
	case errors.Is(err, catalog.ErrHeld):
		return fmt.Errorf("%w: a hold keeps the study; release it first (osteon study release)", ErrConflict)
	case errors.Is(err, catalog.ErrShown):
		return fmt.Errorf("%w: only what was rejected is deleted; reject it first (osteon study reject, or POST .../reject/113039^DCM)", ErrConflict)
	case errors.Is(err, catalog.ErrFrozen):
		return fmt.Errorf("%w: %w: nothing is deleted until two approvers end it (osteon erase unfreeze)", ErrConflict, err)
	case errors.Is(err, catalog.ErrLimited):
		return fmt.Errorf("%w: %w: go on tomorrow, or let two approvers raise the limit (osteon erase limits)", ErrConflict, err)
	case errors.Is(err, catalog.ErrUnsigned):
		return fmt.Errorf("%w: %w (osteon study erase, osteon study release --reason WHY; osteon erase approve)", ErrConflict, err)
	case errors.Is(err, catalog.ErrRaced):
		return fmt.Errorf("%w: %w", ErrConflict, err)
	case errors.Is(err, catalog.ErrInvalid):
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return undecided(err)
}
