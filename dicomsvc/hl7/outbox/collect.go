package outbox

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/internal/job"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// A collector copies events from the catalog's feeds into the queues. Only Run's goroutine uses it.
type collector struct {
	*Outbox
	// ends holds the end of each feed at the last tick, by kind.
	ends map[string]uint64
	// from holds a position for each cursor, by key, up to which all events are queued. It is ahead of
	// the stored cursor while the feed has nothing for the receiver.
	from map[string]uint64
	// settings holds each receiver's settings at the last tick, and changed when they last changed.
	settings map[string]string
	changed  map[string]time.Time
	sending  sync.WaitGroup
}

func cursorKey(receiver, kind string) string { return "cursor " + receiver + " " + kind }

// look returns the receivers. A new subscription starts where its feed ended at the tick before, so
// that it misses no event that follows the registration.
func (c *collector) look(ctx context.Context) ([]receiver, error) {
	changes, err1 := c.cfg.Catalog.LastChange(ctx)
	_, events, err2 := c.cfg.Catalog.WorkEvents(ctx, math.MaxUint64, 0)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	ends := map[string]uint64{Images: changes, Steps: events}
	if c.ends == nil {
		c.ends = ends
	}
	receivers, from := c.receivers(), map[string]uint64{}
	for _, r := range receivers {
		for _, kind := range r.Notify {
			key := cursorKey(r.id, kind)
			if known, ok := c.from[key]; ok {
				from[key] = known
				continue
			}
			cursor, err := c.get(ctx, key)
			if err != nil {
				return nil, err
			}
			if from[key] = cursor.Number; cursor.base == 0 {
				from[key] = c.ends[kind]
			}
		}
	}
	c.ends, c.from = ends, from
	return receivers, nil
}

// news is what one page of a feed holds for a receiver.
type news struct {
	events []record
	marks  []rec.Change // of the held studies
	gap    bool         // the feed has dropped entries before this page
	upTo   uint64       // the last number that was read
}

// A feed reads a page of entries after since.
type feed func(ctx context.Context, r receiver, since uint64) (found news, err error)

// collect queues the new events of a receiver.
func (c *collector) collect(ctx context.Context, r receiver) (err error) {
	if moving, err := c.move(ctx, r); moving || err != nil {
		return err // newer events must not overtake those
	}
	if r.wants(Steps) {
		err = c.follow(ctx, r, Steps, c.endedSteps)
	}
	if r.wants(Images) && err == nil {
		err = c.follow(ctx, r, Images, c.stableStudies)
	}
	return err
}

// follow advances one cursor. The cursor is stored after its events, so a crash loses none.
func (c *collector) follow(ctx context.Context, r receiver, kind string, read feed) error {
	key := cursorKey(r.id, kind)
	for range pagesPerTick {
		cursor, err := c.get(ctx, key)
		if err != nil || cursor.base != 0 && max(cursor.Number, c.from[key]) >= c.ends[kind] {
			return err
		}
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		if cursor, err = c.get(ctx, key); err != nil {
			return err
		}
		since := max(cursor.Number, c.from[key])
		found, err := read(ctx, r, since)
		if err != nil {
			return err
		}
		if len(found.events)+len(found.marks) > 0 || found.gap || cursor.base == 0 || found.upTo-cursor.Number >= cursorLag {
			cursor.Receiver, cursor.Kind, cursor.Number = r.id, kind, found.upTo
			if err := c.enqueue(ctx, r, found); err != nil {
				return err
			}
			if err := c.cfg.Ring.Records().Apply(ctx, append(found.marks, cursor.put(shelfCursor))...); err != nil {
				return err
			}
		}
		c.from[key] = found.upTo
	}
	return nil
}

// stableStudies queues a study when it becomes stable after new images. A report that is added to a
// study must not announce it again, because the RIS would set its order back to "images available".
func (c *collector) stableStudies(ctx context.Context, r receiver, since uint64) (found news, err error) {
	found.upTo, _, err = job.Follow(ctx, c.cfg.Catalog.Reader, since, job.Follower{
		Pages: 1,
		Page:  func(changes []catalog.ChangeEntry) error { return c.readChanges(ctx, r, changes, &found) },
		Gap: func(uint64) error {
			found.gap = true
			return nil
		},
	})
	return found, err
}

