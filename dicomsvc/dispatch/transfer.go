package dispatch

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// errGone ends the entry of a study that has nothing left to send.
var errGone = errors.New("the study was deleted, rejected or merged before it was sent")

// A transfer is one attempt to send a study.
type transfer struct {
	*Queue
	began   queue.Entry
	call    access.Call
	project *project.Project // nil without a profile
	isPart  bool             // more of the study is awaited
	reached bool             // the destination answered
	isKept  bool             // it answered that it keeps an earlier copy

	mu sync.Mutex

	all          []*retrieve.Instance // nil until the study is listed
	position     map[string]int       // in all, by SOP Instance UID
	list, marks  []byte               // a digest of all, and a bit for each instance that was sent
	sent         int
	failed, held int
	duplicates   int    // of those that were sent
	awaited      string // why the first image of the exam itself was held back
	problems     []queue.Problem
	firstFailure string
	changed      bool // since the last save
}

// progress copies the state of the transfer into its entry.
func (t *transfer) progress(e *queue.Entry, ended bool) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if changed, t.changed = t.changed, false; t.all == nil {
		return false
	}
	e.Held = e.Route != "" && e.WasDelivered() && t.queue.FollowsChanges() // a correction resets Sent
	e.Instances, e.Sent, e.Failed, e.HeldBack = len(t.all), t.sent, t.failed, t.held
	e.List, e.Marks, e.Problems = t.list, slices.Clone(t.marks), slices.Clone(t.problems)
	if t.cfg.Catalog.Reached(catalog.EditionRecords) {
		e.Duplicates = t.duplicates
	}
	if ended {
		e.Has = t.holdings()
	}
	for i, in := range t.all {
		if at := in.Located().Instance.ReceivedAt; ended && e.Route != "" && e.Declined.IsZero() && t.marked(i) && at.After(e.Newest) && t.queue.FollowsChanges() {
			e.Newest = at
		}
	}
	return changed
}

// run sends what the destination lacks.
func (t *transfer) run(ctx context.Context) (err error) {
	item := itemOf(t.began)
	if t.began.Rejected {
		if isDue, err := t.missesRejection(ctx, item); err != nil {
			return queue.Fail(queue.Refused, err)
		} else if isDue {
			return queue.ErrRejectedThere
		}
		return queue.Fail(queue.Skipped, errors.New("the rejection no longer concerns the destination"))
	}
	study, missing, err := t.plan(ctx)
	if err != nil || len(missing) == 0 && !t.isPart && !t.began.Corrected {
		return err
	}
	why, err := t.objection(ctx)
	if err != nil {
		return queue.Fail(queue.Refused, err)
	}
	if why != "" && len(missing) > 0 {
		return cmp.Or(t.checkCopy(ctx, why, nil), queue.Fail(queue.Skipped, errors.New(why)))
	} else if why != "" && t.isPart {
		return queue.Fail(queue.Skipped, errors.New(why))
	} else if len(missing) == 0 {
		return t.checkCopy(ctx, "", nil)
	}
	if t.began.OnlyCorrected && !t.began.WasDelivered() {
		wanted := len(missing)
		if missing, err = t.onlyHeld(ctx, missing); err != nil {
			return queue.Fail(queue.Refused, err)
		} else if len(missing) < wanted {
			why = "the ring does not know how much of the study it has"
		}
		if len(missing) == 0 {
			return cmp.Or(t.checkCopy(ctx, why, nil), queue.Fail(queue.Skipped, errors.New("the destination is not known to have the study")))
		}
	}
	if err := t.granted(ctx); err != nil {
		return err
	}
	if missing = t.withoutStrays(missing); len(missing) == 0 {
		return t.verdict()
	}
	if err := t.Check(ctx, item); status.IsNotFound(err) || errors.Is(err, status.ErrMalformed) {
		return queue.Fail(queue.Final, err)
	} else if err != nil {
		return queue.Fail(queue.Refused, err)
	}
	t.call, err = t.cfg.Guard.Begin(t.cfg.Ring.AsSystem(), access.Retrieve)
	t.call.Operation, t.call.Object, t.call.Study, t.call.Patient = "send", item.label(), item.Study, study.PatientKey
	defer func() { t.call.End(context.WithoutCancel(ctx), err) }()
	if err != nil {
		return err
	}
	if item.Kind != "" {
		err = t.announce(ctx, study, missing)
	} else {
		err = t.ship(ctx, missing)
	}
	if t.reached = err == nil || errors.Is(err, ErrRefused); err != nil {
		return err
	}
	if err := t.verdict(); err != nil {
		return err
	}
	return t.checkCopy(ctx, why, missing)
}

