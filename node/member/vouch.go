package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/ring"
)

var (
	// ErrRolledBack: the directory is older than what its node had.
	ErrRolledBack = errors.New("the data directory was rolled back to an older copy")
	// ErrSecondProcess: another process runs under this node's ID.
	ErrSecondProcess = errors.New("another process runs as this node")
	// ErrRemoved: the ring has removed this node, or refuses its certificate.
	ErrRemoved = errors.New("this node was removed from the ring, or its certificate revoked")
	// ErrExpelled is the ErrRemoved of a removal, which nobody can take back.
	ErrExpelled = fmt.Errorf("%w", ErrRemoved)
	// ErrReopen: the node stopped in order to be opened again. node.Run does that.
	ErrReopen = errors.New("the node must be opened again")
)

const (
	// vouchPatience bounds how long a start waits for the others. When all of them start at once they need a moment.
	vouchPatience = 3 * time.Second
	// vouchGrace is how long the slower answers are waited for once a majority has answered.
	vouchGrace = 300 * time.Millisecond
	// vouchAgain is the pause between rounds while no majority has answered.
	vouchAgain = 500 * time.Millisecond
	// tellEvery is how often a node tells the others how far it is. What it does after the last time could go unnoticed
	// if it were rolled back.
	tellEvery = 5 * time.Second
	// rollbackPatience is how long a node whose directory is too old waits at its start for the others to elect a leader.
	rollbackPatience = 30 * time.Second
	// electionPatience lets the others notice that this node has gone, and elect a leader if they can.
	electionPatience = 8 * time.Second
	// fenceFirst and fenceSpread are how long a node bears to be taken for a second process before it ends itself: by chance,
	// so that of two that started at the same time, each refused by some, one remains.
	fenceFirst  = 2 * time.Second
	fenceSpread = 6 * time.Second
	// addressBytesMax holds the longest host name with a port.
	addressBytesMax = 253 + len(":65535")
)

// standing is what the others have said of this node, and what they have told this node of themselves.
type standing struct {
	m    *Member
	ring atomic.Pointer[ring.Ring] // nil until Raft runs

	mu sync.Mutex

	vouched map[place.NodeID]bool // have answered this process
	doubt   string                // why this directory must not vote
	led     bool                  // whoever doubts follows a leader: the ring goes on without this node
	voters  []place.NodeID        // by the longest log that others told of
	told    ring.End              // of that log
	highest uint64                // incarnation of this node that was heard of
	dirty   map[place.NodeID]bool // memories not yet on disk
	known   map[place.NodeID]memory
	callers map[place.NodeID]string // see noteCaller
	rounds  map[place.NodeID]uint64 // see sighting.Round

	othersLed  bool      // a node that answered follows a leader
	leaderless time.Time // since when enough nodes have answered without one; see outlastDoubt
}

// sighted answers what was known of a node, and remembers what it tells.
func (st *standing) sighted(from place.NodeID, s sighting) ([]byte, error) {
	if len(s.Starts) == 0 || len(s.Starts) > startsMax || s.Incarnation == 0 {
		return nil, Refuse(CodeRefused, "this release does not understand the request")
	}
	before, err := st.met(from, s)
	if err != nil {
		st.m.env.Log.Error("saving another node's progress failed", "node", from, "err", err)
		return nil, Refuse(CodeUnavailable, "this node's local index does not answer")
	}
	answer := vouching{memory: before, Succeeded: st.m.tenure.successor()}
	if r := st.ring.Load(); r != nil {
		_, answer.Led = r.Leader()
		voters, end := r.Voters()
		answer.Voters, answer.LastTerm, answer.LastIndex = voters, end.Term, end.Index
	}
	return json.Marshal(answer)
}

