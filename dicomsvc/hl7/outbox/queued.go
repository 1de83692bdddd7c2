package outbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"osteon/dicomsvc/internal/queue"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// This file connects the events to the outgoing queue.

func (r receiver) lane() queue.Lane { return queue.Lane{Kind: queue.HL7, To: r.Name} }

// subject is the Data of an entry. Its fields are those of record.
type subject struct {
	Kind string `json:"kind"`
	Step string `json:"step,omitempty"`
}

func (r record) entry(to receiver) queue.Entry {
	data, _ := json.Marshal(subject{r.Kind, r.Step}) // strings cannot fail
	return queue.Entry{Lane: to.lane(), Study: r.Study, Change: r.Number, Part: r.Item, Queued: r.At, Retries: r.Retries, Reason: r.Reason, Data: data}
}

// eventOf reverses record.entry. The event of a gap has no Kind.
func eventOf(e queue.Entry) record {
	var s subject
	if json.Unmarshal(e.Data, &s) != nil {
		e.Reason = e.Error
	}
	return record{
		Receiver: receiverID(e.To), Kind: s.Kind, Step: s.Step, Study: e.Study, Number: e.Change, Item: e.Part, At: e.Queued,
		Retries: e.Retries, Reason: e.Reason, Refused: e.Ended,
	}
}

func (o *Outbox) enqueue(ctx context.Context, r receiver, found news) error {
	older, err := o.shelved(ctx, r, 1)
	if err != nil {
		return err
	}
	// If the upgrade was finalized during this step, the new events must still follow the old ones.
	if !o.queue.TakesAll() || len(older) > 0 || o.tasks.IsRunning(r.task()) {
		return o.shelve(ctx, r, found)
	}
	var entries []queue.Entry
	if found.gap {
		entries = append(entries, queue.Gap(r.lane(), found.upTo, o.cfg.Now()))
	}
	for _, event := range found.events {
		entries = append(entries, event.entry(r))
	}
	_, err = o.queue.Add(ctx, entries...)
	return err
}

func (o *Outbox) sender() queue.Sender {
	return queue.Sender{
		Kind: queue.HL7, Deliver: o.deliver, Task: func(name string) string { return receiver{id: receiverID(name)}.task() },
		Subscribers: func() (names []string) {
			for _, r := range o.receivers() {
				names = append(names, r.Name)
			}
			return names
		},
	}
}

var errNothing = queue.Fail(queue.Skipped, errors.New("the event does not concern this receiver"))

func (o *Outbox) deliver(ctx context.Context, a *queue.Attempt) error {
	receivers := o.receivers()
	i := slices.IndexFunc(receivers, func(r receiver) bool { return a.Entry.Is(r.Name) })
	if i < 0 {
		return errNothing
	}
	b := batch{Outbox: o, to: receivers[i]}
	b.line, _ = a.Line.(*line)
	err := b.send(ctx, eventOf(a.Entry))
	if a.Line = nil; b.line != nil {
		a.Line = b.line
	}
	no, refused := errors.AsType[*refusal](err)
	switch a.Reached = refused || b.sent > 0; {
	case refused && no.final:
		return &queue.Failure{Verdict: queue.Final, Err: no, Reason: no.code + ": " + no.reason}
	case refused:
		return &queue.Failure{Verdict: queue.Refused, Err: no, Reason: no.code + ": " + no.reason}
	case b.gone:
		return queue.Fail(queue.Gone, errors.New("the study or step is gone"))
	case b.sent == 0:
		return cmp.Or(err, errNothing)
	}
	a.Also = func(ctx context.Context) (rec.Change, error) {
		count, err := o.cfg.Catalog.Errand(ctx, b.to.task())
		count = catalog.Errand{Name: count.Name, Turn: count.Turn + 1, Node: o.cfg.Ring.Self(), Done: count.Done + 1}
		return rec.Command(catalog.PutErrand{Errand: count}), err
	}
	return nil
}

// appendEntries appends the events of a receiver's entries on a shelf, up to countMax in all.
func (o *Outbox) appendEntries(ctx context.Context, events []record, r receiver, shelf queue.Shelf) ([]record, error) {
	for e, err := range o.queue.EachOf(ctx, r.lane(), shelf) {
		if err != nil || len(events) >= countMax {
			return events, err
		}
		events = append(events, eventOf(e))
	}
	return events, nil
}

// failure says why the head of a receiver's lane was not delivered.
func (o *Outbox) failure(ctx context.Context, r receiver) (string, error) {
	s, err := o.queue.Summarize(ctx, r.lane(), 1)
	if err == nil {
		err = o.queue.Explain(ctx, &s.Oldest)
	}
	return s.Oldest.Error, err
}

// retryEntries retries the head of a receiver's lane and its failed entries, and counts the latter.
func (o *Outbox) retryEntries(ctx context.Context, r receiver) (int, error) {
	failed, err := o.queue.Select(ctx, r.lane(), nil, queue.ShelfFailed)
	if err == nil {
		err = o.queue.Hurry(ctx, r.lane())
	}
	if err != nil {
		return 0, err
	}
	return o.queue.Retry(ctx, failed, queue.Failed, false)
}

// cancelEntries cancels the entries of a subscription that has ended.
func (o *Outbox) cancelEntries(ctx context.Context, cursor record) error {
	lanes, err := o.queue.Lanes(ctx)
	for _, lane := range lanes {
		if lane.Kind != queue.HL7 || receiverID(lane.To) != cursor.Receiver {
			continue
		}
		ids, err := o.queue.Select(ctx, lane, func(e queue.Entry) bool { return eventOf(e).Kind == cursor.Kind }, queue.ShelfFailed, queue.ShelfQueued)
		if err == nil {
			_, err = o.queue.Cancel(ctx, ids)
		}
		return err
	}
	return err
}
