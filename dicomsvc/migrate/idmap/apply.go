package idmap

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"sync/atomic"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Config is what Apply needs.
type Config struct {
	Catalog *catalog.Catalog
	Curate  *curate.Service
}

// Apply records each row as a merge, and returns how many rows are in force. The catalog applies a
// merge to the studies that it has and to those that arrive later. Stored objects do not change.
//
// Apply can be repeated. It does not make a merge again that a person has undone. It changes nothing
// and returns status.ErrConflict if an old ID is already merged into another patient. Other errors
// are those of curate.Service.CorrectAhead.
func Apply(ctx context.Context, cfg Config, p catalog.Principal, source string, table Table) (applied int, err error) {
	var open []Row
	for _, row := range table {
		from, err := cfg.Catalog.Survivor(ctx, row.From)
		if err != nil {
			return 0, err
		}
		to, err := cfg.Catalog.Survivor(ctx, row.To)
		switch {
		case err != nil:
			return 0, err
		case from == to:
			applied++
		case from != row.From:
			return 0, fmt.Errorf("%w: ID table: line %d: the old ID is already merged into another patient; undo that merge, or remove the row", status.ErrConflict, row.Line)
		default:
			open = append(open, row)
		}
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next, merged atomic.Int64
	var workers sync.WaitGroup
	for range min(appliers, len(open)) {
		workers.Go(func() { // ends with the rows, or at the first error
			for i := next.Add(1) - 1; i < int64(len(open)) && ctx.Err() == nil; i = next.Add(1) - 1 {
				if record, err := merge(ctx, cfg, p, source, open[i]); err != nil {
					stop(fmt.Errorf("ID table: line %d: %w", open[i].Line, err))
				} else if !record.Undone() {
					merged.Add(1)
				}
			}
		})
	}
	workers.Wait()
	return applied + int(merged.Load()), context.Cause(ctx)
}

// merge changes only the ID and the issuer. Each study keeps its own name and birth date, so a wrong
// row can still be noticed.
func merge(ctx context.Context, cfg Config, p catalog.Principal, source string, row Row) (*catalog.CorrectionRecord, error) {
	to, err := cfg.Catalog.Survivor(ctx, row.To)
	if err != nil {
		return nil, err
	}
	c := catalog.Correction{Kind: catalog.MergePatient, Patient: row.From, To: to, KeepOwn: true, Why: "ID table of the migration from " + source}
	// The keyed hash keeps the correction's ID from revealing the patient.
	sum := sha256.Sum256(fmt.Appendf(nil, "idmap %q %q", row.From, row.To))
	keyed := cfg.Catalog.UIDHash(string(sum[:]))
	copy(c.ID[:], keyed[:])
	if c.PatientAttributes, err = dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192").Encode(nil, dicom.ExplicitVRLittleEndian); err != nil {
		return nil, err
	}
	return cfg.Curate.CorrectAhead(ctx, p, c)
}
