package safety

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// WhatIfReport is what `osteon whatif` prints: what would be left while some nodes are away.
type WhatIfReport struct {
	// Applied is the index of the catalog that it speaks of.
	Applied uint64 `json:"applied"`
	// Away are the nodes and disks that are thought away, DownAlready those that do not answer now and are none of them.
	Away        []string `json:"away"`
	DownAlready []string `json:"down_already"`

	// Readable is what every other node could still serve, Unreadable what nobody could until some come back.
	Readable   Amount `json:"readable"`
	Unreadable Amount `json:"unreadable"`
	// UnreadableStudies names up to examplesMax of them.
	UnreadableStudies []string `json:"unreadable_studies"`

	// Stores says how instances would be acknowledged: two-sites, spooled (two copies at one site), single or refused.
	Stores string `json:"stores"`
	// Full names the remaining nodes whose first disk has no room for images now.
	Full []string `json:"full,omitempty"`
	// Room is missing if too few nodes are left, or if their space is unknown.
	Room *Room `json:"room,omitempty"`
	// Commits tells whether Storage Commitment of new instances would succeed, Quorum whether the ring could decide anything.
	Commits bool `json:"commits"`
	Quorum  bool `json:"quorum"`

	// Survives is what would be survived besides.
	Survives Survival `json:"survives"`
	// First says what to do before, the most urgent first; empty when nothing would be missing.
	First []string `json:"first"`
}

// Amount counts what is stored. A study counts as unreadable when any of it is.
type Amount struct {
	Studies   int   `json:"studies"`
	Instances int   `json:"instances"`
	Bytes     int64 `json:"bytes"`
}

// examplesMax bounds the studies that a report names unasked.
const examplesMax = 10

// WhatIf reports the state of the ring without the named sites, nodes and disks. A disk is named by
// its ID, or by its path if it belongs to this node. An unknown name is ErrUsage.
func (as *Assessor) WhatIf(ctx context.Context, sites, names, disks []string) (WhatIfReport, error) {
	lost, err := as.pickDisks(ctx, disks)
	if err != nil {
		return WhatIfReport{}, err
	}
	away, err := pick(as.topo.Placed(), sites, names)
	if err != nil {
		return WhatIfReport{}, err
	}
	return as.whatIf(ctx, func(m place.Node) bool { return away(m) || lost[m.Disk] }, lost) // a node dies with its first disk
}

// pickDisks returns which disks are meant.
func (as *Assessor) pickDisks(ctx context.Context, names []string) (place.LostDisks, error) {
	picked := place.LostDisks{}
	if len(names) == 0 {
		return picked, nil
	}
	records, err := as.cat.Disks(ctx)
	if err != nil {
		return nil, err
	}
	known := map[string]place.DiskID{as.member.Dir(): as.id.Disk}
	for _, r := range records {
		known[r.Disk.String()] = r.Disk
	}
	for _, m := range as.topo.Placed() {
		known[m.Disk.String()] = m.Disk
	}
	for _, e := range as.member.Disks() {
		known[e.Path] = e.Disk
	}
	for _, name := range names {
		id, ok := known[name]
		if !ok {
			return nil, fmt.Errorf("%w: there is no disk %.80q; give a disk's ID, "+
				"or its path if it is on this node (see osteon disk list)", config.ErrUsage, name)
		}
		picked[id] = true
	}
	return picked, nil
}

// pick returns which nodes the names of sites and nodes mean; a node may be named by its ID.
func pick(nodes []place.Node, sites, names []string) (func(place.Node) bool, error) {
	picked := map[place.NodeID]bool{}
	find := func(kind, name string, is func(place.Node) string) error {
		found, known := false, []string{}
		for _, m := range nodes {
			if is(m) == name || kind == "node" && m.ID.String() == name {
				picked[m.ID], found = true, true
			}
			known = append(known, is(m))
		}
		if found {
			return nil
		}
		slices.Sort(known)
		return fmt.Errorf("%w: there is no %s %.40q; the ring has %s", config.ErrUsage, kind, name, strings.Join(slices.Compact(known), ", "))
	}
	var errs []error
	for _, s := range sites {
		errs = append(errs, find("site", s, func(m place.Node) string { return string(m.Site) }))
	}
	for _, s := range names {
		errs = append(errs, find("node", s, func(m place.Node) string { return m.Name }))
	}
	return func(m place.Node) bool { return picked[m.ID] }, errors.Join(errs...)
}

