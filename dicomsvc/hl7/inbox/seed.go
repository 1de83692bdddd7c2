package inbox

import (
	"context"
	"errors"
	"time"

	"osteon/dicomsvc/hl7"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// A Seeded message is a part of the log of a generated archive.
type Seeded struct {
	Raw []byte
	At  time.Time
}

// Seed applies and logs messages as if they had been received at their times. It bypasses the
// journals and the guard, so it is only for a part of a catalog.Bulk.
func Seed(ctx context.Context, permit catalog.Permit, in *Inbox, list []Seeded) error {
	if err := permit.Check(); err != nil {
		return err
	}
	var changes []rec.Change
	for _, m := range list {
		it := in.examine(arrival{raw: m.Raw}, Entry{Received: m.At, Node: in.cfg.Node, Site: in.cfg.Site})
		if it.fault != nil {
			return it.fault
		}
		r := it.record
		effect, err := in.handler(it.ticket.Code).Apply(ctx, r.received(it.message))
		if r.State, r.Effect, r.Studies = Applied, effect.Summary, effect.Studies; err != nil {
			if _, final := errors.AsType[*hl7.Fault](err); !final {
				return err
			}
			r.State, r.Error = Failed, err.Error()
		}
		changes = append(append(changes, r.withText(m.Raw)...), r.ticket(it.ticket, 0))
	}
	return in.cfg.Ring.Records().Commit(ctx, in.cfg.Ring.AsNode(), changes...)
}