// met returns what was known of a node before s. A process not met before is remembered durably at once, how far it is by flushMet.
func (st *standing) met(from place.NodeID, s sighting) (memory, error) {
	st.mu.Lock()
	defer st.mu.Unlock() // held over the fsync: an answer must not leave before what it rests on is durable
	before, cached := st.known[from]
	if !cached {
		var err error
		if before, err = remember(st.m.local, from); err != nil {
			return before, err
		}
	}
	if r := st.ring.Load(); r != nil && before.Known {
		before.Index = max(before.Index, r.Acknowledged(from, before.Incarnation))
		before.WentBack = r.WentBack(from, before.Incarnation) || before.WentBack
	}
	after := s.take(before)
	st.known[from] = after
	switch {
	case !before.Known || after.process != before.process || after.Incarnation != before.Incarnation:
		delete(st.dirty, from)
		return before, st.m.local.PutSeen(from, after.record())
	case after.record() != before.record():
		st.dirty[from] = true
	}
	return before, nil
}

// flushMet writes what was heard and seen of the others since the last time.
func (st *standing) flushMet() error {
	st.mu.Lock()
	defer st.mu.Unlock() // held over the fsyncs, as in met
	r := st.ring.Load()
	for node, m := range st.known {
		acked := r.Acknowledged(node, m.Incarnation)
		if acked <= m.Index && !st.dirty[node] {
			continue
		}
		m.Index = max(m.Index, acked)
		if err := st.m.local.PutSeen(node, m.record()); err != nil {
			return err
		}
		st.known[node] = m
		delete(st.dirty, node)
	}
	return nil
}

// Others returns the other members: those in the catalog, and those that the identity file
// remembers.
func (m *Member) Others() []place.NodeID {
	var out []place.NodeID
	known := map[place.NodeID]bool{m.id.Node: true}
	for _, n := range m.topo.Nodes() {
		if !known[n.ID] && n.State != catalog.NodeRemoved {
			out = append(out, n.ID)
		}
		known[n.ID] = true
	}
	for _, p := range m.rememberedPeers() {
		if !known[p.Node] {
			known[p.Node] = true
			out = append(out, p.Node)
		}
	}
	return out
}

// noteCaller notes where a node is that tells of itself while this one waits to be vouched for, so that keepPeers makes it one of the others. It may have joined
// while this node was away, and have a vote by now: the catalog here learns of such nodes only after they have vouched.
func (st *standing) noteCaller(from place.NodeID, address string) {
	if r := st.ring.Load(); r == nil || r.Released() || from == st.m.id.Node {
		return
	}
	if _, _, err := net.SplitHostPort(address); err != nil || len(address) > addressBytesMax { // an older release tells none
		return
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.callers[from] = address
}

// takeCallers returns what noteCaller has noted since the last time.
func (st *standing) takeCallers() map[place.NodeID]string {
	st.mu.Lock()
	defer st.mu.Unlock()
	callers := st.callers
	st.callers = map[place.NodeID]string{}
	return callers
}

func (m *Member) rememberedPeers() []peerAddress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.id.Peers
}

// sighting is what this node tells of itself.
func (st *standing) sighting(index, term uint64) sighting {
	st.m.mu.Lock()
	defer st.m.mu.Unlock()
	return sighting{Incarnation: st.m.id.Incarnation, Starts: st.m.id.Starts, Index: index, Term: term}
}

// answered is one node's answer to a sighting.
type answered struct {
	from place.NodeID
	vouching
	err error
}

// tell asks nodes what they know of this one, all at once, and yields the answers as they come, until ctx ends. end returns
// where the log is now, asked after each answer: what it acknowledged meanwhile must not be held against it.
func (st *standing) tell(ctx context.Context, nodes []place.NodeID, s sighting, end func() ring.End, done func(vouched int) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan answered, len(nodes))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, node := range nodes {
		wg.Go(func() { answers <- st.askOne(ctx, node, s) }) // ends with ctx at the latest
	}
	vouched, led := 0, false
	for range nodes {
		a := <-answers
		if err := st.weigh(s, a, end); err != nil {
			return err
		}
		if a.err == nil {
			// Nodes that start together may all have been left behind, so they wait for slow answers too.
			if vouched, led = vouched+1, led || a.Led; led && done != nil && done(vouched) {
				stop := time.AfterFunc(vouchGrace, cancel)
				defer stop.Stop()
			}
		}
	}
	return nil
}

