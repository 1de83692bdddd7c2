package safety

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/repair"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/typed"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// pauseDefault and pauseMax bound the maintenance of a site: one that nobody ends must not keep its shards from being repaired for ever.
	pauseDefault = 8 * time.Hour
	pauseMax     = 7 * day

	day = 24 * time.Hour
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
	For config.Duration `json:"for,omitempty"`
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
	// KeepsPlace is set if the ring keeps the node's place for a replacement.
	KeepsPlace bool `json:"keeps_place,omitempty"`
	// Rewrite is set if the ring reseals packs for the nodes that remain.
	Rewrite *Rewrite `json:"rewrite,omitempty"`
	// Callers gives the last call of each AE that has called a leaving node in the last week, and since
	// its start. CallersUnknown is set if the node runs but did not answer.
	Callers        map[string]time.Time `json:"callers,omitempty"`
	CallersUnknown bool                 `json:"callers_unknown,omitempty"`
}

// Journal is the part of this node's store path that a drain controls.
type Journal interface {
	// Retire refuses new stores, and Reinstate accepts them again.
	Retire()
	Reinstate()
	// Owed counts the entries of the journal that the ring still needs.
	Owed(ctx context.Context) (int, error)
}

// DutiesConfig is the input of NewDuties.
type DutiesConfig struct {
	Assessor *Assessor
	Journal  Journal
	// Seal seals a study now and waits for the result.
	Seal func(ctx context.Context, study string) error
	// Repair returns the result of this node's last survey of the packs.
	Repair func() repair.Status
	// Callers returns the last call of each AE at this node, in a new map. It may be nil.
	Callers func() map[string]time.Time
	// FlushAudit sends this node's audit records to the others.
	FlushAudit func(context.Context)
}

// Duties takes nodes and sites out of service and back. It assesses each change first, and refuses
// one that would lose studies or stop the ring, unless the request forces it.
type Duties struct {
	view
	assessor *Assessor
	policy   *Policy
	journal  Journal
	seal     func(context.Context, string) error
	repair   func() repair.Status
	callers  func() map[string]time.Time
	flush    func(context.Context)

	isDrained atomic.Bool  // the last duty before any removal
	leaving   atomic.Int32 // removals for which this node refuses stores
	closing   atomic.Int32 // those for which it refuses every call
	refills   int          // passes of Run's drain that found unsealed studies
}

// NewDuties returns the Duties of the assessor's ring. Call Run so that this node can be drained.
func NewDuties(cfg DutiesConfig) *Duties {
	return &Duties{
		view: cfg.Assessor.view, assessor: cfg.Assessor, policy: cfg.Assessor.policy,
		journal: cfg.Journal, seal: cfg.Seal, repair: cfg.Repair, callers: cfg.Callers, flush: cfg.FlushAudit,
	}
}

// duties are the words of the command line for what a node is to do.
var duties = map[string]catalog.Duty{
	"cordon": catalog.DutyCordoned, "uncordon": catalog.DutyAll, "drain": catalog.DutyDraining,
	"revoke": catalog.DutyRevoked, "remove": catalog.DutyRemoved, "replace": catalog.DutyRemoved,
}

