package exchange

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Up to edition 5, each study that waits for an AE is a setting. This file sends those studies until
// the upgrade is finalized, and then moves them to the outgoing queue.

var _ = record.Register(record.Kind[Delivery]{
	Number: catalog.WorkOwed, Name: "forwarded studies of edition 5",
	Rules: record.Rules{
		Identity: record.FollowsStudy, Erasure: record.GoesWithItsStudy, OwnerLoss: record.NoOwner,
		Expiry: record.UntilRemoved, Backup: record.Carried,
	},
	Decode: decodeOwed,
	Envelope: func(_ record.Source, d Delivery) (record.Envelope, error) {
		return record.Envelope{Studies: []string{d.Study}}, nil
	},
})

func decodeOwed(w catalog.WorkRecord) (Delivery, error) {
	return newDelivery(setting.Owed.Prefix()+w.Key, w.Body)
}

// serves reports whether this node owns an AE's deliveries, and is not sending any.
func (s *Deliverer) serves(ae string) bool {
	return s.cfg.Ring.Owns(deliveryErrand(ae), place.NodeID{}) && !s.cfg.Tasks.IsRunning(deliveryErrand(ae))
}

// moveOwed moves some studies to the queue. It removes each after it is queued, so it is safe to
// repeat. One that cannot be read stays, and holds up no other.
func (s *Deliverer) moveOwed(ctx context.Context) (unreadable error) {
	served := map[string]bool{}
	var entries []queue.Entry
	var removals []record.Change
	for w, err := range s.cfg.Catalog.Records(ctx, catalog.WorkOwed, "", "") {
		if err != nil {
			return err
		}
		named, _ := namedDelivery(setting.Owed.Prefix() + w.Key) // decodeOwed reports a bad name
		if _, known := served[named.AE]; !known {
			served[named.AE] = s.serves(named.AE)
		}
		if !served[named.AE] {
			continue
		}
		d, err := decodeOwed(w)
		if err != nil {
			unreadable = err
			continue
		}
		e := queue.Entry{Lane: queue.Lane{Kind: queue.Forward, To: d.AE}, Study: d.Study, Change: d.Number, Queued: d.Since, Error: d.Why}
		if d.store(&e); len(d.Asked) > 0 {
			e.State, e.Tries, e.Due = queue.Awaiting, d.Tries, d.At.Add(queue.AnswerWait)
		}
		if entries, removals = append(entries, e), append(removals, record.Removal(w)); len(entries) == deliveriesAtOnce {
			break
		}
	}
	if len(entries) == 0 {
		return unreadable
	}
	registered, err := s.cfg.Catalog.AEs(ctx)
	if err != nil {
		return err
	}
	for i, e := range entries {
		entries[i].Local = !slices.ContainsFunc(registered, func(ae catalog.AE) bool { return ae.Title == e.To })
	}
	return cmp.Or(s.queue.Adopt(ctx, entries, removals), unreadable)
}

func (d *Delivery) setting() setting.Key[json.RawMessage] {
	return setting.Owed.Key(fmt.Sprintf("%s/%d/%s", d.AE, d.Number, d.Study))
}

// namedDelivery reads the name of such a setting. Titles may have slashes.
func namedDelivery(key string) (d Delivery, err error) {
	parts := strings.Split(key[len(setting.Owed.Prefix()):], "/")
	n := len(parts)
	if n < 3 {
		return d, fmt.Errorf("%w: the name of a queued delivery is malformed", status.ErrCorrupt)
	}
	d.AE, d.Study = strings.Join(parts[:n-2], "/"), parts[n-1]
	if d.Number, err = strconv.ParseUint(parts[n-2], 10, 64); err != nil {
		return d, fmt.Errorf("%w: queued delivery: %w", status.ErrCorrupt, err)
	}
	return d, nil
}

// newDelivery reads its name and its value.
func newDelivery(key string, value []byte) (Delivery, error) {
	d, err := namedDelivery(key)
	if err != nil {
		return d, err
	}
	if err := json.Unmarshal(value, &d); err != nil {
		return d, fmt.Errorf("%w: queued delivery: %w", status.ErrCorrupt, err)
	}
	return d, nil
}

// due reports whether the study is to be sent now.
func (d *Delivery) due(now time.Time) bool {
	switch {
	case d.Tries == 0:
		return true
	case len(d.Asked) > 0, d.Tries >= deliveryTriesMax:
		return now.Sub(d.At) >= deliveryPatience
	}
	return now.Sub(d.At) >= notify.Backoff(d.Tries)
}

// eachDelivery yields what AEs are owed, as far as wanted takes it by its name and its encoded value. One that has been away for a year is owed a million
// studies, and decoding is most of what these cost.
func (s *Deliverer) eachDelivery(ctx context.Context, wanted func(named *Delivery, value []byte) bool) iter.Seq2[Delivery, error] {
	return func(yield func(Delivery, error) bool) {
		var d Delivery
		for e, err := range setting.Owed.Each(ctx, s.cfg.Catalog) {
			if err == nil {
				d, err = namedDelivery(e.Name())
			}
			if err == nil && !wanted(&d, e.Stored) {
				continue
			}
			if err == nil {
				d, err = newDelivery(e.Name(), e.Stored)
			}
			if !yield(d, err) || err != nil {
				return
			}
		}
	}
}

func (s *Deliverer) setDelivery(ctx context.Context, d *Delivery, value []byte) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	return s.cfg.Ring.Propose(ctx, d.setting().Put(value))
}

