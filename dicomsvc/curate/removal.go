package curate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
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
// that rejects nothing, ErrUnavailable while the ring cannot decide. The error wraps a verdict.Verdict if the instances
// here are rejected, but nodes that do not answer may hold more.
func (s *Service) Reject(ctx context.Context, p catalog.Principal, what Removal, code string) error {
	reason := catalog.ReasonOf(code)
	if reason == 0 {
		return fmt.Errorf("%w: %.16q is not a rejection code: use 113001, 113037, 113038 or 113039", status.ErrMalformed, code)
	}
	if err := s.mayDecide(ctx, p, access.Reject, what.Study, what.Instances...); err != nil {
		return err
	}
	if reason != catalog.RejectedForQuality {
		if err := s.checkPages(ctx, what); err != nil {
			return err
		}
	}
	if err := s.fetchRejected(ctx, p, what); err != nil {
		return err
	}
	var v verdict.Verdict
	if len(what.Instances) == 0 && cluster.IsClient(p) && s.cfg.Judge != nil {
		var err error
		if v, err = s.cfg.Judge(ctx, what.Study); err != nil {
			return err
		}
	}
	commands, err := s.noteDecision(ctx, p, what, reason)
	if err != nil {
		return err
	}
	if len(commands) == 0 {
		commands = []catalog.Command{catalog.Reject{Removal: what, Reason: reason}}
	}
	marked := what.Series == "" && len(what.Instances) == 0 && reason == catalog.RejectedAsExpired
	if marked {
		by := hiddenByPerson
		if p.Kind == catalog.PrincipalSystem {
			by = hiddenByRule
		}
		commands = append(commands, markHidden(what.Study, by))
	}
	err = s.decideRemoval(ctx, p, access.Reject, what.Study, commands...)
	if marked && (errors.Is(err, status.ErrConflict) || errors.Is(err, status.ErrNotFound)) { // refused: it was not hidden
		_, _, undo := s.catalog.Do(ctx, s.cfg.Ring.AsSystem(), markHidden(what.Study, ""))
		err = errors.Join(err, undo)
	}
	if err == nil && v.InDoubt {
		return fmt.Errorf("only the images that are here were rejected; repeat the rejection when all nodes answer: %w", verdict.Verdict{InDoubt: true})
	}
	return err
}

// Restore ends every rejection of the instances and notifies the AEs that were told of it. A study
// whose retention is over also gets a hold, so that it is not hidden again. Errors are those of
// Reject, and ErrConflict if nothing is rejected.
func (s *Service) Restore(ctx context.Context, p catalog.Principal, what Removal) error {
	if err := s.mayDecide(ctx, p, access.Restore, what.Study, what.Instances...); err != nil {
		return err
	}
	if err := refuseIdleRestore(ctx, s.catalog, what); err != nil {
		return err
	}
	keep, err := s.keepRestored(ctx, p, what.Study)
	if err != nil {
		return err
	}
	var notes []catalog.Note
	if len(s.cfg.Guard.Directory().Notified(catalog.NoticeRejection)) > 0 {
		if notes, err = s.catalog.RejectionNotes(ctx, what.Study); err != nil {
			return err
		}
	}
	if err := s.decideRemoval(ctx, p, access.Restore, what.Study, append([]catalog.Command{catalog.Restore{Removal: what}}, keep...)...); err != nil {
		return err
	}
	if err := (Deletions{s}).cancel(ctx, what); err != nil || len(notes) == 0 { // a deletion that stays refuses what is shown
		return err
	}
	if err := s.noteRestored(ctx, p, what.Study, notes); err != nil {
		return fmt.Errorf("restored here; other archives were not notified: %w", err)
	}
	return nil
}

// Delete is for the ring itself; a caller's deletion begins with Deletions.Begin.
// It permanently removes instances at every node, including copies that turn up later. Objects
// that are sent again under the same UIDs are kept aside for quality control. Unless shown is set,
// all instances must have been rejected first. Errors: ErrDenied, ErrNotFound, ErrConflict if the
// study is held or an instance was not rejected, ErrUnavailable without a quorum.
func (s *Service) Delete(ctx context.Context, p catalog.Principal, what Removal, why string, shown bool) error {
	if err := s.mayDecide(ctx, p, access.Delete, what.Study); err != nil {
		return err
	}
	if err := s.checkPages(ctx, what); err != nil {
		return err
	}
	if err := s.decideRemoval(ctx, p, access.Delete, what.Study, catalog.Delete{Removal: what, Why: why, Shown: shown}); err != nil {
		return err
	}
	if by, err := s.hiddenBy(what.Study); err != nil || by == "" || what.Series != "" || len(what.Instances) > 0 {
		return nil
	}
	if _, _, err := s.catalog.Do(ctx, s.cfg.Ring.AsSystem(), markHidden(what.Study, "")); err != nil { // it only takes space
		s.cfg.Log.Warn("a deleted study is still noted as hidden", "err", err)
	}
	return nil
}

