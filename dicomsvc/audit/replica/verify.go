package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"osteon/dicomsvc/audit"
	"osteon/erasure/place"
	"osteon/raft/link"
)

// A Report is the result of Verify.
type Report struct {
	// Intact is set if there is no problem, and every loss has been accepted.
	Intact bool `json:"intact"`
	// Logs and Entries count this node's replicas.
	Logs    int   `json:"logs"`
	Entries int64 `json:"entries"`
	// Checked names the nodes whose replicas were verified.
	Checked []string `json:"checked"`
	// Skipped names the other nodes. The checked nodes hold replicas of their logs.
	Skipped  []Skipped `json:"skipped"`
	Problems []Problem `json:"problems"`
	Losses   []Loss    `json:"losses"`
}

// Skipped says why a node was not checked.
type Skipped struct {
	Node string `json:"node"`
	Why  string `json:"why"`
}

// A Problem is a fault in the replicas of one node.
type Problem struct {
	Node string `json:"node"`
	// Log is empty if the fault concerns no single log.
	Log  string `json:"log,omitempty"`
	What string `json:"what"`
}

// An inspection is a node's verification of its own replicas.
type inspection struct {
	Heads    []audit.Head `json:"heads"`
	Entries  int64        `json:"entries"`
	Problems []Problem    `json:"problems"`
}

// A visit is the attempt to have one node inspect its replicas.
type visit struct {
	node place.Node
	inspection
	err error
}

// Verify has every live node hash all its replicas and check them against the signed checkpoints.
// It then compares the replicas of each node with this node's, so a node that rewrote and signed its
// own log is found too. The time grows with the number of records.
func (k *Keeper) Verify(ctx context.Context) (Report, error) {
	k.pullAll(ctx)
	signed := k.shelf.offers() // each origin had these entries before its visit
	visits := k.visitAll(ctx)
	refused := k.pullAll(ctx) // the nodes have just signed their last records
	r := Report{Checked: []string{}, Skipped: []Skipped{}, Problems: []Problem{}}
	for _, v := range visits {
		switch {
		case errors.Is(v.err, link.ErrUnknownKind):
			r.Skipped = append(r.Skipped, Skipped{v.node.Name, "it is starting, or runs a release without an audit log"})
		case isAway(v.err):
			r.Skipped = append(r.Skipped, Skipped{v.node.Name, "it does not answer"})
		case v.err != nil:
			r.Problems = append(r.Problems, Problem{Node: v.node.Name, What: "the node cannot verify its replicas: " + v.err.Error()})
		default:
			r.Checked = append(r.Checked, v.node.Name)
			for _, p := range slices.Concat(v.Problems, k.contradictions(v, refused[v.node.ID]), cuts(v, signed), k.earlyExpiries(v)) {
				p.Node = v.node.Name
				r.Problems = append(r.Problems, p)
			}
		}
		if v.node.ID == k.cfg.Self {
			r.Logs, r.Entries = len(v.Heads), v.Entries
		}
	}
	var err error
	if r.Losses, err = k.losses(ctx); err != nil {
		r.Problems = append(r.Problems, Problem{Node: k.cfg.Name, What: err.Error()})
	}
	r.Intact = len(r.Problems) == 0 && !slices.ContainsFunc(r.Losses, func(l Loss) bool { return l.AcceptedBy == "" })
	return r, ctx.Err()
}

// pullAll brings this node up to date as far as it can, and returns the failures by node.
func (k *Keeper) pullAll(ctx context.Context) map[place.NodeID]error {
	if k.start() != nil { // the visit to this node reports the error
		return nil
	}
	var mu sync.Mutex
	var pulls sync.WaitGroup
	failures := map[place.NodeID]error{}
	for _, id := range k.live() {
		pulls.Go(func() {
			err := k.pull(ctx, id)
			mu.Lock()
			defer mu.Unlock()
			failures[id] = err
		})
	}
	pulls.Wait()
	return failures
}

func (k *Keeper) visitAll(ctx context.Context) []visit {
	visits := []visit{{node: place.Node{ID: k.cfg.Self, Name: k.cfg.Name}}}
	for _, n := range k.cfg.Nodes() {
		if n.ID != k.cfg.Self {
			visits = append(visits, visit{node: n})
		}
	}
	var all sync.WaitGroup
	for i := range visits {
		all.Go(func() { visits[i].inspection, visits[i].err = k.visit(ctx, visits[i].node) })
	}
	all.Wait()
	return visits
}

