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
