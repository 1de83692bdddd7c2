package erasure

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/link"
)

var (
	// ErrNoPartner means that too few other nodes took a copy for the acknowledgement rule in force.
	ErrNoPartner = errors.New("no other node took a copy in time")
	// ErrStalled means that this node's own journal did not confirm in time.
	ErrStalled = errors.New("the journal's disk does not answer")
)

// Acked says where the bytes of an acknowledged instance were fsynced.
type Acked struct {
	// Holders begins with this node.
	Holders []place.NodeID
	// Spooled: another site exists but none has a copy yet.
	Spooled bool
	// Single: no other node has a copy.
	Single bool
}

// Append is one instance on its way into two journals. It is used by one goroutine and ends with Commit
// or Abort.
type Append struct {
	store    *Store
	ctx      context.Context // of the caller of Begin: bounds the partner's copy too
	order    []place.Node    // whom to ask, best first
	own      *ownCopy
	partner  *partner
	parcels  parcelWriter
	degraded Degraded
	sum      uint32
	size     int64
}

// Begin starts an instance of the study whose rendezvous key is study; the first bytes go to this
// node's journal and to a partner's at once. The caller ends it with Commit or Abort.
func (s *Store) Begin(ctx context.Context, study []byte) *Append {
	a := &Append{store: s, ctx: ctx, order: s.partners(study), own: s.beginOwn(), degraded: s.cfg.Ack.Degraded}
	a.parcels.send = a.send
	if len(a.order) > 0 {
		a.partner = s.startPartner(ctx, a.order[0], link.ClassBulk)
		a.partner.mayLag = true
	}
	return a
}

// Write appends p to both copies. Only a failure of this node's own journal is an error: a partner that
// fails or stalls is replaced at Commit.
func (a *Append) Write(p []byte) (int, error) {
	a.count(p)
	return a.parcels.Write(p)
}

// Take is Write for what fill puts into the memory from which the copies are made: up to n bytes, as many as it returns. These are shown to see
// once they are on their way, so that the journals need not wait for what see does. Neither keeps its argument. Take returns what fill did.
func (a *Append) Take(n int64, fill func([]byte) int, see func([]byte)) (int, error) {
	room := a.parcels.room()
	defer a.parcels.open.share().release()
	room = room[:fill(room[:min(int64(len(room)), n)])]
	a.count(room)
	err := a.parcels.filled(len(room))
	see(room)
	return len(room), err
}

// count adds p to what a partner compares.
func (a *Append) count(p []byte) {
	a.size += int64(len(p))
	if len(a.order) > 0 {
		a.sum = crc32.Update(a.sum, castagnoli, p)
	}
}

func (a *Append) send(p *parcel) error {
	if a.partner != nil {
		a.partner.write(p)
	}
	return a.own.write(p)
}

// WhenDegraded sets what becomes of this instance when no other site answers in time; empty: what the store was
// opened with. It must come before Commit.
func (a *Append) WhenDegraded(d Degraded) {
	if d != "" {
		a.degraded = d
	}
}

// Abort forgets the instance at both holders. After Commit it does nothing.
func (a *Append) Abort() {
	a.parcels.drop()
	a.own.abort()
	if a.partner != nil {
		a.partner.abort()
		a.partner = nil
	}
}

// Commit makes the instance durable under key with the note that either holder offers to the catalog,
// and returns once the acknowledgement rule holds (design P1). Errors: ErrNoPartner, ErrStalled, and
// journal.ErrFull or journal.ErrFenced of this node's journal. On error the local copy may stay: it was
// never acknowledged, and Config.Held is told of it.
func (a *Append) Commit(ctx context.Context, key journal.Key, note []byte) (Acked, error) {
	began := a.store.cfg.Now()
	first, last := a.partner, a.parcels.open
	a.partner = nil
	if first != nil {
		if last != nil {
			first.write(last)
		}
		first.commit(key, a.size, a.sum, note)
	}
	err := a.own.commit(ctx, last, key, note)
	a.parcels.drop()
	if err != nil {
		first.abandon()
		return Acked{}, fmt.Errorf("commit to own journal: %w", err)
	}
	r := replication{store: a.store, degraded: a.degraded, ctx: a.ctx, began: began, key: key, size: a.size, sum: a.sum, note: note}
	acked, err := r.settle(ctx, a.order, first)
	if err != nil {
		a.store.cfg.Held(key, note, a.store.cfg.Self) // it is in this journal all the same
	}
	return acked, err
}

