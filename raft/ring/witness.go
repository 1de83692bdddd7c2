package ring

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"osteon/erasure/place"
)

// acknowledged is what this node, while it led, saw other servers acknowledge of what is committed. A server that comes
// back with less has lost it.
type acknowledged struct {
	mu sync.Mutex

	upTo map[raft.ServerID]uint64
	// announced is the highest commit index that each leader has sent. Its log reached that far.
	announced map[raft.ServerID]uint64
	wentBack  sync.Map // of the servers that answered with a shorter log than they had
}

// hear notes how far the log of a request's sender goes.
func (a *acknowledged) hear(rpc raft.RPC) {
	q, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.announced == nil {
		a.announced = map[raft.ServerID]uint64{}
	}
	id := raft.ServerID(q.ID)
	a.announced[id] = max(a.announced[id], q.LeaderCommitIndex)
}

// had returns the last committed entry that a server is known to have had.
func (a *acknowledged) had(id raft.ServerID) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return max(a.upTo[id], a.announced[id])
}

// WentBack reports whether the server (node, incarnation) was seen without committed entries that
// it once had, since the last call. Only a leader sees that.
func (r *Ring) WentBack(node place.NodeID, incarnation uint64) bool {
	_, seen := r.acked.wentBack.LoadAndDelete(serverID(node, incarnation))
	return seen
}

// note takes an answer. Only what was committed when the question was asked counts: the rest may be taken back. A
// heartbeat, which names no entry, proves nothing.
func (a *acknowledged) note(id raft.ServerID, q *raft.AppendEntriesRequest, ok bool) {
	held := q.PrevLogEntry + uint64(len(q.Entries))
	if !ok || q.PrevLogEntry == 0 && len(q.Entries) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.upTo == nil {
		a.upTo = map[raft.ServerID]uint64{}
	}
	a.upTo[id] = max(a.upTo[id], min(held, q.LeaderCommitIndex))
}

// Acknowledged returns up to which committed entry this node saw the server (node, incarnation) acknowledge since Open, 0 when it
// never led meanwhile.
func (r *Ring) Acknowledged(node place.NodeID, incarnation uint64) uint64 {
	r.acked.mu.Lock()
	defer r.acked.mu.Unlock()
	return r.acked.upTo[serverID(node, incarnation)]
}

// witness is the transport, with an eye on the answers.
type witness struct {
	*raft.NetworkTransport
	acked  *acknowledged
	inbox  *inbox
	closed <-chan struct{}
}

var _ raft.WithPreVote = witness{}

// AppendEntries implements raft.Transport. After each failure the library waits twice as long as before, up to ten seconds, also when the follower
// has long been back. So entries for one that cannot be reached are sent again here, and count as one failure only after appendPatience.
//
// The library bounds a request by its number of entries alone, and repeats a request that timed out
// at the same size. So a large request is sent as several ordinary ones, each with its own timeout.
// After a failure they get smaller, in case the line is slow.
func (w witness) AppendEntries(id raft.ServerID, target raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	heartbeat := q.PrevLogEntry == 0 && len(q.Entries) == 0
	rest, limit := *q, appendBytesMax
	var over <-chan time.Time // nil unless the last attempt failed
	for {
		part, had := firstPart(rest, limit), w.acked.had(id)
		*a = raft.AppendEntriesResponse{}
		if err := w.NetworkTransport.AppendEntries(id, target, &part, a); err != nil {
			if heartbeat {
				return err
			}
			if limit = appendBytesSlow; over == nil {
				over = time.After(appendPatience)
			}
			select {
			case <-time.After(appendPause):
				continue
			case <-over:
			case <-w.closed:
			}
			return err
		}
		over = nil
		if a.LastLog < had {
			w.acked.wentBack.Store(id, true)
		}
		w.acked.note(id, &part, a.Success)
		sent := len(part.Entries)
		if !a.Success || sent == len(rest.Entries) {
			return nil
		}
		last := part.Entries[sent-1]
		rest.PrevLogEntry, rest.PrevLogTerm, rest.Entries = last.Index, last.Term, rest.Entries[sent:]
	}
}

// firstPart returns q with as many entries as fit into limit bytes, and at least one. A follower
// commits up to the end of its own log, where entries of an old leader may still follow the part. So
// a part does not announce a commit index beyond its last entry.
func firstPart(q raft.AppendEntriesRequest, limit int) raft.AppendEntriesRequest {
	for i, entry := range q.Entries {
		if limit -= len(entry.Data) + len(entry.Extensions); limit < 0 && i > 0 {
			q.Entries, q.LeaderCommitIndex = q.Entries[:i], min(q.LeaderCommitIndex, q.Entries[i-1].Index)
			break
		}
	}
	return q
}

// AppendEntriesPipeline implements raft.Transport.
func (w witness) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := w.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	p := &witnessPipeline{AppendPipeline: inner, id: id, acked: w.acked, out: make(chan raft.AppendFuture), done: make(chan struct{})}
	p.wg.Go(p.pass) // ends with Close, which waits for it
	return p, nil
}

// witnessPipeline passes the answers of a pipeline on.
type witnessPipeline struct {
	raft.AppendPipeline
	id    raft.ServerID
	acked *acknowledged
	out   chan raft.AppendFuture
	done  chan struct{}
	once  sync.Once
	wg    sync.WaitGroup

	// Of the one goroutine that sends:
	told    progress // by the last request that was sent
	repeats int      // left out since
}

// errBacklog makes the library close the pipeline and use witness.AppendEntries, which sends a large
// request without reading its entries from the log again for each part.
var errBacklog = errors.New("the follower is far behind, and catches up without the pipeline")

// progress is what a follower knows after a request: how far the log goes, and how much of it is committed.
type progress struct{ term, last, committed uint64 }

// AppendEntries implements raft.AppendPipeline. Every CommitWait the library tells what is committed, be that news or not, which would be most of what an idle ring
// does. So repeatsMax repetitions in a row are left out, without a future: the library waits for answers only at Consumer. The next one finds a follower that has been started again.
func (p *witnessPipeline) AppendEntries(q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if len(firstPart(*q, pipelineBytesMax).Entries) < len(q.Entries) {
		return nil, errBacklog
	}
	*q = firstPart(*q, appendBytesMax) // the library goes on after the last entry that is left in q
	now := progress{q.Term, q.PrevLogEntry + uint64(len(q.Entries)), q.LeaderCommitIndex}
	if len(q.Entries) == 0 && now == p.told && p.repeats < repeatsMax {
		p.repeats++
		return nil, nil
	}
	p.told, p.repeats = now, 0
	return p.AppendPipeline.AppendEntries(q, a)
}

func (p *witnessPipeline) pass() {
	in := p.AppendPipeline.Consumer()
	for {
		select {
		case f := <-in:
			if f.Error() == nil { // it has its answer already
				p.acked.note(p.id, f.Request(), f.Response().Success)
			}
			select {
			case p.out <- f:
			case <-p.done:
				return
			}
		case <-p.done:
			return
		}
	}
}

// Consumer implements raft.AppendPipeline.
func (p *witnessPipeline) Consumer() <-chan raft.AppendFuture { return p.out }

// Close implements raft.AppendPipeline.
func (p *witnessPipeline) Close() error {
	p.once.Do(func() { close(p.done) })
	err := p.AppendPipeline.Close()
	p.wg.Wait()
	return err
}
