package transfer

import (
	"context"

	"osteon/dicomsvc/migrate/verify"
	"osteon/dicomsvc/peer"
	"osteon/raft/catalog"
)

func newVerify(cfg Config, peers *peer.Opener) *verify.Service {
	a := cfg.Archive
	return verify.New(verify.Config{
		Identities: cfg.Archive.Identities(),
		Guard:      a.Guard(), Catalog: cfg.Catalog, Backlog: a.Backlog(), Ring: a.Ring(), Source: a.Source(), Signer: cfg.Signer,
		Open: func(ctx context.Context, p catalog.Principal, title string) (peer.Archive, error) {
			return peers.For(p).Open(ctx, title)
		},
		Node: cfg.Node, Issuer: cfg.Settings.Issuer, Now: cfg.Env.Now, Rand: cfg.Env.Rand,
	})
}