func (st *standing) askOne(ctx context.Context, node place.NodeID, s sighting) answered {
	st.mu.Lock()
	s.Round = st.rounds[node]
	st.mu.Unlock()
	request, err := json.Marshal(Request{Sighting: &s, Address: st.m.cfg.Link.Advertise, Succeeded: st.m.tenure.successor()})
	a := answered{from: node, err: err}
	if err != nil {
		return a
	}
	response, err := st.m.link.Call(ctx, node, link.KindAdmin, request)
	var remote *link.RemoteError
	switch {
	case errors.As(err, &remote) && remote.Code == CodeRefused: // an older release: it knows nothing
	case err != nil:
		a.err = err
	default:
		a.err = json.Unmarshal(response, &a.vouching)
	}
	return a
}

// weigh takes one answer. Its error is ErrSecondProcess or ErrRemoved.
func (st *standing) weigh(s sighting, a answered, end func() ring.End) error {
	var refused *link.RefusedError
	switch {
	case errors.As(a.err, &refused) && refused.Remote && refused.Code == link.RefusalDuplicate:
		return fmt.Errorf("%w: node %s is connected to that process, on another machine or from a copied directory: stop one of the two", ErrSecondProcess, st.m.topo.Label(a.from))
	case errors.As(a.err, &refused) && refused.Remote && refused.Code == link.RefusalNotAllowed:
		if st.m.Following() {
			return fmt.Errorf("%w, says node %s: keep %s, which may hold images that the ring lacks; at a node of the ring, run osteon node uncordon %s; then run osteon recover --follow %d here again",
				ErrRemoved, st.m.topo.Label(a.from), st.m.cfg.Dir, st.m.id.Node, st.m.id.Epoch)
		}
		cause := ErrRemoved
		if strings.Contains(refused.Text, errRemoved.Error()) {
			cause = ErrExpelled
		}
		return fmt.Errorf("%w, says node %s: nothing in %s was touched; to use this machine again, join the ring as a new node in an empty directory, and delete this one when it is no longer needed; a revoked node may start again after osteon node uncordon, unless the keys were rotated since",
			cause, st.m.topo.Label(a.from), st.m.cfg.Dir)
	case a.err != nil:
		return nil
	}
	st.m.tenure.learn(a.from, a.Succeeded)
	st.mu.Lock()
	defer st.mu.Unlock()
	st.highest = max(st.highest, a.Incarnation)
	s.Round = st.rounds[a.from] // no sighting so far had a higher one
	st.rounds[a.from]++
	st.othersLed = st.othersLed || a.Led
	if why := s.doubt(a.memory, end()); why != "" {
		if st.doubt == "" {
			st.m.env.Log.Error("the data directory is older than this node's last known state", "why", why, "told_by", st.m.topo.Label(a.from))
		}
		st.doubt, st.led = why, st.led || a.Led
		return nil
	}
	st.vouched[a.from] = true
	if told := (ring.End{Term: a.LastTerm, Index: a.LastIndex}); longer(told, st.told) {
		st.voters, st.told = a.Voters, told
	}
	return nil
}

// vouch asks the others, before Raft starts, whether this directory is the one that this node had. When it is not and the ring goes
// on without this node, the error is errStartOver; while it does not, nothing may be given up, and after some waiting the
// error is ErrRolledBack. Others are ErrSecondProcess and ErrRemoved. Too few answers are no error, and no vote: see mayVote.
func (st *standing) vouch(end ring.End) error {
	others := st.m.Others()
	if len(others) == 0 {
		return nil
	}
	st.forget()
	s := st.sighting(min(end.Index, st.m.cat.Applied()), end.Term)
	if err := st.followDoubt(others, s, end); err != nil {
		return err
	}
	var doubted bool
	for until := st.m.env.Now().Add(rollbackPatience); ; {
		if err := st.vouchOnce(others, s, end); err != nil {
			return err
		}
		err := st.rolledBack()
		switch {
		case err == nil:
			return nil
		case !doubted: // by a second process that runs? Then the others refuse this one as soon as they are in touch with it
			doubted = true
			time.Sleep(s.fenceTime())
			st.forget()
			continue
		case errors.Is(err, errStartOver):
			return err
		}
		if st.m.env.Now().After(until) {
			return fmt.Errorf("%w. The ring has no leader without this node, so the newer directory is needed: bring it back, or start the other nodes", err)
		}
		time.Sleep(vouchAgain)
	}
}

