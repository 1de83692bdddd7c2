package dicomsvc

import (
	"context"
	"errors"
	"sync"
	"time"

	"osteon/raft/catalog"
)

// An errand is what one node at a time does for the ring towards an AE: report commitments, notify of instances. Who runs it
// follows from who is alive, and the catalog settles it where two believe that they are to: a node writes that it begins
// before it calls anybody, and how that ended. An island writes nothing, so it calls nobody.

// errands is what this node sees of errands, by name.
type errands struct {
	mu sync.Mutex

	seen    map[string]errandSeen
	running map[string]bool   // here
	upTo    map[string]uint64 // see looked
}

// errandSeen is since when, by this node's clock, an errand's record has been as it is.
type errandSeen struct {
	turn  uint64
	since time.Time
}

func (e *errands) init() {
	e.seen, e.running, e.upTo = map[string]errandSeen{}, map[string]bool{}, map[string]uint64{}
}

// looked remembers up to where an errand was found to have nothing to do, so that it is not looked for there again, and returns
// the farthest.
func (e *errands) looked(name string, upTo uint64) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.upTo[name] = max(e.upTo[name], upTo)
	return e.upTo[name]
}

// enter reports whether the errand was not running here, and is from now on.
func (e *errands) enter(name string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running[name] {
		return false
	}
	e.running[name] = true
	return true
}

func (e *errands) isRunning(name string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.running[name]
}

func (e *errands) leave(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.running, name)
}

// rests returns since when the record has been as it is.
func (e *errands) rests(record catalog.Errand, now time.Time) time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	seen, known := e.seen[record.Name]
	if !known || seen.turn != record.Turn {
		seen = errandSeen{record.Turn, now}
		e.seen[record.Name] = seen
	}
	return seen.since
}

// errandPause is how long an errand rests after so many failures in a row.
func errandPause(failures int) time.Duration {
	pause := errandPauseMin
	for ; failures > 1 && pause < errandPauseMax; failures-- {
		pause *= 2
	}
	return min(pause, errandPauseMax)
}

// may reports whether this node may run an errand now. news is when something came up that makes it worth another try before
// its time: the AE has called, for instance.
func (a *Archive) may(record catalog.Errand, news time.Time) bool {
	now := a.cfg.Now()
	rests := a.errands.rests(record, now)
	switch {
	case record.Busy && record.Node != a.cfg.Self:
		if !a.isLive(record.Node) {
			return now.Sub(rests) >= errandMargin
		}
		return now.Sub(rests) >= errandTimeout+errandMargin
	case record.Failures > 0 && !news.After(rests):
		return now.Sub(rests) >= errandPause(record.Failures)
	}
	return true
}

// errandWork does a piece of an errand that has come as far as done. It returns how far it is then, and what the catalog is to
// record with that; both count whatever the error.
type errandWork func(ctx context.Context, done uint64) (now uint64, record []catalog.Command, err error)

// runErrand runs an errand if nobody else does, and returns once the ring knows how that ended. The caller has entered it.
func (a *Archive) runErrand(ctx context.Context, name string, news time.Time, work errandWork) error {
	record, err := a.catalog.Errand(ctx, name)
	if err != nil || !a.may(record, news) {
		return err
	}
	record.Turn, record.Node, record.Busy = record.Turn+1, a.cfg.Self, true
	begin, cancel := context.WithTimeout(ctx, offerTimeout)
	err = a.propose(begin, catalog.PutErrand{Errand: record})
	cancel()
	if errors.Is(err, catalog.ErrRaced) {
		return nil
	}
	if err != nil {
		return err
	}
	working, cancel := context.WithTimeout(ctx, errandTimeout)
	done, commands, failure := work(working, record.Done)
	cancel()
	record.Turn, record.Busy, record.Done = record.Turn+1, false, done
	if failure == nil {
		record.Failures, record.Why, record.Failing = 0, "", time.Time{}
	} else {
		if record.Failures++; record.Failures == 1 {
			record.Failing = a.cfg.Now()
		}
		record.Why = cutText(failure.Error(), errandWhyMax)
	}
	return errors.Join(failure, a.endErrand(ctx, append(commands, catalog.PutErrand{Errand: record})))
}

// endErrand records the end of an errand, however long the ring takes to hear of it: until then it is not begun again here.
func (a *Archive) endErrand(ctx context.Context, commands []catalog.Command) error {
	for {
		proposing, cancel := context.WithTimeout(ctx, offerTimeout)
		_, index, err := a.catalog.Do(proposing, Principal{Kind: PrincipalNode, Node: a.cfg.Self}, commands...)
		if err == nil {
			err = a.catalog.WaitApplied(proposing, index)
		}
		cancel()
		if err == nil || errors.Is(err, catalog.ErrInvalid) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(offerRetryMax):
		}
	}
}

// cutText shortens s to n bytes at most, at a character.
func cutText(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && s[n]&0xC0 == 0x80 {
		n--
	}
	return s[:n]
}
