package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file finds the patients who are likely one person. It compares a patient with those who have the
// same birth date or the same name.

// A proposal is two patients who are likely one person.
type proposal struct {
	patients [2]catalog.PatientKey // in the order of compare
	evidence catalog.Comparison
	// isSure is set if nothing but another person's record could explain the agreement, and none does.
	isSure bool
}

// A finder holds what one call has read of patients.
type finder struct {
	*Service
	rule  catalog.Rule
	known map[catalog.PatientKey]profile
	// frequent holds the names with more than rareNameMax patients, by their short form.
	frequent map[string]namesakes
	// isIncomplete is set once the index of birth dates was not ready.
	isIncomplete bool
}

// A profile is what is accepted about a patient. It is zero for one who is never proposed.
type profile struct {
	catalog.Traits
	numbers []string // the Other Patient IDs
}

func (s *Service) finder() *finder {
	return &finder{Service: s, rule: s.Rule(), known: map[catalog.PatientKey]profile{}, frequent: map[string]namesakes{}}
}

func (f *finder) profileOf(ctx context.Context, key catalog.PatientKey) (p profile, err error) {
	p, isKnown := f.known[key]
	if isKnown || catalog.PlaceholderID(key.ID) {
		return p, nil
	}
	described, err := catalog.LookalikesOf(ctx, f.cfg.Catalog.Reader, key)
	if len(described) > 0 && err == nil {
		p.Traits, err = f.Traits(ctx, key)
	}
	for _, d := range described {
		p.numbers = append(p.numbers, d.OtherIDs()...)
	}
	f.known[key] = p
	return p, err
}

// sharesNumber reports whether two patients have another identifier in common, or one names the other's ID.
// An ID that only lost its leading zeros counts too, unless the descriptions conflict.
func (f *finder) sharesNumber(a, b catalog.PatientKey, x, y profile) bool {
	isIn := func(list []string) func(string) bool {
		return func(id string) bool { return !catalog.PlaceholderID(id) && slices.Contains(list, id) }
	}
	return slices.ContainsFunc(x.numbers, isIn(y.numbers)) ||
		(isIn(x.numbers)(b.ID) || isIn(y.numbers)(a.ID) || strings.TrimLeft(a.ID, "0") == strings.TrimLeft(b.ID, "0")) && f.rule.Same(x.Traits, y.Traits)
}

// compare judges two patients, of whom b was chosen among some others.
func (f *finder) compare(ctx context.Context, a, b catalog.PatientKey, among int) (p proposal, isLikely bool, _ error) {
	x, err1 := f.profileOf(ctx, a)
	y, err2 := f.profileOf(ctx, b)
	p.patients = pairOf(a, b)
	p.evidence, isLikely = f.rule.Duplicate(x.Traits, y.Traits, among, f.sharesNumber(a, b, x, y))
	return p, isLikely, errors.Join(err1, err2)
}

func countPatients(list []catalog.Lookalike) int {
	patients := map[catalog.PatientKey]bool{}
	for _, l := range list {
		patients[l.Patient] = true
	}
	return len(patients)
}

// namesakes are the descriptions with one name. For a frequent name, numbers has their Other Patient IDs.
type namesakes struct {
	list     []catalog.Lookalike
	numbers  [][]string
	patients int
}

// namedLike returns the namesakes who may be a patient, and counts all. A frequent name is no evidence
// without the birth date or a number.
func (f *finder) namedLike(ctx context.Context, key catalog.PatientKey, own profile) (list []catalog.Lookalike, count int, err error) {
	all, isKnown := f.frequent[catalog.ShortName(own.Name)]
	if !isKnown {
		all.list, err = catalog.NamedAlike(ctx, f.cfg.Catalog.Reader, own.Name)
		if all.patients = countPatients(all.list); all.patients <= rareNameMax || err != nil {
			return all.list, all.patients, err
		}
		for _, l := range all.list {
			all.numbers = append(all.numbers, l.OtherIDs())
		}
		if len(f.frequent) < reviewedAtOnce {
			f.frequent[catalog.ShortName(own.Name)] = all
		}
	}
	for i, l := range all.list {
		if f.sharesNumber(key, l.Patient, own, profile{l.Traits, all.numbers[i]}) {
			list = append(list, l)
		}
	}
	return list, all.patients, nil
}

