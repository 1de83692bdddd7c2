package node

import (
	"context"
	"errors"
	"sync/atomic"

	"osteon/node/config"
	"osteon/node/listen"
	"osteon/node/member"
	"osteon/node/rootkey"
)

// openUnsealed is Open, but stays up as a sealed node while the root key is away. It returns
// neither a node nor an error if ctx ends meanwhile.
func openUnsealed(ctx context.Context, cfg config.Config, env config.Env) (*Node, error) {
	for {
		n, err := Open(cfg, env)
		var why *rootkey.SealedError
		if !errors.As(err, &why) {
			return n, err
		}
		if err := serveSealed(ctx, cfg, env.Filled(), why); err != nil || ctx.Err() != nil {
			return nil, err
		}
	}
}

// serveSealed tells callers why the node is sealed, until the root key arrives or ctx ends.
func serveSealed(ctx context.Context, cfg config.Config, env config.Env, first *rootkey.SealedError) error {
	cfg.Fill()
	var why atomic.Pointer[rootkey.SealedError]
	report := func(now *rootkey.SealedError) {
		if before := why.Swap(now); before == nil || before.Error() != now.Error() {
			env.Log.Error("node sealed; it serves nothing and keeps asking for its root key", "err", now)
		}
	}
	report(first)
	issued, err := sealedCertificate(cfg, env)
	if err != nil {
		return err
	}
	stop, err := listen.ServeSealed(listen.Config{Dir: cfg.Dir, HTTP: cfg.HTTP, Proxies: cfg.Proxies, Issued: issued, Env: env}, func() (brief, whole string) {
		now := why.Load()
		return now.Brief, now.Error()
	})
	if err != nil {
		return err
	}
	defer stop()
	if env.Notify != nil {
		env.Notify("sealed: " + first.Brief)
	}
	return member.AwaitRootKey(ctx, cfg, env, report)
}
