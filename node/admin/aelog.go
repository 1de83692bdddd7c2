package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/refusal"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/link"
)

// AELog is what `ae log` prints: the callers that the nodes refused. Each node keeps its record in
// memory, from its start.
type AELog struct {
	// Node is the node that was asked, and Kept is when its record began.
	Node string    `json:"node"`
	Kept time.Time `json:"kept_since"`
	// Events are those of all nodes that answered, the latest last.
	Events []refusal.Event `json:"events"`
	// Others are the other nodes of the ring.
	Others []AELogNode `json:"others,omitempty"`
}

// AELogNode says when another node's record began, or why its refusals are missing.
type AELogNode struct {
	Node  string    `json:"node"`
	Kept  time.Time `json:"kept_since,omitzero"`
	Error string    `json:"error,omitempty"`
}

// heardAmong is how many audit records tell the last call. An older burst may have ended later.
const heardAmong = 16

// lastHeard is zero if the audit log cannot be read, which the doctor reports.
func (h *aeAPI) lastHeard(ctx context.Context, title string) (at time.Time) {
	h.recorder.Flush()
	page, _ := h.trail.List(ctx, audit.Filter{User: title}, "", heardAmong)
	for _, r := range page.Records {
		if IsCallOf(title, r) && r.Last.After(at) {
			at = r.Last
		}
	}
	return at
}

// IsCallOf reports whether an audit record is about a call that an AE made.
func IsCallOf(title string, r audit.Record) bool {
	return r.User == title && r.Door == access.DoorDIMSE
}

func (h *aeAPI) ownRefusals(q member.RefusalQuery) AELog {
	var since time.Time
	if q.Since > 0 {
		since = h.now().Add(-q.Since)
	}
	return AELog{Kept: h.member.Started(), Events: h.refusals.Events(since, q.AE)}
}

// answerRefusals serves another node.
func (h *aeAPI) answerRefusals(_ context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
	return json.Marshal(h.ownRefusals(*req.Refusals))
}

func (h *aeAPI) refused(c call) (AELog, error) {
	q := member.RefusalQuery{AE: parse.Trim(c.query.Get("ae"))}
	if text := c.query.Get("since"); text != "" {
		var err error
		if q.Since, err = parse.Duration(text); err != nil || q.Since <= 0 {
			return AELog{}, fmt.Errorf("%w: since %.20q: want a time such as 1h or 30m", config.ErrUsage, text)
		}
	}
	all := AELog{Node: h.member.Self().Name, Events: []refusal.Event{}}
	add := func(name string, events []refusal.Event) {
		for _, e := range events {
			e.Node = name
			all.Events = append(all.Events, e)
		}
	}
	own := h.ownRefusals(q)
	all.Kept = own.Kept
	add(h.member.Self().Name, own.Events)
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, m := range h.member.Topology().Placed() {
		if m.ID == h.member.Self().Node {
			continue
		}
		asked.Go(func() { // ends after aeLogPatience at the latest
			l, err := refusalsAt(c.ctx, h.member.Link(), m.ID, q)
			other := AELogNode{Node: m.Name, Kept: l.Kept}
			if err != nil {
				other.Error = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			all.Others = append(all.Others, other)
			add(m.Name, l.Events)
		})
	}
	asked.Wait()
	slices.SortFunc(all.Others, func(a, b AELogNode) int { return strings.Compare(a.Node, b.Node) })
	slices.SortStableFunc(all.Events, func(a, b refusal.Event) int { return a.Last.Compare(b.Last) })
	return all, nil
}

// refusalsAt asks another node for its record.
func refusalsAt(ctx context.Context, over *link.Link, node place.NodeID, q member.RefusalQuery) (l AELog, err error) {
	request, err := json.Marshal(member.Request{Refusals: &q})
	if err != nil {
		return l, err
	}
	ctx, cancel := context.WithTimeout(ctx, aeLogPatience)
	defer cancel()
	answer, err := over.Call(ctx, node, link.KindAdmin, request)
	var refused *link.RemoteError
	switch {
	case errors.As(err, &refused) && refused.Code == member.CodeRefused:
		return l, errors.New("the node runs an older release: run osteon ae log on that node")
	case err != nil:
		return l, fmt.Errorf("the node did not answer: %w", err)
	}
	err = json.Unmarshal(answer, &l)
	return l, err
}
