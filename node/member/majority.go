package member

import (
	"cmp"
	"slices"

	"osteon/erasure/place"
	"osteon/raft/setting"
)

// PlanVotes is WantedVotes with the admin's choice of the site that has the majority.
func (m *Member) PlanVotes(nodes []place.Node, current []place.NodeID) []place.NodeID {
	site, _ := setting.Majority.Get(m.cat) // empty if no site was chosen
	return planVotes(nodes, current, site, m.topo.Live)
}

// planVotes moves the majority to site only while all future voters are up, because the move could
// otherwise cost the quorum. isUp has no grace period, unlike the field Live of the nodes.
func planVotes(nodes []place.Node, current []place.NodeID, site place.SiteID, isUp func(place.NodeID) bool) []place.NodeID {
	want, ok := VotesFavouring(nodes, current, site)
	anyDown := slices.ContainsFunc(want, func(id place.NodeID) bool { return !isUp(id) })
	if !ok || anyDown && !holdsMajority(nodes, current, site) {
		return WantedVotes(nodes, current)
	}
	return want
}

// VotesFavouring returns voters of which most are at site. It reduces five voters to three if the
// site has only two nodes. ok is false if the ring has more than two sites, or if it would have to
// go from several voters to one.
func VotesFavouring(nodes []place.Node, current []place.NodeID, site place.SiteID) (want []place.NodeID, ok bool) {
	usual := WantedVotes(nodes, current)
	if holdsMajority(nodes, usual, site) {
		return usual, true
	}
	var here, there []place.NodeID
	otherSites := map[place.SiteID]bool{}
	for _, n := range rankForVotes(nodes, current) {
		switch {
		case n.Site != site:
			there, otherSites[n.Site] = append(there, n.ID), true
		case !n.Draining:
			here = append(here, n.ID)
		}
	}
	majority := len(usual)/2 + 1
	share := min(majority, len(here))
	if len(otherSites) != 1 || share < min(majority, 2) {
		return nil, false
	}
	return slices.Concat(here[:share], there[:share-1]), true
}

// rankForVotes puts live nodes first, then those that stay in the ring, then current voters.
func rankForVotes(nodes []place.Node, current []place.NodeID) []place.Node {
	rank := func(n place.Node) (r int) {
		for _, drawback := range []bool{!n.Live, n.Draining, !slices.Contains(current, n.ID)} {
			if r *= 2; drawback {
				r++
			}
		}
		return r
	}
	return slices.SortedFunc(slices.Values(nodes), func(a, b place.Node) int {
		return cmp.Or(rank(a)-rank(b), slices.Compare(a.ID[:], b.ID[:]))
	})
}

func holdsMajority(nodes []place.Node, voters []place.NodeID, site place.SiteID) bool {
	votes := 0
	for _, n := range nodes {
		if n.Site == site && slices.Contains(voters, n.ID) {
			votes++
		}
	}
	return 2*votes > len(voters)
}