// whatIf reports what would be left without the nodes for which away is true, and without disks.
func (as *Assessor) whatIf(ctx context.Context, away func(place.Node) bool, lost place.LostDisks) (WhatIfReport, error) {
	r := WhatIfReport{Applied: as.cat.Applied(), Away: []string{}, DownAlready: []string{}, UnreadableStudies: []string{}}
	nodes := slices.Clone(as.topo.Placed())
	left := map[place.NodeID]bool{}
	for i := range nodes {
		m := &nodes[i]
		switch {
		case away(*m):
			r.Away = append(r.Away, m.Name)
			m.Live = false
		case !m.Live:
			r.DownAlready = append(r.DownAlready, m.Name)
		}
		left[m.ID] = m.Live
		m.Disks = slices.Clone(m.Disks)
		for d := range m.Disks {
			if disk := &m.Disks[d]; lost[disk.ID] && disk.ID != m.Disk {
				disk.Lost, disk.Leaving = true, true
				r.Away = append(r.Away, fmt.Sprintf("disk %s of %s", disk.ID, m.Name))
			}
		}
	}
	slices.Sort(r.Away)
	slices.Sort(r.DownAlready)
	live := func(id place.NodeID) bool { return left[id] }
	unsealed, weak, err := as.countLeft(ctx, nodes, &r)
	if err != nil {
		return r, err
	}
	voters := as.member.Voters()
	r.Survives = as.RingSurvival(nodes, voters)
	r.Survives.Data = weak
	known := as.conditions(ctx, nodes)
	receivers, full := known.receivers(nodes)
	r.Full, r.Survives.Stores = full, as.RingSurvival(receivers, voters).Stores
	if r.Stores = as.storesWith(receivers); r.Stores != storesRefused {
		m, err := as.model(ctx, nodes)
		if err != nil {
			return r, err
		}
		if r.Room = as.roomOf(m); r.Room != nil && r.Room.Bytes == 0 {
			r.Stores, r.Survives.Stores, r.Survives.Commitment = storesRefused, place.SurviveLost, place.SurviveLost
		}
	}
	if len(full) > 0 && r.Stores == storesRefused {
		r.Survives.Commitment = place.SurviveLost
	}
	r.Quorum, r.Commits = r.Survives.Quorum != place.SurviveLost, r.Survives.Commitment != place.SurviveLost
	if plan, err := place.Choose(as.topo.Placed(), as.policy.Wanted(nodes), []byte("what if")); err == nil && place.Survives(plan.Geometry, plan.Placement, live) == place.SurviveLost {
		unsealed = 0 // sealing would not help
	}
	r.First = advise(&r, unsealed)
	if len(full) > 0 {
		r.First = slices.Insert(r.First, 0, "free space on the first disk of "+strings.Join(full, " and ")+", where new images are refused now")
	}
	if a := known.shortfall(nodes, &r.Survives.Data); a != nil {
		r.First = append(r.First, "wait, because "+a.Found)
	}
	if r.Room != nil && !as.cat.Reached(catalog.EditionTime) {
		r.First = append(r.First, "finish the upgrade, because a node of an earlier release keeps no room for new images")
	}
	return r, nil
}

