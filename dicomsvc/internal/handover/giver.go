package handover

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Giver writes the dossiers of this ring's studies.
type Giver struct {
	Catalog    *catalog.Catalog
	Guard      *access.Guard
	Identities *identity.Service
	Finder     *query.Finder
}

func (g Giver) seesRejected(p catalog.Principal) bool {
	return g.Guard.Reader(g.Catalog.Reader, p) != g.Catalog.Reader
}

// Dossier describes a study that p has found. p learns of links and of rejected instances only what its
// services allow.
func (g Giver) Dossier(ctx context.Context, p catalog.Principal, uid string) (d Dossier, _ error) {
	study, err := g.Catalog.Study(ctx, uid)
	if status.IsNotFound(err) { // it still waits for the catalog, or for a migration
		return d, nil
	} else if err != nil {
		return d, err
	}
	d.First, d.Last = study.First.UTC(), study.Last.UTC()
	if d.InQuestion, err = g.Identities.Questioned(ctx, g.Catalog.Reader, uid); err != nil {
		return d, err
	}
	holds, err := g.Catalog.HoldsOf(ctx, uid)
	for _, h := range holds {
		d.Holds = append(d.Holds, Hold{h.ID, h.At.UTC()})
	}
	return d, errors.Join(err, g.addRejected(ctx, p, uid, &d), g.addLinks(ctx, p, study, &d))
}

func (g Giver) addRejected(ctx context.Context, p catalog.Principal, uid string, d *Dossier) error {
	for l, err := range g.Catalog.Versions(ctx, uid, "") {
		if err != nil {
			return err
		}
		if l.Rejected == 0 {
			continue
		}
		if l.Rejected == catalog.RejectedForQuality && !g.seesRejected(p) && !slices.Contains(d.Lacks, "quality") {
			d.Lacks = append(d.Lacks, "quality")
		}
		if d.Rejected == nil {
			d.Rejected = map[string][]string{}
		}
		code := l.Rejected.Rule().Code
		d.Rejected[code] = append(d.Rejected[code], l.Instance.SOPInstanceUID)
	}
	return nil
}

func (g Giver) addLinks(ctx context.Context, p catalog.Principal, study *catalog.Study, d *Dossier) error {
	linked, err1 := g.Identities.Linked(ctx, study.PatientKey)
	merged, err2 := g.Catalog.MergedKeys(ctx, study.PatientKey)
	if err := errors.Join(err1, err2); err != nil || len(linked) < 2 && len(merged) < 2 {
		return err
	}
	if !g.Guard.FollowsLinks(p) {
		d.Lacks = append(d.Lacks, "links")
		return nil
	}
	isUnlimited := g.Guard.PermitsAll(p, access.Query)
	for _, k := range merged[1:] {
		// An ID without an issuer says nothing outside this ring, unless the patient has none either.
		if k.Issuer == study.PatientKey.Issuer || k.Issuer != "" && isUnlimited {
			d.Former = append(d.Former, Link{ID: k.ID, Issuer: k.Issuer})
		}
	}
	within, err := g.Identities.Identities(ctx, p, study.PatientKey)
	for _, other := range within[min(1, len(within)):] {
		at := other.LinkedAt
		if at.IsZero() { // a limited caller is not told
			at = study.First
		}
		d.Links = append(d.Links, Link{other.ID, other.Issuer, at.UTC()})
	}
	return err
}

// Whole returns the Dossier of WholeRing. It keeps to the view of p.
func (g Giver) Whole(ctx context.Context, p catalog.Principal) (d Dossier, err error) {
	call, err := g.Guard.Begin(p, access.Query)
	call.Operation = "list hidden studies for another ring"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return d, err
	}
	reach := g.Finder.Reach(p, access.Query)
	for uid, err := range catalog.StudiesWithRejections(ctx, g.Catalog.Reader, "") {
		if err != nil {
			return d, err
		}
		if covered, err := reach.Covers(ctx, uid); err != nil {
			return d, err
		} else if !covered {
			continue
		}
		seen, err1 := g.Guard.Reader(g.Catalog.Reader, p).Study(ctx, uid)
		all, err2 := g.Catalog.Quality().Study(ctx, uid)
		if err := errors.Join(err1, err2); status.IsNotFound(err) {
			continue
		} else if err != nil {
			return d, err
		}
		if seen.Instances == 0 && all.Instances > 0 {
			d.Lacks = []string{"quality"}
		}
		if seen.Instances == 0 {
			holds, err := g.Catalog.HoldsOf(ctx, uid)
			if err != nil {
				return d, err
			}
			d.Hidden, d.HiddenHeld = d.Hidden+1, d.HiddenHeld+min(len(holds), 1)
			call.Show(ctx, uid, all.PatientKey)
			d.HiddenStudies = append(d.HiddenStudies, uid)
		}
	}
	return d, nil
}
