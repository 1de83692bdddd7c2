package node

import (
	"context"
	"net/http"
	"time"

	"osteon/dicomsvc"
)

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

func (n *Node) deliveryRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/owed", answer(func(r *http.Request) (any, error) {
		lines := []OwedStudy{}
		all, err := n.archive.Deliveries(r.Context())
		for _, d := range all {
			lines = append(lines, owedStudy(d))
		}
		return lines, err
	}))
}

func owedStudy(d dicomsvc.Delivery) OwedStudy {
	s := OwedStudy{AE: d.AE, Study: d.Study, Since: d.Since, Tries: d.Tries, State: "waiting", Why: d.Why}
	switch {
	case d.Why != "":
		s.State = "failing"
	case len(d.Asked) > 0:
		s.State, s.Why = "asked", "the AE has not reported yet whether it takes charge of it"
	}
	return s
}

// Owed lists the studies that AEs are still to be sent, or to take charge of.
func (a *Admin) Owed(ctx context.Context) (list []OwedStudy, err error) {
	return list, a.call(ctx, "GET", "/v1/owed", nil, &list)
}
