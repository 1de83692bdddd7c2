package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/node/safety"
)

// Ready returns nil when the node follows a leader, its catalog has caught up and it takes stores, else why not.
func (n *Node) Ready() error {
	if err := n.member.CheckStanding(); err != nil {
		return err
	}
	if n.keys.IsOutdated() {
		return errors.New("this node's keys are from an old backup, and the other nodes have destroyed them; it cannot seal studies until it gets the current keys; check that another node is reachable")
	}
	if !n.member.CaughtUp() {
		return fmt.Errorf("catching up: applied %d of %d log entries; wait for it to finish", n.member.Catalog().Applied(), n.member.Ring().CommitIndex())
	}
	if n.keys.IsReturning() {
		return errors.New("destroying old keys, because studies were erased or keys were rotated while this node was down; wait for it to finish")
	}
	if n.member.Self().Witness {
		return nil
	}
	return n.storing()
}

// storing returns nil when the node takes stores, with a quorum or without, else why not.
func (n *Node) storing() error {
	if err := n.archive.Backlog().Ready(); err != nil {
		return fmt.Errorf("stores are refused, but reads still work: %w", err)
	}
	if !n.cfg.Ack.Single && lacksPartner(n.member.Topology().Placed(), n.member.Self().Node) {
		return errors.New("stores are refused, but reads still work: no other data node is up to hold the second copy; start or reconnect one")
	}
	return nil
}

// lacksPartner reports whether nobody is there to take the second copy of what is stored at self.
func lacksPartner(nodes []place.Node, self place.NodeID) bool {
	data := safety.DataNodes(nodes)
	others := slices.DeleteFunc(slices.Clone(data), func(m place.Node) bool { return m.ID == self })
	stores := slices.ContainsFunc(nodes, func(m place.Node) bool { return m.ID == self && (m.Data || m.Draining) })
	return len(others) > 0 && stores && !slices.ContainsFunc(others, func(m place.Node) bool { return m.Live })
}

const (
	notifyEvery = 500 * time.Millisecond
	// notifyDelayMax leaves time for an election. The wait must end, because an admin may start the
	// nodes of a ring one after the other.
	notifyDelayMax = 10 * time.Second
)

// notifyState reports each change of a node's readiness until ctx ends. It delays the first report
// until the node is ready, so that a command right after the start works.
func notifyState(ctx context.Context, ready func() error, notify func(string)) {
	var last string
	var waited time.Duration
	for range cluster.Ticks(ctx, notifyEvery) {
		state := "ready"
		if err := ready(); err != nil {
			if waited += notifyEvery; last == "" && waited < notifyDelayMax {
				continue
			}
			state = "serving, but not ready: " + err.Error()
		}
		if state != last {
			notify(state)
		}
		last = state
	}
}
