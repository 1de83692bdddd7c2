package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/ring"
)

// A node whose Raft log is short of its mark, damaged, gone or older than what the ring has seen of it must not vote with it. It
// sets log and catalog aside, takes a new incarnation and asks any member to record that; the leader then removes the old
// server from Raft and adds the new one without a vote. Journal and shards are untouched. What was set aside is deleted
// once the ring has given everything back: should many nodes lose their logs at once, it is the last copy.

const (
	returnEvery = 2 * time.Second
	// startOversMax bounds how often one start begins anew: the new incarnation too may turn out to have been used.
	startOversMax = 3
	// AsideSuffix ends the name of a database that was set aside.
	AsideSuffix = ".aside"
)

// errStartOver: the ring goes on without what is in this directory.
var errStartOver = errors.New("the node's Raft log and catalog must be rebuilt")

// setAside renames a part of the directory, in place of what was set aside before. What is missing is no error.
func (m *Member) setAside(part string) error {
	select {
	case <-m.fence.broken: // what was found in it until now
	default:
	}
	if !statefile.Exists(m.env.FS, m.Path(part)) {
		return nil
	}
	err := m.env.FS.RemoveAll(m.Path(part + AsideSuffix))
	if err == nil {
		err = m.env.FS.Rename(m.Path(part), m.Path(part+AsideSuffix))
	}
	if err == nil {
		err = statefile.SyncDir(m.env.FS, m.cfg.Dir)
	}
	if err != nil {
		return fmt.Errorf("set %s aside: %w", m.Path(part), err)
	}
	return nil
}

// dropAside deletes what was set aside.
func (m *Member) dropAside() error {
	errs := []error{m.dropReplayed()} // of a command that broke off
	for _, part := range []string{"raft", "catalog", "local"} {
		errs = append(errs, m.env.FS.RemoveAll(m.Path(part+AsideSuffix)))
	}
	return errors.Join(errs...)
}

// distrust notes durably that log and catalog are not to be used again. A ring's only node cannot give them up.
func (m *Member) distrust(cause error) error {
	if len(m.Others()) == 0 {
		return fmt.Errorf("%w; this is the ring's only node, so no other node has a copy: keep the directory, restore its newest backup to another location, and start the node there", cause)
	}
	return m.ChangeIdentity(func(id *Identity) { id.Distrust = cause.Error() })
}

// giveUpDamaged does at the start what was found to be needed before: parts are set aside, and log and catalog
// given up. A crash on the way repeats it.
func (m *Member) giveUpDamaged() error {
	for _, part := range m.id.Damaged {
		m.env.Log.Error("a part of the directory is damaged; rebuilding it", "part", part)
		if err := m.setAside(part); err != nil {
			return err
		}
	}
	if len(m.id.Damaged) > 0 {
		if err := m.ChangeIdentity(func(id *Identity) { id.Damaged = nil }); err != nil {
			return err
		}
	}
	if m.id.Distrust == "" {
		return nil
	}
	return m.newIncarnation()
}

// newIncarnation sets log and catalog aside, durably before the directory says that it begins anew.
func (m *Member) newIncarnation() error {
	m.standing.mu.Lock()
	highest := m.standing.highest
	m.standing.mu.Unlock()
	m.env.Log.Error("Raft state cannot be trusted; this node rejoins without a vote",
		"incarnation", max(m.id.Incarnation, highest)+1, "err", m.id.Distrust)
	for _, part := range []string{"raft", "catalog"} {
		if err := m.setAside(part); err != nil {
			return err
		}
	}
	return m.ChangeIdentity(func(id *Identity) {
		id.Incarnation = max(id.Incarnation, highest) + 1
		id.Enrolled, id.Distrust, id.Doubted = false, "", ""
		id.Starts = id.Starts[len(id.Starts)-1:]
	})
}

// startOver gives log and catalog up and opens an empty catalog. cause is why.
func (m *Member) startOver(cause error) error {
	if err := m.keepPeers(); err != nil {
		return err
	}
	if err := m.distrust(cause); err != nil {
		return fmt.Errorf("open ring: %w", err)
	}
	if err := m.cat.Close(); err != nil {
		m.env.Log.Warn("closing the old catalog failed", "err", err)
	}
	if err := m.newIncarnation(); err != nil {
		return err
	}
	if err := m.openCatalog(); err != nil {
		return err
	}
	m.topo.replace(m.cat, m.id)
	return nil
}

