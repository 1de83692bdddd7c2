package catalog

import (
	"context"

	"osteon/raft/studyindex"
)

// ScanStudyCards is the function Read of a studyindex.Scanner. It needs only the index by date,
// which every edition has. It serves Osteon's own study list.
func ScanStudyCards(ctx context.Context, r *Reader, q studyindex.Query, visit func(*studyindex.Card, string) bool) error {
	undated := prefixRange(keyText(tableByDate, ""))
	ranges := []keyRange{undated}
	if q.To == "" || q.From <= q.To {
		ranges = append(ranges, dateRange(keyOf(tableByDate), max(q.From, "0"), q.To))
	}
	needsInstances := studyindex.Uses(q.Need, studyindex.Node) || studyindex.Uses(q.Need, studyindex.Devices)
	return r.read(ctx, func(v *view) error {
		each := func(study *studyRow) (more bool, _ error) {
			c, err := v.cardOf(study, usedBy(nil))
			if c == nil || err != nil || q.Match != nil && !q.Match(c) {
				return true, err
			}
			if needsInstances {
				c, err = v.cardOf(study, usedBy(q.Need))
			}
			return err == nil && visit(c, study.date()), err
		}
		for _, keys := range ranges {
			if more, err := v.eachIndexed(plan{reverse: !q.Reverse, at: 1}, keys, each); !more || err != nil {
				return err
			}
		}
		return nil
	})
}