// onlyHeld returns the instances that the destination is known to have. Either it lists their series,
// or the route has delivered the study from which their series was moved.
func (t *transfer) onlyHeld(ctx context.Context, list []*retrieve.Instance) (held []*retrieve.Instance, _ error) {
	web, err := t.cfg.Web.Open(t.cfg.Catalog, t.began.To)
	if err != nil || t.cfg.Copies == nil {
		return nil, err
	}
	c := exchange.Copy{Entry: t.began}
	if web != nil {
		defer web.Close()
		c.Web = web
	}
	listed, isDelivered := t.cfg.Copies.SeriesOf(ctx, c), map[string]bool{t.began.Study: false}
	for _, in := range list {
		from := in.Located().Instance.StudyInstanceUID
		if _, known := isDelivered[from]; !known {
			e, err := t.queue.Like(ctx, queue.Entry{Study: from, Lane: t.began.Lane, Route: t.began.Route})
			if err != nil {
				return nil, err
			}
			isDelivered[from] = e.WasDelivered()
		}
		if listed[in.SeriesInstanceUID] || isDelivered[from] {
			held = append(held, in)
		}
	}
	return held, nil
}

// objection says why the entry's route no longer lets the study leave, or returns "". The routes of
// a restored ring are off, so the release of an entry stands in for turning its route on.
func (t *transfer) objection(ctx context.Context) (string, error) {
	e := &t.began
	if e.Route == "" || t.cfg.Objection == nil {
		return "", nil
	}
	why, err := t.cfg.Objection(ctx, itemOf(*e), e.Sent > 0 || e.Corrected)
	if why == queue.RouteIsOff && e.Restored && !e.Corrected && !queue.IsRest(e.Error) {
		return "", err
	}
	return why, err
}

