package member

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// admission answers nodes that ask to join.
type admission struct{ m *Member }

// admitNode is admit with a line in the log for a refusal: the admin of the ring sees it, too.
func (a *admission) admitNode(ctx context.Context, request []byte) ([]byte, error) {
	response, err := a.admit(ctx, request)
	if err != nil {
		a.m.env.Log.Warn("join refused", "why", err)
	}
	return response, err
}

// admit answers a request to join at this node: the token is used up in the catalog, then the node's
// certificate is signed and the node listed and added to Raft without a vote.
func (a *admission) admit(ctx context.Context, request []byte) ([]byte, error) {
	var req joinRequest
	if err := json.Unmarshal(request, &req); err != nil || req.Version != 1 {
		return nil, Refuse(CodeRefused, "this release does not understand the request; install the same release on both nodes")
	}
	if req.Ring != a.m.id.Ring {
		return nil, Refuse(CodeRefused, "the token belongs to another ring; make one with osteon token create at a node of this ring")
	}
	if edition := a.m.edition(); max(1, req.Edition) < edition {
		return nil, Refuse(CodeRefused, "the new node's release is too old for this ring; install the release that the other nodes run")
	}
	if err := CheckName(req.Name, string(req.Site)); err != nil {
		return nil, Refuse(CodeRefused, "%v", err)
	}
	if _, _, err := net.SplitHostPort(req.Address); err != nil {
		return nil, Refuse(CodeRefused, "link address %.80q is not host:port; set --advertise (link.advertise)", req.Address)
	}
	nodes, err := a.m.cat.Nodes(ctx)
	if err != nil {
		return nil, Refuse(CodeUnavailable, "the catalog does not answer here; try again, or at another node")
	}
	if site := otherSpelling(nodes, req.Site); site != "" {
		return nil, Refuse(CodeRefused, "the ring has site %s, and %s differs from it only in case; join with --site %s, or give the new site another name", site, req.Site, site)
	}
	was, err := a.predecessor(ctx, &req)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if again, err := a.repeats(n, req); err != nil {
			return nil, Refuse(CodeUnavailable, "this node's local index does not answer; try another node")
		} else if again || was != nil && was.ID == n.ID {
			continue
		}
		if n.Name == req.Name && n.State != catalog.NodeRemoved {
			return nil, Refuse(CodeRefused, "a node named %s is in the ring already; choose another name, add --adopt to take its place, or join in the directory where its own join was interrupted", req.Name)
		}
		if n.ID == req.Node || n.Disk == req.Disk {
			return nil, Refuse(CodeRefused, "this node's identity is in the ring already; was its directory copied? join from an empty one")
		}
	}
	ca, err := a.m.ca(ctx)
	if err != nil {
		return nil, Refuse(CodeUnavailable, "the ring's CA cannot be opened here; try another node")
	}
	certificate, err := ca.Sign(req.CSR, req.Node, req.Site, CertificateValidity)
	if err != nil {
		return nil, Refuse(CodeRefused, "the certificate request is not valid; install the same release on both nodes")
	}
	if err := a.useToken(ctx, req); err != nil {
		return nil, err
	}
	n := catalog.Node{
		ID: req.Node, Name: req.Name, Site: req.Site, Disk: req.Disk, Address: req.Address, Incarnation: 1,
	}
	if req.Witness {
		n.Role = catalog.RoleWitness
	}
	if was != nil {
		n.Incarnation, n.State = was.Incarnation+1, was.State
	}
	commands, err := RecordNode(n, certificate, a.m.edition())
	if err == nil {
		err = errors.Join(a.m.Do(ctx, a.m.System(), append(a.resumeRestore(req), commands...)...), a.m.FollowTrust(ctx))
	}
	if err != nil {
		return nil, Refuse(CodeUnavailable, "the ring did not record the node: %v; the token is spent: make a new one and try again", err)
	}
	a.m.topo.Refresh(ctx)
	if err := a.m.ring.AddNonvoter(ctx, n.ID, n.Incarnation); err != nil {
		a.m.env.Log.Warn("new node not yet in Raft, the leader adds it later", "node", n.ID, "err", err)
	}
	a.m.clocks.clock.ExpectOthers()
	a.m.env.Log.Info("node joined", "node", n.ID, "name", n.Name, "site", n.Site)
	response := joinResponse{Certificate: certificate, CA: ca.Certificate().Raw, Trust: a.m.Identity().Trust, Bundle: a.m.vault.Bundle(), Epoch: a.m.id.Epoch}
	if req.Adopt != nil {
		response.Adopted = &adopted{n.ID, n.Disk, n.Incarnation, a.m.cat.Restoring()}
	}
	for _, m := range append(nodes, a.m.record()) {
		if m.State != catalog.NodeRemoved && m.ID != req.Node {
			response.Peers = append(response.Peers, peerAddress{Node: m.ID, Address: m.Address})
		}
	}
	return json.Marshal(response)
}

