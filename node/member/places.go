package member

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Places returns the shape that the archive must keep. That is Placed, with a vacant place for each
// data node that is revoked or awaits its replacement.
func (t *Topology) Places() []place.Node { return t.current.Load().places }

// KeepPlace returns the command that keeps the place of a node after its removal. isVacant is false
// if a machine that has joined since the node went down takes the place at once.
func (t *Topology) KeepPlace(n catalog.Node) (_ catalog.Command, isVacant bool) {
	m := t.current.Load()
	vacancy := setting.Vacancy{Version: 1, Joined: everJoined(m.nodes, n.Site)}
	if before, wasSeen := m.lastUp[n.ID]; wasSeen {
		for _, o := range m.placed {
			if o.Site == n.Site && o.Data && o.Live && !o.Cordoned && !slices.ContainsFunc(before, func(b catalog.Node) bool { return b.ID == o.ID }) {
				vacancy.Joined--
			}
		}
	}
	joined := map[place.NodeID]int{n.ID: vacancy.Joined}
	maps.Copy(joined, m.vacancies)
	isVacant = len(unfilled(m.nodes, joined)) > len(unfilled(m.nodes, m.vacancies))
	return setting.Vacancies.Key(n.ID.String()).Put(vacancy), isVacant
}

func (t *Topology) readPlaces(m *members) error {
	joined := map[place.NodeID]int{}
	for _, n := range m.nodes {
		if n.State != catalog.NodeRemoved {
			continue
		}
		if vacancy, err := setting.Vacancies.Key(n.ID.String()).Get(t.cat); err == nil {
			joined[n.ID] = vacancy.Joined
		} else if !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
	}
	m.vacancies, m.lastUp = joined, map[place.NodeID][]catalog.Node{}
	for _, n := range m.placed {
		if n.Live && n.Free != 0 { // after a start, a node counts as live before gossip has heard of it
			m.lastUp[n.ID] = m.nodes
		} else if before, wasSeen := t.current.Load().lastUp[n.ID]; wasSeen {
			m.lastUp[n.ID] = before
		}
		if n.Data && !n.Live && m.duties[n.ID].Duty == catalog.DutyRevoked {
			n = place.Node{ID: n.ID, Name: n.Name, Site: n.Site, Data: true, Vacant: true}
		}
		m.places = append(m.places, n)
	}
	m.places = slices.Concat(m.places, unfilled(m.nodes, joined))
	return nil
}

// unfilled returns the places that are still vacant. joined holds Vacancy.Joined of each. A new node
// fills the oldest place at its site. Joins write nothing for that, so they cannot race.
func unfilled(nodes []catalog.Node, joined map[place.NodeID]int) (places []place.Node) {
	byAge := func(a, b catalog.Node) int { return cmp.Compare(joined[a.ID], joined[b.ID]) }
	needed := map[place.SiteID]int{}
	for _, n := range slices.SortedStableFunc(slices.Values(nodes), byAge) {
		if joined[n.ID] == 0 {
			continue
		}
		needed[n.Site] = max(needed[n.Site], joined[n.ID]) + 1
		if everJoined(nodes, n.Site) < needed[n.Site] {
			places = append(places, place.Node{ID: n.ID, Name: n.Name, Site: n.Site, Data: true, Vacant: true})
		}
	}
	return places
}

// everJoined counts the data nodes of a site, including the removed ones.
func everJoined(nodes []catalog.Node, site place.SiteID) (count int) {
	for _, n := range nodes {
		if n.Site == site && n.Role == catalog.RoleData {
			count++
		}
	}
	return count
}