// checkCopy returns a failure if the destination has not followed a correction. The instances that
// this attempt has sent then count as missing, so the next attempt sends them again.
func (t *transfer) checkCopy(ctx context.Context, withheld string, sent []*retrieve.Instance) error {
	if !t.began.Corrected || t.cfg.Copies == nil {
		return nil
	}
	c := exchange.Copy{Entry: t.began, Instances: t.all, HasSent: len(sent) > 0, IsKept: t.isKept, Withheld: withheld}
	web, err := t.cfg.Web.Open(t.cfg.Catalog, t.began.To)
	if web != nil {
		defer web.Close()
		c.Web = web
	}
	if err == nil {
		err = t.cfg.Copies.CheckCopy(ctx, c)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, in := range sent {
		if i := t.position[in.SOPInstanceUID]; err != nil && t.marked(i) {
			t.marks[i/8] &^= 1 << (i % 8)
			t.sent--
		}
	}
	return err
}

// plan lists the study, and returns the instances that earlier attempts have not sent.
func (t *transfer) plan(ctx context.Context) (study catalog.Study, missing []*retrieve.Instance, err error) {
	r := &t.began
	all, shown := []*retrieve.Instance{}, 0
	sum := sha256.New()
	sel := itemOf(*r).selection()
	sel.Confirmed = true
	for in, err := range t.cfg.Queries.Instances(access.Undisclosed(ctx), t.cfg.Ring.AsSystem(), sel) {
		if errors.Is(err, query.ErrUnconfirmedMove) {
			return study, nil, queue.Fail(queue.Postponed, err)
		} else if err != nil {
			return study, nil, queue.Fail(queue.Refused, err)
		}
		if shown++; r.Route == "" || t.routable(in) {
			all = append(all, in)
		}
	}
	if r.Route != "" && t.cfg.Select != nil {
		if all, err = t.cfg.Select(ctx, r.Route, all); err != nil {
			return study, nil, queue.Fail(queue.Refused, err)
		}
	}
	for _, in := range all {
		revision := in.Revision()
		sum.Write(revision[:])
	}
	if study, err = t.study(ctx, r.Study); err != nil {
		return study, nil, queue.Fail(queue.Refused, err)
	}
	if shown == 0 && r.Series != "" {
		return study, nil, queue.Fail(queue.Gone, errSeriesGone)
	} else if shown == 0 {
		return study, nil, queue.Fail(queue.Gone, errGone)
	}
	lacks := map[*retrieve.Instance]bool{}
	for _, in := range exchange.Holdings(r.Has).Missing(all) {
		lacks[in] = true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all, t.position, t.list, t.marks, t.changed = all, map[string]int{}, sum.Sum(nil), make([]byte, (len(all)+7)/8), true
	if bytes.Equal(t.list, r.List) {
		copy(t.marks, r.Marks)
	}
	for i, in := range all {
		if t.position[in.SOPInstanceUID] = i; lacks[in] && !t.marked(i) {
			missing = append(missing, in)
		} else {
			t.mark(i)
		}
	}
	t.duplicates = min(r.Duplicates, t.sent)
	return study, missing, nil
}

// routable reports whether a route may send an instance. It never goes back to where it came from.
func (t *transfer) routable(in *retrieve.Instance) bool {
	e, stored := &t.began, in.Located().Instance
	isDeclined := stored.StudyInstanceUID == e.Study && stored.ReceivedAt.After(e.Newest) && stored.ReceivedAt.Before(e.Declined)
	if isDeclined || e.Kind == "" && stored.CallingAE == e.To {
		return false
	}
	return t.cfg.Skip == nil || !t.cfg.Skip(in)
}

func (t *transfer) marked(i int) bool { return t.marks[i/8]&(1<<(i%8)) != 0 }

func (t *transfer) mark(i int) {
	t.marks[i/8] |= 1 << (i % 8)
	t.sent++
}

// holdings describes the instances that the destination has. The caller holds the mutex.
func (t *transfer) holdings() exchange.Holdings {
	var sent []*retrieve.Instance
	for i, in := range t.all {
		if t.marked(i) {
			sent = append(sent, in)
		}
	}
	return exchange.HoldingsOf(sent, t.isPart)
}

// announce passes the study to its sink.
func (t *transfer) announce(ctx context.Context, study catalog.Study, missing []*retrieve.Instance) error {
	r := &t.began
	t.call.Instances = len(t.all)
	job := Job{ID: queue.Digest(r.ID, r.Queued.Format(time.RFC3339Nano), string(t.list)), Item: itemOf(*r), Queued: r.Queued, Study: study, Instances: t.all}
	if err := t.sinks[r.Kind].Deliver(ctx, job); err != nil {
		return err
	}
	for _, in := range missing {
		t.done(in.SOPInstanceUID, nil)
	}
	return nil
}

// ship sends instances to an AE or a DICOMweb server.
func (t *transfer) ship(ctx context.Context, list []*retrieve.Instance) (err error) {
	item := itemOf(t.began)
	if item.Profile != "" {
		if t.project, err = t.cfg.Projects.Open(ctx, item.Profile); err != nil {
			return queue.Fail(queue.Refused, err)
		}
	}
	web, err := t.cfg.Web.Open(t.cfg.Catalog, item.To)
	if err != nil {
		return err
	}
	shipment := exchange.Shipment{To: item.To, Instances: list, Prepare: t.prepare, Done: t.done, Duplicate: t.duplicate, IsDeidentified: t.project != nil}
	shipment.Kept = func() { t.isKept = true }
	if web != nil {
		defer web.Close()
		err = t.stow(ctx, web, shipment)
	} else {
		err = t.cfg.Ship(ctx, shipment)
	}
	if err != nil { // the instances that were left have no fault of their own
		t.mu.Lock()
		defer t.mu.Unlock()
		t.failed, t.problems = 0, slices.DeleteFunc(t.problems, func(p queue.Problem) bool { return !p.HeldBack })
	}
	return err
}

// prepare implements exchange.Shipment.Prepare.
func (t *transfer) prepare(ctx context.Context, in *retrieve.Instance, o *retrieve.Object, syntax string) (out exchange.Outgoing, err error) {
	out = exchange.Outgoing{SOPInstanceUID: in.SOPInstanceUID, Syntax: syntax}
	var body io.WriterTo = o
	switch {
	case t.project != nil:
		clean, err := t.project.Object(ctx, in, o, syntax)
		if err != nil {
			return out, err
		}
		out.SOPInstanceUID, out.Syntax, body = clean.Instance.New, clean.Syntax, clean
	case syntax != in.TransferSyntaxUID:
		body, err = transform.Rewrite(ctx, t.cfg.Codecs(), o, in.TransferSyntaxUID, syntax)
	default:
		err = o.Fetch() // an unreadable object then costs no connection
	}
	out.DataSet = writerTo(func(w io.Writer) (int64, error) {
		t.call.ReadAs(ctx, t.began.Study, in.Whose(), in.Size)
		return body.WriteTo(w)
	})
	return out, err
}

type writerTo func(io.Writer) (int64, error)

func (f writerTo) WriteTo(w io.Writer) (int64, error) { return f(w) }

// done implements exchange.Shipment.Done.
func (t *transfer) done(instance string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changed = true
	var held *deid.HeldBack
	problem := queue.Problem{Instance: instance}
	switch {
	case err == nil:
		t.mark(t.position[instance])
		return
	case errors.As(err, &held):
		t.held++
		problem.HeldBack, problem.Reason = true, notify.Reason(errors.New(held.Reason))
		if held.IsAwaited {
			t.awaited = cmp.Or(t.awaited, problem.Reason)
		}
	default:
		t.failed++
		problem.Reason = notify.Reason(err)
		t.firstFailure = cmp.Or(t.firstFailure, problem.Reason)
	}
	if len(t.problems) < problemsMax {
		t.problems = append(t.problems, problem)
	}
}

// duplicate implements exchange.Shipment.Duplicate.
func (t *transfer) duplicate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.duplicates++
}

// verdict returns an error if objects failed, or if the profile let none out. It does so too if a route
// has held back images of the exam, because nobody watches it and a clinical service may wait for them.
func (t *transfer) verdict() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.failed > 0:
		return queue.Fail(queue.Refused, fmt.Errorf("%d of %d objects were not delivered: %s", t.failed, len(t.all), t.firstFailure))
	case t.sent == 0:
		return queue.Fail(queue.Final, fmt.Errorf("the profile held back every object: %s", t.problems[0].Reason))
	case t.awaited != "" && t.began.Route != "":
		return queue.Fail(queue.Final, fmt.Errorf("the profile held back %d of %d objects: %s", t.held, len(t.all), t.awaited))
	}
	return nil
}
