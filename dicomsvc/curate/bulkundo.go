package curate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An UndoResult is the outcome of UndoSelected.
type UndoResult struct {
	Undone int `json:"undone"`
	// Failed lists each correction that stays in force.
	Failed []UndoFailure `json:"failed"`
	// Unlinked counts the removed links. LinksKept counts those that were confirmed during the undo,
	// or have left the caller's limits.
	Unlinked  int `json:"unlinked"`
	LinksKept int `json:"links_kept,omitempty"`
}

// An UndoFailure says why a correction could not be undone.
type UndoFailure struct {
	Number uint64 `json:"number"`
	Why    string `json:"why"`
}

var errSelectsAll = badRequest{errors.New("select the corrections by batch, rule, sender, user, table or time")}

// An UndoList holds the selected corrections and patient links that are in force, newest first.
type UndoList struct {
	Corrections []*catalog.CorrectionRecord
	Links       []identity.MadeLink
}

// PreviewUndo returns what a selection would undo, and the code with which UndoSelected undoes it.
// The selection must not be empty. Errors are those of History.
func (s *Service) PreviewUndo(ctx context.Context, p catalog.Principal, f Selection) (list UndoList, code string, err error) {
	if f == (Selection{}) {
		return list, "", errSelectsAll
	}
	if list.Corrections, err = s.inForce(ctx, p, f); err == nil {
		list.Links, err = s.linksInForce(ctx, p, f)
	}
	return list, list.code(), err
}

func (s *Service) inForce(ctx context.Context, p catalog.Principal, f Selection) ([]*catalog.CorrectionRecord, error) {
	list, err := s.History(ctx, p, f)
	slices.Reverse(list)
	return slices.DeleteFunc(list, (*catalog.CorrectionRecord).Undone), err
}

func (s *Service) linksInForce(ctx context.Context, p catalog.Principal, f Selection) ([]identity.MadeLink, error) {
	if s.cfg.Identities == nil || f.Table != "" || f.Rule != "" {
		return nil, nil
	}
	return s.cfg.Identities.LinksMade(ctx, p, f.matchesLink)
}

// code identifies a list by its lowest number, its highest number and a hash. Links have no numbers,
// so the time of the oldest and the span to the newest follow, in nanoseconds.
func (l UndoList) code() string {
	if len(l.Corrections)+len(l.Links) == 0 {
		return ""
	}
	var low, high uint64
	sum := sha256.New()
	for _, r := range l.Corrections {
		sum.Write(r.ID[:])
		low, high = r.Number, max(high, r.Number)
	}
	for _, link := range l.Links {
		fmt.Fprintln(sum, link.Stamp)
	}
	code := fmt.Sprintf("%d-%d-%x", low, high, sum.Sum(nil)[:6])
	if len(l.Links) > 0 {
		oldest := l.Links[len(l.Links)-1].At
		code += fmt.Sprintf("-%x-%x", oldest.UnixNano(), l.Links[0].At.Sub(oldest).Nanoseconds())
	}
	return code
}

// previewed returns the list for which PreviewUndo gave a code. The code's bounds replace the
// period, because a period such as "the last hour" has moved since the preview.
func (s *Service) previewed(ctx context.Context, p catalog.Principal, f Selection, code string) (list UndoList, err error) {
	var low, high, hash uint64
	var oldest, span int64
	parts, _ := fmt.Sscanf(code, "%d-%d-%x-%x-%x", &low, &high, &hash, &oldest, &span)
	if parts != 3 && parts != 5 {
		return list, badRequest{errors.New("the confirmation code is not valid; take it from a dry run")}
	}
	f.Since, f.Until = time.Time{}, time.Time{}
	all, err := s.inForce(ctx, p, f)
	list.Corrections = slices.DeleteFunc(all, func(r *catalog.CorrectionRecord) bool { return r.Number < low || r.Number > high })
	if err == nil && parts == 5 {
		f.Since, f.Until = time.Unix(0, oldest), time.Unix(0, oldest+span+1)
		list.Links, err = s.linksInForce(ctx, p, f)
	}
	if err == nil && list.code() != code {
		err = fmt.Errorf("%w: the selected corrections or links differ from those of the dry run, so nothing was undone; repeat the dry run", status.ErrConflict)
	}
	return list, err
}