// otherSpelling returns a site of the ring whose name differs from a new site's only in case. The
// ring would count the two as separate places. It returns "" if there is no such site.
func otherSpelling(nodes []catalog.Node, site place.SiteID) (other place.SiteID) {
	for _, n := range nodes {
		switch {
		case n.State == catalog.NodeRemoved:
		case n.Site == site:
			return ""
		case strings.EqualFold(string(n.Site), string(site)):
			other = n.Site
		}
	}
	return other
}

// repeats reports whether a request is that of a listed node whose join was interrupted: the same identity, and a node that has
// never run.
func (a *admission) repeats(listed catalog.Node, req joinRequest) (bool, error) {
	if listed.ID != req.Node || listed.Disk != req.Disk || listed.Name != req.Name || listed.Site != req.Site ||
		listed.State != catalog.NodeActive || listed.Incarnation != 1 {
		return false, nil
	}
	for _, s := range a.m.ring.Servers() {
		if s.Node == listed.ID && s.Voter {
			return false, nil
		}
	}
	st := &a.m.standing
	st.mu.Lock()
	defer st.mu.Unlock()
	if _, met := st.known[listed.ID]; met {
		return false, nil
	}
	m, err := remember(a.m.local, listed.ID)
	return err == nil && !m.Known, err
}

// useToken spends the token in the catalog; the state machine lets one node have it.
func (a *admission) useToken(ctx context.Context, req joinRequest) error {
	token := config.Token{Secret: req.Secret}
	recorded, err := a.m.cat.Token(ctx, token.Hash())
	if err == nil && recorded.Site != "" && recorded.Site != req.Site {
		return Refuse(CodeRefused, "the token is for site %s, not %s; name that site, or make a token for the other", recorded.Site, req.Site)
	}
	if a.m.clocks.RingAhead(ctx) > 0 {
		return Refuse(CodeRefused, "the ring's time is ahead of its clocks, so it cannot judge the token; run osteon doctor on a node of the ring")
	}
	results, index, err := a.m.cat.Do(ctx, a.m.System(), catalog.UseToken{Hash: token.Hash(), Node: req.Node})
	if err != nil {
		return Refuse(CodeUnavailable, "the ring has no quorum now; try again")
	}
	if err := results[0].Err(); err != nil {
		return Refuse(CodeRefused, "%s", tokenReason(err))
	}
	if err := a.m.cat.WaitApplied(ctx, index); err != nil {
		return Refuse(CodeUnavailable, "the catalog did not answer in time; try again")
	}
	return nil
}

func tokenReason(err error) string {
	switch {
	case errors.Is(err, catalog.ErrUsed):
		return "it was used before; make a new one with osteon token create"
	case errors.Is(err, catalog.ErrExpired):
		return "it has expired; make a new one with osteon token create"
	default:
		return "this ring did not issue it, or a key rotation has voided it; make one with osteon token create at a node of this ring"
	}
}

// CreateToken issues a one-time join token, valid for the given time. Site may be empty.
func (m *Member) CreateToken(ctx context.Context, by catalog.Principal, site place.SiteID, valid time.Duration) (config.Token, error) {
	secret := make([]byte, 16)
	if _, err := m.env.Rand.Read(secret); err != nil {
		return config.Token{}, err
	}
	ca, err := x509.ParseCertificate(m.Identity().CA)
	if err != nil {
		return config.Token{}, err
	}
	now := m.env.Now()
	t := config.Token{Ring: m.id.Ring, Secret: secret, CA: link.Fingerprint(ca), Site: site, Expires: now.Add(valid).UTC().Truncate(time.Second)}
	t.Addresses = append(t.Addresses, m.cfg.Link.Advertise)
	for _, n := range m.topo.Nodes() {
		if n.ID != m.id.Node && n.State != catalog.NodeRemoved && len(t.Addresses) < 5 {
			t.Addresses = append(t.Addresses, n.Address)
		}
	}
	if err := m.Do(ctx, by, catalog.PutToken{Hash: t.Hash(), Expires: now.Add(valid), Site: site, Created: now}); err != nil {
		return config.Token{}, fmt.Errorf("record the token: %w", err)
	}
	if err := m.trust.checkToken(ca.Raw); err != nil { // only now is the local catalog current
		return config.Token{}, err
	}
	return t, nil
}
