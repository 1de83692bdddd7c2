package query

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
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
	// ForPatient leaves out the reports that may be about another patient, as a link does.
	ForPatient bool `json:",omitempty"`
	// Filter, if set, says which of the named instances Instances, Offers, Arrivals and Headers
	// yield. The audit log does not count the others.
	Filter func(*retrieve.Instance) bool `json:"-"`
	// Judged, if set, is the verdict that an earlier listing of the same request got for these
	// studies. The listing hands it over again, and neither asks other nodes nor fetches.
	Judged *verdict.Verdict `json:"-"`

	leftOut map[string]bool // by Study Instance UID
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
// its listing cannot go on. It first waits for what other nodes have acknowledged, and for what a
// migration has not copied yet. Then it hands over its verdict; see package verdict.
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
			err = s.offers(ctx, &c, sel, yield)
		}
		if err != nil {
			yield(Offer{}, err)
		}
	}
}

func (s *Service) offers(ctx context.Context, c *access.Call, sel Selection, yield func(Offer, error) bool) error {
	out := s.finder.handover(c, sel)
	v, each, err := s.prepare(ctx, c.Who, out, sel)
	if err != nil || !verdict.Hand(v, yield) {
		return err
	}
	var refused error
	offered, more := false, true
	err = each(func(in *retrieve.Instance) bool {
		var allowed bool
		allowed, refused = out.allows(ctx, in)
		offered = offered || allowed
		wanted := allowed && (sel.Filter == nil || sel.Filter(in))
		more = refused == nil && (!wanted || yield(Offer{in, out}, nil))
		return more
	})
	if offered && c.Instances == 0 {
		c.Outcome = access.OutcomeNotSent
	}
	if !offered {
		err = cmp.Or(err, refusalOf(v))
	}
	return cmp.Or(refused, err)
}

// An instanceWalk calls visit with one instance after another, until visit returns false.
type instanceWalk func(visit func(*retrieve.Instance) bool) error

// prepare returns the verdict on a selection, and the instances that it is about.
func (s *Service) prepare(ctx context.Context, p catalog.Principal, out *handover, sel Selection) (v verdict.Verdict, _ instanceWalk, err error) {
	walk := func(visit func(*retrieve.Instance) bool) error { return s.finder.selected(ctx, p, sel, visit) }
	if sel.Judged != nil {
		return *sel.Judged, walk, nil
	} else if !cluster.IsClient(p) {
		return v, walk, nil
	}
	v = s.cfg.Ring.Standing()
	if v.Uncopied, err = s.await(ctx, p, access.Retrieve, sel); err != nil {
		return v, nil, err
	}
	if len(sel.SOPInstanceUIDs) > 0 {
		return s.prepareNamed(ctx, p, out, sel, v)
	}
	found, err := s.judgeSelection(ctx, p, out.view, &sel)
	v.Add(found)
	return v, walk, err
}

// prepareNamed is prepare for named instances. If they are all here, the rest of their study does
// not matter, and no other node is asked.
func (s *Service) prepareNamed(ctx context.Context, p catalog.Principal, out *handover, sel Selection, v verdict.Verdict) (verdict.Verdict, instanceWalk, error) {
	var here []*retrieve.Instance
	lookUp := func() error {
		here = here[:0]
		var failure error
		err := s.finder.selected(ctx, p, sel, func(in *retrieve.Instance) bool {
			var isCovered bool
			if isCovered, failure = out.view.study(ctx, in.ShownIn()); isCovered {
				here = append(here, in)
			}
			return failure == nil
		})
		return cmp.Or(failure, err)
	}
	err := lookUp()
	if len(here) < len(sel.SOPInstanceUIDs) && err == nil {
		var found verdict.Verdict
		if found, err = s.judgeSelection(ctx, p, out.view, &sel); err == nil {
			err = lookUp()
		}
		if len(here) < len(sel.SOPInstanceUIDs) {
			v.Add(found)
		}
	}
	if err != nil {
		return v, nil, err
	}
	v.Resent, err = s.isAnyResent(ctx, here)
	return v, func(visit func(*retrieve.Instance) bool) error {
		slices.Values(here)(visit)
		return nil
	}, err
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
