package outbox

import (
	"context"

	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// Erasable returns this package's records about erased studies. A record holds no patient data of
// ours, but a receiver's reason for a refusal can name the patient.
func (o *Outbox) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	return table.Erasable(ctx, o.cfg.Ring.Records(), rec.Erased(erased))
}
