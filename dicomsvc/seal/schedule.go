package seal

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/raft/catalog"
)

// sealLoop seals the studies that are due and assigned to this node: one at a time, as many as have seats while more than
// sealAloneMax waits, since an encode spends part of its time in waiting for disks. It looks anew at what is due at least every sealTick, also while it seals.
func (s *Sealer) sealLoop(ctx context.Context) {
	tick := time.NewTimer(sealTick)
	defer tick.Stop()
	q := schedule{sealer: s, retries: map[string]sealRetry{}, watch: sealWatch{}, running: map[string]int64{}, ended: make(chan sealEnd)}
	var seals sync.WaitGroup
	defer seals.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(q.look(ctx))
		case e := <-q.ended:
			q.settle(ctx, e)
		}
		for q.mayStart() {
			d, ok := q.next()
			if !ok {
				break
			}
			q.begin(d)
			seals.Go(func() {
				sealed, err := s.sealStudy(ctx, d)
				select {
				case q.ended <- sealEnd{d, sealed, err}:
				case <-ctx.Done():
				}
			})
		}
	}
}

// schedule is what the sealLoop knows. It belongs to its goroutine.
type schedule struct {
	sealer  *Sealer
	retries map[string]sealRetry
	watch   sealWatch
	held    map[string]holding // of the studies that were due at the last look
	due     []catalog.StudyDue // and not yet begun since the last look
	backlog int64              // cost of what this node had to seal at the last look
	looked  time.Time          // when the last look was
	running map[string]int64   // seats, by study
	ended   chan sealEnd
}

// sealEnd is how one attempt at a study ended.
type sealEnd struct {
	due    catalog.StudyDue
	sealed int
	err    error
}

// look reads what is due from the catalog, and returns the pause until the next look.
func (q *schedule) look(ctx context.Context) time.Duration {
	const name = "seal studies"
	s := q.sealer
	if !s.cfg.Ring.Settled() {
		q.due = nil
		return sealTick
	}
	unsealed, err := s.Unsealed(ctx)
	if err != nil {
		s.cfg.Ring.Jobs().Report(ctx, name, err)
		return sealTick
	}
	now := s.cfg.Now()
	q.due = q.watch.due(unsealed, now, s.cfg.Policy, s.isUrgent)
	q.held = s.assign(ctx, q.due, q.held)
	maps.DeleteFunc(q.retries, func(study string, _ sealRetry) bool { // sealed meanwhile, by whomever
		return !slices.ContainsFunc(q.due, func(d catalog.StudyDue) bool { return d.Study == study })
	})
	s.cfg.Ring.Jobs().Report(ctx, name, s.failure(q.retries, q.isMine))
	var versions int64
	q.backlog, versions = q.dueCost()
	s.urgency.behind.Store(q.backlog > sealBehindMax || versions > sealBehindVersions)
	passed := min(max(now.Sub(q.looked), sealTickMin), sealTick)
	q.looked = now
	busy := float64(q.watch.fresh()) > sealBusyBytes*passed.Seconds()
	s.urgency.busy.Store(busy)
	s.urgency.isTight.Store(q.backlog > 0 && s.cfg.Store.HotAllowed() == 0)
	return q.watch.pause(now, s.cfg.Policy.Quiet, busy && q.backlog > 0)
}

// isUrgent reports whether a study is to be sealed as soon as nothing comes to it: a commitment
// waits for it, or a journal copy is lost.
func (s *Sealer) isUrgent(study string, now time.Time) bool {
	return s.cfg.Commitments.Wants(study, now) || s.cfg.Endangered(study)
}

// isMine reports whether this node is to seal a due study.
func (q *schedule) isMine(study string) bool { return q.held[study].mine }

// mayStart reports whether another study may be sealed beside those that are.
func (q *schedule) mayStart() bool {
	var taken int64
	for _, seats := range q.running {
		taken += seats
	}
	return taken == 0 || taken < sealSeats && q.backlog > sealAloneMax
}

// next takes the next study that this node is to seal now.
func (q *schedule) next() (catalog.StudyDue, bool) {
	s, now := q.sealer, q.sealer.cfg.Now()
	for len(q.due) > 0 {
		d := q.due[0]
		q.due = q.due[1:]
		if q.running[d.Study] > 0 || now.Before(q.retries[d.Study].at) || !q.isMine(d.Study) && !s.cfg.Commitments.Wants(d.Study, now) {
			continue
		}
		return d, true
	}
	return catalog.StudyDue{}, false
}

