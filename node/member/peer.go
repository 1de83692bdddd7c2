package member

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// DestroyedBut returns the key epoch before which every member except one has destroyed its keys,
// according to the local catalog. It returns 0 if that is not known.
func (m *Member) DestroyedBut(ctx context.Context, one place.NodeID) uint32 {
	known, err := m.cat.NodeKeys(ctx)
	before, listed := uint32(math.MaxUint32), false
	for _, n := range m.topo.Nodes() {
		listed = listed || n.ID == m.id.Node
		if n.ID != one && n.State != catalog.NodeRemoved && !m.Excluded(n.ID) {
			before = min(before, known[n.ID].Oldest)
		}
	}
	if err != nil || !listed {
		return 0
	}
	return before
}

// A Request is a question from one node to another, sent as JSON over link.KindAdmin. It sets the
// fields of one question.
type Request struct {
	// Sighting is what the sender tells of itself; the answer is what was known of it.
	Sighting *sighting `json:"sighting,omitempty"`
	// Succeeded comes with the sighting of a node that was left behind.
	Succeeded succession `json:"succeeded,omitzero"`
	// Return asks to record this incarnation of the sender, its certificate and its address. A sighting comes with the address too.
	Return      uint64 `json:"return,omitempty"`
	Address     string `json:"address,omitempty"`
	Certificate []byte `json:"certificate,omitempty"`
	// Facts asks the node for its Facts.
	Facts bool `json:"facts,omitempty"`
	// Jobs asks for its JobReport.
	Jobs bool `json:"jobs,omitempty"`
	// Findings asks for its warnings and faults. Package health defines the answer.
	Findings bool `json:"findings,omitempty"`
	// Reach asks whether the node reaches the sender's address. Package health defines the answer.
	Reach bool `json:"reach,omitempty"`
	// Links asks how many nodes it reaches; the answer is a linkCount.
	Links bool `json:"links,omitempty"`
	// Keys asks for its key bundle.
	Keys bool `json:"keys,omitempty"`
	// Trust asks whom it accepts since a key rotation.
	Trust bool `json:"trust,omitempty"`
	// Applied asks for the log index at which the catalog has what the node acknowledged of this study, of any when it is empty.
	Applied *string `json:"applied,omitempty"`
	// Sight asks what the node knows of this study now; the answer is a backlog.Sight.
	Sight string `json:"sight,omitempty"`
	// SightAfter is the log index that the sender of Sight has applied.
	SightAfter uint64 `json:"sight_after,omitempty"`
	// Knows asks whether the node knows one of these SOP Instance UIDs; the answer is a bool.
	Knows []string `json:"knows,omitempty"`
	// Repair asks for its dicomsvc.RepairStatus.
	Repair bool `json:"repair,omitempty"`
	// Leave asks which AEs call the node. If it is true, a drained node also empties its journal.
	// Package safety defines the answer.
	Leave *bool `json:"leave,omitempty"`
	// Condition asks for the facts of a forecast that only the node knows. Package safety defines the answer.
	Condition bool `json:"condition,omitempty"`
	// Warm asks the node to keep hot copies of this study; the answer is a WarmStudy.
	Warm string `json:"warm,omitempty"`
	// Line tells a node of the same site whether the sender has background traffic, by flow.Direction.
	Line *[2]bool `json:"line,omitempty"`
	// Distance asks how long this source of a migration takes to answer; the answer is a time.Duration.
	Distance string `json:"distance,omitempty"`
	// Replica asks for the hash of the node's catalog at this index; the answer is a replicaHash.
	Replica uint64 `json:"replica,omitempty"`
	// Range asks for the hash of a part of it; the answer is a replicaHash too.
	Range *rangeQuestion `json:"range,omitempty"`
	// Refusals asks for the callers that the node refused; the answer is an AELog.
	Refusals *RefusalQuery `json:"refusals,omitempty"`
	// Sessions asks about sign-ins. Package people defines the question and the answer.
	Sessions json.RawMessage `json:"sessions,omitempty"`
	// Alerts shares or relays alerts. Package alert defines the question and the answer.
	Alerts json.RawMessage `json:"alerts,omitempty"`
	// Errand relays an admin's request. Package admin defines the question and the answer.
	Errand json.RawMessage `json:"errand,omitempty"`
	// History asks for the node's space or traffic. Package history defines the question and the answer.
	History json.RawMessage `json:"history,omitempty"`
	// Restore asks about a restore. Package restore defines the question and the answer.
	Restore json.RawMessage `json:"restore,omitempty"`
}

// answerPeer answers a sighting, or records a member's new incarnation; the link has proven who the sender is.
func (m *Member) answerPeer(ctx context.Context, from link.Peer, request []byte) ([]byte, error) {
	var req Request
	err := json.Unmarshal(request, &req)
	switch {
	case err == nil && req.Sighting != nil:
		m.tenure.learn(from.Node, req.Succeeded)
		m.standing.noteCaller(from.Node, req.Address)
		return m.standing.sighted(from.Node, *req.Sighting)
	case err == nil && req.Keys:
		return m.trust.bundle(ctx)
	case err == nil && req.Trust:
		return json.Marshal(m.Identity().Trust)
	case err == nil && req.Facts:
		return json.Marshal(Facts{Now: m.clocks.clock.Machine(), Trusted: m.clocks.shared(), Release: Build(), Edition: catalog.Edition, AckSingle: m.cfg.AckSingle, Destroyed: m.DestroyedBut(ctx, from.Node)})
	case err == nil && req.Links:
		return json.Marshal(countLinks(m.link))
	case err == nil && req.Jobs:
		return json.Marshal(m.jobReport())
	case err == nil && req.call() != callNone:
		return m.handlers.answer(ctx, from.Node, req)
	case err == nil && req.Range != nil:
		return m.comparer.answerRange(ctx, *req.Range)
	case err == nil && req.Replica > 0:
		return m.comparer.answerReplica(ctx, req.Replica)
	case err != nil || req.Return == 0:
		return nil, Refuse(CodeRefused, "this release does not understand the request")
	case m.standing.ring.Load() == nil:
		return nil, Refuse(CodeUnavailable, "this node is still starting")
	}
	return m.returns.recordReturn(ctx, from, req)
}

