package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

const (
	// relayReadPatience bounds the wait for another node's report, which may read all packs.
	relayReadPatience = time.Minute
	// relayChangePatience bounds the wait for a change. The longest is a disk that blinks.
	relayChangePatience = 11 * time.Minute
)

// relayAPI serves the routes about the disks, scrubber and backups of any one node. The node that
// gets the request authorizes and records it. The named node does the work, and trusts the caller's
// name as it trusts every proposal of a member.
type relayAPI struct {
	member  *member.Member
	storage *storageAPI
	health  *health.Reporter
}

// An errand is a request that one node relays to another.
type errand struct {
	Name string            `json:"name"`
	By   catalog.Principal `json:"by"`
	Body json.RawMessage   `json:"body"`
}

// An errandResult holds the answer to an errand, or its error with the HTTP status.
type errandResult struct {
	Answer json.RawMessage `json:"answer,omitempty"`
	Status int             `json:"status,omitempty"`
	Error  string          `json:"error,omitempty"`
}

// The names of errands. Nodes of different releases exchange them, so a name never changes.
const (
	errandDisks       = "disks"
	errandAddDisk     = "add-disk"
	errandRetireDisk  = "retire-disk"
	errandBlinkDisk   = "blink-disk"
	errandScrubStatus = "scrub-status"
	errandScrub       = "scrub"
	errandBackups     = "backups"
	errandDoctor      = "doctor"
	errandApplyCopy   = "apply-copy"
)

// perform runs an errand on this node.
func (h *relayAPI) perform(c call, e errand) (any, error) {
	switch e.Name {
	case errandDisks:
		return h.storage.listDisks(c)
	case errandAddDisk:
		return withBody(c, e.Body, h.storage.addDisk)
	case errandRetireDisk:
		return withBody(c, e.Body, h.storage.retireDisk)
	case errandBlinkDisk:
		return withBody(c, e.Body, h.storage.blinkDisk)
	case errandScrubStatus:
		return h.storage.scrubStatus(c)
	case errandScrub:
		return h.storage.scrub(c)
	case errandDoctor:
		return h.health.Doctor(c.ctx), nil
	case errandApplyCopy:
		return withBody(c, e.Body, h.storage.applyCopyLocation)
	case errandBackups:
		return h.health.Backups(c.ctx)
	}
	return nil, olderNode(h.member.Self().Name)
}

func withBody[Q, A any](c call, body json.RawMessage, f func(call, Q) (A, error)) (any, error) {
	var req Q
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, withStatus(http.StatusBadRequest, fmt.Errorf("read the relayed request: %w", err))
	}
	return f(c, req)
}

func olderNode(name string) error {
	return withStatus(http.StatusConflict, fmt.Errorf("node %s runs an older release: upgrade it, or use the command line on that node", name))
}

// answerErrand serves another node.
func (h *relayAPI) answerErrand(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
	var e errand
	if err := json.Unmarshal(req.Errand, &e); err != nil {
		return nil, member.Refuse(member.CodeRefused, "the relayed request is malformed")
	}
	return json.Marshal(h.resultOf(ctx, e))
}

func (h *relayAPI) resultOf(ctx context.Context, e errand) (r errandResult) {
	answer, err := h.perform(call{ctx: ctx, verdict: new(verdict.Verdict), by: e.By}, e)
	if err == nil {
		r.Answer, err = json.Marshal(answer)
	}
	if err != nil {
		return errandResult{Status: statusOf(err), Error: errorText(err)}
	}
	return r
}

// send has a node run an errand.
func (h *relayAPI) send(c call, to catalog.Node, e errand) (r errandResult, err error) {
	if to.ID == h.member.Self().Node {
		return h.resultOf(c.ctx, e), nil
	}
	if !h.member.Topology().Live(to.ID) {
		return r, withStatus(http.StatusServiceUnavailable, fmt.Errorf("node %s is down or cut off: start it, or check the network", to.Name))
	}
	body, err := json.Marshal(e)
	if err != nil {
		return r, err
	}
	request, err := json.Marshal(member.Request{Errand: body})
	if err != nil {
		return r, err
	}
	patience, next := relayReadPatience, "try again"
	if c.request.Method != http.MethodGet {
		patience, next = relayChangePatience, "check whether the change was made before you try again"
	}
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	answer, err := h.member.Link().Call(ctx, to.ID, link.KindAdmin, request)
	if refused, ok := errors.AsType[*link.RemoteError](err); ok && refused.Code == member.CodeRefused {
		return r, olderNode(to.Name)
	}
	if err != nil {
		return r, withStatus(http.StatusServiceUnavailable, fmt.Errorf("node %s did not answer (%w): %s", to.Name, err, next))
	}
	err = json.Unmarshal(answer, &r)
	return r, err
}

// relayTo returns a handler that runs an errand on the node that the path names. Q and A must be
// the types that perform uses for that errand.
func relayTo[Q, A any](h *relayAPI, name string) func(call, Q) (A, error) {
	return func(c call, req Q) (a A, err error) {
		to, err := h.member.Topology().Find(c.path("node"))
		if err != nil {
			return a, err
		}
		body, err := json.Marshal(req)
		if err != nil {
			return a, err
		}
		r, err := h.send(c, to, errand{Name: name, By: c.by, Body: body})
		if err != nil {
			return a, err
		}
		if r.Error != "" {
			if r.Status < http.StatusBadRequest || r.Status > http.StatusNetworkAuthenticationRequired {
				r.Status = http.StatusBadGateway
			}
			return a, withStatus(r.Status, errors.New(r.Error))
		}
		err = json.Unmarshal(r.Answer, &a)
		return a, err
	}
}

// relay is relayTo for errands without a body.
func relay[A any](h *relayAPI, name string) func(call) (A, error) {
	return func(c call) (A, error) { return relayTo[none, A](h, name)(c, none{}) }
}
