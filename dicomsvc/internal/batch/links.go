package batch

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A LinkRequest has the options of share.Request for all links of a batch.
type LinkRequest struct {
	Valid    string `json:"valid,omitempty"`
	PIN      bool   `json:"pin,omitempty"`
	Download bool   `json:"download,omitempty"`
	Note     string `json:"note,omitempty"`
	// MixPatients puts the studies of different patients into one link.
	MixPatients bool `json:"mix_patients,omitempty"`
}

// A Link is a new link. It names its patient, unless it has several.
type Link struct {
	Link        share.NewLink `json:"link"`
	PatientName string        `json:"patient_name,omitempty"`
	PatientID   string        `json:"patient_id,omitempty"`
	Issuer      string        `json:"issuer,omitempty"`
	Patients    int           `json:"patients"`
}

// Links creates one link for each patient whose studies wait in a batch. base is as for
// share.Service.Create. If the work stops midway, Links returns the links so far, and the other
// studies keep waiting. Errors: those of Retry, and ErrMalformed.
func (s *Service) Links(ctx context.Context, p catalog.Principal, id, base string, q LinkRequest) ([]Link, error) {
	h, err := s.findOwn(ctx, p, id, Share)
	if err != nil {
		return nil, err
	}
	list, err := s.shareable(ctx, p, h)
	if err != nil {
		return nil, err
	}
	groups := slices.Collect(slices.Chunk(list, share.StudiesMax))
	if !q.MixPatients {
		groups = byPatient(catalog.RuleOf(s.cfg.Catalog), list, share.StudiesMax)
	}
	links := []Link{}
	var ended []*item
	for _, group := range groups {
		link, err := s.link(ctx, p, h, group, base, q)
		if passes(ctx, err) || errors.Is(err, errCancelled) || errors.Is(err, status.ErrMalformed) {
			if len(links) == 0 {
				return nil, err
			}
			break
		}
		for _, it := range group {
			it.end(0, err)
		}
		if ended = append(ended, group...); err == nil {
			links = append(links, link)
		}
	}
	// The items change last. If the caller has left, nobody knows the secrets, and the studies still wait.
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return links, s.save(ctx, ended...)
}

// shareable returns the waiting studies that p may share, and fails the others.
func (s *Service) shareable(ctx context.Context, p catalog.Principal, h *head) (good []*item, err error) {
	list, err := s.itemsIn(ctx, h, waiting, sharedMax)
	if err != nil {
		return nil, err
	}
	var bad []*item
	for _, it := range list {
		doubted, _, err := s.cfg.Archive.Queries().Questioned(ctx, it.Study)
		if doubted {
			err = identity.ErrQuestioned
		}
		switch err = cmp.Or(s.check(ctx, p, h, it), err); {
		case passes(ctx, err):
			return nil, err
		case err != nil:
			it.end(0, err)
			bad = append(bad, it)
		default:
			good = append(good, it)
		}
	}
	return good, s.save(ctx, bad...)
}

// byPatient divides studies into groups of at most size that have one patient each. Studies without
// a real Patient ID stay apart, and so do those under one ID that are not the same person's.
func byPatient(rule catalog.Rule, list []*item, size int) (groups [][]*item) {
	known := map[catalog.PatientKey][]int{} // indexes of groups
	for _, it := range list {
		key := it.Holder.Patient
		differs := func(other *item) bool { return !rule.Same(other.Holder.Traits, it.Holder.Traits) }
		fits := func(g int) bool { return len(groups[g]) < size && !slices.ContainsFunc(groups[g], differs) }
		if i := slices.IndexFunc(known[key], fits); i >= 0 && !catalog.PlaceholderID(key.ID) {
			groups[known[key][i]] = append(groups[known[key][i]], it)
		} else {
			known[key], groups = append(known[key], len(groups)), append(groups, []*item{it})
		}
	}
	return groups
}

func (s *Service) link(ctx context.Context, p catalog.Principal, h *head, group []*item, base string, q LinkRequest) (out Link, err error) {
	if err := s.goesOn(ctx, h); err != nil {
		return out, err
	}
	request := share.Request{Valid: q.Valid, PIN: q.PIN, Download: q.Download, Note: q.Note, Profile: h.Profile, Content: h.Content}
	for _, it := range group {
		request.Studies = append(request.Studies, it.Study)
	}
	if out.Link, err = s.cfg.Links.Create(ctx, p, base, request); err != nil {
		return out, err
	}
	for _, it := range group { // a correction may have come between the check and the link
		if err := s.check(ctx, p, h, it); err != nil {
			_, revoked := s.cfg.Links.Revoke(ctx, p, out.Link.ID)
			return Link{}, errors.Join(err, revoked)
		}
	}
	if out.Patients = len(byPatient(catalog.RuleOf(s.cfg.Catalog), group, len(group))); out.Patients == 1 {
		holder := group[0].Holder
		out.PatientName, out.PatientID, out.Issuer = holder.Traits.Name, holder.Patient.ID, holder.Patient.Issuer
	}
	return out, nil
}
