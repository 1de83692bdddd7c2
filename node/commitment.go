package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

const (
	// callPatience bounds the connection to an AE and its answer to the association request.
	callPatience = 15 * time.Second
	// answerPatience bounds its answer to one report.
	answerPatience = 30 * time.Second
	// commitmentAlarm is when an open commitment request is worth an admin's look: modalities keep their images until then.
	commitmentAlarm = time.Hour
)

// call opens an association to a registered AE, at the first of its addresses that answers.
func (n *Node) call(ctx context.Context, c dicomsvc.Call) (*dimse.Client, error) {
	ae, known := n.registry.AE(c.Title)
	if !known {
		return nil, fmt.Errorf("%w: the AE is not registered: osteon ae add %s --address HOST:PORT", ErrNotFound, c.Title)
	}
	addresses := ae.Addresses
	if c.Commitment && ae.Commitment != "" {
		addresses = []string{ae.Commitment}
	}
	if c.Commitment && ae.CommitmentTitle != "" {
		c.Title = ae.CommitmentTitle
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%w: no address of the AE is registered: osteon ae add --replace %s --address HOST:PORT", ErrNotFound, c.Title)
	}
	var errs []error
	for _, address := range addresses {
		client, err := n.callAt(ctx, ae.Title, address, c)
		if err == nil {
			return client, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", address, err))
	}
	return nil, errors.Join(errs...)
}

func (n *Node) callAt(ctx context.Context, title, address string, c dicomsvc.Call) (*dimse.Client, error) {
	connecting, stop := context.WithTimeout(ctx, callPatience)
	defer stop()
	conn, err := n.dialer.Dial(connecting, title, address)
	if err != nil {
		return nil, err
	}
	calling := c.Calling
	if calling == "" {
		calling = n.cfg.DIMSE.AET
	}
	return dimse.Dial(ctx, conn, dimse.ClientConfig{Notify: c.Notify, Association: dul.RequestorConfig{
		CallingAE: calling, CalledAE: c.Title, Contexts: c.Contexts, Roles: c.Roles,
		Timers: dul.Timers{ARTIM: callPatience, Idle: cmp.Or(c.Patience, answerPatience), Linger: time.Second},
	}})
}

// commitmentMetrics are the open requests, and the seconds that the oldest has waited.
func (n *Node) commitmentMetrics(gauge func(name, help string, value func() float64)) {
	open := func() (int, time.Duration) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		count, oldest, err := n.archive.OldestCommitment(ctx)
		if err != nil || count == 0 {
			return 0, 0
		}
		return count, n.env.Now().Sub(oldest)
	}
	gauge("osteon_commitment_open_requests", "Storage Commitment requests that the ring has not answered.", func() float64 { n, _ := open(); return float64(n) })
	gauge("osteon_commitment_oldest_seconds", "How long the oldest of them has waited.", func() float64 { _, age := open(); return age.Seconds() })
}

// commitmentNote says when a Storage Commitment request has waited for too long; empty when none has.
func (n *Node) commitmentNote(ctx context.Context) string {
	open, oldest, err := n.archive.OldestCommitment(ctx)
	if err != nil || open == 0 || n.env.Now().Sub(oldest) < commitmentAlarm {
		return ""
	}
	return fmt.Sprintf("storage commitment: %d requests are not answered, the oldest for %s; see osteon commitment list",
		open, n.env.Now().Sub(oldest).Round(time.Minute))
}
