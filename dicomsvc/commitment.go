package dicomsvc

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Storage Commitment (PS3.4 Annex J; design P3). A request is a message: answered once it is in two journals, known to the ring
// soon after. The node that took it looks after it while it is alive, then another: it has the studies sealed that the request
// speaks of, and reports when every instance is decided.

// CommitmentRequest is what an AE asks for.
type CommitmentRequest struct {
	Principal Principal
	CallingAE string
	CalledAE  string // the title that it called, which the report comes from
	dimse.CommitmentRequest
}

// commitments are the requests that the ring has not answered, as this node sees them.
type commitments struct {
	mu sync.Mutex

	open    map[[16]byte]*commitment
	version uint64               // of the catalog's requests that open was read from
	held    map[[16]byte]held    // taken here, and how to go on with them
	wanted  map[string]time.Time // studies to be sealed for a request looked after here, and until when that counts
	wake    chan struct{}
	sealed  bool // something was sealed here since the requests were looked at
}

// held is what only the node that took a request knows about it.
type held struct {
	at    time.Time
	until time.Time // nothing is reported before, or before the response to the request has left
	// report tells the peer the result on the association that the request came by; nil: it is not fit for that.
	report func(context.Context, *dimse.CommitmentResult) error
}

// commitment is an open request.
type commitment struct {
	id [16]byte
	*commitmentRecord
	seen    time.Time     // since when it is known here, by this node's clock
	look    time.Time     // when it is looked at again
	pause   time.Duration // the last time between two looks
	refused int           // how often the peer did not want the report
	result  *dimse.CommitmentResult
}

func (c *commitments) init() {
	c.open, c.held, c.wanted = map[[16]byte]*commitment{}, map[[16]byte]held{}, map[string]time.Time{}
	c.wake = make(chan struct{}, 1)
}

// somethingSealed has requests that wait looked at again.
func (c *commitments) somethingSealed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sealed = len(c.open) > 0; c.sealed {
		c.signal()
	}
}

func (c *commitments) takeSealed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	sealed := c.sealed
	c.sealed = false
	return sealed
}

func (c *commitments) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// RequestCommitment takes a request once it is durable like an instance, without a leader. The caller answers the peer and then
// calls answered, with what reports on the same association or nil: no report leaves before. Errors: ErrDenied, ErrLimit for a
// request with too many instances, and those of Put that speak of resources.
func (a *Archive) RequestCommitment(ctx context.Context, r CommitmentRequest) (answered func(report func(context.Context, *dimse.CommitmentResult) error), err error) {
	c := access{act: ActionCommit, instances: len(r.Instances), outcome: "requested", began: a.cfg.Now()}
	defer func() { a.record(ctx, &c, err) }()
	if c.who, err = a.permit(r.Principal, ActionCommit); err != nil {
		return nil, err
	}
	record := commitmentRecord{AE: r.CallingAE, CalledAE: r.CalledAE, CommitmentRequest: r.CommitmentRequest, Node: a.cfg.Self, At: a.cfg.Now()}
	command := catalog.CommitmentRequest{}
	if command.Body, err = record.encode(); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(a.cfg.Rand, command.ID[:]); err != nil {
		return nil, fmt.Errorf("draw an ID: %w", err)
	}
	a.commitments.hold(command.ID, held{at: record.At, until: record.At.Add(commitmentAnswerMax)})
	if err = a.journalCommitment(ctx, r.CallingAE, command); err != nil {
		a.commitments.release(command.ID)
		return nil, err
	}
	return func(report func(context.Context, *dimse.CommitmentResult) error) {
		a.commitments.hold(command.ID, held{at: record.At, report: report})
		a.commitments.signal()
	}, nil
}

// journalCommitment makes a request durable, as the log entry that the ring gets.
func (a *Archive) journalCommitment(ctx context.Context, ae string, c catalog.CommitmentRequest) error {
	entry, err := catalog.Encode(catalog.Batch{Commands: []catalog.Command{c}})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrLimit, err)
	}
	_, err = a.backlog.JournalMessage(ctx, messageCommitment, "", ae, entry)
	return err
}

func (c *commitments) hold(id [16]byte, h held) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held[id] = h
}

func (c *commitments) release(id [16]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.held, id)
}

func (c *commitments) heldOf(id [16]byte) held {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held[id]
}

// want asks for a study to be sealed soon; wants reports whether that was asked for.
func (c *commitments) want(study string, until time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wanted[study] = until
}

func (c *commitments) wants(study string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Before(c.wanted[study])
}

// wantedAt returns the studies that were asked for.
func (c *commitments) wantedAt(now time.Time) (studies []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for study, until := range c.wanted {
		if now.Before(until) {
			studies = append(studies, study)
		}
	}
	slices.Sort(studies)
	return studies
}

// openCommitments brings open in line with the catalog and returns a copy of it.
func (a *Archive) openCommitments(ctx context.Context) (map[[16]byte]*commitment, error) {
	c := &a.commitments
	version, err := a.catalog.CommitmentsVersion(ctx)
	if err != nil {
		return nil, err
	}
	now := a.cfg.Now()
	c.mu.Lock()
	defer c.mu.Unlock() // held over the read, so that a change is read once
	maps.DeleteFunc(c.wanted, func(_ string, until time.Time) bool { return !now.Before(until) })
	if version == c.version {
		return maps.Clone(c.open), nil
	}
	listed := map[[16]byte]bool{}
	for r, err := range a.catalog.CommitmentRequests(ctx) {
		if err != nil {
			return nil, err
		}
		listed[r.ID] = true
		if c.open[r.ID] != nil {
			continue
		}
		record, err := decodeCommitmentRecord(r.Body)
		if err != nil {
			a.cfg.Log.Error("commitment request unreadable: run a newer program", "err", err)
			continue
		}
		c.open[r.ID] = &commitment{id: r.ID, commitmentRecord: record, seen: now}
	}
	for id := range c.open {
		if !listed[id] {
			delete(c.open, id)
			delete(c.held, id)
		}
	}
	maps.DeleteFunc(c.held, func(id [16]byte, h held) bool { return !listed[id] && now.Sub(h.at) > commitmentHeldMax })
	c.version = version
	return maps.Clone(c.open), nil
}

// commitFloor is what a pack has to survive before anything in it is committed.
func (a *Archive) commitFloor() place.Survive {
	if a.cfg.CommitFloor == nil {
		return place.SurviveNone
	}
	return a.cfg.CommitFloor()
}
