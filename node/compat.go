package node

import (
	"context"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
)

// CreateToken is member.Member.CreateToken on behalf of the system.
func (n *Node) CreateToken(ctx context.Context, site place.SiteID, valid time.Duration) (config.Token, error) {
	return n.mem.CreateToken(ctx, n.mem.System(), site, valid)
}

// CheckUpgrade is member.Member.CheckUpgrade.
func (n *Node) CheckUpgrade(ctx context.Context) member.Upgrade { return n.mem.CheckUpgrade(ctx) }

// FinalizeUpgrade is member.Member.FinalizeUpgrade on behalf of the system.
func (n *Node) FinalizeUpgrade(ctx context.Context) (member.Upgrade, error) {
	return n.mem.FinalizeUpgrade(ctx, n.mem.System())
}
