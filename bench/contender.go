package bench

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure"
)

// A Contender starts an archive in an empty directory. The archive's Close must end its processes.
type Contender func(ctx context.Context, dir string) (*Archive, error)

// RingContender returns a Contender for a ring of Osteon. It ignores cfg.Dir.
func RingContender(cfg RingConfig) Contender {
	return func(ctx context.Context, dir string) (*Archive, error) {
		cfg.Dir = filepath.Join(dir, "r") // short, because the path of a socket is limited
		r, err := StartRing(ctx, cfg)
		if err != nil {
			return nil, err
		}
		r.closed = func() {
			r.orders.Close()
			r.events.Wait()
		}
		return r.Archive, nil
	}
}

// fresh gives one round to a new archive, and then deletes the archive's data. The disk therefore
// holds one turn at a time, and every round starts from the same state.
func (t *turn) fresh(ctx context.Context, start Contender, isLastRound bool) (err error) {
	dir := filepath.Join(t.Dir, "turn")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, os.RemoveAll(dir), syncDir(t.Dir))
	}()
	if t.a, err = start(ctx, dir); errors.Is(err, ErrAbsent) {
		t.noteOnce(err.Error())
		return nil
	} else if err != nil {
		return err
	}
	defer t.a.Close()
	if t.a.Differs != "" {
		t.noteOnce(t.a.Name + ": " + t.a.Differs)
	}
	if !isLastRound {
		t.Catalog = 0
	}
	if err := t.round(ctx); err != nil {
		return err
	}
	return t.last(ctx)
}

// syncDir waits for the file system to commit deletions, so that they do not slow the next turn.
func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err = f.Sync(); errors.Is(err, syscall.EINVAL) { // some file systems cannot sync a directory
		err = nil
	}
	return errors.Join(err, f.Close())
}

// freeBytesMin is the free disk space at which a store load ends early. The rest is for sealing.
const freeBytesMin = 4 << 30

// isDiskLow reports whether the disk of dir is nearly full. A small disk counts from a tenth free.
func isDiskLow(dir string) bool {
	free, total, err := erasure.Space(vfs.Default, dir)
	return err == nil && free < min(freeBytesMin, total/10)
}

// fileBytes returns the total size of the files below dir. Files may come and go meanwhile.
func fileBytes(dir string) (total int64) {
	filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if info, err := d.Info(); err == nil {
				total += info.Size()
			}
		}
		return nil
	})
	return total
}