// ChangeNode assesses an action on a node and then applies it. name is the node's name or ID. act
// is cordon, uncordon, drain, remove, replace or revoke; restart-check only assesses. replace removes
// the node but keeps its place, and remove also gives up such a place.
// Errors: ErrNotFound, ErrUsage, catalog.ErrRaced, ErrRing, and others that say what would be lost.
func (du *Duties) ChangeNode(ctx context.Context, by catalog.Principal, name, act string, req DutyRequest) (r DutyResult, err error) {
	if err := du.member.CatchUpTopology(ctx); err != nil {
		return r, err
	}
	seen, err := du.cat.DutiesVersion() // before anything is weighed: the ring refuses what others overtook
	if err != nil {
		return r, err
	}
	if act == "uncordon" {
		if r, ok, err := du.reinstate(ctx, by, name, req.DryRun); ok {
			return r, err
		}
	}
	m, err := du.topo.Find(name)
	if vacant, ok := du.vacantPlace(name); ok && err != nil && act == "remove" {
		return du.giveUp(ctx, by, vacant, req)
	}
	if err != nil {
		return r, err
	}
	before := slices.Clone(du.topo.Placed())
	then := slices.Clone(before)
	at := slices.IndexFunc(then, func(p place.Node) bool { return p.ID == m.ID })
	if at < 0 {
		return r, fmt.Errorf("%w: node %s has only just joined; try again in a few seconds", config.ErrRing, m.Name)
	}
	now, live := du.topo.Duty(m.ID).Duty, then[at].Live
	r = DutyResult{Node: m.Name, Site: m.Site, State: now.String()}
	duty, known := duties[act]
	voters, leaving := du.member.Voters(), place.NodeID{}
	switch {
	case act == "restart-check":
		then[at].Live = false
	case !known:
		return r, fmt.Errorf("%w: %.40q is not an action for a node; "+
			"use cordon, uncordon, drain, remove, replace, revoke or restart-check", config.ErrUsage, act)
	case duty == catalog.DutyAll:
		then[at].Cordoned, then[at].Draining = false, false
	case duty == catalog.DutyCordoned:
		then[at].Cordoned = true
	default:
		then = slices.Delete(then, at, at+1)
		voters = du.votersAmong(then)
	}
	if duty == catalog.DutyDraining {
		leaving = m.ID
	}
	shrinks := duty == catalog.DutyDraining || duty == catalog.DutyRemoved
	if shrinks && live && m.Role == catalog.RoleData {
		closes := duty == catalog.DutyRemoved && now == catalog.DutyDrained && !req.DryRun &&
			m.ID != du.id.Node && (req.Force || len(du.stops(then, voters, Preflight{})) == 0)
		if err := du.askToLeave(ctx, m, closes, &r); err != nil && !req.Force {
			return r, err
		}
	}
	if r.Preflight, err = du.assessor.Preflight(ctx, then, voters, leaving, func(s place.Slot) bool { return s.Node == m.ID }); err != nil {
		return r, err
	}
	if duty < catalog.DutyRevoked {
		r.Lost = 0 // nothing is gone
	}
	if duty != catalog.DutyCordoned {
		r.Stops = append(du.stops(then, voters, r.Preflight), du.committedEarlier(before, then)...)
	}
	if live && (!known || duty >= catalog.DutyRevoked) {
		doubts, err := du.assessor.doubts(ctx, then, r.Preflight)
		if r.Stops = append(r.Stops, doubts...); err != nil {
			return r, err
		}
	}
	var keep catalog.Command
	if act == "replace" && m.Role == catalog.RoleData && du.cat.Reached(setting.EditionVacancies) {
		keep, r.KeepsPlace = du.topo.KeepPlace(m)
	}
	if duty == catalog.DutyCordoned || duty == catalog.DutyDraining || act == "remove" {
		var vacant []place.Node // stored packs keep the level of the ring's whole shape
		if duty == catalog.DutyDraining {
			vacant = slices.DeleteFunc(slices.Clone(du.topo.Places()), func(n place.Node) bool { return !n.Vacant })
		}
		r.Stops = append(r.Stops, du.policy.promiseStops(slices.Concat(before, vacant), slices.Concat(then, vacant), at, duty)...)
	}
	if shrinks && !r.KeepsPlace {
		if err := du.addCost(ctx, m.ID, duty, &r); err != nil {
			return r, err
		}
	}
	if !known || req.DryRun || duty == now {
		return r, nil
	}
	if err := du.mayChange(m, duty, live, now, r, req.Force); err != nil {
		return r, err
	}
	commands := []catalog.Command{catalog.SetDuty{Node: m.ID, Duty: duty, Why: req.Why, Held: r.Bytes, Seen: seen}}
	if keep != nil {
		commands = append(commands, keep)
	} else if duty == catalog.DutyRemoved { // a replacement that lost a race leaves its entry
		commands = append(commands, setting.Vacancies.Key(m.ID.String()).Remove())
	}
	if err := du.member.Do(ctx, by, commands...); err != nil {
		return r, err
	}
	du.topo.Refresh(ctx)
	r.State, r.Done = duty.String(), true
	du.env.Log.Info("node changed by an admin", "node", m.ID, "name", m.Name, "state", r.State, "forced", req.Force)
	return r, nil
}

// addCost adds to r the work of doing without a node.
func (du *Duties) addCost(ctx context.Context, id place.NodeID, duty catalog.Duty, r *DutyResult) (err error) {
	if r.Rewrite, err = du.assessor.rewriteWithout(ctx, id); err != nil || duty != catalog.DutyDraining {
		return err
	}
	var stops []string
	if r.Rewrite == nil {
		stops, err = du.assessor.LackOfRoom(ctx, id, place.DiskID{})
	} else if r.Rewrite.Lacks > 0 {
		stops = []string{lack(r.Rewrite.Needs, r.Rewrite.Lacks)}
	}
	if r.Rewrite != nil && !du.cat.Reached(editionResealFirst) {
		stops = append(stops, releaseStops(du.member.CheckUpgrade(ctx).Nodes)...)
	}
	r.Stops = append(r.Stops, stops...)
	return err
}

// vacantPlace finds the place of a removed node by its name or ID.
func (du *Duties) vacantPlace(name string) (place.Node, bool) {
	for _, n := range du.topo.Places() {
		if du.topo.Removed(n.ID) && (n.Name == name || n.ID.String() == name) {
			return n, true
		}
	}
	return place.Node{}, false
}

