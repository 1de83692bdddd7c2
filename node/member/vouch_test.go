package member

import (
	"testing"

	"osteon/erasure/place"
	"osteon/raft/ring"
)

// An empty log may be a copy from the day of the join. Nodes without a vote, which may have joined since, know nothing of what it had.
func TestEmptyLogIsVouchedForByVoters(t *testing.T) {
	self, b, c, d, e := place.NodeID{1}, place.NodeID{2}, place.NodeID{3}, place.NodeID{4}, place.NodeID{5}
	st := &standing{vouched: map[place.NodeID]bool{d: true, e: true}}
	if !st.enough(self, 4, nil, ring.End{}) {
		t.Error("most members do not do where nobody knows who votes")
	}
	st.voters, st.told = []place.NodeID{self, b, c}, ring.End{Term: 2, Index: 90}
	if st.enough(self, 4, nil, ring.End{}) {
		t.Error("it may vote although no other voter has vouched")
	}
	st.vouched[b] = true
	if !st.enough(self, 4, nil, ring.End{}) {
		t.Error("two of three voters do not do")
	}
}