// keepPeers writes down who the other members are, for a start without a catalog. The catalog may lag behind: whom it does not
// list is kept until it says that the node was removed.
func (m *Member) keepPeers() error {
	known := m.rememberedPeers()
	peers := slices.Clone(known)
	for id, address := range m.standing.takeCallers() {
		if !slices.ContainsFunc(peers, func(p peerAddress) bool { return p.Node == id }) {
			peers = append(peers, peerAddress{Node: id, Address: address})
		}
	}
	for _, n := range m.topo.Nodes() {
		at := slices.IndexFunc(peers, func(p peerAddress) bool { return p.Node == n.ID })
		switch {
		case n.State == catalog.NodeRemoved && at >= 0:
			peers = slices.Delete(peers, at, at+1)
		case n.State == catalog.NodeRemoved || n.ID == m.id.Node:
		case at >= 0:
			peers[at].Address = n.Address
		default:
			peers = append(peers, peerAddress{Node: n.ID, Address: n.Address})
		}
	}
	if slices.Equal(peers, known) {
		return nil
	}
	return m.ChangeIdentity(func(id *Identity) { id.Peers = peers })
}

// returns keeps the catalog's record of a node in line with its incarnation, address and
// certificate. It announces this node's changes and records those of others.
type returns struct{ m *Member }

// checkReturn wants what a node that returns says of itself to be of use: without an address nobody would find it.
func (r *returns) checkReturn(from link.Peer, req Request) error {
	if _, _, err := net.SplitHostPort(req.Address); err != nil {
		return fmt.Errorf("link address %.80q is not host:port", req.Address)
	}
	peer, err := r.m.link.Verify(req.Certificate)
	if err == nil && peer.Node != from.Node {
		err = fmt.Errorf("the certificate is node %s's", peer.Node)
	}
	return err
}

// returnLoop tells the ring about this incarnation whenever the catalog here does not list it, or lists it with another
// address or certificate (it moved, or renewed, or somebody else said so).
func (r *returns) returnLoop(ctx context.Context) {
	tick := time.NewTicker(returnEvery)
	defer tick.Stop()
	for {
		var err error
		if !r.listedAsIs() {
			err = r.announceReturn(ctx)
		}
		if _, led := r.m.ring.Leader(); err != nil && !led { // the ring reports a missing leader itself
			r.m.env.Log.Debug("ring has not taken note of this node yet", "err", err)
			err = ring.ErrNoQuorum
		}
		r.m.jobs.Report(ctx, "announce this node", err)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (r *returns) listedAsIs() bool {
	want := r.m.record()
	for _, m := range r.m.topo.Nodes() {
		if m.ID == r.m.id.Node {
			return m.Incarnation == want.Incarnation && m.Address == want.Address && m.CertFingerprint == want.CertFingerprint
		}
	}
	return false
}

func (r *returns) announceReturn(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := json.Marshal(Request{
		Return: r.m.id.Incarnation, Address: r.m.cfg.Link.Advertise, Certificate: r.m.Identity().Certificate,
	})
	if err != nil {
		return err
	}
	if r.m.ring.IsLeader() {
		_, err := r.m.answerPeer(ctx, r.m.link.Self(), request)
		return err
	}
	var causes []error
	for _, p := range r.m.Others() {
		_, err := r.m.link.Call(ctx, p, link.KindAdmin, request)
		if err == nil {
			return nil
		}
		causes = append(causes, err)
	}
	return errors.Join(causes...)
}

// recordReturn records the incarnation, address and certificate of a member that returns.
func (r *returns) recordReturn(ctx context.Context, from link.Peer, req Request) ([]byte, error) {
	if err := r.checkReturn(from, req); err != nil {
		return nil, Refuse(CodeRefused, "%v", err)
	}
	for _, n := range r.m.topo.Nodes() {
		if n.ID != from.Node || n.State == catalog.NodeRemoved {
			continue
		}
		if n.Incarnation > req.Return {
			return nil, Refuse(CodeRefused, "a later incarnation of this node is in the ring, so this data "+
				"directory is an old copy; start the node from its current directory")
		}
		n.Incarnation, n.Address = req.Return, req.Address
		n.CertFingerprint = fingerprint(req.Certificate)
		if err := r.m.Do(ctx, r.m.System(), catalog.PutNode{Node: n}); err != nil {
			return nil, Refuse(CodeUnavailable, "the ring did not record it: %v", err)
		}
		return []byte("{}"), nil
	}
	return nil, Refuse(CodeRefused, "this node is not a member of the ring; if it joined a side that a recovery left behind, send its studies with osteon rescue --store")
}
