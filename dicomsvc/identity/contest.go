package identity

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// This file handles the IDs under which studies describe several people.

// isVouchedFor reports whether a person, a message or earlier evidence has given a study to its patient.
func isVouchedFor(v Verdict) bool {
	c := v.Claim
	return v.isVouched || c.Moved() || c.ByPerson || c.Own != c.Filed || c.Named != c.Patient ||
		c.Doubt.Kind == 0 && !c.Doubt.At.IsZero() && !c.Doubt.At.Equal(byDefault)
}

// byDefault dates the acceptance of a study that only has no rival left. That is no evidence, so the contest
// begins again if the rival comes back.
var byDefault = time.Unix(0, 2).UTC()

// A party is the studies of one side, with the earliest exam and the first arrival among them.
type party struct {
	studies  int
	exam     string
	earliest catalog.Claim
}

func (p party) with(c catalog.Claim) party {
	if p.studies++; p.studies == 1 || c.First.Before(p.earliest.First) {
		p.earliest = c
	}
	if c.Date != "" {
		p.exam = min(cmp.Or(p.exam, c.Date), c.Date)
	}
	return p
}

// contest doubts all studies of an ID, if the accepted ones have nothing for them but the order of
// arrival. That is so if another description has more studies, as many and an earlier exam, or came first.
// Nobody wins an ID in this way, because the larger party may still be a stranger.
func contest(rule catalog.Rule, list []Verdict) {
	var holder party
	rivals := map[catalog.Traits]party{}
	for _, v := range list {
		switch c := v.Claim; {
		case v.Kind == 0 && isVouchedFor(v):
			return
		case v.Kind == 0:
			holder = holder.with(c)
		case v.Kind == catalog.QCIdentity && !v.isOpen && c.Named == c.Patient && !c.Moved():
			rivals[c.Own] = rivals[c.Own].with(c)
		}
	}
	i := slices.IndexFunc(list, func(v Verdict) bool {
		rival := rivals[v.Claim.Own]
		first := rival.earliest // a restore gives it a later arrival than its doubt
		return holder.studies > 0 && rival.studies > 0 && !rule.IsProvisional(first.Own) && (rival.studies > holder.studies ||
			rival.studies == holder.studies && rival.exam != "" && rival.exam < holder.exam ||
			first.First.Before(holder.earliest.First) && !first.Doubt.At.Before(first.First))
	})
	for j := range list {
		if v := &list[j]; i >= 0 && v.Kind == 0 {
			v.Kind, v.Traits = catalog.QCIdentity, list[i].Claim.Own
			v.Why = rule.Compare(v.Claim.Own, v.Traits).Why()
		}
	}
}

// Vacated accepts the studies that are left under an ID from which a person has moved others away, if all
// are in question and describe one person. It checks no permission.
func (s *Service) Vacated(ctx context.Context, key catalog.PatientKey) error {
	claims, err1 := s.cfg.Catalog.Claims(ctx, key)
	registered, err2 := s.registered(ctx, s.cfg.Catalog.Reader, key)
	rule := s.Rule()
	if err := errors.Join(err1, err2); err != nil || rule.Knows(registered) || catalog.PlaceholderID(key.ID) || s.cfg.Catalog.Restoring() {
		return err
	}
	var commands []catalog.Command
	left := newWitnesses(rule, catalog.Traits{})
	for _, c := range claims {
		if c.Doubt.Kind != catalog.QCIdentity || c.Own != c.Filed || c.Named != c.Patient || !rule.Knows(c.Own) || left.hear(c.Own).isUnproven() {
			return nil
		}
		left.add(c)
		commands = append(commands, catalog.Doubt{Study: c.Doubt.Study, Move: c.Doubt.Move, At: byDefault})
	}
	return s.propose(ctx, commands...)
}

// A Description is what some studies under one ID say about their patient.
type Description struct {
	// Studies begins with the newest exam. Exams has their dates.
	Studies   []string `json:"studies"`
	Exams     []string `json:"exams"`
	ID        string   `json:"id"`
	Issuer    string   `json:"issuer"`
	Name      string   `json:"name"`
	BirthDate string   `json:"birth_date"`
	Sex       string   `json:"sex"`
	// InQuestion is false for the studies that count as the patient's.
	InQuestion bool `json:"in_question"`
	// Why gives the evidence. Conflicts is set if some of it speaks against the patient.
	Why       string `json:"why,omitempty"`
	Conflicts bool   `json:"conflicts,omitempty"`
}

// Descriptions groups the studies of a study's patient by what they say. One answer settles a group. The
// group of the study comes first. Descriptions checks no permission.
func (s *Service) Descriptions(ctx context.Context, study string) (list []Description, _ error) {
	verdicts, err := s.verdicts(ctx, s.cfg.Catalog.Reader, study)
	if err != nil {
		return nil, err
	}
	type kind struct {
		patient catalog.PatientKey
		traits  catalog.Traits
		doubt   catalog.QCKind
	}
	rule, groups, firsts := s.Rule(), map[kind][]int{}, []catalog.Claim{}
	slices.SortStableFunc(verdicts, func(a, b Verdict) int { return cmp.Compare(b.Claim.Date, a.Claim.Date) })
	for _, v := range verdicts {
		c := v.Claim
		k := kind{c.Patient, c.Filed, cmp.Or(c.Doubt.Kind, v.Kind)}
		if v.Kind != c.Doubt.Kind {
			s.checker.noticed.Store(c.Doubt.Study, true)
		}
		if k.doubt != 0 {
			k.patient, k.traits = c.Named, c.Own
		}
		shown := k.traits
		k.traits.Name = dicom.FoldName(shown.Name)
		at := slices.IndexFunc(groups[k], func(i int) bool { // an alias is one person only within a visit
			return k.doubt == 0 || k.doubt == catalog.QCIdentity && (rule.Knows(c.Own) || rule.CompareExams(c.Exam(), firsts[i].Exam()).IsSame())
		})
		if at < 0 {
			at, groups[k], firsts = len(groups[k]), append(groups[k], len(list)), append(firsts, c)
			list = append(list, Description{
				ID: k.patient.ID, Issuer: k.patient.Issuer, Name: shown.Name, BirthDate: shown.BirthDate, Sex: shown.Sex,
				InQuestion: k.doubt != 0, Why: v.Why, Conflicts: v.Kind != 0 && !v.isOpen,
			})
		}
		d := &list[groups[k][at]]
		d.Studies, d.Exams = append(d.Studies, c.Doubt.Study), append(d.Exams, c.Date)
	}
	own := slices.IndexFunc(list, func(d Description) bool { return slices.Contains(d.Studies, study) })
	return slices.Concat(list[own:own+1], list[:own], list[own+1:]), nil
}
