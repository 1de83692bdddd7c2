package inbox

import (
	"context"
	"errors"
	"sync"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/status"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// errUnconfirmed marks a message that is not known to be safe, but may still be applied. Neither AA
// nor AR would be true, so the connection ends without an answer.
var errUnconfirmed = errors.New("the second copy of a message is not confirmed; " +
	"the sender must repeat the message")

// unconfirmedFault returns nil if the sender waits for an answer. Any other sender takes silence
// for success, and closing its connection would also drop the messages that it has sent since.
func unconfirmedFault(it intake) *hl7.Fault {
	if hl7.WantsAck(it.message, hl7.Answer{Mode: hl7.AckMode(it.record.As.Ack)}) {
		return nil
	}
	return hl7.Faultf(hl7.CodeInternal, "", "the message is not known to be safe, "+
		"but may still be applied; send it again, or to another node")
}

// heldIDs caches the IDs of the backlog's messages, so that a sender's retries read each only once.
type heldIDs struct {
	mu sync.Mutex // held over the reads

	byKey map[journal.Key]string
}

// mayHold reports whether an earlier receipt of a message may be in this node's backlog or catalog.
func (in *Inbox) mayHold(ctx context.Context, id string) (held bool) {
	in.held.mu.Lock()
	defer in.held.mu.Unlock()
	ids := map[journal.Key]string{}
	for _, code := range in.codes() {
		for _, key := range in.cfg.Backlog.MessagesAbout(backlog.MessageHL7, code) {
			other, known := in.held.byKey[key]
			if !known {
				r, _, err := in.journalled(ctx, key)
				if err != nil { // an unreadable message may be this one
					held = held || !errors.Is(err, journal.ErrNotFound)
					continue
				}
				other = r.ID
			}
			ids[key], held = other, held || other == id
		}
	}
	in.held.byKey = ids
	// A message moves from the backlog to the catalog, so reading in this order misses none.
	_, err := in.cfg.Catalog.Work(ctx, catalog.WorkHL7Seen, id)
	return held || !status.IsNotFound(err)
}
