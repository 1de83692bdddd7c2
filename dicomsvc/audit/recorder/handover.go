package recorder

import (
	"context"
	"slices"
	"time"

	"osteon/dicomsvc/audit"
)

// handedAtOnce bounds the records of one call to another node.
const handedAtOnce = 128

// handOver gives another node the records that the store cannot write. Those that the store had accepted
// before it failed stay there too, so the ring has them twice if the store recovers.
func (rec *Recorder) handOver(ctx context.Context) {
	if rec.cfg.HandOver == nil || rec.cfg.Store.Err() == nil {
		return
	}
	queued := slices.DeleteFunc(rec.cfg.Unwritten(), func(r audit.Record) bool { return r.Log == rec.handed.log && r.Index <= rec.handed.index })
	for some := range slices.Chunk(queued, handedAtOnce) {
		if rec.cfg.HandOver(ctx, some) != nil {
			return
		}
		rec.handed = entryID{some[len(some)-1].Log, some[len(some)-1].Index}
	}
	for {
		records := rec.takeHeld()
		if len(records) == 0 {
			return
		}
		if rec.cfg.HandOver(ctx, records) != nil {
			rec.mu.Lock()
			defer rec.mu.Unlock()
			for _, r := range records {
				rec.begin(r)
			}
			return
		}
	}
}

// takeHeld removes some of the records that wait for the store, and ends their bursts.
func (rec *Recorder) takeHeld() (records []audit.Record) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.due = slices.DeleteFunc(rec.due, func(b *burst) bool {
		if b.record.AddsTo != nil || len(records) == handedAtOnce {
			return false
		}
		records, rec.held, b.record.Time = append(records, b.record), rec.held-b.weight(), time.Time{}
		return true
	})
	return records
}
