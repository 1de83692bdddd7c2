package curate

import (
	"context"
	"slices"
	"strings"

	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// A comparison shows a curator the people in a question about a study.
type comparison struct {
	service *Service
	reach   query.Reach // of the curator
}

// A person is a patient as one study or instance describes them.
type person struct {
	catalog.PatientKey
	catalog.Traits
}

// of compares a doubted study with the person whom it contradicts.
func (c comparison) of(ctx context.Context, study string) ([]Difference, error) {
	v, err := c.service.verdict(ctx, study)
	if err != nil {
		return nil, err
	}
	if v.Kind == catalog.QCMove {
		return c.ofMove(ctx, v)
	}
	if holder, err := firstHolder(ctx, c.service, v); err != nil {
		return nil, err
	} else if holder != nil && v.Kind == catalog.QCIdentity {
		v.Traits = holder.Own
	}
	against, err := c.withinLimits(ctx, v.Claim, person{v.Patient, v.Traits})
	return sideBySide(person{v.Claim.Named, v.Claim.Own}, against), err
}

// ofMove compares the patient whom the answer keep confirms with the people whom it renames.
// The answer also ends the other doubts about the study, so it adds the people of those.
func (c comparison) ofMove(ctx context.Context, v identity.Verdict) ([]Difference, error) {
	others, err := c.receivedAs(ctx, v.Claim.Doubt.Study)
	if err != nil {
		return nil, err
	}
	kept := person{v.Claim.Patient, v.Claim.Filed}
	if identities := c.service.cfg.Identities; identities != nil {
		if accepted, err := identities.Traits(ctx, kept.PatientKey); err != nil {
			return nil, err
		} else if identities.Rule().Knows(accepted) {
			kept.Traits = accepted
		}
	}
	return moveDifferences(catalog.RuleOf(c.service.catalog), v, kept, others, func(who person) (person, error) { return c.withinLimits(ctx, v.Claim, who) })
}

// moveDifferences adds the people of a verdict to others, if they differ from kept. It compares
// before it masks, because two masked people look alike.
func moveDifferences(rule catalog.Rule, v identity.Verdict, kept person, others []person, mask func(person) (person, error)) ([]Difference, error) {
	if own := (person{v.Claim.Named, v.Claim.Own}); rule.Conflict(own.Traits, kept.Traits) {
		own.Name += " (in the study)"
		others = append(others, own)
	}
	if rule.Knows(v.Traits) && (v.Patient != kept.PatientKey || !rule.Same(v.Traits, kept.Traits)) {
		against, err := mask(person{v.Patient, v.Traits})
		if err != nil {
			return nil, err
		}
		against.Name += " (in other records)"
		others = append(others, against)
	}
	kept, err := mask(kept)
	return sideBySide(kept, others...), err
}

// withinLimits masks who, unless the study names that patient or the curator reaches a study of theirs.
func (c comparison) withinLimits(ctx context.Context, study catalog.Claim, who person) (person, error) {
	if c.reach.All() || who.PatientKey == study.Named {
		return who, nil
	}
	within, _, err := c.service.countStudies(ctx, c.reach, who.PatientKey)
	if within == 0 {
		who = person{Traits: catalog.Traits{Name: "(beyond your limits)"}}
	}
	return who, err
}

func sideBySide(served person, others ...person) []Difference {
	row := func(keyword string, value func(person) string) Difference {
		var values []string
		for _, other := range others {
			values = append(values, value(other))
		}
		return Difference{keyword, value(served), strings.Join(values, `\`)}
	}
	return []Difference{
		row("PatientName", func(p person) string { return p.Name }),
		row("PatientID", func(p person) string { return p.ID }),
		row("IssuerOfPatientID", func(p person) string { return p.Issuer }),
		row("PatientBirthDate", func(p person) string { return p.BirthDate }),
		row("PatientSex", func(p person) string { return p.Sex }),
	}
}

// receivedAs returns the people whom the originals of a study's renamed instances describe.
func (c comparison) receivedAs(ctx context.Context, study string) (people []person, _ error) {
	mixed, err := c.service.catalog.Mixed(ctx, study) // then one ID can stand for several people in a series
	if err != nil {
		return nil, err
	}
	var last catalog.Instance
	for in, err := range c.service.catalog.Served(ctx, study, "") {
		if err != nil {
			return nil, err
		}
		named := in.Instance.PatientKey
		known := !mixed && named == last.PatientKey && in.Instance.SeriesInstanceUID == last.SeriesInstanceUID
		if known || in.Whose.Stray || !in.Whose.Refiled && named.ID != "" {
			continue
		}
		last = in.Instance
		p := person{named, catalog.Traits{Name: "(the image cannot be read)"}}
		if header, err := c.service.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(in.Located)); err == nil {
			p.Traits = catalog.TraitsIn(header)
		}
		if !slices.Contains(people, p) {
			people = append(people, p)
		}
	}
	return people, ctx.Err()
}
