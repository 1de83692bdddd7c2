package query

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Selection names instances by their unique keys (PS3.4 §C.4.2): every list that is given constrains.
type Selection struct {
	PatientIDs, StudyInstanceUIDs, SeriesInstanceUIDs, SOPInstanceUIDs []string
	// Issuer is who issued PatientIDs; patients of other issuers are not meant, those without one are. Empty: any.
	Issuer string
	// Original asks for the instances as they were received, without corrections; they are named as they are served.
	Original bool
	// Confirmed refuses a study whose move is unconfirmed, with ErrUnconfirmedMove. Set it if no
	// warning can reach the receiver. It does not apply to originals.
	Confirmed bool
	// Content leaves out the series that it does not include.
	Content access.Content `json:",omitempty"`
	// Filter, if set, says which of the named instances Instances, Offers, Arrivals and Headers
	// yield. The audit log does not count the others.
	Filter func(*retrieve.Instance) bool `json:"-"`

	// means, if set, says which of the awaited studies with one of PatientIDs are fetched.
	means func(study string, whose catalog.Whose) bool
}

func (s Selection) check() error {
	n := len(s.PatientIDs) + len(s.StudyInstanceUIDs) + len(s.SeriesInstanceUIDs) + len(s.SOPInstanceUIDs)
	switch {
	case n == 0:
		return fmt.Errorf("%w: a retrieve request needs at least one unique key", status.ErrMalformed)
	case n > selectionMax:
		return fmt.Errorf("%w: more than %d unique keys in one request", status.ErrLimit, selectionMax)
	}
	return nil
}

// Instances yields the served versions that sel names, study by study, series by series, by Instance
// Number. Nothing is yielded when nothing matches. It reads a page at a time and holds no reader while the
// caller is at work. Errors: ErrDenied, ErrMalformed, ErrLimit, ErrUnavailable when a study changed so that
// its listing cannot go on. It first waits for what a migration has not copied yet, and ends with
// ErrIncomplete if that does not come.
func (s *Service) Instances(ctx context.Context, p catalog.Principal, sel Selection) iter.Seq2[*retrieve.Instance, error] {
	return func(yield func(*retrieve.Instance, error) bool) {
		for offer, err := range s.Offers(ctx, p, sel) {
			if err == nil {
				offer.Count(ctx)
			}
			if !yield(offer.Instance, err) {
				return
			}
		}
	}
}

// An Offer is an instance that the caller may have, and that the audit log has not counted yet.
type Offer struct {
	Instance *retrieve.Instance
	out      *handover
}

// Count records the read. Call it before any of the instance leaves, and before the next Offer.
func (o Offer) Count(ctx context.Context) { o.out.count(ctx, o.Instance) }

// Offers is Instances for a front end that leaves some instances out.
func (s *Service) Offers(ctx context.Context, p catalog.Principal, sel Selection) iter.Seq2[Offer, error] {
	return func(yield func(Offer, error) bool) {
		c, err := s.finder.guard.Begin(p, access.Retrieve)
		c.Study = only(sel.StudyInstanceUIDs)
		defer func() { c.End(ctx, err) }()
		if err == nil {
			err = sel.check()
		}
		if err == nil {
			incomplete := s.await(ctx, c.Who, access.Retrieve, sel)
			yield = untilStopped(yield, &incomplete)
			out, offered, more := s.finder.handover(&c, sel), false, true
			missing, found := len(sel.SOPInstanceUIDs), map[string]bool{} // of the named instances
			var refused error
			visit := func(in *retrieve.Instance) bool {
				if missing > 0 {
					missing, found[in.SOPInstanceUID] = missing-1, true
				}
				var allowed bool
				allowed, refused = out.allows(ctx, in)
				offered = offered || allowed
				wanted := allowed && (sel.Filter == nil || sel.Filter(in))
				more = refused == nil && (!wanted || yield(Offer{in, out}, nil))
				return more
			}
			if missing == 0 { // all there are
				err = s.awaitWhole(ctx, c.Who, sel)
			}
			if err == nil {
				err = s.finder.selected(ctx, c.Who, sel, visit)
			}
			if missing > 0 && more && err == nil {
				behind := s.cfg.Ring.AwaitWhole(ctx, c.Who, sel.StudyInstanceUIDs...)
				err = s.finder.selected(ctx, c.Who, sel, func(in *retrieve.Instance) bool { return found[in.SOPInstanceUID] || visit(in) })
				if missing > 0 && more {
					err = cmp.Or(err, behind)
				}
			}
			if offered && c.Instances == 0 {
				c.Outcome = access.OutcomeNotSent
			}
			err = cmp.Or(refused, err, incomplete)
		}
		if err != nil {
			yield(Offer{}, err)
		}
	}
}

// awaitWhole waits until this node can list all of the studies that sel covers, or refuses. A
// selection by patient or series first needs the catalog to say which studies those are.
func (s *Service) awaitWhole(ctx context.Context, p catalog.Principal, sel Selection) error {
	if err := s.cfg.Ring.AwaitWhole(ctx, p, sel.StudyInstanceUIDs...); err != nil || len(sel.StudyInstanceUIDs) > 0 {
		return err
	}
	studies, err := s.finder.studiesOf(ctx, p, sel)
	if err != nil || len(studies) == 0 {
		return err
	}
	return s.cfg.Ring.AwaitWhole(ctx, p, studies...)
}

// Headers yields the headers of the served versions that sel names, in the order of Instances. Sealed
// instances come from their packs' manifests, one read a series. Of others that were not stored here lately
// the chunks of the journal with the header are read, a few at a time; never the pixels behind.
func (s *Service) Headers(ctx context.Context, p catalog.Principal, sel Selection) iter.Seq2[*retrieve.Described, error] {
	return s.finder.source.Headers(s.finder.source.For(retrieve.Glance(ctx), p, s.finder.guard.IsBulk(p)), s.Instances(ctx, p, sel), dicom.Limits{})
}

// LeanHeaders is Headers with all but the shortest per-frame functional groups left in the object;
// see dicom.Dataset.Items. Its memory does not grow with the number of frames, and neither does
// its time once the header is cached.
func (s *Service) LeanHeaders(ctx context.Context, p catalog.Principal, sel Selection) iter.Seq2[*retrieve.Described, error] {
	return s.finder.source.Headers(s.finder.source.For(retrieve.Glance(ctx), p, s.finder.guard.IsBulk(p)), s.Instances(ctx, p, sel), dicom.LeanLimits)
}
