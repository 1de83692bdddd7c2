package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

const (
	// pauseDefault and pauseMax bound the maintenance of a site: one that nobody ends must not keep its shards from being repaired for ever.
	pauseDefault = 8 * time.Hour
	pauseMax     = 7 * 24 * time.Hour

	dutyBytesMax = 64 << 10
)

// DutyRequest asks for a change of a node or a site.
type DutyRequest struct {
	// Why is for people; it is kept and names no patient.
	Why string `json:"why,omitempty"`
	// Force does it although something is lost or stops.
	Force bool `json:"force,omitempty"`
	// DryRun only says what it would do.
	DryRun bool `json:"dry_run,omitempty"`
	// For is how long a site is paused; 0: 8 hours.
	For Duration `json:"for,omitempty"`
}

// DutyResult says what was decided and what that does.
type DutyResult struct {
	Node  string       `json:"node,omitempty"`
	Site  place.SiteID `json:"site"`
	State string       `json:"state"`
	// Done is false after a dry run, and where nothing was to be changed.
	Done  bool       `json:"done"`
	Until *time.Time `json:"until,omitempty"`
	Preflight
	// Stops names what would not go on.
	Stops []string `json:"stops,omitempty"`
}

// duties are the words of the command line for what a node is to do.
var duties = map[string]catalog.Duty{
	"cordon": catalog.DutyCordoned, "uncordon": catalog.DutyAll, "drain": catalog.DutyDraining,
	"revoke": catalog.DutyRevoked, "remove": catalog.DutyRemoved,
}

// ChangeNode weighs what act does to a node, by its name or ID, and does it: cordon, uncordon, drain, remove or revoke; restart-check only
// weighs. Errors: ErrNotFound, ErrUsage, catalog.ErrRaced, ErrRing, and others that say what would be lost.
func (n *Node) ChangeNode(ctx context.Context, name, act string, req DutyRequest) (r DutyResult, err error) {
	if err := n.seeAll(ctx); err != nil {
		return r, err
	}
	seen, err := n.cat.DutiesVersion() // before anything is weighed: the ring refuses what others overtook
	if err != nil {
		return r, err
	}
	m, err := n.member(name)
	if err != nil {
		return r, err
	}
	before := slices.Clone(n.topo.placed())
	then := slices.Clone(before)
	at := slices.IndexFunc(then, func(p place.Node) bool { return p.ID == m.ID })
	if at < 0 {
		return r, fmt.Errorf("%w: node %s is not known here yet; try again", ErrRing, m.Name)
	}
	now, live := n.topo.duty(m.ID).Duty, then[at].Live
	r = DutyResult{Node: m.Name, Site: m.Site, State: now.String()}
	duty, known := duties[act]
	voters, leaving := n.voters(), place.NodeID{}
	switch {
	case act == "restart-check":
		then[at].Live = false
	case !known:
		return r, fmt.Errorf("%w: nodes have no action %.40q", ErrUsage, act)
	case duty == catalog.DutyAll:
		then[at].Cordoned, then[at].Draining = false, false
	case duty == catalog.DutyCordoned:
		then[at].Cordoned = true
	default:
		then = slices.Delete(then, at, at+1)
		voters = n.votersAmong(then)
	}
	if duty == catalog.DutyDraining {
		leaving = m.ID
	}
	if r.Preflight, err = n.preflight(ctx, then, voters, leaving, func(s place.Slot) bool { return s.Node == m.ID }); err != nil {
		return r, err
	}
	if duty < catalog.DutyRevoked {
		r.Lost = 0 // nothing is gone
	}
	if duty != catalog.DutyCordoned {
		r.Stops = append(n.stops(then, voters, r.Preflight), n.committedEarlier(before, then)...)
	}
	if duty == catalog.DutyCordoned || duty == catalog.DutyDraining {
		before[at].Cordoned, before[at].Draining = false, false
		if promise := n.promise(); place.Check(before, promise) == nil && place.Check(then, promise) != nil {
			r.Stops = append(r.Stops, fmt.Sprintf("data survive %s, and not %s as promised", n.newPacksSurvive(then).Phrase(), promise.Phrase()))
		}
	}
	if !known || req.DryRun || duty == now {
		return r, nil
	}
	if err := n.mayChange(m, duty, live, now, r, req.Force); err != nil {
		return r, err
	}
	err = n.do(ctx, catalog.SetDuty{Node: m.ID, Duty: duty, Why: req.Why, Held: r.Bytes, Seen: seen})
	if err != nil {
		return r, err
	}
	n.topo.refresh(ctx)
	r.State, r.Done = duty.String(), true
	n.env.Log.Info("node changed by an admin", "node", m.ID, "name", m.Name, "state", r.State, "forced", req.Force)
	return r, nil
}

