package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/link"
)

// askTimeout bounds the wait for another node.
const askTimeout = 3 * time.Second

// A Ring lists the nodes and asks them questions.
type Ring interface {
	Nodes() []place.Node
	Ask(ctx context.Context, node place.NodeID, q Question) (Answer, error)
}

// A Question asks a node for its space, or for its traffic if Span is set.
type Question struct {
	Span Span `json:"span,omitempty"`
}

// An Answer is a node's reply to a Question. The newest sample is the last.
type Answer struct {
	Space   Space    `json:"space,omitzero"`
	Samples []Sample `json:"samples,omitempty"`
}

// A reply is the answer of one node, or the reason why there is none.
type reply struct {
	node place.Node
	Answer
	err error
}

var (
	errDown         = errors.New("the node is down or cut off")
	errOlderRelease = errors.New("the node runs an older release")
)

// askAll asks the live nodes at the same time. It returns a reply for every node.
func askAll(ctx context.Context, ring Ring, q Question) []reply {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	nodes := ring.Nodes()
	replies := make([]reply, len(nodes))
	var asked sync.WaitGroup
	for i, n := range nodes {
		r := &replies[i]
		r.node, r.err = n, errDown
		if n.Live {
			asked.Go(func() { r.Answer, r.err = ring.Ask(ctx, n.ID, q) })
		}
	}
	asked.Wait()
	return replies
}

// linkRing is the Ring of a member.
type linkRing struct {
	member *member.Member
	answer func(Question) (Answer, error)
}

func (r linkRing) Nodes() []place.Node { return r.member.Topology().Placed() }

func (r linkRing) Ask(ctx context.Context, node place.NodeID, q Question) (a Answer, err error) {
	if node == r.member.Self().Node {
		return r.answer(q)
	}
	question, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	request, err := json.Marshal(member.Request{History: question})
	if err != nil {
		return a, err
	}
	raw, err := r.member.Link().Call(ctx, node, link.KindAdmin, request)
	if refused, ok := errors.AsType[*link.RemoteError](err); ok && refused.Code == member.CodeRefused {
		return a, errOlderRelease
	}
	if err != nil {
		return a, fmt.Errorf("the node did not answer: %w", err)
	}
	err = json.Unmarshal(raw, &a)
	return a, err
}

// serve answers another node.
func (r linkRing) serve(_ context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
	var q Question
	if err := json.Unmarshal(req.History, &q); err != nil {
		return nil, member.Refuse(member.CodeRefused, "the question is malformed")
	}
	a, err := r.answer(q)
	if err != nil {
		return nil, member.Refuse(member.CodeRefused, "%v", err)
	}
	return json.Marshal(a)
}
