package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/notify"
	"osteon/node/config"
)

const (
	// callTimeout bounds the connection to an AE and its answer to the association request.
	callTimeout = 15 * time.Second
	// answerTimeout bounds its answer to one report.
	answerTimeout = 30 * time.Second
)

// Call opens an association to a registered AE, at the first of its addresses that answers. self is
// the calling AE title unless c names another. Errors: config.ErrNotFound if the AE or its address
// is not registered.
func (d *Dialer) Call(ctx context.Context, self string, c notify.Call) (*dimse.Client, error) {
	ae, known := d.registry.AE(c.Title)
	if !known {
		return nil, fmt.Errorf("%w: the AE is not registered: osteon ae add %s --address HOST:PORT", config.ErrNotFound, c.Title)
	}
	addresses := ae.Addresses
	if c.Commitment && ae.Commitment != "" {
		addresses = []string{ae.Commitment}
	}
	if c.Commitment && ae.CommitmentTitle != "" {
		c.Title = ae.CommitmentTitle
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%w: no address of the AE is registered: osteon ae set %s --address HOST:PORT", config.ErrNotFound, ae.Title)
	}
	c.Calling = cmp.Or(c.Calling, self)
	var errs []error
	for _, address := range addresses {
		client, err := d.callAt(ctx, ae.Title, address, c)
		if err == nil {
			return client, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", address, err))
	}
	return nil, errors.Join(errs...)
}

func (d *Dialer) callAt(ctx context.Context, title, address string, c notify.Call) (*dimse.Client, error) {
	connecting, stop := context.WithTimeout(ctx, callTimeout)
	defer stop()
	conn, err := d.Dial(connecting, title, address)
	if err != nil {
		return nil, err
	}
	return dimse.Dial(ctx, conn, dimse.ClientConfig{Notify: c.Notify, Association: dul.RequestorConfig{
		CallingAE: c.Calling, CalledAE: c.Title, Contexts: c.Contexts, Roles: c.Roles,
		Timers: dul.Timers{ARTIM: callTimeout, Idle: cmp.Or(c.Patience, answerTimeout), Linger: time.Second},
	}})
}