// Readmit accepts instances that were sent again after their deletion, as if they had never been
// deleted. Errors are those of Reject.
func (s *Service) Readmit(ctx context.Context, p catalog.Principal, what Removal) error {
	if err := s.decideRemoval(ctx, p, access.Readmit, what.Study, catalog.Readmit{Removal: what}); err != nil {
		return err
	}
	return Deletions{s}.cancel(ctx, what)
}

// Hold keeps a study from being deleted until Release is called with the ID that it returns. Errors: ErrDenied, ErrNotFound
// when there is no such study, ErrUnavailable while the ring cannot decide.
func (s *Service) Hold(ctx context.Context, p catalog.Principal, study, reason string) (id string, err error) {
	if err := s.mayDecide(ctx, p, access.Hold, study); err != nil {
		return "", err
	}
	if err := s.fetchSome(ctx, p, study); err != nil {
		return "", err
	}
	if _, err := s.cfg.Backlog.Study(ctx, backlog.OutlineOf(study)); err != nil {
		return "", err
	}
	var raw [16]byte
	if _, err := io.ReadFull(s.cfg.Rand, raw[:]); err != nil {
		return "", fmt.Errorf("draw an ID: %w", err)
	}
	body, err := json.Marshal(Hold{Reason: reason, By: p.Name})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", raw), s.decideRemoval(ctx, p, access.Hold, study, catalog.Hold{Target: study, ID: raw, Body: body})
}

// Release ends one hold on a study, or all of them where id is empty. Errors: ErrDenied, ErrNotFound when there is none,
// ErrUnavailable while the ring cannot decide.
func (s *Service) Release(ctx context.Context, p catalog.Principal, study, id string) error {
	if err := s.mayDecide(ctx, p, access.Hold, study); err != nil {
		return err
	}
	holds, err := s.catalog.HoldsOf(ctx, study)
	if err != nil {
		return err
	}
	found := false
	for _, h := range holds {
		if id != "" && id != fmt.Sprintf("%x", h.ID) {
			continue
		}
		found = true
		if err := s.decideRemoval(ctx, p, access.Hold, study, catalog.Hold{Target: study, ID: h.ID}); err != nil {
			return err
		}
	}
	if !found {
		return fmt.Errorf("%w: the study has no such hold; see osteon study show", status.ErrNotFound)
	}
	return nil
}

// Holds returns the holds on a study.
func (s *Service) Holds(ctx context.Context, study string) ([]Hold, error) {
	records, err := s.catalog.HoldsOf(ctx, study)
	if err != nil {
		return nil, err
	}
	holds := make([]Hold, 0, len(records))
	for _, r := range records {
		h := Hold{Reason: "unreadable"} // it holds all the same
		if err := json.Unmarshal(r.Body, &h); err != nil {
			s.cfg.Log.Error("hold unreadable", "err", err)
		}
		h.ID, h.At = fmt.Sprintf("%x", r.ID), r.At
		holds = append(holds, h)
	}
	return holds, nil
}

// mayDecide authorizes p and brings the local catalog up to date for a decision about a study.
func (s *Service) mayDecide(ctx context.Context, p catalog.Principal, act access.Action, study string, instances ...string) error {
	if err := s.cfg.Guard.Authorize(ctx, p, act); err != nil {
		return err
	}
	if err := s.cfg.Ring.PrepareDecision(ctx, p, study); err != nil {
		return err
	}
	err := s.requireInstances(ctx, s.cfg.Finder.Reach(p, act), study, instances)
	if err != nil {
		s.cfg.Guard.Note(ctx, access.Record{Who: p, Action: act, Study: study}, err)
	}
	return err
}

// decideRemoval has the ring decide over a study, and returns once that is applied here. What this node took before is known to
// the ring then. The error is that of the first command that was refused.
func (s *Service) decideRemoval(ctx context.Context, p catalog.Principal, act access.Action, study string, commands ...catalog.Command) (err error) {
	c, err := s.cfg.Guard.Begin(p, act)
	c.Study = study
	s.noteRemoval(ctx, &c, commands)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.DecideTimeout)
	defer cancel()
	if err := s.cfg.Backlog.AwaitStudy(ctx, study); err != nil {
		return status.Undecided(err)
	}
	if err := checkUploads(ctx, s.cfg.Ring, commands); err != nil {
		return err
	}
	results, index, err := s.catalog.Do(ctx, c.Who, commands...)
	if errors.Is(err, catalog.ErrInvalid) {
		return fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	if err == nil {
		err = s.catalog.WaitApplied(ctx, index)
	}
	if err != nil {
		return status.Undecided(err)
	}
	for i, r := range results {
		explain := removalError
		switch commands[i].(type) {
		case catalog.PutRequest, catalog.AnswerRequest:
			explain = requestError
		}
		if err := explain(r.Err()); err != nil {
			return err
		}
	}
	describer{service: s}.updateNow(ctx, study)
	return nil
}

