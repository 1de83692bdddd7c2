package node

import (
	"context"

	"osteon/dicomsvc/dimse"
)

// send sends instances to a registered AE.
func (n *Node) send(ctx context.Context, ae string, list []dimse.Reference) error {
	return n.servers.SCP().Send(ctx, ae, list)
}
