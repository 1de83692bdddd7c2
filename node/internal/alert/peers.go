package alert

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"osteon/erasure/place"
)

// A question goes from one node to another. It has either a ledger or a receiver.
type question struct {
	Ledger json.RawMessage `json:"ledger,omitempty"`
	// Watching is set if the asking node is the watcher.
	Watching bool `json:"watching,omitempty"`
	// To asks to deliver Message, or without one to probe the server. It is the whole record,
	// because the other node's catalog may be behind.
	To      *record  `json:"to,omitempty"`
	Message *message `json:"message,omitempty"`
}

type answer struct {
	Ledger json.RawMessage `json:"ledger,omitempty"`
	// Watchers have called the answering node lately.
	Watchers []place.NodeID `json:"watchers,omitempty"`
	Outcome  outcome        `json:"outcome,omitzero"`
}

// Answer serves the Config.Call of another node.
func (s *Service) Answer(ctx context.Context, from place.NodeID, request []byte) ([]byte, error) {
	var q question
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	if q.To != nil {
		return json.Marshal(answer{Outcome: s.courier.send(ctx, *q.To, q.Message)})
	}
	if err := s.replica.merge(q.Ledger); err != nil {
		return nil, err
	}
	if q.Watching {
		s.election.renew(from)
	}
	s.save(ctx)
	_, watchers := s.election.state()
	return json.Marshal(answer{Ledger: s.replica.encode(), Watchers: watchers})
}

// share exchanges ledgers with the nodes that answer, and returns the watchers that they know of.
func (s *Service) share(ctx context.Context) []place.NodeID {
	defer s.save(ctx)
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	watching, _ := s.election.state()
	q := question{Ledger: s.replica.encode(), Watching: watching}
	nodes := s.cfg.Nodes()
	watchers := make([][]place.NodeID, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		if n.ID == s.cfg.Self.ID || !n.Live {
			continue
		}
		asking.Go(func() { // ends with ctx; the check of the ring reports a node that is silent
			if a, err := s.courier.ask(ctx, n.ID, q); err == nil && s.replica.merge(a.Ledger) == nil {
				watchers[i] = a.Watchers
			}
		})
	}
	asking.Wait()
	return slices.Concat(watchers...)
}

// save stores the ledger. A failure stops nothing, because a full disk needs its alert.
func (s *Service) save(ctx context.Context) {
	s.cfg.Jobs.Report(ctx, "record sent alerts", s.replica.save())
}

func (c courier) ask(ctx context.Context, id place.NodeID, q question) (a answer, err error) {
	request, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	reply, err := c.Call(ctx, id, request)
	if err == nil {
		err = json.Unmarshal(reply, &a)
	}
	return a, err
}
