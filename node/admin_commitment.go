package node

import (
	"context"
	"net/http"

	"osteon/dicomsvc"
	"osteon/erasure/place"
)

// CommitmentLine is one open request in `commitment list`.
type CommitmentLine struct {
	dicomsvc.OpenCommitment
	// Node is the name of the node that took it.
	Node string `json:"node"`
}

func (n *Node) commitmentRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/commitments", answer(func(r *http.Request) (any, error) { return n.commitments(r.Context()) }))
}

func (n *Node) commitments(ctx context.Context) ([]CommitmentLine, error) {
	open, err := n.archive.Commitments(ctx)
	if err != nil {
		return nil, err
	}
	names := map[place.NodeID]string{}
	for _, one := range n.topo.placed() {
		names[one.ID] = one.Name
	}
	lines := make([]CommitmentLine, 0, len(open))
	for _, c := range open {
		lines = append(lines, CommitmentLine{OpenCommitment: c, Node: names[c.Node]})
	}
	return lines, nil
}

// Commitments lists the Storage Commitment requests that have not been answered, the oldest first.
func (a *Admin) Commitments(ctx context.Context) (list []CommitmentLine, err error) {
	return list, a.call(ctx, "GET", "/v1/commitments", nil, &list)
}
