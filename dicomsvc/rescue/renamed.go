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

// A renaming gives the instances of a study that name one Patient ID to another patient.
type renaming struct {
	study, shownIn string // as received and as shown
	from, to       string // Patient IDs
}

// renamings holds the renamings of a rescue, and the decisions that may explain them.
type renamings struct {
	firstArrival map[renaming]time.Time
	mergedInto   map[string][]string // by Patient ID, because an instance may name no issuer
	movedTo      map[string][]string // the Patient IDs to which each study was moved
	// firstMove is keyed by the study before and after a move. An empty second UID means any other.
	firstMove map[[2]string]time.Time
}

func newRenamings() renamings {
	return renamings{map[renaming]time.Time{}, map[string][]string{}, map[string][]string{}, map[[2]string]time.Time{}}
}

// decided notes a correction. A table has them in the order of their decision.
func (rs renamings) decided(c catalog.CorrectionRecord) {
	moved := func(to string) {
		key := [2]string{c.Study, to}
		rs.firstMove[key] = cmp.Or(rs.firstMove[key], c.At)
	}
	switch c.Kind {
	case catalog.MergePatient:
		from := strings.TrimSpace(c.Patient.ID)
		rs.mergedInto[from] = append(rs.mergedInto[from], strings.TrimSpace(c.To.ID))
	case catalog.MoveStudy:
		moved(c.Study)
		rs.movedTo[c.Study] = append(rs.movedTo[c.Study], strings.TrimSpace(c.To.ID))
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
	former := map[string][]string{} // the Patient IDs whose instances were moved, by the study as shown
	for r := range rs.firstArrival {
		if rs.moved(r) {
			former[r.shownIn] = append(former[r.shownIn], r.from)
		}
	}
	for r := range rs.firstArrival {
		isFormer := func(id string) bool {
			return id != r.to && (id == r.from || rs.merged(id, r.from) || rs.merged(r.from, id))
		}
		if !rs.moved(r) && !rs.merged(r.from, r.to) && !slices.ContainsFunc(slices.Concat(former[r.shownIn], rs.movedTo[r.shownIn]), isFormer) {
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

// merged reports whether one or more merges lead from one Patient ID to another.
func (rs renamings) merged(from, to string) bool {
	reached := map[string]bool{}
	for next := slices.Clone(rs.mergedInto[from]); len(next) > 0; next = next[1:] {
		if id := next[0]; !reached[id] {
			reached[id], next = true, append(next, rs.mergedInto[id]...)
		}
	}
	return reached[to]
}