// begin notes that a study is being sealed.
func (q *schedule) begin(d catalog.StudyDue) { q.running[d.Study] = seatsOf(isSmall(d)) }

// settle notes how an attempt ended.
func (q *schedule) settle(ctx context.Context, e sealEnd) {
	s, study := q.sealer, e.due.Study
	delete(q.running, study)
	switch {
	case e.sealed > 0 && e.err == nil, errors.Is(e.err, catalog.ErrRaced), ctx.Err() != nil:
		delete(q.retries, study)
		return
	case e.err != nil:
		s.cfg.Meter.Stats().SealFailed.Add(1)
		s.cfg.Log.Warn("study not sealed; retrying", "versions", e.due.Unsealed, "err", e.err)
	}
	q.retries[study] = q.retries[study].after(s.cfg.Now(), e.err)
}

// sealWatch is what a sealer has seen of the studies that are not sealed.
type sealWatch map[string]sealSeen

type sealSeen struct {
	last        time.Time // ring time of the version that was added last
	cost, fresh int64     // of what is unsealed, and how much of it is new since the look before
}

// fresh returns the cost of what came to the ring between the last two looks.
func (w sealWatch) fresh() (total int64) {
	for _, seen := range w {
		total += seen.fresh
	}
	return total
}

// pause returns how long the next look can wait: until the next study has rested for quiet. A sealer
// that yields to senders looks as soon as it may, because only a look tells it that they have stopped.
func (w sealWatch) pause(now time.Time, quiet time.Duration, yielding bool) time.Duration {
	pause := sealTick
	if yielding {
		pause = 0
	}
	for _, seen := range w {
		if left := quiet - seen.rest(now); left > 0 {
			pause = min(pause, left)
		}
	}
	return min(max(pause, sealTickMin, time.Duration(len(w))*sealLookShare), sealTick)
}

// rest returns for how long nothing has come to the study. A date in the future delays no seal.
func (s sealSeen) rest(now time.Time) time.Duration {
	return now.Sub(s.last).Abs()
}

// due returns the studies that rest for cfg.Quiet, are older than cfg.Old, or as large as cfg.Bytes, and forgets the ones that
// are not listed any more. A study that a commitment request waits for, as wanted says, is due at once when nothing comes to it.
// These come first, then the oldest.
func (w sealWatch) due(unsealed []catalog.StudyDue, now time.Time, cfg Policy, wanted func(study string, now time.Time) bool) (due []catalog.StudyDue) {
	listed, asked := map[string]bool{}, map[string]bool{}
	for _, d := range unsealed {
		listed[d.Study] = true
		seen := sealSeen{last: d.Last, cost: costOf(d), fresh: max(0, costOf(d)-w[d.Study].cost)}
		w[d.Study] = seen
		rests := seen.rest(now)
		age := now.Sub(d.First)
		asked[d.Study] = (rests >= commitmentRest || age >= commitmentRestMax) && wanted(d.Study, now)
		if asked[d.Study] || rests >= cfg.Quiet || age >= cfg.Old || d.UnsealedBytes >= cfg.Bytes {
			due = append(due, d)
		}
	}
	maps.DeleteFunc(w, func(study string, _ sealSeen) bool { return !listed[study] })
	later := func(d catalog.StudyDue) int {
		if asked[d.Study] {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(due, func(a, b catalog.StudyDue) int { return cmp.Or(later(a)-later(b), a.First.Compare(b.First)) })
	return due
}

// costOf returns how much work it is to seal a study, in bytes of images.
func costOf(d catalog.StudyDue) int64 {
	return sealPackCost + int64(d.Unsealed)*sealVersionCost + d.UnsealedBytes
}

// dueCost is the cost and the number of versions of what is due and this node has to seal.
func (q *schedule) dueCost() (cost, versions int64) {
	for _, d := range q.due {
		if q.isMine(d.Study) {
			cost, versions = cost+costOf(d), versions+int64(d.Unsealed)
		}
	}
	return cost, versions
}

// sealRetry says when a study that could not be sealed is tried again.
type sealRetry struct {
	at    time.Time
	pause time.Duration
	err   error // of the last attempt
}

func (r sealRetry) next(now time.Time) sealRetry {
	pause := min(max(2*r.pause, sealRetryMin), sealRetryMax)
	return sealRetry{at: now.Add(pause), pause: pause}
}