// replication brings one committed instance to as many other nodes as the acknowledgement rule wants.
type replication struct {
	store    *Store
	degraded Degraded
	ctx      context.Context
	began    time.Time // of Commit: the sender waits since then
	key      journal.Key
	size     int64
	sum      uint32
	note     []byte

	order   []place.Node // whom to ask, best first
	waiting []place.Node // of these, who was not asked yet
	again   []place.Node // of these, whose connection failed and who may be asked once more
	running map[place.NodeID]*attempt
	silent  []*attempt // sent again, and no longer in running; see reroute
	results chan partnerResult

	lastStart time.Time // of the newest attempt
	brokeAt   time.Time // when a copy that moved has failed
	hasRaced  bool      // the copy that moves has outrun another
	rerouted  bool      // see reroute
}

type partnerResult struct {
	*partner
	err error
}

// settle waits for the first partner, asks the next whenever one fails or is slow, and decides by the
// acknowledgement rule when nobody is left or the wait is over. Half of the wait is all that other sites have for
// themselves: then a node of this site is asked too, so that a silent cut through many of them ends with a copy here
// and not with a refusal. Before a refusal, whoever gossip still holds for alive is asked again: a connection to a node
// that was started again, or that a dying leader took along, breaks once. No refusal comes while a copy still moves,
// or before a silent copy was tried on another route.
func (r *replication) settle(ctx context.Context, order []place.Node, first *partner) (Acked, error) {
	cfg := r.store.cfg.Ack
	self := r.store.cfg.Self
	acked := Acked{Holders: []place.NodeID{self}}
	r.results = make(chan partnerResult, 2*len(order)+1)
	r.order, r.waiting = order, slices.Clone(order)
	r.running = map[place.NodeID]*attempt{}
	defer r.dropSlow()
	if plant.Is(plant.PartnerNotAwaited) && first != nil {
		acked.Holders = append(acked.Holders, first.node.ID)
		return acked, nil
	}
	firstLook := cfg.SecondAfter
	switch {
	case first == nil:
	case first.lags:
		r.waiting, first.lags, firstLook = r.waiting[1:], false, 0
		r.feed(first)
	default:
		r.waiting = r.waiting[1:]
		r.follow(first)
		go func() { // ends when the partner does: it answers or is abandoned
			r.results <- partnerResult{partner: first, err: first.wait()}
		}()
	}
	left := cfg.Wait - cfg.Wait/answerShare - r.store.cfg.Now().Sub(r.began)
	deadline := time.NewTimer(max(left, cfg.SecondAfter)) // a slow own disk leaves partners their time all the same
	defer deadline.Stop()
	anew := min(cfg.Wait, answerMax-(cfg.Wait-left)-max(left, cfg.SecondAfter)) // the wait on another route
	halftime := time.NewTimer(max(left, cfg.SecondAfter) / 2)
	defer halftime.Stop()
	slow := time.NewTimer(firstLook)
	defer slow.Stop()
	pause := time.NewTimer(cfg.Wait)
	pause.Stop()
	defer pause.Stop()
	sameSite, late := false, false
	for {
		if len(r.running) == 0 && !r.startNext() {
			result, err := r.decide(acked, sameSite)
			if err == nil || !r.mayAskAgain() {
				return result, err
			}
			pause.Reset(cfg.SecondAfter / 5)
		}
		select {
		case res := <-r.results:
			if slices.ContainsFunc(r.silent, func(a *attempt) bool { return a.partner == res.partner }) {
				r.silent = slices.DeleteFunc(r.silent, func(a *attempt) bool { return a.partner == res.partner })
				if res.err != nil {
					continue
				}
			} else if wasOutrun := r.end(res.node.ID); wasOutrun && res.err != nil {
				r.again = append(r.again, res.node)
				continue
			}
			if res.err != nil {
				r.store.suspect(res.node.ID)
				r.store.cfg.Log.Warn("copy at partner failed", "node", res.node.ID, "err", res.err)
				if !errors.Is(res.err, errRefused) {
					r.again = append(r.again, res.node)
				}
				if late && !sameSite {
					r.startHere()
				}
				continue
			}
			if !slices.Contains(acked.Holders, res.node.ID) {
				acked.Holders = append(acked.Holders, res.node.ID)
			}
			if res.node.Site != r.store.cfg.Site || !r.store.otherSites() {
				return acked, nil
			}
			sameSite = true
			if !r.store.otherSiteAnswers() {
				return r.decide(acked, sameSite)
			}
		case <-slow.C:
			if !r.isYielding() {
				r.blameLate()
				r.dropOutrun()
				r.hedge()
			}
			if r.resume(); cfg.Wait > rerouteAfter && r.store.cfg.PeersReport() && r.store.cfg.Now().Sub(r.began) >= rerouteAfter && len(r.moving(rerouteAfter)) == 0 {
				r.reroute()
			}
			slow.Reset(cfg.SecondAfter)
		case <-pause.C:
			r.askAgain()
		case <-halftime.C:
			if late = r.degraded == AckLocal; late && !sameSite && !r.isYielding() {
				r.startHere()
			}
		case <-deadline.C:
			switch result, err := r.decide(acked, sameSite); {
			case err != nil && r.isUnderWay():
				if len(r.moving(cfg.Wait)) == 0 { // the time on the line does not count
					anew -= cfg.Wait / answerShare
				}
				deadline.Reset(cfg.Wait / answerShare)
			case err != nil && anew > 0 && r.reroute():
				deadline.Reset(anew)
				anew = 0
			default:
				return result, err
			}
		case <-ctx.Done():
			return Acked{}, fmt.Errorf("wait for a second copy: %w", ctx.Err())
		}
	}
}

