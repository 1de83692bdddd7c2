package dicomsvc

import (
	"context"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/workflow"
	"osteon/raft/catalog"
)

// Identities returns the service that links patients and keeps doubts about them.
func (a *Archive) Identities() *identity.Service { return a.identities }

func (a *Archive) identityConfig() identity.Config {
	return identity.Config{
		Catalog: a.catalog, Ring: a.ring, Guard: a.guard, Now: a.cfg.Now, Rand: a.cfg.Rand, Log: a.cfg.Log,
		Orders: workflow.Orders{Service: a.workflowService}.Of,
		Covers: func(ctx context.Context, p catalog.Principal, act access.Action, study string) (bool, error) {
			return a.finder.Reach(p, act).Covers(ctx, study)
		},
	}
}
