package inbox

import (
	"context"
	"strings"
	"time"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

func (in *Inbox) pruneLoop(ctx context.Context) {
	for range in.cfg.Ring.SettledTicks(ctx, pruneEvery) {
		if _, logged := in.newest(ctx); !in.owns() || !logged && !in.hasTickets(ctx) {
			continue
		}
		now, err := in.cfg.Ring.Time(ctx) // one wrong clock must not empty the log
		if err == nil {
			err = in.prune(ctx, now)
		}
		if err != nil && ctx.Err() == nil {
			in.cfg.Log.Warn("HL7 log not pruned, will be tried again", "err", err)
		}
	}
}

func (in *Inbox) hasTickets(ctx context.Context) bool {
	for range in.cfg.Catalog.WorkBetween(ctx, catalog.WorkHL7Seen, "", "") {
		return true
	}
	return false
}

// prune removes expired entries with their text, and expired tickets. Waiting messages stay.
func (in *Inbox) prune(ctx context.Context, now time.Time) error {
	for _, old := range []struct {
		kind      catalog.WorkKind
		low, high string
	}{
		{catalog.WorkHL7Message, newestFirst(now.Add(-Keep)), ""},
		{catalog.WorkHL7Part, "", oldestFirst(now.Add(-Keep))},
		{catalog.WorkHL7Seen, indexDone, indexDone + oldestFirst(now.Add(-KeepSeen))},
	} {
		for low, more := old.low, true; more; {
			var commands []catalog.Command
			more = false
			for w, err := range in.cfg.Catalog.WorkBetween(ctx, old.kind, low, old.high) {
				if err != nil {
					return err
				}
				id, _, _ := strings.Cut(w.Key, "/")
				t, err := in.cfg.Catalog.Work(ctx, catalog.WorkHL7Seen, id)
				if err != nil && !status.IsNotFound(err) {
					return err
				}
				if strings.HasPrefix(t.Index, indexWaiting) {
					continue
				}
				commands = append(commands, catalog.PutWork{Kind: w.Kind, Key: w.Key, Base: w.Number})
				if low, more = w.Index, len(commands) == pruneAtOnce; more {
					break
				}
			}
			if len(commands) == 0 {
				break
			}
			if _, err := in.commit(ctx, commands); err != nil {
				return err
			}
		}
	}
	return nil
}