// mayChange returns why a node may not be changed so, and what to do instead.
func (n *Node) mayChange(m catalog.Node, duty catalog.Duty, live bool, now catalog.Duty, r DutyResult, force bool) error {
	if duty == catalog.DutyAll {
		return nil
	}
	if now == catalog.DutyRevoked && duty < now {
		return fmt.Errorf("%w: node %s is revoked, and its certificate would be accepted again: osteon node remove %s has what it held made again; osteon node uncordon %s takes the revocation back",
			ErrUsage, m.Name, m.Name, m.Name)
	}
	if m.ID == n.id.Node && duty > catalog.DutyDraining {
		return fmt.Errorf("%w: this is node %s itself: ask another node of the ring, with its --dir", ErrUsage, m.Name)
	}
	if force {
		return nil
	}
	if duty == catalog.DutyRemoved && live && (now != catalog.DutyDrained || r.Shards+r.Copies > 0) { // others may have given it something before they knew
		return fmt.Errorf("node %s is up and holds %d shards and %d instances in its journal: osteon node drain %s moves them first, and osteon job list shows how far that is; --force removes it now, and the ring rebuilds them from the others", m.Name, r.Shards, r.Copies, m.Name)
	}
	if r.Lost > 0 {
		all := append([]string{fmt.Sprintf("%d studies cannot be read whole any more, for good", r.Lost)}, r.Stops...)
		return fmt.Errorf("without node %s %s: bring it back, or wait until repair is done; --force loses them", m.Name, strings.Join(all, ", and "))
	}
	if len(r.Stops) > 0 {
		return fmt.Errorf("without node %s %s; add a node first, or bring back those that are down; --force does it all the same", m.Name, strings.Join(r.Stops, ", and "))
	}
	return nil
}

// promise is the least that data must survive before an admin is asked: what was set, else what Storage Commitment wants.
func (n *Node) promise() place.Survive {
	if s := n.survive(); s != place.SurviveAuto {
		return s
	}
	return n.floor(n.topo.placed())
}

// votersAmong returns who would vote if nodes were all that the ring has. A node that is down gets no vote, and keeps the one that it has.
func (n *Node) votersAmong(nodes []place.Node) map[place.NodeID]bool {
	var current []place.NodeID
	for _, m := range nodes {
		if n.voters()[m.ID] {
			current = append(current, m.ID)
		}
	}
	voters := map[place.NodeID]bool{}
	for _, id := range wantedVotes(nodes, current) {
		if slices.Contains(current, id) || slices.ContainsFunc(nodes, func(m place.Node) bool { return m.ID == id && m.Live }) {
			voters[id] = true
		}
	}
	return voters
}

// stops names what does not go on with these nodes, live as they say.
func (n *Node) stops(nodes []place.Node, voters map[place.NodeID]bool, f Preflight) (what []string) {
	data, votes := 0, 0
	for _, m := range nodes {
		if m.Live && m.Data {
			data++
		}
		if m.Live && voters[m.ID] {
			votes++
		}
	}
	if data == 0 || data == 1 && !n.cfg.Ack.Single && len(dataNodes(nodes)) > 1 {
		what = append(what, "stores stop, because fewer than two nodes that keep data are up")
	}
	if 2*votes <= len(voters) {
		what = append(what, "nothing can be sealed or decided, because no majority of the votes is up")
	}
	if f.After.Data == place.SurviveLost && f.Now.Data != place.SurviveLost {
		what = append(what, "some studies cannot be read")
	}
	return what
}

