package desk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const (
	// whyBytesMax leaves room for the name of the batch in the longest reason that the catalog stores.
	whyBytesMax = 1000
	// decidedAtOnce is how many decisions about different patients wait for the ring together.
	decidedAtOnce = 8
)

// A Bulk gives one answer to many questions.
type Bulk struct {
	// Questions has up to 500 IDs.
	Questions []string `json:"questions"`
	// Answer is keep, serve, both or link.
	Answer string `json:"answer"`
	Why    string `json:"why"`
	// Batch is empty, or that of an earlier Outcome which this call continues.
	Batch string `json:"batch,omitempty"`
}

// An Outcome says what a bulk decision did, or would do.
type Outcome struct {
	// Batch selects the decisions in the history and in an undo.
	Batch string `json:"batch,omitempty"`
	// Answered counts the questions, and Studies the studies that get a patient.
	Answered int `json:"answered"`
	Studies  int `json:"studies"`
	// Conflicts counts those answered in which something speaks against the one person whom the answer makes.
	Conflicts int `json:"conflicts"`
	// Grants counts the shared links, queued sends and erasure requests of the studies.
	Grants int `json:"grants"`
	// Left lists what stays as it is.
	Left []Left `json:"left"`
	// Next is set if Assign has more studies to look at.
	Next string `json:"next,omitempty"`
}

// Left names a question or a study that a bulk decision has passed by, and the reason.
type Left struct {
	ID  string `json:"id"`
	Why string `json:"why"`
}

// A run is one call of Answer or Assign.
type run struct {
	*Desk
	who   catalog.Principal
	why   string
	isDry bool

	mu      sync.Mutex
	outcome Outcome
}

var batchName = regexp.MustCompile(`^[0-9a-f]{8}$`)

func (d *Desk) newRun(ctx context.Context, p catalog.Principal, why, batch string, isDry bool) (*run, error) {
	if err := d.cfg.Guard.Authorize(ctx, p, access.Curate); err != nil {
		return nil, err
	}
	if batch == "" {
		var name [4]byte
		if _, err := io.ReadFull(d.cfg.Rand, name[:]); err != nil {
			return nil, err
		}
		batch = fmt.Sprintf("%x", name)
	}
	if why = parse.Trim(why); why == "" && !isDry || len(why) > whyBytesMax {
		return nil, badRequest(fmt.Sprintf("say why the change is made, in at most %d bytes", whyBytesMax))
	} else if !batchName.MatchString(batch) {
		return nil, badRequest("the batch is not valid; leave it out, or take it from the call before")
	}
	r := &run{Desk: d, who: p, why: identity.InBatch(why, batch), isDry: isDry, outcome: Outcome{Left: []Left{}}}
	if !isDry {
		r.outcome.Batch = batch
	}
	return r, nil
}

// note counts a decision. An error that concerns only this one is noted, and any other is returned.
func (r *run) note(id string, part Outcome, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &r.outcome
	o.Studies, o.Grants = o.Studies+part.Studies, o.Grants+part.Grants
	switch {
	case err == nil:
		o.Answered, o.Conflicts = o.Answered+1, o.Conflicts+min(part.Conflicts, 1)
	case status.IsNotFound(err), errors.Is(err, status.ErrMalformed), errors.Is(err, status.ErrConflict), errors.Is(err, access.ErrBeyondLimit):
		o.Left, err = append(o.Left, Left{id, status.Message(err)}), nil
	}
	return err
}

func (r *run) end(err error) (Outcome, error) {
	slices.SortFunc(r.outcome.Left, func(a, b Left) int { return strings.Compare(a.ID, b.ID) })
	if err != nil && !r.isDry {
		err = fmt.Errorf("stopped after %d decisions of the batch %s: %w", r.outcome.Answered, r.outcome.Batch, err)
	}
	return r.outcome, err
}

// Answer answers some questions, or only says what that would do. A question that the answer does not fit
// is left open. Errors: ErrDenied, ErrMalformed, and those of the ring.
func (d *Desk) Answer(ctx context.Context, p catalog.Principal, b Bulk, isDry bool) (Outcome, error) {
	r, err := d.newRun(ctx, p, b.Why, b.Batch, isDry)
	if err != nil {
		return Outcome{}, err
	}
	answer := strings.ToLower(parse.Trim(b.Answer))
	if len(b.Questions) > PageMax || !slices.Contains([]string{"keep", "serve", "both", "link"}, answer) {
		return Outcome{}, badRequest(fmt.Sprintf("give up to %d questions, and the answer keep, serve, both or link", PageMax))
	}
	d.register.Update(ctx)
	var pairs errgroup.Group
	pairs.SetLimit(decidedAtOnce)
	seen := map[string]bool{}
	for i := 0; i < len(b.Questions) && err == nil; i++ {
		id := strings.ToLower(parse.Trim(b.Questions[i]))
		switch {
		case seen[id]:
		case strings.HasPrefix(id, string(identity.Duplicate)):
			pairs.Go(func() error { return r.note(id, Outcome{}, r.answerPair(ctx, id, answer)) })
		default:
			part, failed := r.answerStudies(ctx, id, curate.Answer(answer))
			err = r.note(id, part, failed)
		}
		seen[id] = true
	}
	return r.end(errors.Join(err, pairs.Wait()))
}

// answerPair writes only the link or the unlink, so that an undo opens the question again.
func (r *run) answerPair(ctx context.Context, id, answer string) error {
	d, err := r.register.Duplicate(ctx, id)
	isWithin := false
	if d.Kind != "" && err == nil {
		isWithin, err = r.register.Describe(ctx, r.who, &d)
	}
	decide := map[string]func(context.Context, catalog.Principal, identity.Change) (identity.Outcome, error){
		"link": r.cfg.Identities.Link, "keep": r.cfg.Identities.Unlink,
	}[answer]
	switch {
	case err != nil:
	case !isWithin:
		err = errNotOpen
	case decide == nil:
		err = badRequest("the answer does not fit; answer link or keep")
	case !r.isDry:
		_, err = decide(ctx, r.who, identity.Change{Patient: d.Patients[0], Other: d.Patients[1], Why: r.why})
	}
	return err
}

func (r *run) answerStudies(ctx context.Context, id string, answer curate.Answer) (part Outcome, _ error) {
	q, err := r.find(ctx, r.who, id)
	if err != nil {
		return part, err
	}
	if q.Item.Kind == 0 {
		return part, badRequest("an answer about a message cannot be undone; give it with osteon qc resolve")
	}
	if q.Item.Kind == catalog.QCIdentity && q.rivals > 1 { // they may be several people
		return part, badRequest("several descriptions of this ID are in question; answer each with osteon qc resolve")
	}
	if q.Item.Kind == catalog.QCIdentity && len(q.Descriptions) > 0 && q.Descriptions[0].Conflicts {
		part.Conflicts++
	}
	d, err := curate.DecisionFor(ctx, r.cfg.Curate, r.who, q.Item, answer, r.why)
	if err == nil {
		err = r.decide(ctx, d, &part)
	}
	return part, err
}

func (r *run) decide(ctx context.Context, d curate.Decision, part *Outcome) (err error) {
	var effect curate.CorrectionEffect
	if r.isDry {
		effect, err = r.cfg.Curate.PreviewCorrection(ctx, r.who, d)
	} else {
		_, effect, err = r.cfg.Curate.ApplyCorrection(ctx, r.who, d)
	}
	if err == nil && effect.Consequences != nil {
		part.Studies, part.Grants = part.Studies+effect.Studies, part.Grants+len(effect.Consequences.Grants)
	}
	return err
}
