package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/queue"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Queue is the state of one receiver's messages.
type Queue struct {
	Receiver string   `json:"receiver"`
	Address  string   `json:"address"`
	Notify   []string `json:"notify"`
	// Sent counts the messages that the receiver accepted.
	Sent uint64 `json:"sent"`
	// Waiting and Refused count up to 10,000 messages each.
	Waiting int `json:"waiting"`
	Refused int `json:"refused"`
	// Oldest is the time of the event at the head of the queue, and LastRefused that of the last refusal.
	Oldest      time.Time `json:"oldest,omitzero"`
	LastRefused time.Time `json:"last_refused,omitzero"`
	// Failure says why the head of the queue was not delivered. It names no patient.
	Failure string `json:"failure,omitempty"`
	// Refusals describes the latest refused messages, and the head of the queue if it got an AR.
	Refusals []Refusal `json:"refusals,omitempty"`
}

// A Refusal is a message that got a negative acknowledgement.
type Refusal struct {
	ControlID string    `json:"control_id"`
	Kind      string    `json:"kind"`
	Study     string    `json:"study"`
	At        time.Time `json:"at"` // of the event
	Reason    string    `json:"reason"`
	// Retrying is set while the message is still queued.
	Retrying bool `json:"retrying"`
}

// Summary returns the queues without their Refusals. It shows no patient data, and checks no
// permission.
func (o *Outbox) Summary(ctx context.Context) ([]Queue, error) {
	queues, err := o.queues(ctx)
	for i := range queues {
		queues[i].Refusals = nil
	}
	return queues, err
}

// Queues returns the queues. They have Refusals only if p has access.Curate without limits, because
// a receiver's reason can name a patient.
func (o *Outbox) Queues(ctx context.Context, p catalog.Principal) (queues []Queue, err error) {
	o.catchUp(ctx) // without a quorum, the local state has to do
	if !o.cfg.Guard.PermitsAll(p, access.Curate) {
		if err := o.cfg.Guard.Authorize(ctx, p, access.Observe); err != nil {
			return nil, err
		}
		return o.Summary(ctx)
	}
	c, err := o.cfg.Guard.BeginForAll(p, access.Curate)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return nil, err
	}
	queues, err = o.queues(ctx)
	for _, q := range queues {
		for _, r := range q.Refusals {
			c.Show(ctx, r.Study, catalog.PatientKey{})
		}
	}
	return queues, err
}

func (o *Outbox) queues(ctx context.Context) ([]Queue, error) {
	queues := []Queue{}
	for _, r := range o.receivers() {
		q, err := o.describeQueue(ctx, r)
		if err != nil {
			return nil, err
		}
		queues = append(queues, q)
	}
	return queues, nil
}

func (o *Outbox) describeQueue(ctx context.Context, r receiver) (Queue, error) {
	task, err := o.cfg.Catalog.Errand(ctx, r.task())
	if err != nil {
		return Queue{}, err
	}
	waiting, err := o.list(ctx, shelfQueued, r.id, countMax)
	if err != nil {
		return Queue{}, err
	}
	refused, err := o.list(ctx, shelfRefused, r.id, countMax)
	if err != nil {
		return Queue{}, err
	}
	waiting, err1 := o.appendEntries(ctx, waiting, r, queue.ShelfQueued)
	refused, err2 := o.appendEntries(ctx, refused, r, queue.ShelfFailed)
	failure, err3 := o.failure(ctx, r)
	if err := errors.Join(err1, err2, err3); err != nil {
		return Queue{}, err
	}
	if o.queue.TakesAll() {
		task.Why = failure
	}
	q := Queue{Receiver: r.Name, Address: r.Address, Notify: r.Notify, Sent: task.Done, Waiting: len(waiting), Refused: len(refused)}
	note := func(e record) {
		q.Refusals = append(q.Refusals, Refusal{e.controlID(), e.Kind, e.Study, e.At, e.Reason, e.Refused.IsZero()})
	}
	if len(waiting) > 0 {
		q.Oldest, q.Failure = waiting[0].At, task.Why
		if waiting[0].Reason != "" {
			note(waiting[0])
		}
	}
	if len(refused) > 0 {
		q.LastRefused = refused[len(refused)-1].Refused
	}
	for _, e := range slices.Backward(refused[max(0, len(refused)-refusedListed):]) {
		note(e)
	}
	return q, nil
}

// Retry queues a receiver's refused messages again, and ends its backoff. It returns how many were
// queued. p needs access.Operate. Errors: status.ErrDenied, ErrNotFound and ErrResources.
func (o *Outbox) Retry(ctx context.Context, p catalog.Principal, name string) (queued int, err error) {
	c, err := o.cfg.Guard.Begin(p, access.Operate)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return 0, err
	}
	if err := o.catchUp(ctx); err != nil {
		return 0, fmt.Errorf("%w: %w; see osteon status", status.ErrResources, err)
	}
	receivers := o.receivers()
	i := slices.IndexFunc(receivers, func(r receiver) bool { return strings.EqualFold(r.Name, name) })
	if i < 0 {
		return 0, fmt.Errorf("%w: no HL7 receiver has the name %.64q; osteon hl7 queue lists them", status.ErrNotFound, name)
	}
	c.Object = receivers[i].Name
	refused, err := o.list(ctx, shelfRefused, receivers[i].id, countMax)
	if err != nil {
		return 0, err
	}
	task, err := o.cfg.Catalog.Errand(ctx, receivers[i].task())
	if err != nil {
		return 0, err
	}
	var commands []rec.Change
	for _, e := range refused {
		e.Refused, e.Reason, e.Retries = time.Time{}, "", e.Retries+1
		commands = append(commands, e.put(shelfQueued))
	}
	if task.Failures > 0 && !task.Busy {
		task.Turn, task.Failures = task.Turn+1, 0
		commands = append(commands, rec.Command(catalog.PutErrand{Errand: task}))
	}
	if err := o.cfg.Ring.Records().Apply(ctx, commands...); err != nil {
		return 0, err
	}
	queued, err = o.retryEntries(ctx, receivers[i])
	return len(refused) + queued, err
}