// followDoubt returns errStartOver if the last process ended in doubt, and the others have a leader
// without this node. The leader may have refilled the log, so the others need not doubt it again.
// Otherwise the node starts without voting, and outlastDoubt decides.
func (st *standing) followDoubt(others []place.NodeID, s sighting, end ring.End) error {
	why := st.m.Identity().Doubted
	if why == "" {
		return nil
	}
	time.Sleep(electionPatience)
	if err := st.vouchOnce(others, s, end); err != nil {
		return err
	}
	st.mu.Lock()
	led := st.othersLed
	st.mu.Unlock()
	if led {
		return fmt.Errorf("%w: %w: %s", errStartOver, ErrRolledBack, why)
	}
	return nil
}

// outlastDoubt judges the last process's doubt after a round of answers. A leader confirms it. It
// ends once enough nodes have answered without a leader for electionPatience, as when most machines
// were rolled back: the ring then needs this log. Silence decides nothing.
func (st *standing) outlastDoubt() error {
	why := st.m.Identity().Doubted
	if why == "" {
		return nil
	}
	others, now := st.m.Others(), st.m.env.Now()
	voters, end := st.m.ring.Voters()
	needed := false
	st.mu.Lock()
	switch {
	case st.doubt != "":
	case st.othersLed && !st.m.ring.Released():
		st.doubt, st.led = why, true
	case !st.enough(st.m.id.Node, len(others), voters, end):
		st.leaderless = time.Time{}
	case st.leaderless.IsZero():
		st.leaderless = now
	default:
		needed = now.Sub(st.leaderless).Abs() >= electionPatience
	}
	clear(st.vouched) // the next round asks all nodes again
	st.mu.Unlock()
	if !needed {
		return nil
	}
	st.m.env.Log.Warn("this node was rolled back, but keeps its log, because the ring has no leader without it", "why", why)
	return st.m.ChangeIdentity(func(id *Identity) { id.Doubted = "" })
}

// vouchOnce is one round of vouch.
func (st *standing) vouchOnce(others []place.NodeID, s sighting, end ring.End) error {
	ctx, cancel := context.WithTimeout(context.Background(), vouchPatience)
	defer cancel()
	fixed := func() ring.End { return end }
	majority := func(vouched int) bool { return vouched+1 > (len(others)+1)/2 }
	err := st.tell(ctx, others, s, fixed, majority)
	if errors.Is(err, ErrSecondProcess) {
		err = st.secondProcess(context.Background(), others, s, fixed)
	}
	return err
}

// rolledBack returns ErrRolledBack when this directory is in doubt, with errStartOver when the ring goes on without it.
func (st *standing) rolledBack() error {
	st.mu.Lock()
	defer st.mu.Unlock()
	switch {
	case st.doubt == "":
		return nil
	case st.led:
		return fmt.Errorf("%w: %w: %s", errStartOver, ErrRolledBack, st.doubt)
	}
	return fmt.Errorf("%w: %s", ErrRolledBack, st.doubt)
}

// forget forgets what the others have said: another directory, or another incarnation, is asked about.
func (st *standing) forget() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.doubt, st.led, st.othersLed = "", false, false
	st.voters, st.told = nil, ring.End{}
	clear(st.vouched)
}

// fenceTime is how long the sender waits for a second process to go away.
func (s sighting) fenceTime() time.Duration {
	return fenceFirst + fenceSpread*time.Duration(s.sender().Instance[0])/256
}

// secondProcess waits a while and asks again: the other process may be the one that ends.
func (st *standing) secondProcess(ctx context.Context, nodes []place.NodeID, s sighting, end func() ring.End) error {
	wait := s.fenceTime()
	st.m.env.Log.Error("another process runs as this node; one of the two will end", "wait", wait.String())
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, vouchPatience)
	defer cancel()
	return st.tell(ctx, nodes, s, end, nil)
}

