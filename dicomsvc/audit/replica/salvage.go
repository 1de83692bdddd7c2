package replica

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit"
	"osteon/raft/vault"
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

// AddBackup adds the entries of a backup. It checks the signatures of the checkpoints.
func (s *Salvage) AddBackup(ctx context.Context, r io.Reader) error {
	_, err := readBackup(ctx, r, func(p piece) error { return s.addRun(p.run) })
	return err
}

// AddStore adds the entries of a node's store, whether they are signed or not. A damaged log stops
// no other.
func (s *Salvage) AddStore(ctx context.Context, store *audit.Store) error {
	errs := []error{store.Damage()}
	if len(store.Heads()) == 0 { // the store may not have opened
		errs = append(errs, store.Err())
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

// SalvageTo has fill add entries to a file, and returns the number of its lines. Entries that are in
// the file already stay there. It creates no file without entries.
func SalvageTo(fsys vfs.FS, path string, fill func(*Salvage)) (entries int64, err error) {
	draft := path + ".new"
	if err := errors.Join(fsys.RemoveAll(draft), vault.WriteSecret(fsys, draft, nil)); err != nil {
		return 0, err
	}
	f, err := fsys.OpenReadWrite(draft, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, err
	}
	w := bufio.NewWriter(f)
	s := NewSalvage(w)
	if err = s.addFile(fsys, path); err == nil {
		fill(s)
	}
	if err = errors.Join(err, w.Flush(), f.Sync(), f.Close()); err != nil || s.Entries == 0 {
		return 0, errors.Join(err, fsys.Remove(draft))
	}
	return s.Entries, fsys.Rename(draft, path)
}

// addFile adds the output of an earlier Salvage, if there is one.
func (s *Salvage) addFile(fsys vfs.FS, path string) error {
	f, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, frameBytesMax)
	for lines.Scan() {
		var record audit.Record
		if err := json.Unmarshal(lines.Bytes(), &record); err != nil {
			return fmt.Errorf("the file is not from an earlier rescue, so move it away: %w", err)
		}
		if err := s.write(record); err != nil {
			return err
		}
	}
	return lines.Err()
}
