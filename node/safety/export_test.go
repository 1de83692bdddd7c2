package safety

import (
	"osteon/erasure/place"
)

// SetFew sets the number of packs and versions above which an archive counts as large.
func (as *Assessor) SetFew(few int64) { as.few.Store(few) }

// BytesThatSurvive returns the value of the gauge osteon_archive_bytes for a class.
func (as *Assessor) BytesThatSurvive(class place.Survive) float64 {
	return as.figure(func(c *census) float64 { return float64(c.bytes[class]) })
}

// CountWithOtherNodes makes the last count look as if another ring had given the result data.
func (as *Assessor) CountWithOtherNodes(data place.Survive) {
	other := *as.last.Load()
	other.nodes, other.data = ringOf(3, 1), data
	as.last.Store(&other)
}

// Policy returns the policy that the Assessor judges by.
func (as *Assessor) Policy() *Policy { return as.policy }
