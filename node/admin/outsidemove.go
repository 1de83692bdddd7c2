package admin

import (
	"context"
	"fmt"
	"sync"
	"time"

	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/status"
)

// spreadTimeout is how long the nodes may take to learn of a fetch by C-MOVE. It outlasts an election.
const spreadTimeout = 10 * time.Second

var errNodeUnheard = fmt.Errorf("%w: the files of a C-MOVE can arrive at any node, and one does not answer; "+
	"bring back or remove the node that osteon status shows down, or allow C-GET or DICOMweb at the other archive",
	status.ErrConflict)

// An outsideMove keeps a fetch's choice in force at every node while the fetch uses C-MOVE.
type outsideMove struct {
	api    *exchangeAPI
	ae     string
	filing filing
	stop   context.CancelCauseFunc // ends the fetch

	expected   *importer.Expected
	renewing   sync.WaitGroup
	refusal    error // why the fetch cannot use C-MOVE
	requests   int   // associations for C-MOVE
	mayBring   bool  // whether the archive may have accepted a C-MOVE
	isComplete bool
}

// before returns once every node knows the patient of the files that a C-MOVE will bring.
func (m *outsideMove) before(ctx context.Context, series []string) error {
	if m.requests == 0 && m.refusal == nil {
		m.refusal = m.announce(ctx, series)
	}
	if m.refusal == nil {
		m.requests++
	}
	return m.refusal
}

func (m *outsideMove) announce(ctx context.Context, series []string) (err error) {
	if err := m.spread(ctx); err != nil { // so that a refused fetch leaves no record
		return err
	}
	m.expected, err = m.api.moves.Expect(ctx, m.ae, m.filing.study.Study, series, m.filing.choice())
	if err != nil {
		return err
	}
	m.renewing.Go(func() { m.stop(m.expected.Renew(ctx)) })
	return m.spread(ctx)
}

func (m *outsideMove) spread(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	if !m.api.member.Gatherer().Spread(ctx, m.filing.study.Study) {
		return errNodeUnheard
	}
	return nil
}

// conclude adds the refusals of the nodes to the result.
func (m *outsideMove) conclude(ctx context.Context, result *exchange.Fetched) error {
	err := m.expected.Explain(ctx, result)
	m.isComplete = err == nil && result.Received == result.Listed && result.Unproven == ""
	return err
}

func (m *outsideMove) end(ctx context.Context) {
	m.stop(nil)
	m.renewing.Wait()
	if m.expected == nil {
		return
	}
	if !m.mayBring {
		if err := m.expected.Withdraw(ctx); err != nil {
			m.api.log.Warn("a failed fetch was not withdrawn; fetch its study again if its files are refused", "err", err)
		}
	}
	// An archive that was asked twice may still have the second request in its queue.
	isAllSent := !m.mayBring || m.requests == 1 && m.isComplete
	if err := m.expected.End(ctx, isAllSent); err != nil {
		m.api.log.Warn("the end of a fetch was not recorded; its choice expires within an hour", "err", err)
	}
}
