package outbox

import (
	"context"

	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// Erasable returns the queued and refused messages about erased studies. A record holds no patient
// data of ours, but a receiver's reason for a refusal can name the patient.
func (o *Outbox) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	for w, err := range o.cfg.Catalog.WorkBetween(ctx, catalog.WorkOutbound, "", "") {
		if err != nil {
			return nil, err
		}
		r, err := decodeRecord(w)
		if err != nil {
			return nil, err
		}
		if erased.Studies[r.Study] {
			removals = append(removals, w.Removal())
		}
	}
	return removals, nil
}
