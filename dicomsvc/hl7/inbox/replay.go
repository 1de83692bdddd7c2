package inbox

import (
	"context"
	"fmt"
	"net/netip"

	"osteon/dicomsvc/access"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Replay checks a logged message against its sender's present registration, and has it applied
// again. The message keeps its time of receipt, so it cannot overwrite a newer one. A refused
// message that passes now gets a new entry.
//
// Replay waits a few seconds for the outcome and returns the entry, which may still be waiting. It
// needs a quorum and the right to curate every study. Errors: ErrNotFound, ErrUnavailable, and
// ErrConflict if the message would be refused.
func (in *Inbox) Replay(ctx context.Context, by catalog.Principal, id string) (_ Entry, err error) {
	call, err := in.cfg.Guard.BeginForAll(by, access.Curate)
	call.Operation = "replay HL7 message"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return Entry{}, err
	}
	if err := in.cfg.Ring.PrepareDecision(ctx, by, ""); err != nil {
		return Entry{}, err
	}
	old, raw, err := in.load(ctx, id)
	if err != nil {
		return Entry{}, err
	}
	call.Object = old.ID
	show(ctx, &call, &old.Entry)
	if old.Truncated {
		return Entry{}, fmt.Errorf("%w: the log does not have the whole message; have the sender send it again", status.ErrConflict)
	}
	from, _ := netip.ParseAddr(old.From) // no address matches no list
	it := in.examine(arrival{raw: raw, from: from}, Entry{Received: old.Received, Node: old.Node, Site: old.Site})
	if it.fault != nil {
		return Entry{}, fmt.Errorf("%w: the message would be refused: %v", status.ErrConflict, it.fault)
	}
	show(ctx, &call, &it.record.Entry)
	commands, err := in.replayCommands(ctx, old, it, raw)
	if err != nil {
		return Entry{}, err
	}
	if len(commands) > 0 {
		won, err := in.cfg.Ring.Records().Try(ctx, in.cfg.Ring.AsNode(), commands...)
		if err != nil {
			return Entry{}, status.Undecided(err)
		}
		if !won[len(won)-1] {
			return Entry{}, fmt.Errorf("%w: the entry changed meanwhile; look at it, and replay it again", status.ErrConflict)
		}
	}
	return in.awaitOutcome(ctx, it.record.ID)
}

// replayCommands returns the commands that put a message into the applier's queue.
func (in *Inbox) replayCommands(ctx context.Context, old *record, it intake, raw []byte) (commands []rec.Change, err error) {
	r := it.record
	if old.State != Refused {
		r.Digest, r.ID = old.Digest, old.ID // the sender may have another name now
	}
	t, err := in.cfg.Catalog.Work(ctx, catalog.WorkHL7Seen, r.ID)
	if err != nil && !status.IsNotFound(err) {
		return nil, err
	}
	if old.State != Refused {
		r.Text, r.Parts, r.number, r.Replays = old.Text, old.Parts, old.number, old.Replays+1
		if old.number == 0 { // it is still on its way to the catalog
			return nil, nil
		}
		return []rec.Change{messages.Put(r), r.ticket(it.ticket, t.Number)}, nil
	}
	if old.number != 0 {
		old.Replays, old.Effect = old.Replays+1, "Accepted on replay as message "+r.ID+"."
		commands = append(commands, messages.Put(old))
	}
	if t.Number != 0 { // the sender has repeated it, or it was replayed before
		return commands, nil
	}
	return append(append(commands, r.withText(raw)...), r.ticket(it.ticket, 0)), nil
}

// awaitOutcome returns an entry once it no longer waits, or after outcomeWait.
func (in *Inbox) awaitOutcome(ctx context.Context, id string) (Entry, error) {
	wait, cancel := context.WithTimeout(ctx, outcomeWait)
	defer cancel()
	for {
		applied := in.cfg.Catalog.Applied()
		r, _, err := in.locate(ctx, id)
		if err != nil {
			return Entry{}, err
		}
		if r.State != Waiting || in.cfg.Catalog.WaitApplied(wait, applied+1) != nil {
			return r.Entry, nil
		}
	}
}