// mayVote lets this node take part in Raft once a majority of the voters, counting this node if it has a vote, has
// vouched for its directory. Whoever could elect a leader with this node's vote could be asked, so nothing is lost by asking. Where
// one who vouched has a longer log, the voters that it names will do: of those that this node knew before it was away one may have
// gone for ever.
func (st *standing) mayVote() {
	others, doubted := st.m.Others(), st.m.Identity().Doubted != ""
	st.mu.Lock()
	defer st.mu.Unlock()
	if doubted || st.doubt != "" || st.m.ring.Released() || st.m.LeftBehind() != nil {
		return
	}
	voters, end := st.m.ring.Voters()
	if st.enough(st.m.id.Node, len(others), voters, end) {
		st.m.ring.Release()
	}
}

// enough reports whether those who have vouched will do for a node that knows of so many others, and whose log names these voters and ends there. mu is held.
func (st *standing) enough(self place.NodeID, others int, voters []place.NodeID, end ring.End) bool {
	if len(voters) == 0 && len(st.voters) == 0 { // nobody has told it of the votes yet
		return len(st.vouched)+1 > (others+1)/2
	}
	return st.majority(self, voters) || longer(st.told, end) && st.majority(self, st.voters)
}

// majority reports whether most of the voters have vouched, or are this node. mu is held.
func (st *standing) majority(self place.NodeID, voters []place.NodeID) bool {
	have := 0
	for _, id := range voters {
		if id == self || st.vouched[id] {
			have++
		}
	}
	return have > len(voters)/2
}

// longer reports whether a log that ends at a is more up to date than one that ends at b (Raft §5.4.1).
func longer(a, b ring.End) bool { return a.Term > b.Term || a.Term == b.Term && a.Index > b.Index }

// inDoubt returns why the directory is not to be trusted, empty when nobody doubts it.
func (st *standing) inDoubt() string {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.doubt
}

// unasked returns the others that have not answered this process.
func (st *standing) unasked(others []place.NodeID) (out []place.NodeID) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, id := range others {
		if !st.vouched[id] {
			out = append(out, id)
		}
	}
	return out
}

// settled notes that all others have vouched: earlier starts of this directory need not be told any more.
func (st *standing) settled() error {
	st.m.mu.Lock()
	long := len(st.m.id.Starts) > 1
	st.m.mu.Unlock()
	if !long {
		return nil
	}
	return st.m.ChangeIdentity(func(id *Identity) { id.Starts = id.Starts[len(id.Starts)-1:] })
}

// standingLoop goes on asking the others until all have answered, tells them from time to time how far this node is, and
// returns what ends the node: ErrSecondProcess, ErrRemoved or ErrRolledBack.
func (st *standing) standingLoop(ctx context.Context) error {
	ended := st.m.Tenure().Done()
	for told := st.m.env.Now(); ; {
		pause := vouchAgain
		if st.m.ring.Released() || ended == nil {
			pause = tellEvery
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ended: // its own side hears of it at once
			ended, told = nil, time.Time{}
		case <-time.After(pause):
		}
		others := st.m.Others()
		ask := st.unasked(others)
		if st.m.env.Now().Sub(told).Abs() >= tellEvery {
			ask, told = others, st.m.env.Now()
		}
		if err := st.stand(ctx, ask); err != nil {
			return err
		}
		var err error
		if len(st.unasked(others)) == 0 && st.inDoubt() == "" {
			err = st.settled()
		}
		st.m.jobs.Report(ctx, "save the node identity", err)
	}
}

// stand is one round of standingLoop.
func (st *standing) stand(ctx context.Context, ask []place.NodeID) error {
	end := func() ring.End { return ring.End{Index: st.m.ring.LastIndex(), Term: st.m.ring.Term()} }
	s := st.sighting(st.m.cat.Applied(), st.m.ring.Term())
	round, cancel := context.WithTimeout(ctx, vouchPatience)
	err := st.tell(round, ask, s, end, nil)
	cancel()
	if errors.Is(err, ErrSecondProcess) {
		err = st.secondProcess(ctx, ask, s, end)
	}
	if err != nil || ctx.Err() != nil {
		return err
	}
	if err := st.outlastDoubt(); err != nil {
		return err
	}
	if err := st.rolledBack(); err != nil {
		why := st.inDoubt()
		return errors.Join(err, st.m.ChangeIdentity(func(id *Identity) { id.Doubted = why }))
	}
	st.mayVote()
	st.m.jobs.Report(ctx, "save the progress of other nodes", st.flushMet())
	return nil
}