func (k *Keeper) visit(ctx context.Context, n place.Node) (inspection, error) {
	if n.ID == k.cfg.Self {
		return k.inspect(ctx)
	}
	if !n.Live {
		return inspection{}, link.ErrUnreachable
	}
	r, err := k.call(ctx, n.ID, request{Inspect: true})
	if err != nil {
		return inspection{}, err
	}
	if r.Inspection == nil {
		return inspection{}, errors.New("its answer is empty")
	}
	return *r.Inspection, nil
}

// inspect verifies this node's replicas against their hashes and their checkpoints.
func (k *Keeper) inspect(ctx context.Context) (in inspection, err error) {
	if err := k.start(); err != nil {
		return in, err
	}
	if err := k.settle(ctx); err != nil { // a full disk can still be verified
		k.cfg.Log.Warn("newest audit records not signed before the verification", "err", err)
	}
	report, err := k.store.Verify(ctx)
	if err != nil {
		return in, err
	}
	in.Entries = report.Entries
	in.Heads = slices.DeleteFunc(report.Heads, func(h audit.Head) bool { return h.Size == 0 })
	for _, p := range report.Problems {
		in.Problems = append(in.Problems, Problem{Log: p.Log, What: fmt.Sprintf("entry %d: %s", p.Index, p.What)})
	}
	in.Problems = append(in.Problems, k.checkSeals(in.Heads)...)
	in.Problems = in.Problems[:min(len(in.Problems), problemsMax)]
	return in, nil
}

// checkSeals compares each replica with its seal. heads are the replicas as they were a moment ago.
func (k *Keeper) checkSeals(heads []audit.Head) (problems []Problem) {
	k.shelf.writing.Lock() // waits for an import whose seal is not stored yet
	seals := k.shelf.all()
	k.shelf.writing.Unlock()
	fault := func(log, format string, args ...any) {
		problems = append(problems, Problem{Log: log, What: fmt.Sprintf(format, args...)})
	}
	for _, head := range heads {
		if sealed := seals[head.Log].Size; sealed < head.Size && !writes(k.cfg.Self, head.Log) {
			fault(head.Log, "no checkpoint covers entries %d to %d", sealed, head.Size-1)
		}
	}
	cas := k.cfg.CAs()
	for _, log := range slices.Sorted(maps.Keys(seals)) {
		s := seals[log]
		head, _ := k.store.Head(log)
		switch err := s.check(log, cas); {
		case err != nil:
			fault(log, "%v", err)
		case head.Size < s.Size:
			fault(log, "the log was cut: it has %d entries, but its checkpoint covers %d", head.Size, s.Size)
		case k.shelf.differs(log, s.tree):
			fault(log, "the entries differ from the signed checkpoint")
		}
	}
	return problems
}

// contradictions compares the replicas of a node with those of this node. A longer replica is
// compared by fetching its rest, and pullErr is the result of that.
func (k *Keeper) contradictions(v visit, pullErr error) (problems []Problem) {
	for _, head := range v.Heads {
		theirs := tree{head.Size, head.Root}
		if k.shelf.differs(head.Log, theirs) {
			problems = append(problems, Problem{Log: head.Log, What: "the entries differ from those at node " + k.cfg.Name})
		}
	}
	if len(problems) == 0 && pullErr != nil && !isAway(pullErr) {
		problems = append(problems, Problem{What: fmt.Sprintf("node %s cannot take over its entries: %v", k.cfg.Name, pullErr)})
	}
	return problems
}

// cuts returns the logs of which a node has fewer entries than it has signed.
func cuts(v visit, signed []offer) (problems []Problem) {
	sizes := map[string]int64{}
	for _, head := range v.Heads {
		sizes[head.Log] = head.Size
	}
	for _, o := range signed {
		if writes(v.node.ID, o.Log) && sizes[o.Log] < o.Size {
			what := fmt.Sprintf("the log was cut: the node has %d entries, but signed a checkpoint of %d", sizes[o.Log], o.Size)
			problems = append(problems, Problem{Log: o.Log, What: what})
		}
	}
	return problems
}

// earlyExpiries returns the logs from which a node removed entries that the retention protects. The
// node's own proof of their age can be invented, so the entries at this node count too.
func (k *Keeper) earlyExpiries(v visit) (problems []Problem) {
	limit := k.cfg.ExpiredBefore().Add(clockSlack)
	for _, head := range v.Heads {
		if head.First <= 0 {
			continue
		}
		protected, err := k.store.HasUnexpired(head.Log, head.First, limit)
		if err != nil {
			what := fmt.Sprintf("node %s cannot check the removed entries: %v", k.cfg.Name, err)
			problems = append(problems, Problem{Log: head.Log, What: what})
		}
		if protected || head.Expired.After(limit) {
			what := fmt.Sprintf("entries 0 to %d were removed before the end of their retention", head.First-1)
			problems = append(problems, Problem{Log: head.Log, What: what})
		}
	}
	return problems
}
