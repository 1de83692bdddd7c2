package auth

import (
	"errors"
	"io/fs"

	"osteon/node/config"
)

const (

	// AnonymousRisk tells an admin what an HTTP listener without tokens exposes.
	AnonymousRisk = "every account on this machine, and every client of a proxy on it, can read, change and delete studies without a token"
	// AnonymousRemedy tells an admin how to require tokens.
	AnonymousRemedy = "Give each program a token (osteon token create --http --name NAME --role ROLE). " +
		"Then set auth: true below http: in the configuration, or OSTEON_HTTP_AUTH=true, and restart the node."
)

// RequiresToken reports whether the HTTP listener of the node in cfg.Dir demands a token. The
// configuration decides if it can; otherwise the presence of HTTPAuthFile does.
func RequiresToken(cfg config.Config, env config.Env) bool {
	if cfg.HTTP.Auth != nil || cfg.RequiresToken() {
		return cfg.RequiresToken()
	}
	_, err := env.FS.Stat(env.FS.PathJoin(cfg.Dir, config.HTTPAuthFile))
	return !errors.Is(err, fs.ErrNotExist) // a disk error must not open the node
}
