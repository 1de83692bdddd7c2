package node

import (
	"context"

	"osteon/dicomsvc/access"
	"osteon/node/people"
	"osteon/raft/catalog"
)

// peopleConfig connects sign-in to the node. The archive opens later, but before the first sign-in.
func peopleConfig(n *Node) people.Config {
	return people.Config{
		Member: n.member, Providers: n.providers, Tokens: n.registry.Tokens, Lapse: n.registry.Lapse,
		AllowAnonymous: !n.cfg.RequiresToken(), PublicRoot: n.cfg.HTTP.PublicRoot,
		Note: func(ctx context.Context, r access.Record, err error) { n.archive.Guard().Note(ctx, r, err) },
		EachDelegate: func(ctx context.Context, f func(catalog.Principal)) error {
			return n.transfer.Links.EachDelegate(ctx, f)
		},
	}
}
