package node

import (
	"context"
	"encoding/json"

	"osteon/dicomsvc"
	"osteon/erasure/place"
	"osteon/node/member"
)

// answerFromArchive lets other nodes ask what this node's archive has acknowledged.
func answerFromArchive(m *member.Member, a *dicomsvc.Archive) {
	m.Handle(member.CallApplied, func(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
		return json.Marshal(a.Backlog().Applied(ctx, *req.Applied))
	})
	m.Handle(member.CallHeld, func(ctx context.Context, from place.NodeID, req member.Request) ([]byte, error) {
		return json.Marshal(a.Backlog().HeldApplied(ctx, req.Held, from))
	})
	m.Handle(member.CallRepair, func(context.Context, place.NodeID, member.Request) ([]byte, error) {
		return json.Marshal(a.Repairer().Status())
	})
}