func (c *collector) readChanges(ctx context.Context, r receiver, changes []catalog.ChangeEntry, found *news) (err error) {
	held := map[string]bool{} // by study, as of the change in hand
	stored := map[string]record{}
	for _, change := range changes {
		study := change.StudyInstanceUID
		if _, known := stored[study]; !known {
			if stored[study], err = c.get(ctx, "held "+r.id+" "+study); err != nil {
				return err
			}
			held[study] = stored[study].base != 0
		}
		switch {
		case change.Kind == catalog.ChangeStored && !held[study]:
			held[study], err = c.hasImages(ctx, study, change.SeriesInstanceUID)
		case change.Kind == catalog.ChangeDeleted && held[study]:
			held[study], err = c.hasImages(ctx, study, "")
		case change.Kind == catalog.ChangeStable && held[study]:
			event := record{Receiver: r.id, Kind: Images, Number: change.Number, At: change.At, Study: study}
			event.key, held[study] = event.eventKey(), false
			found.events = append(found.events, event)
		}
		if err != nil {
			return err
		}
	}
	for _, study := range slices.Sorted(maps.Keys(held)) {
		switch mark := stored[study]; {
		case held[study] && mark.base == 0:
			mark.Receiver, mark.Kind, mark.Study = r.id, Images, study
			found.marks = append(found.marks, mark.put(shelfHeld))
		case !held[study] && mark.base != 0:
			found.marks = append(found.marks, mark.remove())
		}
	}
	return nil
}

// hasImages reports whether a series, or a whole study, serves anything but documents.
func (o *Outbox) hasImages(ctx context.Context, study, series string) (bool, error) {
	for l, err := range o.cfg.Catalog.Versions(ctx, study, series) {
		if errors.Is(err, catalog.ErrNotFound) {
			break
		}
		if err != nil || l.Served && !isDocument(l.Instance.SOPClassUID) {
			return err == nil, err
		}
	}
	return false, nil
}

// isDocument reports whether a SOP class is a structured report, an encapsulated document or a
// presentation state. Readers add these to a study long after its images came.
func isDocument(class string) bool {
	family, _, _ := strings.Cut(strings.TrimPrefix(class, "1.2.840.10008.5.1.4.1.1."), ".")
	return family == "88" || family == "104" || family == "11"
}

// endedSteps queues one event for each scheduled step of a performed step that has ended.
func (c *collector) endedSteps(ctx context.Context, r receiver, since uint64) (found news, err error) {
	events, last, err := c.cfg.Catalog.WorkEvents(ctx, since, page)
	if err != nil || len(events) == 0 {
		return news{upTo: max(since, last)}, err
	}
	found.gap, found.upTo = events[0].Number > since+1, events[len(events)-1].Number
	for _, e := range events {
		if e.Performed == "" {
			continue
		}
		created, ended, err := c.performed(ctx, e.Performed)
		if err != nil {
			return found, err
		}
		// After a partition, the final N-SET can reach the catalog before the N-CREATE.
		if ended == nil || created.Number > ended.Number && e.Message != created.ID || created.Number < ended.Number && e.Message != ended.ID {
			continue
		}
		for i, step := range created.Steps {
			event := record{Receiver: r.id, Kind: Steps, Number: e.Number, At: e.At, Study: step.StudyInstanceUID, Step: e.Performed, Item: i}
			event.key = event.eventKey()
			found.events = append(found.events, event)
		}
	}
	return found, nil
}

// performed returns the messages that created and ended a step. Both are nil unless it has both.
func (o *Outbox) performed(ctx context.Context, uid string) (created, ended *catalog.PerformedMessage, err error) {
	list, err := o.cfg.Catalog.Performed(ctx, uid)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, nil, err
	}
	final := slices.IndexFunc(list, func(m catalog.PerformedMessage) bool { return m.State.Final() })
	if final < 0 || !list[0].Create {
		return nil, nil, nil
	}
	return &list[0], &list[final], nil
}

// sweep removes the records of subscriptions that have ended.
func (o *Outbox) sweep(ctx context.Context) error {
	cursors, err := o.list(ctx, shelfCursor, "", math.MaxInt)
	if err != nil {
		return err
	}
	receivers := o.receivers() // after the cursors, so that a new subscription's cursor has its receiver
	for _, cursor := range cursors {
		live := slices.ContainsFunc(receivers, func(r receiver) bool { return r.id == cursor.Receiver && r.wants(cursor.Kind) })
		if !live {
			err = o.forget(ctx, cursor)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// forget removes a subscription's records. The cursor goes last, so that an interrupted sweep resumes.
func (o *Outbox) forget(ctx context.Context, cursor record) error {
	if err := o.cancelEntries(ctx, cursor); err != nil {
		return err
	}
	var commands []rec.Change
	for _, shelf := range []string{shelfHeld, shelfQueued, shelfRefused} {
		prefix := shelf + " " + cursor.Receiver
		for r, err := range table.Scan(ctx, o.cfg.Catalog.Reader, prefix, prefix) {
			if err != nil {
				return err
			}
			if r.Kind == cursor.Kind {
				commands = append(commands, r.remove())
			}
			if len(commands) >= page*pagesPerTick {
				break
			}
		}
	}
	if len(commands) < page*pagesPerTick {
		commands = append(commands, cursor.remove())
	}
	return o.cfg.Ring.Records().Apply(ctx, commands...)
}