// committedEarlier says that scanners will be told to delete images that a single site has, where Storage Commitment has waited for a second one until now.
func (n *Node) committedEarlier(now, then []place.Node) []string {
	if !n.floor(now).Meets(place.SurviveSite) || n.floor(then).Meets(place.SurviveSite) {
		return nil
	}
	return []string{"Storage Commitment stops waiting for a second site: from then on scanners are told to delete images that only one site has " +
		"(commit.floor: site in the configuration of every node that is left keeps that back until there is another site)"}
}

// ChangeSite weighs the maintenance of a site, and begins or ends it: act is pause or resume. Errors: as of ChangeNode.
func (n *Node) ChangeSite(ctx context.Context, site place.SiteID, act string, req DutyRequest) (r DutyResult, err error) {
	if err := n.seeAll(ctx); err != nil {
		return r, err
	}
	if site, err = typedSite(n.topo.placed(), site); err != nil {
		return r, err
	}
	seen, err := n.cat.DutiesVersion()
	if err != nil {
		return r, err
	}
	r = DutyResult{Site: site, State: "active"}
	then := slices.Clone(n.topo.placed())
	found := false
	for i := range then {
		if then[i].Site == site {
			found, then[i].Live, then[i].Paused = true, then[i].Live && act != "pause", then[i].Paused && act != "resume"
		}
	}
	pause := time.Duration(req.For)
	switch {
	case !found:
		return r, fmt.Errorf("%w: no node of the ring is at site %.80q; osteon node list names the sites", ErrNotFound, site)
	case act != "pause" && act != "resume":
		return r, fmt.Errorf("%w: sites have no action %.40q", ErrUsage, act)
	case pause < 0 || pause > pauseMax:
		return r, fmt.Errorf("%w: a pause of %s: want up to %s", ErrUsage, pause, pauseMax)
	case pause == 0:
		pause = pauseDefault
	}
	if r.Preflight, err = n.preflight(ctx, then, n.voters(), place.NodeID{}, func(s place.Slot) bool { return n.siteOf(s.Node) == site }); err != nil {
		return r, err
	}
	r.Lost = 0
	command := catalog.PauseSite{Site: site, Seen: seen}
	if act == "pause" {
		until := n.env.Now().Add(pause).UTC().Truncate(time.Second)
		r.Stops, r.Until = n.stops(then, n.voters(), r.Preflight), &until
		command.Until, command.Why = until, req.Why
		if others := n.pausedBesides(site); len(others) > 0 && !req.Force && !req.DryRun {
			return r, fmt.Errorf("site %s is under maintenance already: osteon site resume %s first; --force pauses both", others[0], others[0])
		}
		if len(r.Stops) > 0 && !req.Force && !req.DryRun {
			return r, fmt.Errorf("while site %s is away %s; bring back what is down, or add a node or a witness at a third site; --force does it all the same", site, strings.Join(r.Stops, ", and "))
		}
	}
	if req.DryRun {
		return r, nil
	}
	if err := n.do(ctx, command); err != nil {
		return r, err
	}
	n.topo.refresh(ctx)
	if r.Done = true; act == "pause" {
		r.State = "paused"
	}
	n.env.Log.Info("site changed by an admin", "site", site, "state", r.State, "forced", req.Force)
	return r, nil
}

func (n *Node) siteOf(id place.NodeID) place.SiteID {
	for _, m := range n.topo.nodes() {
		if m.ID == id {
			return m.Site
		}
	}
	return ""
}

func (n *Node) pausedBesides(site place.SiteID) (others []place.SiteID) {
	for _, p := range n.topo.pauses() {
		if p.Site != site {
			others = append(others, p.Site)
		}
	}
	return others
}
