package scp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
)

// Send sends instances to a registered AE, as to a C-MOVE destination but of our own accord: each in a syntax that it takes, on as few associations as the
// presentation contexts allow. ErrNotTaken: it has not taken all of them, or lets nobody in who has nothing else; those that are gone since they were listed do not count.
// ErrKept: it has answered all, but may have kept an earlier copy.
func (s *Server) Send(ctx context.Context, title string, list []dimse.Reference) error {
	addresses, err := s.addressesOf(title)
	if err != nil {
		return err
	}
	ctx = access.WithRequest(ctx, &access.Request{Operation: "forward", Object: title})
	t := &transfer{server: s, caller: &caller{principal: dicomsvc.Principal{Kind: dicomsvc.PrincipalSystem}}}
	defer t.recordUnsent(ctx)
	var sel query.Selection
	for _, ref := range list {
		sel.SOPInstanceUIDs = append(sel.SOPInstanceUIDs, ref.SOPInstance)
	}
	if err := t.collect(ctx, sel); err != nil {
		return err
	}
	if err := s.sendTo(ctx, title, addresses, t); err != nil {
		return err
	}
	if n := t.count(); n.Failed > 0 {
		return fmt.Errorf("%w: %d of %d instances", exchange.ErrNotTaken, n.Failed, n.Failed+n.Completed+n.Warning)
	}
	if t.isKept.Load() {
		return exchange.ErrKept
	}
	return nil
}

// Ship sends a shipment as Send would. An instance that fails is reported only to the shipment. The
// error says why the destination was given up.
func (s *Server) Ship(ctx context.Context, shipment exchange.Shipment) error {
	addresses, err := s.addressesOf(shipment.To)
	if err != nil {
		return err
	}
	t := &transfer{server: s, caller: &caller{principal: dicomsvc.Principal{Kind: dicomsvc.PrincipalSystem}}, shipment: &shipment}
	for _, in := range shipment.Instances { // without found, so each is looked up again before it leaves
		t.list = append(t.list, wanted{instance: in.SOPInstanceUID, class: in.SOPClassUID, syntax: in.TransferSyntaxUID})
	}
	t.counters.Remaining = len(t.list)
	err = s.sendTo(ctx, shipment.To, addresses, t)
	if t.isKept.Load() && shipment.Kept != nil {
		shipment.Kept()
	}
	return err
}

// prepare fills a parcel with what leaves for a shipment. A masked image cannot stay compressed, so
// the shipment may answer with another syntax than the one it was asked for.
func (t *transfer) prepare(ctx context.Context, in *retrieve.Instance, p *parcel, takes []string) error {
	for _, syntax := range []string{p.args.Syntax, dicom.ImplicitVRLittleEndian} {
		out, err := t.shipment.Prepare(ctx, in, p.object, syntax)
		if err != nil || slices.Contains(takes, out.Syntax) {
			p.args.SOPInstance, p.args.Syntax, p.args.From = out.SOPInstanceUID, out.Syntax, out.DataSet
			return err
		}
	}
	return fmt.Errorf("%w: the receiver accepts no uncompressed transfer syntax, which this object needs", status.ErrUnsupported)
}

func (s *Server) addressesOf(title string) ([]string, error) {
	addresses := s.cfg.Destination(title)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%w: no address of the AE is registered: osteon ae set %s --address HOST:PORT", status.ErrNotFound, title)
	}
	return addresses, nil
}

func (s *Server) sendTo(ctx context.Context, title string, addresses []string, t *transfer) error {
	if t.isPush = true; t.shipment == nil || !t.shipment.IsDeidentified {
		t.to = query.AddresseeOf(s.cfg.Archive.Queries(), title)
	}
	t.rules = query.RulerOf(s.cfg.Archive.Queries(), title)
	m := &move{transfer: t, request: &dimse.MoveRequest{Destination: title}, addresses: addresses}
	if err := cmp.Or(m.run(ctx, ctx), context.Cause(ctx)); err != nil {
		var rejected *dul.Rejection
		if errors.As(err, &rejected) && *rejected == *dul.RejectNoReason() { // so do servers made with DCMTK that take none of the classes
			err = fmt.Errorf("%w: %w", exchange.ErrNotTaken, err)
		}
		return fmt.Errorf("send to %s: %w", title, err)
	}
	return nil
}

// failureOf returns the result of a sub-operation as an error. A warning is no failure.
func failureOf(status uint16, err error) error {
	if err != nil || dimse.IsSuccess(status) || dimse.IsWarning(status) {
		return err
	}
	return errors.New(whyFailed(status, nil))
}