// giveUp ends the wait for a node's replacement.
func (du *Duties) giveUp(ctx context.Context, by catalog.Principal, n place.Node, req DutyRequest) (r DutyResult, err error) {
	r = DutyResult{Node: n.Name, Site: n.Site, State: catalog.DutyRemoved.String()}
	r.Preflight, err = du.assessor.Preflight(ctx, du.topo.Placed(), du.member.Voters(), place.NodeID{}, func(s place.Slot) bool { return s.Node == n.ID })
	if r.Lost = 0; err != nil {
		return r, err
	}
	if r.Rewrite, err = du.assessor.rewriteWithout(ctx, n.ID); err != nil || req.DryRun {
		return r, err
	}
	if r.Rewrite != nil && !req.Force {
		return r, fmt.Errorf("%w: node %s was removed, and its place waits for a replacement; "+
			"to give up the place and reseal %s, add --force", config.ErrNotFound, n.Name, plural(int(r.Rewrite.Packs), "pack", "packs"))
	}
	if err := du.member.Do(ctx, by, setting.Vacancies.Key(n.ID.String()).Remove()); err != nil {
		return r, err
	}
	du.topo.Refresh(ctx)
	r.Done = true
	du.env.Log.Info("place of a removed node given up by an admin", "node", n.ID, "name", n.Name)
	return r, nil
}

// mayChange returns why a node may not be changed so, and what to do instead.
func (du *Duties) mayChange(m catalog.Node, duty catalog.Duty, live bool, now catalog.Duty, r DutyResult, force bool) error {
	if duty < catalog.DutyRevoked && du.member.Excluded(m.ID) {
		return fmt.Errorf("%w: the keys were rotated after node %s was revoked, so it cannot return; osteon node replace %[2]s prints a token for a new node", config.ErrUsage, m.Name)
	}
	if duty == catalog.DutyAll {
		return nil
	}
	if now == catalog.DutyRevoked && duty < now {
		return fmt.Errorf("%w: node %s is revoked, and this change would let it back in.\n"+
			"To remove it for good, run osteon node remove %[2]s.\n"+
			"To trust it again, run osteon node uncordon %[2]s", config.ErrUsage, m.Name)
	}
	if m.ID == du.id.Node && duty > catalog.DutyDraining {
		return fmt.Errorf("%w: node %s cannot remove or revoke itself; "+
			"run the command on another node", config.ErrUsage, m.Name)
	}
	if force {
		return nil
	}
	if duty == catalog.DutyRemoved && live && (now != catalog.DutyDrained || r.Shards+r.Copies > 0) { // others may have given it something before they knew
		return fmt.Errorf("node %s is running and is not drained: it holds %s and %s.\n"+
			"Run osteon node drain %[1]s first, and follow the progress with osteon job list.\n"+
			"To remove it now and rebuild its data from the other nodes, add --force",
			m.Name, plural(r.Shards, "shard", "shards"),
			plural(r.Copies, "unsealed instance", "unsealed instances"))
	}
	heading := fmt.Sprintf("the ring still needs node %s. Without it", m.Name)
	if r.Lost > 0 {
		lost := "images of " + plural(r.Lost, "study", "studies") + " are lost for good"
		return refuse(heading, append([]string{lost}, r.Stops...),
			"Bring the node back, or wait for the repair to finish. To accept the loss, add --force.")
	}
	if len(r.Stops) > 0 && duty == catalog.DutyRemoved && !live {
		return refuse(heading, r.Stops,
			"First add a node, or start any node that is down. If a new machine will come, use osteon node replace.\n"+
				"To proceed anyway, add --force.")
	}
	if len(r.Stops) > 0 {
		return refuse(heading, r.Stops,
			"First add a node, or start any node that is down. To proceed anyway, add --force.")
	}
	return nil
}

// votersAmong returns who would vote if nodes were all that the ring has. A node that is down gets no vote, and keeps the one that it has.
func (du *Duties) votersAmong(nodes []place.Node) map[place.NodeID]bool {
	var current []place.NodeID
	for _, m := range nodes {
		if du.member.Voters()[m.ID] {
			current = append(current, m.ID)
		}
	}
	voters := map[place.NodeID]bool{}
	for _, id := range du.member.PlanVotes(nodes, current) {
		if slices.Contains(current, id) || slices.ContainsFunc(nodes, func(m place.Node) bool { return m.ID == id && m.Live }) {
			voters[id] = true
		}
	}
	return voters
}