// startNext asks the best node that was not asked yet; false: there is none.
func (r *replication) startNext() bool {
	if len(r.waiting) == 0 {
		return false
	}
	r.start(r.waiting[0])
	r.waiting = r.waiting[1:]
	return true
}

// mayAskAgain reports whether a node whose connection failed is still believed to be alive; the others are forgotten.
func (r *replication) mayAskAgain() bool {
	topology := r.store.cfg.Topology()
	r.again = slices.DeleteFunc(r.again, func(n place.Node) bool {
		return !slices.ContainsFunc(topology, func(now place.Node) bool { return now.ID == n.ID && now.Live })
	})
	return len(r.again) > 0
}

func (r *replication) askAgain() {
	r.waiting, r.again = slices.Concat(r.waiting, r.again), nil
}

// reroute sends the silent copies again if their holders answer the link, because the route of such a
// copy may have broken. The first copy goes on, because the holder's disk may only be slow. reroute
// acts only once, and reports whether it has.
func (r *replication) reroute() bool {
	answers := r.store.cfg.Answers
	if r.rerouted || answers == nil {
		return r.rerouted
	}
	r.rerouted = slices.ContainsFunc(r.again, func(n place.Node) bool { return answers(n.ID) })
	for _, n := range r.order {
		a := r.running[n.ID]
		if a == nil || !answers(n.ID) {
			continue
		}
		r.store.dropStreams(n.ID)
		r.rerouted, r.silent = true, append(r.silent, a)
		r.start(n)
	}
	return r.rerouted
}

// startHere asks a node of this site unless one is being asked already.
func (r *replication) startHere() {
	here := func(n place.Node) bool { return n.Site == r.store.cfg.Site }
	for id := range r.running {
		if slices.ContainsFunc(r.order, func(n place.Node) bool { return n.ID == id && here(n) }) {
			return
		}
	}
	if i := slices.IndexFunc(r.waiting, here); i >= 0 {
		r.start(r.waiting[i])
		r.waiting = slices.Delete(r.waiting, i, i+1)
	}
}

// blameLate notes who has been asked for a while and has not answered.
func (r *replication) blameLate() {
	for id, a := range r.running {
		if r.store.cfg.Now().Sub(a.since) >= r.store.cfg.Ack.SecondAfter*9/10 {
			r.store.late(id)
		}
	}
}

// decide applies the rule for when no other site took a copy.
func (r *replication) decide(acked Acked, sameSite bool) (Acked, error) {
	cfg := r.store.cfg.Ack
	otherSites := r.store.otherSites()
	switch {
	case sameSite && !otherSites:
		return acked, nil
	case sameSite && r.degraded == AckLocal:
		acked.Spooled = !plant.Is(plant.SpoolNotMarked)
		return acked, nil
	case len(acked.Holders) == 1 && (cfg.Single || r.store.alone()):
		acked.Single, acked.Spooled = true, otherSites
		return acked, nil
	default:
		return Acked{}, ErrNoPartner
	}
}

// start copies the committed instance from this node's journal to node.
func (r *replication) start(node place.Node) {
	class := link.ClassBulk
	if r.rerouted { // only QUIC changes its route, and a blocked TCP connection stays open for long
		class = link.ClassShard
	}
	r.feed(r.store.startPartner(r.ctx, node, class))
}

// feed gives a partner what it lacks of the committed instance.
func (r *replication) feed(p *partner) {
	p.isPatient = true
	r.follow(p)
	go func() { // ends with the copy, which the append's context and the partner's deadlines bound
		r.results <- partnerResult{partner: p, err: r.copy(p)}
	}()
}

func (r *replication) copy(p *partner) error {
	object, err := r.store.journal.OpenObject(r.key)
	if err != nil {
		p.abandon()
		return fmt.Errorf("read own journal: %w", err)
	}
	defer object.Close()
	isReplaced := object.Size() != r.size // by a resend in another form
	if isReplaced && p.queued > 0 {
		p.abandon()
		return errAbandoned
	}
	read := crc32.New(castagnoli)
	if err := p.copy(object, read); err != nil {
		return err
	}
	sum := r.sum
	if isReplaced {
		sum = read.Sum32()
	}
	p.commit(r.key, object.Size(), sum, r.note)
	return p.wait()
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }
