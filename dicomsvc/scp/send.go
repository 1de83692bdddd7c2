package scp

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
)

// Send sends instances to a registered AE, as to a C-MOVE destination but of our own accord: each in a syntax that it takes, on as few associations as the
// presentation contexts allow. ErrNotTaken: it has not taken all of them, or lets nobody in who has nothing else; those that are gone since they were listed do not count.
func (s *Server) Send(ctx context.Context, title string, list []dimse.Reference) error {
	addresses := s.cfg.Destination(title)
	if len(addresses) == 0 {
		return fmt.Errorf("%w: no address of the AE is registered: osteon ae add --replace %s --address HOST:PORT", status.ErrNotFound, title)
	}
	ctx = access.WithRequest(ctx, &access.Request{Operation: "forward", Object: title})
	t := &transfer{server: s, caller: &caller{principal: dicomsvc.Principal{Kind: dicomsvc.PrincipalSystem}}}
	var sel query.Selection
	for _, ref := range list {
		sel.SOPInstanceUIDs = append(sel.SOPInstanceUIDs, ref.SOPInstance)
	}
	if err := t.collect(ctx, sel); err != nil {
		return err
	}
	m := &move{transfer: t, request: &dimse.MoveRequest{Destination: title}, addresses: addresses}
	if err := cmp.Or(m.run(ctx, ctx), context.Cause(ctx)); err != nil {
		var rejected *dul.Rejection
		if errors.As(err, &rejected) && *rejected == *dul.RejectNoReason() { // so do servers made with DCMTK that take none of the classes
			err = fmt.Errorf("%w: %w", exchange.ErrNotTaken, err)
		}
		return fmt.Errorf("send to %s: %w", title, err)
	}
	if n := t.count(); n.Failed > 0 {
		return fmt.Errorf("%w: %d of %d instances", exchange.ErrNotTaken, n.Failed, n.Failed+n.Completed+n.Warning)
	}
	return nil
}