// stops names what does not go on with these nodes, live as they say.
func (du *Duties) stops(nodes []place.Node, voters map[place.NodeID]bool, f Preflight) (what []string) {
	data, votes := 0, 0
	for _, m := range nodes {
		if m.Live && m.Data {
			data++
		}
		if m.Live && voters[m.ID] {
			votes++
		}
	}
	if data == 0 || data == 1 && !du.assessor.ack.Single && len(DataNodes(nodes)) > 1 {
		what = append(what, "new images are refused, because too few data nodes are up")
	}
	if 2*votes <= len(voters) {
		what = append(what, "the quorum is lost, so sealing, Storage Commitment and admin changes stop")
	}
	if f.After.Data == place.SurviveLost && f.Now.Data != place.SurviveLost {
		what = append(what, "some studies cannot be read")
	}
	return what
}

// committedEarlier says that scanners will be told to delete images that a single site has, where Storage Commitment has waited for a second one until now.
func (du *Duties) committedEarlier(now, then []place.Node) []string {
	if !du.policy.Floor(now).Meets(place.SurviveSite) || du.policy.Floor(then).Meets(place.SurviveSite) {
		return nil
	}
	return []string{"scanners are told to delete images that only one site has " +
		"(to make Storage Commitment wait instead, set commit.floor: site on every remaining node)"}
}

// ChangeSite assesses the maintenance of a site and then begins or ends it. act is pause or resume.
// Errors: those of ChangeNode.
func (du *Duties) ChangeSite(ctx context.Context, by catalog.Principal, site place.SiteID, act string, req DutyRequest) (r DutyResult, err error) {
	if err := du.member.CatchUpTopology(ctx); err != nil {
		return r, err
	}
	if site, err = typed.Site(du.topo.Placed(), site); err != nil {
		return r, err
	}
	seen, err := du.cat.DutiesVersion()
	if err != nil {
		return r, err
	}
	r = DutyResult{Site: site, State: "active"}
	then := slices.Clone(du.topo.Placed())
	found := false
	for i := range then {
		if then[i].Site == site {
			found, then[i].Live, then[i].Paused = true, then[i].Live && act != "pause", then[i].Paused && act != "resume"
		}
	}
	pause := time.Duration(req.For)
	switch {
	case !found:
		return r, unknownSite(site)
	case act != "pause" && act != "resume":
		return r, fmt.Errorf("%w: %.40q is not an action for a site; use pause or resume", config.ErrUsage, act)
	case pause < 0:
		return r, fmt.Errorf("%w: the length of a pause must be positive, such as 8h", config.ErrUsage)
	case pause > pauseMax:
		return r, fmt.Errorf("%w: a pause can last at most %d days", config.ErrUsage, pauseMax/day)
	case pause == 0:
		pause = pauseDefault
	}
	if r.Preflight, err = du.assessor.Preflight(ctx, then, du.member.Voters(), place.NodeID{}, func(s place.Slot) bool { return du.siteOf(s.Node) == site }); err != nil {
		return r, err
	}
	r.Lost = 0
	command := catalog.PauseSite{Site: site, Seen: seen}
	if act == "pause" {
		until := du.env.Now().Add(pause).UTC().Truncate(time.Second)
		doubts, err := du.assessor.doubts(ctx, then, r.Preflight)
		if err != nil {
			return r, err
		}
		r.Stops, r.Until = append(du.stops(then, du.member.Voters(), r.Preflight), doubts...), &until
		command.Until, command.Why = until, req.Why
		if others := du.pausedBesides(site); len(others) > 0 && !req.Force && !req.DryRun {
			return r, fmt.Errorf("site %s is already paused; run osteon site resume %[1]s first, "+
				"or add --force to pause both sites", others[0])
		}
		if len(r.Stops) > 0 && !req.Force && !req.DryRun {
			return r, refuse(fmt.Sprintf("the ring still needs site %s. Without it", site), r.Stops,
				du.pauseRemedy(site)+"\nTo proceed anyway, add --force.")
		}
	}
	if req.DryRun {
		return r, nil
	}
	if err := du.member.Do(ctx, by, command); err != nil {
		return r, err
	}
	du.topo.Refresh(ctx)
	if r.Done = true; act == "pause" {
		r.State = "paused"
	}
	du.env.Log.Info("site changed by an admin", "site", site, "state", r.State, "forced", req.Force)
	return r, nil
}

func unknownSite(site place.SiteID) error {
	return fmt.Errorf("%w: the ring has no site %.80q; osteon node list shows the sites",
		config.ErrNotFound, site)
}

func (du *Duties) siteOf(id place.NodeID) place.SiteID {
	for _, m := range du.topo.Nodes() {
		if m.ID == id {
			return m.Site
		}
	}
	return ""
}

func (du *Duties) pausedBesides(site place.SiteID) (others []place.SiteID) {
	for _, p := range du.topo.Pauses() {
		if p.Site != site {
			others = append(others, p.Site)
		}
	}
	return others
}