// A RefusalQuery selects events from a node's record of refused callers. Since is a duration, so
// that the nodes' clocks need not agree.
type RefusalQuery struct {
	Since time.Duration `json:"since,omitempty"`
	AE    string        `json:"ae,omitempty"`
}

// Facts are a member's answer about itself.
type Facts struct {
	Now     time.Time `json:"now"`
	Release string    `json:"release"`
	Edition int       `json:"edition"` // catalog.Edition of its program
	// Destroyed is the KEK epoch before which no member has keys, apart from the one that asks; 0 when that is not known.
	Destroyed uint32 `json:"destroyed,omitempty"`
	// Trusted is the time that the member trusts, or zero. Now is the time of its machine.
	Trusted time.Time `json:"trusted,omitzero"`
	// AckSingle is the setting ack.single.
	AckSingle bool `json:"ack_single,omitempty"`
}

// AskFacts asks another member about itself.
func (m *Member) AskFacts(ctx context.Context, id place.NodeID) (facts Facts, err error) {
	defer func() {
		if err == nil {
			m.gatherer.contacts.noteSingle(id, facts.AckSingle)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, factsTimeout)
	defer cancel()
	answer, err := m.link.Call(ctx, id, link.KindAdmin, []byte(`{"facts":true}`))
	if err != nil {
		return facts, err
	}
	return facts, json.Unmarshal(answer, &facts)
}

// A JobReport has the statuses of a member's background jobs, and the time on its clock.
type JobReport struct {
	Now  time.Time           `json:"now"`
	Jobs []cluster.JobStatus `json:"jobs"`
}

func (m *Member) jobReport() JobReport { return JobReport{m.env.Now(), m.jobs.Statuses()} }

// AskJobs asks a member, which may be this one, about its background jobs.
func (m *Member) AskJobs(ctx context.Context, id place.NodeID) (report JobReport, err error) {
	if id == m.id.Node {
		return m.jobReport(), nil
	}
	answer, err := m.link.Call(ctx, id, link.KindAdmin, []byte(`{"jobs":true}`))
	if err == nil {
		err = json.Unmarshal(answer, &report)
	}
	return report, err
}

// Refuse returns the error with which a Handler refuses a request. The sender gets a
// link.RemoteError.
func Refuse(code uint8, format string, args ...any) error {
	return &link.RemoteError{Code: code, Text: fmt.Sprintf(format, args...)}
}

// factsTimeout bounds the wait for another member's Facts.
const factsTimeout = 5 * time.Second

// Codes of a refused request, as link.RemoteError carries them. The text says the rest.
const (
	// CodeRefused means that every other node would refuse too, or that the release is too old.
	CodeRefused = 1
	// CodeUnavailable means that another node, or a later attempt, may succeed.
	CodeUnavailable = 2
)

// A Call is a kind of Request that a package above this one answers. Each is named after the field
// of the request that asks for it.
type Call int

// The calls.
const (
	callNone Call = iota
	CallApplied
	CallRefusals
	CallRepair
	CallWarm
	CallSessions
	CallErrand
	CallHistory
	CallRestore
	CallFindings
	CallAlerts
	CallReach
	CallLeave
	CallCondition
	CallLine
	CallDistance
	CallSight
	CallKnows
	callCount
)

func (r Request) call() Call {
	switch {
	case r.Applied != nil:
		return CallApplied
	case r.Sight != "":
		return CallSight
	case len(r.Knows) > 0:
		return CallKnows
	case r.Refusals != nil:
		return CallRefusals
	case r.Findings:
		return CallFindings
	case r.Reach:
		return CallReach
	case r.Repair:
		return CallRepair
	case r.Leave != nil:
		return CallLeave
	case r.Condition:
		return CallCondition
	case r.Line != nil:
		return CallLine
	case r.Distance != "":
		return CallDistance
	case r.Warm != "":
		return CallWarm
	case r.Sessions != nil:
		return CallSessions
	case r.Alerts != nil:
		return CallAlerts
	case r.Errand != nil:
		return CallErrand
	case r.History != nil:
		return CallHistory
	case r.Restore != nil:
		return CallRestore
	}
	return callNone
}

// A Handler answers a request. The link has proven that it comes from the given member.
type Handler func(ctx context.Context, from place.NodeID, req Request) ([]byte, error)

type handlers [callCount]atomic.Pointer[Handler]

// Handle sets the handler of a call. Until then the sender is told that this node is still starting.
func (m *Member) Handle(call Call, h Handler) { m.handlers[call].Store(&h) }

func (hs *handlers) answer(ctx context.Context, from place.NodeID, req Request) ([]byte, error) {
	h := hs[req.call()].Load()
	if h == nil {
		return nil, Refuse(CodeUnavailable, "this node is still starting")
	}
	return (*h)(ctx, from, req)
}
