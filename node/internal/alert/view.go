package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"osteon/erasure/place"
	"osteon/raft/setting"
)

// A Fault is a problem that a node reports. It holds no patient data.
type Fault struct {
	// Key is the same at all nodes that see the fault, for as long as it lasts.
	Key string `json:"key"`
	// Critical is false for a warning.
	Critical bool   `json:"critical"`
	Found    string `json:"found"`
	Works    string `json:"works,omitempty"`
	Remedy   string `json:"remedy,omitempty"`
	// Nodes names the nodes that report the fault. This package fills it in.
	Nodes []string `json:"nodes,omitempty"`
	// FollowsOutage is set if unreachable nodes can cause the fault.
	FollowsOutage bool `json:"-"`
	// NeedsDecision is set for a warning that an admin may have to act on before the outage ends.
	NeedsDecision bool `json:"-"`
}

// An origin says where and when a message is written.
type origin struct {
	ring string
	self place.Node
	now  time.Time // in the site's time zone
}

func (s *Service) origin() origin {
	name, _ := setting.RingName.Get(s.cfg.Catalog) // a ring needs no name
	return origin{name, s.cfg.Self, s.cfg.Now().In(cmp.Or(s.cfg.Zone(), time.Local))}
}

func (o origin) format(t time.Time) string {
	return t.In(o.now.Location()).Format("2006-01-02 15:04 MST")
}

// A view is the result of one check of the ring. It does not change.
type view struct {
	origin
	up, down []place.Node
	// faults has each key once, and critical faults first.
	faults   []Fault
	degraded bool // see Config.Degraded
}

func newView(o origin, nodes []place.Node, reports map[place.NodeID][]Fault) view {
	v := view{origin: o}
	byKey := map[string]Fault{}
	byName := func(a, b place.Node) int { return cmp.Compare(a.Name, b.Name) }
	for _, n := range slices.SortedFunc(slices.Values(nodes), byName) {
		faults, reached := reports[n.ID]
		if !reached {
			v.down = append(v.down, n)
			continue
		}
		v.up = append(v.up, n)
		for _, f := range faults {
			first, known := byKey[f.Key]
			if known && (first.Critical || !f.Critical) {
				f = first
			}
			f.Nodes = union(first.Nodes, []string{n.Name})
			byKey[f.Key] = f
		}
	}
	for _, f := range byKey {
		f.Found, f.Works, f.Remedy = oneLine(f.Found), oneLine(f.Works), oneLine(f.Remedy)
		v.faults = append(v.faults, f)
	}
	slices.SortFunc(v.faults, compareFaults)
	return v
}

func compareFaults(a, b Fault) int {
	return cmp.Or(trueFirst(a.Critical, b.Critical), cmp.Compare(a.Key, b.Key))
}

// severities returns the parts of a fault's incident. A warning that turns critical gains a part.
func severities(f Fault) []string {
	if f.Critical {
		return []string{"critical", "warning"}
	}
	return []string{"warning"}
}

func (v view) isUp(name string) bool   { return slices.Contains(names(v.up), name) }
func (v view) isDown(name string) bool { return slices.Contains(names(v.down), name) }

func isPaused(n place.Node) bool { return n.Paused }

// isPausedIsland reports whether only paused nodes answer, and they are the smaller part of the
// ring. The likely cause is the planned work on their own network.
func (v view) isPausedIsland() bool {
	inService := slices.DeleteFunc(slices.Clone(v.up), isPaused)
	return len(inService) == 0 && len(v.up) < len(v.down)
}

// shows reports whether an incident is present in this view.
func (v view) shows(key string, in incident) bool {
	if key == outageKey {
		return slices.ContainsFunc(in.Parts, v.isDown) || v.degraded && slices.Contains(in.Parts, rebuildPart)
	}
	return slices.ContainsFunc(v.faults, func(f Fault) bool { return f.Key == key })
}

// outage describes the loss of the named nodes, and then its consequences.
func (v view) outage(lost []string) []Fault {
	var subjects []string
	for _, n := range v.down {
		atSite := func(m place.Node) bool { return m.Site == n.Site }
		switch {
		case !slices.Contains(lost, n.Name):
		case slices.ContainsFunc(v.up, atSite):
			subjects = append(subjects, fmt.Sprintf("node %s at site %s", n.Name, n.Site))
		default:
			all := slices.DeleteFunc(slices.Clone(v.down), func(m place.Node) bool { return !atSite(m) })
			subjects = append(subjects, fmt.Sprintf("site %s (%s)", n.Site, list(names(all))))
		}
	}
	faults := []Fault{{
		Key: outageKey, Critical: true,
		Found: oneLine(list(union(subjects, nil)) + " cannot be reached"),
		Works: oneLine(fmt.Sprintf("Still running: %s.", list(names(v.up)))),
		Remedy: "Check the power, the network and the osteon service there. " +
			"Run osteon status on a running node for details. " +
			"A node that returns catches up by itself.",
	}}
	if len(subjects) == 0 {
		faults[0].Critical, faults[0].Found = false, "redundancy is reduced after an outage"
		faults[0].Remedy = "The lost nodes are back or removed. Stop no other node. " +
			"Run osteon repair status to see which work is left."
	}
	for _, f := range v.faults {
		if f.FollowsOutage && len(faults) < faultsMax {
			faults = append(faults, f)
		}
	}
	hasData := slices.ContainsFunc(v.up, func(n place.Node) bool { return n.Data })
	if hasData && (len(faults) == 1 || !faults[1].Critical) {
		faults[0].Works += " The ring has a quorum and accepts new images. " +
			"Studies can be read if their protection covers this loss."
	}
	return faults
}

func names(nodes []place.Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.Name)
	}
	return all
}

func list(words []string) string { return strings.Join(words, ", ") }

// oneLine makes a text from elsewhere safe for a header, a terminal and the ledger.
func oneLine(text string) string {
	isGap := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	words := strings.FieldsFunc(strings.ToValidUTF8(text, "?"), isGap)
	return shorten(strings.Join(words, " "), textBytesMax)
}

func shorten(text string, bytesMax int) string {
	if len(text) <= bytesMax {
		return text
	}
	return strings.ToValidUTF8(text[:bytesMax], "") + "..."
}
