package rescue

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/voucher"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// This file tells a restored ring how each instance first arrived.

// CallingAE is the title under which a restored ring believes that.
const CallingAE = voucher.Title

// Offer returns what to propose to an Osteon ring, so that For can add the instance's arrival.
func (g *Given) Offer() []dul.ExtendedNegotiation {
	if g.key == nil {
		return nil
	}
	return []dul.ExtendedNegotiation{{SOPClass: voucher.Class, Info: voucher.Offer(*g.key)}}
}

// For returns the data of the C-STORE to a peer. It is g itself unless the peer has accepted Offer.
func (g *Given) For(peer dul.UserInfo) io.WriterTo {
	g.vouched = g.key != nil && slices.ContainsFunc(peer.Extended, func(e dul.ExtendedNegotiation) bool {
		return e.SOPClass == voucher.Class && string(e.Info) == voucher.Accepted
	})
	if g.vouched {
		return vouchedFor{g}
	}
	return g
}

// MustWithhold reports whether the peer of For could get the instance wrong. Any archive may show a
// rejected instance, or join patients who share an ID. A restored ring knows the issuers, but not
// every rejection.
func (g *Given) MustWithhold() bool {
	if g.vouched {
		return g.out.rejected != 0 && !g.out.staysHidden
	}
	return g.out.rejected != 0 || g.needsVoucher
}

// Answered notes the Error Comment of the peer's response for the report.
func (g *Given) Answered(comment string) { g.comment = comment }

type vouchedFor struct{ g *Given }

func (v vouchedFor) WriteTo(w io.Writer) (int64, error) {
	head, err := v.g.voucher.Encode(*v.g.key, v.g.out.size)
	if err == nil {
		_, err = w.Write(head)
	}
	if err != nil {
		return 0, err
	}
	n, err := v.g.WriteTo(w)
	return int64(len(head)) + n, err
}

// An origin describes where an instance was read.
type origin struct {
	study string
	filing
	// certain says that an instance for which no issuer is recorded had none.
	certain bool
}

// vouch gathers the arrival of an instance from its manifest, the table and the catalog.
func (r *run) vouch(ctx context.Context, at origin, in *erasure.ManifestInstance, out leaving) *voucher.Voucher {
	from := in.Provenance
	v := &voucher.Voucher{
		Digest: out.digest[:], CallingAE: from.CallingAE, Node: from.Node, At: from.At.UTC(),
		Issuer: cmp.Or(from.Issuer, at.issuerOf(in.Version)), Name: at.name,
	}
	if cat := r.cfg.Catalog; cat != nil {
		l, err := cat.Find(ctx, in.Version)
		if err == nil && l.Instance.ReceivedAt.UnixMilli() == from.At.UnixMilli() { // it may have been deleted and sent again
			v.Issuer, at.certain = l.Instance.PatientKey.Issuer, true
			v.Name, err = nameSum(ctx, cat, at.study)
		}
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			r.cfg.Log.Warn("arrival of an instance not read from the catalog", "err", err)
		}
	}
	if out.patient != nil {
		v.Issuer, at.certain = out.patient.Issuer, true
	}
	if v.Issuer = assigned(v.Issuer); v.Issuer == "" && !at.certain {
		v.IssuerUnknown, v.Site = true, r.cfg.Sites[from.Node]
	}
	return v
}

// countGiven reports what the receiver of an instance has not learned.
func (r *run) countGiven(g *Given) {
	if g.out.rejected != 0 {
		r.report.RejectedSent++
	}
	switch {
	case !g.vouched:
		r.report.WithoutArrival++
		r.countPatient(g.out)
	case g.voucher.IssuerUnknown:
		r.report.IssuerUnknown++
	}
	if g.comment == voucher.KeptApart && len(r.report.KeptApart) < lostMax && !slices.Contains(r.report.KeptApart, g.out.study) {
		r.report.KeptApart = append(r.report.KeptApart, g.out.study)
	}
}
