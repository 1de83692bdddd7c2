package identity

import (
	"slices"

	"osteon/raft/catalog"
)

// witnesses hold what is accepted about one patient.
type witnesses struct {
	rule       catalog.Rule
	registered catalog.Traits
	studies    []catalog.Claim
	// described has the word of the registry, if any, and then the different descriptions of the studies.
	described []catalog.Traits
	heard     map[catalog.Traits]hearing
}

func newWitnesses(rule catalog.Rule, registered catalog.Traits) *witnesses {
	w := &witnesses{rule: rule, registered: registered, heard: map[catalog.Traits]hearing{}}
	if registered != (catalog.Traits{}) {
		w.described = append(w.described, registered)
	}
	return w
}

func (w *witnesses) add(c catalog.Claim) {
	w.studies = append(w.studies, c)
	if len(w.described) < witnessesMax && !slices.Contains(w.described, c.Filed) {
		w.described = append(w.described, c.Filed)
		clear(w.heard)
	}
}

// A hearing is what the witnesses say about a description.
type hearing struct {
	isAgreed, conflicts bool
	// against is the first witness in conflict, or else the first one with a name who is not the same.
	against catalog.Traits
	why     string
}

// isUnproven reports whether the patient has a name, and nothing shows that the description is theirs.
func (h hearing) isUnproven() bool { return h.conflicts || !h.isAgreed && h.why != "" }

// hear compares a description with all witnesses. One conflict outweighs any agreement but that of the
// registry, because an initial agrees with both twins. A scant agreement, as in a family name alone,
// counts only if every witness with a name agrees.
func (w *witnesses) hear(t catalog.Traits) hearing {
	h, known := w.heard[t]
	isEchoed := false
	for i := 0; i < len(w.described) && !known; i++ {
		other := w.described[i]
		switch c := w.rule.Compare(t, other); {
		case c.IsScant() && other != w.registered && !w.rule.IsProvisional(other):
			isEchoed = true
		case c.IsSame():
			h.isAgreed, known = true, other == w.registered && !w.rule.IsProvisional(other)
		case h.conflicts:
		case c.Conflicts, h.why == "" && !w.rule.IsProvisional(other):
			h.conflicts, h.against, h.why = c.Conflicts, other, c.Why()
		}
	}
	h.isAgreed = h.isAgreed || isEchoed && h.why == ""
	w.heard[t] = h
	return h
}

// cameAlike reports whether an accepted study came under the same ID and description as c. If somebody has
// vouched for quite another description, a variant of it will do, unless that conflicts with another.
func (w *witnesses) cameAlike(c catalog.Claim) bool {
	forerunners := c.Forerunners(w.studies)
	mayBeTwin := slices.ContainsFunc(forerunners, func(other catalog.Claim) bool { return w.rule.Conflict(c.Own, other.Own) })
	return slices.ContainsFunc(forerunners, func(other catalog.Claim) bool {
		compared := w.rule.CompareExams(c.Exam(), other.Exam())
		isTelling := !compared.IsScant() || w.rule.IsProvisional(c.Own)
		return (other.Own == c.Own || !mayBeTwin && w.rule.Conflict(other.Own, other.Filed)) && compared.IsSame() && isTelling
	})
}

// otherVisit finds the study of an unidentified patient whose ID and alias may have gone to the next
// one since.
func (w *witnesses) otherVisit(c catalog.Claim) (h hearing) {
	if !w.rule.IsAlias(c.Own) {
		return h
	}
	for _, other := range c.Forerunners(w.studies) {
		if !w.rule.IsAlias(other.Own) {
			continue
		}
		compared := w.rule.CompareExams(c.Exam(), other.Exam())
		if compared.IsSame() {
			return hearing{}
		}
		h = hearing{conflicts: true, against: other.Filed, why: compared.Why()}
	}
	return h
}

// judge decides on a claim. A study that is not doubted counts as it is filed, because each correction
// was checked when it was made.
func (w *witnesses) judge(c catalog.Claim) Verdict {
	if c.Doubt.Kind != 0 {
		return w.judgeDoubted(c)
	}
	h := w.hear(c.Filed)
	if isVouched := c.Moved() || !c.Doubt.At.IsZero(); isVouched && !h.conflicts {
		return verdictOn(c, hearing{}, false)
	}
	if !h.conflicts && c.Own == c.Filed {
		if visit := w.otherVisit(c); visit.conflicts {
			h = visit
		}
	}
	return verdictOn(c, h, h.isUnproven())
}

// judgeDoubted ends a doubt only on evidence, because what the study contradicted may just be missing,
// as during a restore.
func (w *witnesses) judgeDoubted(c catalog.Claim) Verdict {
	filed := w.hear(c.Filed)
	if !filed.conflicts && c.Own != c.Filed && w.cameAlike(c) {
		return verdictOn(c, hearing{}, false)
	}
	h := w.hear(c.Own)
	if filed.conflicts && !h.conflicts { // or the next check would doubt it again
		h = filed
	}
	if visit := w.otherVisit(c); visit.conflicts {
		h = visit
	}
	if renamed := w.rule.Compare(c.Own, c.Filed); !renamed.IsSame() && !h.conflicts && (renamed.Conflicts || !h.isAgreed) {
		h = hearing{conflicts: renamed.Conflicts, against: c.Filed, why: renamed.Why()}
	}
	needsEvidence := c.Doubt.Kind == catalog.QCIdentity && c.Doubt.Of == c.Patient
	return verdictOn(c, h, h.isUnproven() || needsEvidence && !h.isAgreed)
}

func verdictOn(c catalog.Claim, h hearing, isDoubted bool) Verdict {
	if !isDoubted {
		return Verdict{Claim: c, Patient: c.Patient}
	}
	return Verdict{Claim: c, Kind: catalog.QCIdentity, Patient: c.Patient, Traits: h.against, Why: h.why, isOpen: !h.conflicts}
}
