package member

import (
	"cmp"
	"errors"
	"slices"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Places returns the shape that the archive must keep. That is Placed, with a vacant place for each
// data node that is revoked or awaits its replacement.
func (t *Topology) Places() []place.Node { return t.current.Load().places }

// KeepPlace returns the command that keeps the place of a node after its removal.
func (t *Topology) KeepPlace(n catalog.Node) catalog.Command {
	vacancy := setting.Vacancy{Version: 1, Joined: everJoined(t.Nodes(), n.Site)}
	return setting.Vacancies.Key(n.ID.String()).Put(vacancy)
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
	for _, n := range m.placed {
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
