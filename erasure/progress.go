package erasure

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"osteon/erasure/flow"
	"osteon/erasure/place"
)

// This file tells a copy that crosses a slow line from one that has stalled. The sender cannot see
// that by itself, because its socket buffers take megabytes at once. So the holder reports.

const (
	// reportEvery is the time between two reports. A copy that takes less gets none.
	reportEvery = 200 * time.Millisecond
	// reportBytes is the length of a report's text, which is the count of the object's bytes so far.
	reportBytes = 8
)

// Read reads the sender's stream, and reports to the sender while an object keeps arriving.
func (h *holding) Read(p []byte) (int, error) {
	n, err := h.stream.Read(p)
	if !h.reports || h.writer == nil || h.failed != nil || err != nil { // a refused object makes no progress
		return n, err
	}
	h.arrived += int64(n)
	if now := h.store.cfg.Now(); now.Sub(h.reported).Abs() >= reportEvery {
		h.reported = now
		report := binary.LittleEndian.AppendUint64(nil, uint64(h.arrived))
		err = errors.Join(h.stream.SetReadDeadline(now.Add(appendIdle)), h.answer(answerArriving, report))
	}
	return n, err
}

// progress is the last report of a holder. It is safe for concurrent use.
type progress struct {
	mu sync.Mutex

	at      time.Time // zero until the first report
	arrived int64
}

func (p *progress) note(arrived int64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, p.arrived = now, arrived
}

// within returns the bytes that have arrived, and whether a report came in the last span.
func (p *progress) within(span time.Duration, now time.Time) (arrived int64, isMoving bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.arrived, !p.at.IsZero() && now.Sub(p.at).Abs() < span
}

// An attempt is a copy that a replication waits for.
type attempt struct {
	*partner
	since time.Time
	// mark is how many bytes had arrived when the newest attempt began.
	mark     int64
	isOutrun bool
}

// follow adds an attempt, and begins a new race between all of them.
func (r *replication) follow(p *partner) {
	r.lastStart = r.store.cfg.Now()
	r.running[p.node.ID] = &attempt{partner: p, since: r.lastStart}
	for _, a := range r.running {
		a.mark, _ = a.progress.within(0, r.lastStart)
	}
}

// dropSlow frees the line of the copies out of the journal that still move when the sender has its
// answer. The first copy goes on, because nothing more is read for it. Copies that were sent again end.
func (r *replication) dropSlow() {
	for _, a := range r.silent {
		a.cancel()
	}
	for _, a := range r.moving(r.store.cfg.Ack.Wait) {
		if a.isPatient {
			a.cancel()
		}
	}
}

// resume goes back to a silent copy that moves again and is ahead of its repetition, because both
// would share the line.
func (r *replication) resume() {
	now := r.store.cfg.Now()
	for i, first := range r.silent {
		arrived, moves := first.progress.within(rerouteAfter, now)
		again := r.running[first.node.ID]
		if !moves || first.isOutrun || again == nil {
			continue
		}
		if other, _ := again.progress.within(0, now); arrived >= other {
			r.running[first.node.ID], r.silent[i], again.isOutrun = first, again, true
			again.cancel()
		}
	}
}

// end removes an attempt, and reports whether it was dropped for a faster one.
func (r *replication) end(id place.NodeID) (wasOutrun bool) {
	a, now := r.running[id], r.store.cfg.Now()
	delete(r.running, id)
	if _, wasMoving := a.progress.within(r.store.cfg.Ack.Wait, now); wasMoving && !a.isOutrun {
		r.brokeAt, r.hasRaced = now, false
	}
	return a.isOutrun
}

// isUnderWay reports whether a copy moves, or has just broken off so that the next deserves its time.
func (r *replication) isUnderWay() bool {
	span := r.store.cfg.Ack.Wait - r.store.cfg.Ack.Wait/answerShare
	return len(r.moving(span)) > 0 || len(r.running)+len(r.again) > 0 && r.store.cfg.Now().Sub(r.brokeAt).Abs() < span
}

// isYielding reports whether a copy moves slowly on purpose, because it is background work.
func (r *replication) isYielding() bool {
	return flow.ClassOf(r.ctx) == flow.Background && len(r.moving(2*r.store.cfg.Ack.SecondAfter)) > 0
}

// moving returns the attempts whose holder has reported in the last span.
func (r *replication) moving(span time.Duration) (list []*attempt) {
	for _, a := range r.running {
		if _, ok := a.progress.within(span, r.store.cfg.Now()); ok && !a.isOutrun {
			list = append(list, a)
		}
	}
	return list
}

// hedge asks one more node because the others are slow. While a copy moves, it seeks only one rival,
// preferably at another site. The slow part may be this site's own line, which all copies share.
func (r *replication) hedge() {
	span := 2 * r.store.cfg.Ack.SecondAfter
	switch moving := r.moving(span); {
	case len(moving) == 0:
	case len(moving) > 1 || r.hasRaced || len(r.running) > 1 && r.store.cfg.Now().Sub(r.lastStart) < span*9/10:
		return
	case r.endsSoon(moving[0]):
		return
	default:
		isRival := func(n place.Node) bool { return n.Site != moving[0].node.Site && n.Site != r.store.cfg.Site }
		if i := slices.IndexFunc(r.waiting, isRival); i > 0 {
			r.waiting = slices.Concat(r.waiting[i:i+1], r.waiting[:i], r.waiting[i+1:])
		}
	}
	if !r.startNext() && r.mayAskAgain() {
		r.askAgain()
		r.startNext()
	}
}

// endsSoon reports whether a copy that moves will arrive before the next look. A rival would then
// only hold up the next store.
func (r *replication) endsSoon(a *attempt) bool {
	now := r.store.cfg.Now()
	arrived, _ := a.progress.within(0, now)
	return float64(r.size-arrived)*now.Sub(r.lastStart).Seconds() < float64(arrived-a.mark)*r.store.cfg.Ack.SecondAfter.Seconds() && arrived < r.size
}

// dropOutrun keeps, of the copies that move to other sites, only the one that will arrive first.
func (r *replication) dropOutrun() {
	now, span := r.store.cfg.Now(), 2*r.store.cfg.Ack.SecondAfter
	if now.Sub(r.lastStart) < span*9/10 {
		return
	}
	var best place.NodeID
	left := map[place.NodeID]float64{} // in units of the time since the last start
	for _, a := range r.moving(span) {
		if arrived, _ := a.progress.within(span, now); a.node.Site != r.store.cfg.Site {
			left[a.node.ID] = float64(r.size-arrived) / float64(max(1, arrived-a.mark))
			if best.IsZero() || left[a.node.ID] < left[best] {
				best = a.node.ID
			}
		}
	}
	for id := range left {
		if id != best {
			r.running[id].isOutrun, r.hasRaced = true, true
			r.running[id].cancel()
		}
	}
}