// countLeft fills in what could be read, and returns how many of the unreadable instances are not sealed yet and what the
// weakest of everything would survive.
func (as *Assessor) countLeft(ctx context.Context, nodes []place.Node, r *WhatIfReport) (unsealed int, weakest place.Survive, err error) {
	in, err := as.inventory(ctx, nodes, 0)
	if err != nil {
		return 0, "", err
	}
	defer in.close()
	lostPacks, lostCopies := map[*catalog.PackGroup]bool{}, map[string]bool{}
	err = in.each(ctx, func(s *stored) error {
		if weakest == "" || !s.survives.Meets(weakest) {
			weakest = s.survives
		}
		amount := &r.Unreadable
		switch {
		case s.survives != place.SurviveLost:
			amount = &r.Readable
		case s.group != nil:
			lostPacks[s.group] = true
		default:
			unsealed++
			lostCopies[s.study] = true
		}
		amount.Instances += int(s.Instances)
		amount.Bytes += s.ReceivedBytes()
		return nil
	})
	if err != nil {
		return 0, "", err
	}
	if r.Unreadable.Studies, err = countStudies(in.packs, lostPacks, lostCopies); err != nil {
		return 0, "", err
	}
	if r.UnreadableStudies, err = examplesOf(in.packs, lostPacks, lostCopies); err != nil {
		return 0, "", err
	}
	total, err := in.now.CountStudies(ctx)
	r.Readable.Studies = total - r.Unreadable.Studies
	return unsealed, cmp.Or(weakest, place.SurviveNone), err
}

// examplesOf names up to examplesMax of the studies that countStudies counts.
func examplesOf(packs *catalog.PackGroups, chosen map[*catalog.PackGroup]bool, others map[string]bool) ([]string, error) {
	list := []string{}
	add := func(study string) {
		if len(list) < examplesMax && !slices.Contains(list, study) {
			list = append(list, study)
		}
	}
	wanted := func(g *catalog.PackGroup) bool { return chosen[g] && len(list) < examplesMax }
	err := packs.Each(0, wanted, func(_ *catalog.PackGroup, p *catalog.Pack) error {
		add(p.Study)
		return nil
	})
	for _, study := range slices.Sorted(maps.Keys(others)) {
		add(study)
	}
	return list, err
}

func hasQuorum(nodes []place.Node, voters map[place.NodeID]bool) bool {
	votes := 0
	for _, m := range nodes {
		if m.Live && voters[m.ID] {
			votes++
		}
	}
	return 2*votes > len(voters)
}

// How instances are acknowledged, in WhatIfReport.Stores.
const (
	storesTwoSites = "two-sites"
	storesSpooled  = "spooled"
	storesSingle   = "single"
	storesRefused  = "refused"
)

// storesWith says how instances are acknowledged while nodes are as they are.
func (as *Assessor) storesWith(nodes []place.Node) string {
	all, live := map[place.SiteID]int{}, map[place.SiteID]int{}
	most := 0
	for _, m := range DataNodes(nodes) {
		all[m.Site]++
		if m.Live {
			live[m.Site]++
			most = max(most, live[m.Site])
		}
	}
	switch {
	case len(live) > 1:
		return storesTwoSites
	case most > 1 && (len(all) == 1 || as.ack.Degraded != "refuse"):
		return storesSpooled
	case most == 1 && (as.ack.Single || len(DataNodes(nodes)) == 1):
		return storesSingle
	}
	return storesRefused
}

// advise says what to do before the nodes of r go away.
func advise(r *WhatIfReport, unsealed int) []string {
	first := []string{}
	add := func(format string, args ...any) { first = append(first, fmt.Sprintf(format, args...)) }
	missing := r.Unreadable.Instances > 0 || !r.Quorum || r.Stores == storesRefused || !r.Commits
	if missing && len(r.DownAlready) > 0 {
		add("start the nodes that are already down: %s", strings.Join(r.DownAlready, ", "))
	}
	if unsealed > 0 {
		add("wait for the ring to seal %s, or run osteon study seal UID",
			plural(unsealed, "instance", "instances"))
	}
	if r.Unreadable.Instances > unsealed {
		add("keep these nodes up until the ring has repaired or resealed %s (see osteon survive)",
			plural(r.Unreadable.Studies, "study", "studies"))
	}
	if !r.Quorum {
		add("add a node or a witness at another site to keep the quorum")
	}
	if r.Room != nil && r.Room.Short {
		add("add disks at the sites that stay up; otherwise they refuse new images within 14 days")
	} else if r.Stores == storesRefused {
		add("add a data node; otherwise new images are refused, and scanners must keep them")
	}
	if r.Quorum && !r.Commits {
		add("check that scanners have space to keep their images while Storage Commitment waits, " +
			"or see osteon commitment floor --help")
	}
	return first
}