// UndoSelected undoes exactly what PreviewUndo returned with code, the links first. A
// correction that cannot be undone does not stop the others. It returns ErrConflict and changes
// nothing if the list has changed. After an error of the ring, a new preview lists the rest.
func (s *Service) UndoSelected(ctx context.Context, p catalog.Principal, f Selection, code, why string) (UndoResult, error) {
	result := UndoResult{Failed: []UndoFailure{}}
	if parse.Trim(why) == "" || len(why) > undoReasonBytesMax {
		return result, badRequest{fmt.Errorf("say why the corrections are undone, in at most %d bytes", undoReasonBytesMax)}
	}
	list, err := s.previewed(ctx, p, f, parse.Trim(code))
	if err != nil {
		return result, err
	}
	for _, link := range list.Links {
		switch err := s.cfg.Identities.Withdraw(ctx, p, link, why); {
		case err == nil:
			result.Unlinked++
		case refusesOne(err):
			result.LinksKept++
		default:
			return result, fmt.Errorf("stopped after removing %d of %d links (a new dry run lists the rest): %w", result.Unlinked, len(list.Links), err)
		}
	}
	// The hook comes last, because it may itself undo a correction of a later batch.
	tried := 0
	defer func() { s.undone.call(ctx, list.Corrections[:tried]...) }()
	for rest := list.Corrections; len(rest) > 0; {
		n, err := s.undoBatchSize(ctx, rest)
		if err == nil {
			tried += n
			err = s.undoBatch(ctx, p, rest[:n], why, &result)
		}
		if err != nil {
			return result, fmt.Errorf("stopped after undoing %d of %d corrections (a new dry run lists the rest): %w", result.Undone, len(list.Corrections), err)
		}
		rest = rest[n:]
	}
	return result, nil
}

// refusesOne reports whether an error concerns only one item of an undo.
func refusesOne(err error) bool {
	return errors.Is(err, access.ErrBeyondLimit) || errors.Is(err, status.ErrConflict)
}

// undoBatchSize returns how many corrections go into the next log entry, at least one. Undoing a
// patient's correction rewrites all studies of that patient, and other entries wait meanwhile.
func (s *Service) undoBatchSize(ctx context.Context, list []*catalog.CorrectionRecord) (n int, err error) {
	for rewritten := 0; n < len(list) && n+rewritten < undoAtOnce; n++ {
		if list[n].Patient.ID == "" {
			continue
		}
		patient, err := s.catalog.Survivor(ctx, list[n].Patient)
		if err != nil {
			return 0, err
		}
		studies, err := s.catalog.PatientStudies(ctx, patient)
		if err != nil {
			return 0, err
		}
		rewritten += len(studies)
	}
	return n, nil
}

// undoBatch asks the guard again, so a principal who loses the right stops at the next batch.
func (s *Service) undoBatch(ctx context.Context, p catalog.Principal, batch []*catalog.CorrectionRecord, why string, result *UndoResult) (err error) {
	c, err := s.cfg.Guard.Begin(p, access.Curate)
	c.Outcome = "undo"
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return err
	}
	var commands, notes []catalog.Command
	var numbers []uint64
	undone := map[[16]byte]bool{}
	for _, r := range batch {
		s.noteCorrection(ctx, &c, &r.Correction)
		switch err := cmp.Or(s.checkUndo(ctx, c.Who, &r.Correction), refuseIdleUndo(ctx, s, []*catalog.CorrectionRecord{r}, undone)); {
		case err == nil:
			undone[r.ID] = true
			commands, numbers = append(commands, catalog.UndoCorrection{ID: r.ID, Why: why}), append(numbers, r.Number)
			notes = append(notes, undoNotes(s.catalog, r)...)
		case refusesOne(err):
			c.Outcome = "undo, refused in part"
			result.Failed = append(result.Failed, UndoFailure{r.Number, status.Message(err)})
		default:
			return err
		}
	}
	if len(commands) == 0 {
		c.Outcome = "undo, refused"
		return nil
	}
	outcomes, index, err := s.catalog.Do(ctx, c.Who, append(commands, notes...)...)
	if err != nil {
		return err
	}
	for i, outcome := range outcomes[:len(commands)] {
		if refusal := outcome.Err(); refusal != nil {
			c.Outcome = "undo, refused in part"
			result.Failed = append(result.Failed, UndoFailure{numbers[i], status.Message(refusal)})
		} else {
			result.Undone++
		}
	}
	return s.catalog.WaitApplied(ctx, index)
}
