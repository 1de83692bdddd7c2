package replica

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"osteon/dicomsvc/audit"
)

// A Salvage merges the audit logs from the remains of a ring into JSON lines, with one audit.Record
// on each line. It writes each entry once. It is not safe for concurrent use.
type Salvage struct {
	// Entries counts the lines.
	Entries int64

	out  *json.Encoder
	next map[string]int64 // by log: the first entry that is not written yet
}

// NewSalvage returns a Salvage that writes to w.
func NewSalvage(w io.Writer) *Salvage {
	return &Salvage{out: json.NewEncoder(w), next: map[string]int64{}}
}

// AddLines adds the output of an earlier Salvage.
func (s *Salvage) AddLines(r io.Reader) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, frameBytesMax)
	for lines.Scan() {
		var record audit.Record
		if err := json.Unmarshal(lines.Bytes(), &record); err != nil {
			return err
		}
		if err := s.write(record); err != nil {
			return err
		}
	}
	return lines.Err()
}

// AddBackup adds the entries of a backup. It checks the signatures of the checkpoints.
func (s *Salvage) AddBackup(ctx context.Context, r io.Reader) error {
	_, err := readBackup(ctx, r, func(p piece) error { return s.addRun(p.run) })
	return err
}

// AddStore adds the entries of a node's store, whether they are signed or not. A damaged log stops
// no other.
func (s *Salvage) AddStore(ctx context.Context, store *audit.Store) error {
	errs := []error{store.Damage()}
	if _, err := store.Kept(sealPrefix); err != nil { // the store did not open
		return err
	}
	for _, head := range store.Heads() {
		if err := s.addLog(ctx, store, head); err != nil {
			errs = append(errs, fmt.Errorf("audit log %s: %w", head.Log, err))
		}
	}
	return errors.Join(errs...)
}

func (s *Salvage) addLog(ctx context.Context, store *audit.Store, head audit.Head) error {
	for from := max(head.First, s.next[head.Log]); from < head.Size && ctx.Err() == nil; {
		run, err := store.Export(head.Log, from, head.Size, runBytes)
		if err != nil {
			return err
		}
		if len(run.Entries) == 0 {
			return fmt.Errorf("entry %d: %w", from, audit.ErrNotFound)
		}
		if err := s.addRun(run); err != nil {
			return err
		}
		from = run.From + int64(len(run.Entries))
	}
	return ctx.Err()
}

func (s *Salvage) addRun(run audit.Run) error {
	for i, entry := range run.Entries {
		record, err := audit.Decode(entry)
		if err != nil {
			return err
		}
		record.Log, record.Index = run.Log, run.From+int64(i)
		if err := s.write(record); err != nil {
			return err
		}
	}
	return nil
}

func (s *Salvage) write(r audit.Record) error {
	if r.Index < s.next[r.Log] {
		return nil
	}
	s.next[r.Log] = r.Index + 1
	s.Entries++
	return s.out.Encode(r)
}
