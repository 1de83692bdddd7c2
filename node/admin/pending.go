package admin

import (
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/exchange"
	"osteon/erasure/place"
)

// OpenCommitment gives the embedded field of CommitmentLine the name that programs use.
type OpenCommitment = commitment.OpenRequest

// CommitmentLine is one open request in `commitment list`.
type CommitmentLine struct {
	OpenCommitment
	// Node is the name of the node that took it.
	Node string `json:"node"`
}

func (h *exchangeAPI) commitments(c call) ([]CommitmentLine, error) {
	open, err := h.commitment.List(c.ctx)
	if err != nil {
		return nil, err
	}
	names := map[place.NodeID]string{}
	for _, one := range h.member.Topology().Placed() {
		names[one.ID] = one.Name
	}
	lines := make([]CommitmentLine, 0, len(open))
	for _, request := range open {
		lines = append(lines, CommitmentLine{OpenCommitment: request, Node: names[request.Node]})
	}
	return lines, nil
}

// OwedStudy is a line of `ae owed`.
type OwedStudy struct {
	AE    string    `json:"ae"`
	Study string    `json:"study"`
	Since time.Time `json:"since"`
	Tries int       `json:"tries"`
	// State is waiting, asked (for Storage Commitment, which the AE has not reported yet) or failing; Why says more.
	State string `json:"state"`
	Why   string `json:"why,omitempty"`
}

func owedStudy(d exchange.Delivery) OwedStudy {
	s := OwedStudy{AE: d.AE, Study: d.Study, Since: d.Since, Tries: d.Tries, State: "waiting", Why: d.Why}
	switch {
	case d.Why != "":
		s.State = "failing"
	case len(d.Asked) > 0:
		s.State, s.Why = "asked", "waiting for the AE's Storage Commitment report"
	}
	return s
}

func (h *exchangeAPI) owed(c call) ([]OwedStudy, error) {
	lines := []OwedStudy{}
	all, err := h.deliverer.Deliveries(c.ctx)
	reach := h.query.Reach(c.by, access.Query)
	for _, d := range all {
		covered, err := reach.Covers(c.ctx, d.Study)
		if err != nil {
			return nil, err
		}
		if covered {
			lines = append(lines, owedStudy(d))
		}
	}
	return lines, err
}
