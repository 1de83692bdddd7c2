package rescue

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"osteon/raft/catalog"
)

// This file checks that a decision of a person explains each change of patient. A table from before
// edition 6 would also rename a stray instance, about which nobody has decided.

// A renaming gives the instances of a study that name one patient to another patient.
type renaming struct {
	study, shownIn string // as received and as shown
	from, to       catalog.PatientKey
}

// A merge is a decision that two patients are one.
type merge struct{ from, to catalog.PatientKey }

func trimmed(p catalog.PatientKey) catalog.PatientKey {
	return catalog.PatientKey{Issuer: strings.TrimSpace(p.Issuer), ID: strings.TrimSpace(p.ID)}
}

// renamings holds the renamings of a rescue, and the decisions that may explain them.
type renamings struct {
	firstArrival map[renaming]time.Time
	merges       map[string][]merge              // by the merged Patient ID, because an instance may name no issuer
	movedTo      map[string][]catalog.PatientKey // the patients to whom each study was moved
	// firstMove is keyed by the study before and after a move. An empty second UID means any other.
	firstMove map[[2]string]time.Time
}

func newRenamings() renamings {
	return renamings{map[renaming]time.Time{}, map[string][]merge{}, map[string][]catalog.PatientKey{}, map[[2]string]time.Time{}}
}

// decided notes a correction. A table has them in the order of their decision.
func (rs renamings) decided(c catalog.CorrectionRecord) {
	moved := func(to string) {
		key := [2]string{c.Study, to}
		rs.firstMove[key] = cmp.Or(rs.firstMove[key], c.At)
	}
	switch c.Kind {
	case catalog.MergePatient:
		m := merge{trimmed(c.Patient), trimmed(c.To)}
		rs.merges[m.from.ID] = append(rs.merges[m.from.ID], m)
	case catalog.MoveStudy:
		moved(c.Study)
		rs.movedTo[c.Study] = append(rs.movedTo[c.Study], trimmed(c.To))
	case catalog.MoveSeries:
		moved(c.ToUID)
		moved("")
	}
}

func (rs renamings) add(r renaming, arrived time.Time) {
	if first, known := rs.firstArrival[r]; !known || arrived.Before(first) {
		rs.firstArrival[r] = arrived
	}
}

// unexplained returns the studies with a renamed patient who was neither merged nor moved.
func (rs renamings) unexplained() (studies []string) {
	former := map[string][]catalog.PatientKey{} // the patients whose instances were moved, by the study as shown
	for r := range rs.firstArrival {
		if rs.moved(r) {
			former[r.shownIn] = append(former[r.shownIn], r.from)
		}
	}
	for r := range rs.firstArrival {
		if !rs.moved(r) && !rs.follows(r, former[r.shownIn]) {
			studies = append(studies, r.shownIn)
		}
	}
	return studies
}

// moved reports whether the patient had an instance in the study when somebody first moved it, or
// moved a series out of it.
func (rs renamings) moved(r renaming) bool {
	at, direct := rs.firstMove[[2]string{r.study, r.shownIn}]
	if !direct && r.study != r.shownIn {
		at = rs.firstMove[[2]string{r.study, ""}]
	}
	return !at.IsZero() && !rs.firstArrival[r].After(at)
}

// follows reports whether the renamed person was merged into the new patient, or is one of the
// study's former patients. Neither explains a stranger who came under the new patient's own ID.
// named lists the former patients as their instances name them. An issuer may be missing there.
func (rs renamings) follows(r renaming, named []catalog.PatientKey) bool {
	if catalog.SameID(r.from, r.to) {
		return false
	}
	survivors := rs.survivors(r.from)
	isFormer := func(p catalog.PatientKey) bool {
		return !catalog.SameID(p, r.to) && (catalog.SameID(p, r.from) || slices.Contains(survivors, p) || mayName(r.from, rs.survivors(p)))
	}
	isNamed := func(p catalog.PatientKey) bool {
		return isFormer(p) || !catalog.SameID(p, r.to) && mayName(p, survivors)
	}
	return slices.Contains(survivors, r.to) || slices.ContainsFunc(rs.movedTo[r.shownIn], isFormer) || slices.ContainsFunc(named, isNamed)
}

// mayName reports whether an instance that names p may belong to one of the patients.
func mayName(p catalog.PatientKey, patients []catalog.PatientKey) bool {
	return slices.ContainsFunc(patients, func(q catalog.PatientKey) bool { return catalog.SameID(p, q) })
}

// survivors returns the patients to whom one or more merges lead from p. In the first merge a
// missing issuer matches any. Between two merges it does not, because both name patients exactly.
func (rs renamings) survivors(p catalog.PatientKey) (list []catalog.PatientKey) {
	reached := map[catalog.PatientKey]bool{}
	for next := []catalog.PatientKey{p}; len(next) > 0; next = next[1:] {
		for _, m := range rs.merges[next[0].ID] {
			continues := m.from == next[0] || next[0] == p && catalog.SameID(m.from, p)
			if continues && !reached[m.to] {
				reached[m.to], next, list = true, append(next, m.to), append(list, m.to)
			}
		}
	}
	return list
}