// proposalsFor returns the likely duplicates of a patient, also those on which somebody has decided.
func (f *finder) proposalsFor(ctx context.Context, key catalog.PatientKey) (list []proposal, _ error) {
	own, err := f.profileOf(ctx, key)
	if err != nil || !f.rule.Knows(own.Traits) {
		return nil, err
	}
	var born []catalog.Lookalike
	if dates := f.rule.BirthDates(own.Traits); dates != nil {
		if born, err = catalog.BornOn(ctx, f.cfg.Catalog.Reader, dates); errors.Is(err, catalog.ErrStudiesNotIndexed) {
			f.isIncomplete, err = true, nil
		}
	}
	named, namesakes, failed := f.namedLike(ctx, key, own)
	if err := errors.Join(err, failed); err != nil {
		return nil, err
	}
	found := map[catalog.PatientKey]proposal{}
	for i, block := range [][]catalog.Lookalike{born, named} {
		among := []int{countPatients(born), namesakes}[i] - 1
		for _, l := range block {
			if _, isFound := found[l.Patient]; isFound || l.Patient == key {
				continue
			}
			// The study may say less than its patient, so only a conflict rules it out.
			if f.rule.Conflict(own.Traits, l.Traits) && !f.sharesNumber(key, l.Patient, own, profile{l.Traits, l.OtherIDs()}) {
				continue
			}
			if p, isLikely, err := f.compare(ctx, key, l.Patient, among); err != nil {
				return nil, err
			} else if isLikely {
				found[l.Patient] = p
			}
		}
	}
	if len(found) >= namesakesMax {
		return nil, nil
	}
	issuers := map[string]int{key.Issuer: 1}
	for other, p := range found {
		if p.evidence.IsCertain() {
			issuers[other.Issuer]++
		}
	}
	isAmbiguous := func(issuer string) bool { return issuer != "" && issuers[issuer] > 1 || issuers[issuer] > 2 }
	for _, other := range slices.SortedFunc(maps.Keys(found), compare) {
		p := found[other]
		p.isSure = p.evidence.IsCertain() && !isAmbiguous(key.Issuer) && !isAmbiguous(other.Issuer) && namesakes <= rareNameMax
		list = append(list, p)
	}
	return list, nil
}

// isOpen reports whether two patients are not linked, and nobody has decided that they are two people.
func (f *finder) isOpen(ctx context.Context, pair [2]catalog.PatientKey) (bool, error) {
	one, err1 := f.groupOf(ctx, pair[0])
	other, err2 := f.groupOf(ctx, pair[1])
	if err := errors.Join(err1, err2); err != nil || one.has(other.members[0]) ||
		slices.ContainsFunc(one.edges, func(e edge) bool { return other.has(e.to) }) {
		return false, err
	}
	for _, a := range one.members {
		for _, b := range other.members {
			id := f.idOf(Doubt{Kind: Duplicate, Patients: []catalog.PatientKey{a, b}})
			if _, err := f.cfg.Catalog.Work(ctx, catalog.WorkDoubt, id); !status.IsNotFound(err) {
				return false, err
			}
		}
	}
	return f.isFirstOfGroups(ctx, pair, one.members, other.members)
}

// isFirstOfGroups reports whether no earlier proposal would join the same two groups. One question is enough.
func (f *finder) isFirstOfGroups(ctx context.Context, pair [2]catalog.PatientKey, one, other []catalog.PatientKey) (bool, error) {
	if len(one) > len(other) {
		one, other = other, one
	}
	for i := 0; i < len(one) && len(other) > 1; i++ {
		// The search for proposals reads all namesakes, so it follows the comparison of the two groups.
		var earlier [][2]catalog.PatientKey
		for _, key := range other {
			if comparePairs(pairOf(one[i], key), pair) >= 0 {
				continue
			}
			if p, isLikely, err := f.compare(ctx, one[i], key, 1); err != nil {
				return false, err
			} else if isLikely {
				earlier = append(earlier, p.patients)
			}
		}
		if earlier == nil {
			continue
		}
		list, err := f.proposalsFor(ctx, one[i])
		if err != nil || slices.ContainsFunc(list, func(p proposal) bool { return slices.Contains(earlier, p.patients) }) {
			return false, err
		}
	}
	return true, nil
}

// doubt turns a proposal into a question.
func (f *finder) doubt(ctx context.Context, p proposal) (Doubt, error) {
	a, b := p.patients[0], p.patients[1]
	d := Doubt{Kind: Duplicate, Patients: p.patients[:], Sure: p.isSure}
	d.ID, d.Why = f.idOf(d), fmt.Sprintf("%s and %s may be one person. %s", text(a), text(b), p.evidence.Why())
	first, err1 := f.knownSince(ctx, a)
	second, err2 := f.knownSince(ctx, b)
	d.At = slices.MaxFunc([]time.Time{first, second}, time.Time.Compare)
	return d, cmp.Or(err1, err2)
}

// knownSince returns when a patient's first study arrived.
func (f *finder) knownSince(ctx context.Context, key catalog.PatientKey) (time.Time, error) {
	claims, err := f.cfg.Catalog.Claims(ctx, key)
	if len(claims) == 0 {
		return time.Time{}, err
	}
	return slices.MinFunc(claims, func(a, b catalog.Claim) int { return a.First.Compare(b.First) }).First, err
}
