package health

import (
	"cmp"
	"slices"

	"osteon/erasure/place"
)

// A Problem is a warning or fault, with the nodes that have it or see it.
type Problem struct {
	Finding
	Nodes []string `json:"nodes"`
}

// problems returns the faults of all nodes, the worst first. It omits the findings in known.
func (rep *Reporter) problems(nodes []NodeFindings, known []Finding) (all []Problem) {
	for _, n := range nodes {
		if n.Error != "" {
			n.Findings = append(n.Findings, rep.unchecked(n))
		}
		all = merge(all, known, n.Name, n.Findings)
	}
	return all
}

// unchecked is the finding about a node that did not report.
func (rep *Reporter) unchecked(n NodeFindings) Finding {
	f := Finding{Check: "node", Key: "node@" + n.Name, Health: HealthBad, Found: n.Error}
	planned := func(m place.Node) bool { return m.ID == n.Node && m.Paused }
	switch {
	case rep.topo.Live(n.Node):
		f.Health, f.Found, f.Remedy = HealthWarn, "not checked: "+n.Error, "Run osteon doctor on that node."
	case slices.ContainsFunc(rep.topo.Placed(), planned):
		f.Health, f.Found, f.Remedy = HealthWarn, "the node is down while its site is paused", "Start the node when the maintenance is over."
	default:
		f.Remedy = rep.unlessLeftBehind("Check its power, its network and the osteon service. If a port is blocked, osteon doctor names it.")
	}
	return f
}

// Include adds the warnings and faults among another node's findings to c.Problems.
func (c *Checkup) Include(other Checkup) {
	c.Problems = merge(c.Problems, c.Findings, other.Node, identify(other.Node, slices.Clone(other.Findings)))
}

// merge adds a node's findings to a list of problems. Findings with the same key or the same text
// become one problem, unless one is worse.
func merge(all []Problem, known []Finding, node string, found []Finding) []Problem {
	for _, f := range found {
		sameKey := func(g Finding) bool { return g.Key == f.Key && g.Health == f.Health }
		// A full check may rate a fault lower than its quick form does, such as a disk that was rebuilt.
		isKnown := func(g Finding) bool { return sameKey(g) || g.Key == f.Key && g.Found == f.Found }
		if isCalm(f) || slices.ContainsFunc(known, isKnown) {
			continue
		}
		i := slices.IndexFunc(all, func(p Problem) bool {
			return sameKey(p.Finding) || p.Check == f.Check && p.Health == f.Health && p.Found == f.Found && p.Remedy == f.Remedy
		})
		if i < 0 {
			all = append(all, Problem{f, []string{node}})
		} else if !slices.Contains(all[i].Nodes, node) {
			all[i].Nodes = append(all[i].Nodes, node)
		}
	}
	slices.SortStableFunc(all, func(a, b Problem) int { return cmp.Compare(concernLevel[b.Health], concernLevel[a.Health]) })
	return all
}