// owe notes a study, unless a node has that died before it could say so: the AE may have been sent it since.
func (s *Deliverer) owe(ctx context.Context, _ *dimse.Client, ae string, c notify.Event) error {
	d := &Delivery{AE: ae, Number: c.Number, Study: c.Study, Since: c.At}
	return s.updateSetting(ctx, d.setting().Name(), func(was []byte) ([]byte, error) {
		if len(was) > 0 {
			return nil, catalog.ErrUnchanged
		}
		return json.Marshal(d)
	})
}

// deliveryLoop sends AEs what they are owed, those that this node looks after.
func (s *Deliverer) deliveryLoop(ctx context.Context) {
	var sending sync.WaitGroup
	defer sending.Wait()
	var rests aeRests
	rest := 0
	s.cfg.Ring.Run(ctx, job.Job{Name: "forward studies of edition 5", Owner: job.EachNode, Every: deliveryTick, Step: func(ctx context.Context) error {
		if s.queue.TakesAll() {
			return s.moveOwed(ctx)
		}
		if rest--; rest >= 0 {
			return nil
		}
		began := s.cfg.Now()
		due, err := s.dueDeliveries(ctx, deliveriesAtOnce, func(ae string) bool { return !rests.until(ae).After(began) && s.serves(ae) })
		rest = int(min(deliveryLookShare*s.cfg.Now().Sub(began), deliveryLookMax) / deliveryTick)
		for ae, list := range due {
			if s.cfg.Tasks.Enter(deliveryErrand(ae)) {
				sending.Go(func() { // ends with its list or ctx
					defer s.cfg.Tasks.Leave(deliveryErrand(ae))
					rests.note(ae, s.cfg.Now, s.deliverAll(ctx, list))
				})
			}
		}
		return err
	}})
}

// dueDeliveries returns what is to be sent now to the AEs that are served, so many to each at most: the oldest first, but behind them those that failed
// before, since one on which the AE breaks down would keep all others from it.
func (s *Deliverer) dueDeliveries(ctx context.Context, most int, served func(ae string) bool) (map[string][]Delivery, error) {
	first := func(list []Delivery) []Delivery {
		slices.SortFunc(list, func(x, y Delivery) int { return cmp.Or(cmp.Compare(x.Tries, y.Tries), cmp.Compare(x.Number, y.Number)) })
		return list[:min(most, len(list))]
	}
	asked := map[string]bool{}
	wanted := func(d *Delivery, _ []byte) bool {
		if _, known := asked[d.AE]; !known {
			asked[d.AE] = served(d.AE)
		}
		return asked[d.AE]
	}
	due, now := map[string][]Delivery{}, s.cfg.Now()
	for d, err := range s.eachDelivery(ctx, wanted) {
		if err != nil {
			return nil, err
		}
		if !d.due(now) {
			continue
		}
		if due[d.AE] = append(due[d.AE], d); len(due[d.AE]) == 2*most {
			due[d.AE] = first(due[d.AE])
		}
	}
	for ae, list := range due {
		due[ae] = first(list)
	}
	return due, nil
}

// deliverAll sends an AE studies, one after the other. It returns an error when the AE cannot be reached.
func (s *Deliverer) deliverAll(ctx context.Context, list []Delivery) error {
	latest := map[string]uint64{}
	for _, d := range list {
		latest[d.Study] = max(latest[d.Study], d.Number)
	}
	for i := 0; i < len(list) && !s.queue.TakesAll(); i++ {
		d := &list[i]
		if d.Number < latest[d.Study] { // it is sent with what came later
			_ = s.endDelivery(ctx, d) // or else sent twice
			continue
		}
		err := s.deliver(ctx, d)
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("study not delivered; retrying", "ae", d.AE, "tries", d.Tries, "err", err)
		}
		if err != nil && !isRefusal(err) {
			return err
		}
	}
	return nil
}

// aeRests are the pauses of AEs that could not be reached, however many studies wait for each.
type aeRests struct {
	mu sync.Mutex

	of map[string]aeRest
}

type aeRest struct {
	failures int
	until    time.Time
}

func (r *aeRests) until(ae string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of[ae].until
}

func (r *aeRests) note(ae string, now func() time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.of, ae)
		return
	}
	if r.of == nil {
		r.of = map[string]aeRest{}
	}
	failures := r.of[ae].failures + 1
	r.of[ae] = aeRest{failures, now().Add(notify.Backoff(failures))}
}

// noteReport notes that an AE has reported a transaction, and why a study is to be sent again; "": it is not for that. With the last one the AE is owed nothing.
// Reports of the others may come to other nodes at the same time.
func (s *Deliverer) noteReport(ctx context.Context, d *Delivery, transaction, why string) error {
	return s.updateSetting(ctx, d.setting().Name(), func(was []byte) ([]byte, error) {
		if len(was) == 0 {
			return nil, catalog.ErrUnchanged
		}
		now, err := newDelivery(d.setting().Name(), was)
		switch {
		case err != nil:
			return nil, err
		case !slices.Contains(now.Asked, transaction):
			return nil, catalog.ErrUnchanged
		case why != "":
			now.Asked, now.Named, now.At, now.Why = nil, nil, s.cfg.Now(), why
			return json.Marshal(now)
		}
		now.Asked = slices.DeleteFunc(now.Asked, func(uid string) bool { return uid == transaction })
		if delete(now.Named, transaction); len(now.Asked) == 0 {
			return nil, nil
		}
		return json.Marshal(now)
	})
}