// checkUploads refuses a new request to erase what a waiting upload names.
func checkUploads(ctx context.Context, ring *cluster.View, commands []catalog.Command) error {
	const namedMax = 5
	for _, command := range commands {
		put, ok := command.(catalog.PutRequest)
		if !ok || put.Kind != catalog.EraseStudies {
			continue
		}
		ring.TryCatchUp(ctx, cluster.CatchUpTimeout)
		if _, err := ring.Records().Reader().Request(ctx, put.ID); err == nil {
			continue // a repetition
		}
		keys, err := ring.Records().Obstacles(ctx, put.Request)
		if err != nil {
			return err
		}
		if more := len(keys) - namedMax; more > 0 {
			keys = append(keys[:namedMax], fmt.Sprintf("and %d more", more))
		}
		if len(keys) > 0 {
			return fmt.Errorf("%w: a waiting upload names this patient or study, and may hold other files too (%s); "+
				"ask a curator to accept or discard it on the console's Import page, then repeat the request",
				status.ErrConflict, strings.Join(keys, ", "))
		}
	}
	return nil
}

// Request records a request that two approvers have to approve; see catalog.PutRequest. Errors: ErrDenied, ErrNotFound, ErrMalformed, ErrConflict
// when it stands against another decision, ErrUnavailable while the ring cannot decide.
func (s *Service) Request(ctx context.Context, p catalog.Principal, r catalog.Request) error {
	study := "" // the audit record has room for one
	if len(r.Studies) == 1 {
		study = r.Studies[0]
	}
	return s.decideRemoval(ctx, p, access.Erase, study, catalog.PutRequest{Request: r})
}

// AnswerRequest approves or withdraws a request; see catalog.AnswerRequest. Errors: as of Request.
func (s *Service) AnswerRequest(ctx context.Context, p catalog.Principal, answer catalog.AnswerRequest) error {
	err := s.decideRemoval(ctx, p, access.Erase, "", answer)
	if errors.Is(err, status.ErrNotFound) {
		return fmt.Errorf("%w: no open request has this ID; see osteon erase list", status.ErrNotFound)
	}
	return err
}

// Freeze stops every deletion and erasure at once, until two approvers end that. Errors: ErrDenied, ErrUnavailable while the ring cannot decide.
func (s *Service) Freeze(ctx context.Context, p catalog.Principal, why string) error {
	return s.decideRemoval(ctx, p, access.Erase, "", catalog.Freeze{Why: why})
}

// requestError is removalError for a request or an answer to it, which need not concern a study.
func requestError(err error) error {
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return fmt.Errorf("%w: %w", status.ErrNotFound, err)
	case errors.Is(err, catalog.ErrUnsigned):
		return fmt.Errorf("%w: %w; see osteon approver list", status.ErrConflict, err)
	}
	return removalError(err)
}

// removalError names the kind of a refusal by the catalog.
func removalError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, catalog.ErrNotFound):
		return fmt.Errorf("%w: there is no such study, or nothing in it that this change applies to", status.ErrNotFound)
	case errors.Is(err, catalog.ErrHeld):
		return fmt.Errorf("%w: %w: the study is on hold, or shares a moved image with one that is; "+
			"release it first (osteon study release)", status.ErrConflict, catalog.ErrHeld)
	case errors.Is(err, catalog.ErrShown):
		return fmt.Errorf("%w: %w: the study is not rejected; reject it first (osteon study reject, or "+
			"POST .../reject/113039^DCM), or add --force", status.ErrConflict, catalog.ErrShown)
	case errors.Is(err, catalog.ErrFrozen):
		return fmt.Errorf("%w: %w; two approvers must end the freeze first (osteon erase unfreeze)", status.ErrConflict, err)
	case errors.Is(err, catalog.ErrLimited):
		return fmt.Errorf("%w: %w; continue tomorrow, or have two approvers raise the limit (osteon erase limits)", status.ErrConflict, err)
	case errors.Is(err, catalog.ErrUnsigned):
		return fmt.Errorf("%w: %w; file a request (osteon study erase --reason WHY to delete, osteon study release --reason WHY to end a hold), and have it approved with osteon erase approve", status.ErrConflict, err)
	case errors.Is(err, catalog.ErrRaced):
		return fmt.Errorf("%w: %w", status.ErrConflict, err)
	case errors.Is(err, catalog.ErrInvalid):
		return fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	return status.Undecided(err)
}
