package share

import (
	"cmp"
	"context"
	"net/http"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/identity"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

var errSuspended = refuse(http.StatusGone, string(Suspended), "this link is suspended", askAgain)

// suspension returns why an active link opens nothing now, or "". It is asked at each use, so undoing
// the cause opens the link again.
func (s *Service) suspension(ctx context.Context, r *record) (string, error) {
	for _, uid := range r.Studies {
		var granted *catalog.Holder
		if h, ok := r.Holders[uid]; ok {
			granted = &h
		}
		if holds, err := s.ring.Records().Source(ctx).StillHolds(uid, granted, r.Created); err != nil || !holds && !plant.Is(plant.LinkFollowsStudy) {
			return "a study's patient has changed since the link was made", err
		}
	}
	const lost = "its creator may no longer share these studies"
	if gone, err := s.ring.Records().Source(ctx).Lost(r.owner); gone || err != nil {
		return lost, err
	}
	if may, err := s.cfg.Archive.Queries().MayStill(ctx, r.delegate(), access.Share, r.Studies...); !may || err != nil {
		return lost, err
	}
	return "", nil
}

// delegate returns the principal for whom the link acts.
func (r *record) delegate() catalog.Principal {
	creator := catalog.Principal{Kind: r.CreatorKind, Name: r.Creator}
	return access.Delegate(creator, access.DoorSharer, r.Mandate, r.Created)
}

// EachDelegate calls f with the principal of each link, so that the node can check its creator.
func (s *Service) EachDelegate(ctx context.Context, f func(catalog.Principal)) error {
	for r, err := range links.Scan(ctx, s.cfg.Catalog.Reader, linkIndex, linkIndex) {
		if err != nil {
			return err
		}
		f(r.delegate())
	}
	for l, err := range uploadLinks.Scan(ctx, s.cfg.Catalog.Reader, linkIndex, linkIndex) {
		if err != nil {
			return err
		}
		f(l.delegate())
	}
	return nil
}

// holderOf returns the patient of a study that the caller has just found.
func (s *Service) holderOf(ctx context.Context, m *catalog.Match) (catalog.Holder, error) {
	if whole, _, err := s.cfg.Archive.Queries().Questioned(ctx, m.StudyInstanceUID); whole || err != nil {
		return catalog.Holder{}, cmp.Or(err, identity.ErrQuestioned)
	}
	h, err := catalog.NewHolder(ctx, s.cfg.Catalog.Reader)
	h.Patient, h.Traits = m.PatientKey, catalog.TraitsIn(m.Attributes)
	return h, err
}
