package node

import (
	"context"
	"crypto/ecdsa"
	"fmt"
	"time"

	"osteon/raft/link"
)

const (
	// renewEvery is short, since a clock may have been wrong at the start.
	renewEvery = 5 * time.Minute
	// renewBefore is how long before its end a certificate is renewed: a third of its life.
	renewBefore = certificateValidity / 3
)

// renewLoop renews the node's certificate in time. Every node can: the CA's key is sealed in the catalog.
func (n *Node) renewLoop(ctx context.Context) {
	for range ticks(ctx, renewEvery) {
		left := n.link.CertificateExpiry().Sub(n.env.Now())
		if left > renewBefore && !n.signedAhead(ctx) {
			continue
		}
		if err := n.renew(ctx); err != nil && ctx.Err() == nil {
			n.env.Log.Error("node certificate not renewed; without it the node is cut off from the ring", "left", left.Round(time.Hour).String(), "err", err)
		}
	}
}

// signedAhead reports whether the certificate was signed while this node's clock was ahead. Now that it is right, by most nodes' clocks, it would pass for
// one that is behind.
func (n *Node) signedAhead(ctx context.Context) bool {
	if !n.clockIsBehind() {
		return false
	}
	at, err := n.middleTime(ctx)
	return err == nil && at.Sub(n.env.Now()).Abs() < time.Hour
}

func (n *Node) renew(ctx context.Context) error {
	der, err := readFile(n.vault.FS(), n.path("link.key"), 1<<16)
	if err != nil {
		return fmt.Errorf("read the node's private key: %w", err)
	}
	key, err := link.ParseKey(der)
	if err != nil {
		return err
	}
	shown, err := n.certify(ctx, key)
	if err != nil {
		return err
	}
	if err := n.link.SetIdentity(shown); err != nil {
		return err
	}
	n.env.Log.Info("node certificate renewed", "until", n.link.CertificateExpiry().UTC().Format(time.RFC3339))
	return n.announceReturn(ctx)
}

// certify signs another certificate for the node's key and keeps it durably.
func (c *core) certify(ctx context.Context, key *ecdsa.PrivateKey) (shown link.Identity, err error) {
	csr, err := link.NewCSR(c.env.Rand, key)
	if err != nil {
		return shown, err
	}
	ca, err := c.ca(ctx)
	if err != nil {
		return shown, err
	}
	certificate, err := ca.Sign(csr, c.id.Node, c.id.Site, certificateValidity)
	if err != nil {
		return shown, err
	}
	if shown, err = link.NewIdentity(c.id.CA, certificate, key); err != nil {
		return shown, err
	}
	return shown, c.changeIdentity(func(id *identity) { id.Certificate = certificate })
}
