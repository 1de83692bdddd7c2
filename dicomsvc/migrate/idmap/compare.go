package idmap

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// The kinds of a Doubt.
const (
	// Crowd means that more old IDs end at one patient than one person plausibly has.
	Crowd = "crowd"
	// Different means that the people were compared and do not agree.
	Different = "different"
	// Unverified means that one of the people has no known name.
	Unverified = "unverified"
)

// A Doubt is a group of rows that end at one patient and may mean several people.
type Doubt struct {
	Kind  string `json:"kind"`
	Lines []int  `json:"lines"`
	// Patient is the patient at whom the rows end.
	Patient string `json:"patient"`
	// People is empty for a Crowd.
	People []Person `json:"people,omitempty"`
}

// A Person is one description of a patient in a Doubt. Line is 0 for the receiving patient.
type Person struct {
	Line      int    `json:"line,omitempty"`
	Patient   string `json:"patient"`
	Name      string `json:"name,omitempty"`
	BirthDate string `json:"birth_date,omitempty"`
	Sex       string `json:"sex,omitempty"`
}

// A party is one of the patients whom a group of rows joins.
type party struct {
	line   int
	keys   []catalog.PatientKey // the patient, then those who were merged into it
	traits []catalog.Traits
}

type comparer struct {
	Check
	catalog *catalog.Catalog
}

// doubts returns the doubts that lack consent, by kind and line.
func (c comparer) doubts(ctx context.Context, steps []step) (doubts []Doubt, err error) {
	if plant.Is(plant.TableMergesStrangers) {
		return nil, nil
	}
	groups, checked := map[catalog.PatientKey][]*step{}, map[int]bool{}
	for i, s := range steps {
		groups[s.To] = append(groups[s.To], &steps[i])
	}
	for _, line := range c.SamePerson {
		checked[line] = true
	}
	found := map[string]int{} // by kind
	for i, first := range steps {
		c.Watch.tell("comparing", i, len(steps))
		group := groups[first.To]
		delete(groups, first.To)
		if !slices.ContainsFunc(group, func(s *step) bool { return !checked[s.Line] }) {
			continue
		}
		d, err := c.judge(ctx, group)
		if err != nil {
			return nil, err
		}
		if found[d.Kind]++; found[d.Kind] > doubtsShownMax {
			d.People = nil // only its lines are counted
		}
		if d.Kind != "" && (d.Kind != Unverified || !c.AcceptUnverified) {
			doubts = append(doubts, d)
		}
	}
	slices.SortStableFunc(doubts, func(a, b Doubt) int { return cmp.Compare(a.Kind, b.Kind) })
	return doubts, nil
}

// judge returns a Doubt without a kind if the rows mean one person.
func (c comparer) judge(ctx context.Context, group []*step) (Doubt, error) {
	d := Doubt{Kind: Crowd, Patient: patientText(group[0].To)}
	for _, s := range group {
		d.Lines = append(d.Lines, s.Line)
	}
	if len(group) > oldIDsMax {
		return d, nil
	}
	parties, err := c.parties(ctx, group)
	if err != nil {
		return d, err
	}
	for i := range parties {
		p := &parties[i]
		for _, key := range p.keys {
			if len(p.traits) == 0 && c.Ask != nil {
				p.add(c.Ask(ctx, key)...)
			}
		}
		d.People = append(d.People, p.people()...)
	}
	d.Kind = verdict(catalog.RuleOf(c.catalog), parties)
	return d, nil
}

// parties returns the patients whom a group joins, or none if one patient gets an unused ID.
func (c comparer) parties(ctx context.Context, group []*step) (parties []party, err error) {
	to, err := c.party(ctx, 0, group[0].To)
	if err != nil {
		return nil, err
	}
	// An ID of the old issuer may be in use at the source, although the ring has never seen it.
	if len(to.traits) > 0 || len(to.keys) > 1 || group[0].To.Issuer == group[0].From.Issuer {
		parties = append(parties, to)
	} else if len(group) == 1 {
		return nil, nil
	}
	for _, s := range group {
		from, err := c.party(ctx, s.Line, s.From)
		if err != nil {
			return nil, err
		}
		parties = append(parties, from)
	}
	return parties, nil
}

func (c comparer) party(ctx context.Context, line int, key catalog.PatientKey) (party, error) {
	p := party{line: line}
	claims, err := c.catalog.Claims(ctx, key)
	if err != nil {
		return p, err
	}
	for _, claim := range claims {
		if claim.Doubt.Kind == 0 { // a merge passes a doubted study by
			p.add(claim.Filed)
		}
	}
	if p.keys, err = c.catalog.MergedKeys(ctx, key); err != nil || c.Describe == nil {
		return p, err
	}
	for _, key := range p.keys {
		traits, err := c.Describe(ctx, key)
		if err != nil {
			return p, err
		}
		p.add(traits...)
	}
	return p, nil
}

func (p *party) add(traits ...catalog.Traits) {
	for _, t := range traits {
		if !slices.Contains(p.traits, t) {
			p.traits = append(p.traits, t)
		}
	}
}

func (p *party) people() (people []Person) {
	if len(p.traits) == 0 {
		return []Person{{Line: p.line, Patient: patientText(p.keys[0])}}
	}
	for _, t := range p.traits[:min(len(p.traits), linesShownMax)] {
		people = append(people, Person{p.line, patientText(p.keys[0]), t.Name, t.BirthDate, t.Sex})
	}
	return people
}

// verdict returns the kind of doubt, or "" if every two parties are alike. The absence of a
// contradiction is not enough, because twins and namesakes do not contradict each other.
func verdict(rule catalog.Rule, parties []party) (kind string) {
	for i, a := range parties {
		for _, b := range parties[:i] {
			switch {
			case !slices.ContainsFunc(a.traits, rule.Knows) || !slices.ContainsFunc(b.traits, rule.Knows):
				kind = Unverified
			case anyPair(a, b, rule.Conflict) || !anyPair(a, b, rule.Same):
				return Different
			}
		}
	}
	return kind
}

func anyPair(a, b party, test func(x, y catalog.Traits) bool) bool {
	return slices.ContainsFunc(a.traits, func(x catalog.Traits) bool {
		return slices.ContainsFunc(b.traits, func(y catalog.Traits) bool { return test(x, y) })
	})
}

// refusal names the lines of the doubts, with the cause and the next step.
func refusal(doubts []Doubt) string {
	lines := map[string][]int{}
	for _, d := range doubts {
		lines[d.Kind] = append(lines[d.Kind], d.Lines...)
	}
	const remedy = "; correct the table, or list the lines that you have checked with --same-person"
	var parts []string
	for _, c := range []struct{ kind, text string }{
		{Crowd, fmt.Sprintf("more than %d old IDs would become one patient", oldIDsMax) + remedy},
		{Different, "patients whose names, birth dates or sexes differ would become one" + remedy},
		{Unverified, "patients who cannot be compared would become one; load the table after the migration has listed the source, or consent with --accept-unverified"},
	} {
		if len(lines[c.kind]) > 0 {
			parts = append(parts, LinesText(lines[c.kind])+": "+c.text)
		}
	}
	return strings.Join(parts, "; ")
}
