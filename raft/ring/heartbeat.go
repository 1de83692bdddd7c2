package ring

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// An inbox passes every request from a peer to the library's main goroutine, heartbeats included.
//
// By default the library handles a heartbeat on the goroutine of its connection. That handler writes
// the term without a lock. It can therefore overwrite a newer term that the main goroutine is
// recording, and the node would then follow a deposed leader.
type inbox struct {
	requests chan raft.RPC // the library's main goroutine reads it
	answered chan raft.RPC // at most one heartbeat that has its answer already
	closed   <-chan struct{}
	heard    atomic.Pointer[time.Time] // when heartbeat last answered the leader
}

func newInbox(closed <-chan struct{}) *inbox {
	return &inbox{requests: make(chan raft.RPC), answered: make(chan raft.RPC, 1), closed: closed}
}

// Consumer implements raft.Transport.
func (w witness) Consumer() <-chan raft.RPC { return w.inbox.requests }

// SetHeartbeatHandler implements raft.Transport. The interface allows a transport to ignore the
// handler, if it passes heartbeats to Consumer.
func (witness) SetHeartbeatHandler(func(raft.RPC)) {}

// run passes on the transport's requests and the answered heartbeats until the inbox is closed.
func (in *inbox) run(transport <-chan raft.RPC, hear func(raft.RPC)) {
	for {
		select {
		case rpc := <-transport:
			hear(rpc)
			in.pass(rpc)
		case rpc := <-in.answered:
			in.pass(rpc)
		case <-in.closed:
			return
		}
	}
}

func (in *inbox) pass(rpc raft.RPC) {
	select {
	case in.requests <- rpc:
	case <-in.closed:
	}
}

// heartbeat answers at once if the heartbeat changes neither the term nor the role. A slow disk at
// the followers therefore does not cost the leader its lease. The library still gets the heartbeat
// afterwards, and resets its election timer.
func (in *inbox) heartbeat(rf *raft.Raft, rpc raft.RPC, now time.Time) {
	q, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || rf.State() != raft.Follower || q.Term != rf.CurrentTerm() {
		in.pass(rpc)
		return
	}
	in.heard.Store(&now)
	rpc.Respond(&raft.AppendEntriesResponse{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
		Term:      q.Term, LastLog: rf.LastIndex(), Success: true,
	}, nil)
	rpc.RespChan = make(chan raft.RPCResponse, 1) // nobody reads the library's answer
	select {
	case in.answered <- rpc:
	default: // an earlier heartbeat still waits for the library
	}
}
