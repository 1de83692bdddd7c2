package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// dir keeps objects as files of their names.
type dir struct {
	fs    vfs.FS
	path  string
	below string // the folder that holds unfinishedDir
}

// InDirectory returns a directory as a bucket that writes only in one of its folders.
func InDirectory(fs vfs.FS, path, folder string) *Bucket {
	return &Bucket{store: &dir{fs, path, folder}, name: path}
}

func (d *dir) scratch() string { return d.fs.PathJoin(d.path, d.below, unfinishedDir) }

const (
	// unfinishedDir has what is being written, each file under a name of its own: two nodes may write the same object.
	unfinishedDir = "unfinished"
	// unfinishedKept is when a file there that nobody writes to was left by a crash.
	unfinishedKept = 24 * time.Hour
	// unfinishedOld is behind the names of unfinished files of older versions, beside the finished ones.
	unfinishedOld = ".part"
)

// ready refuses a directory that is not there: an unmounted share must not be made anew on the disk below it.
func (d *dir) ready() error {
	if _, err := d.fs.Stat(d.path); err != nil {
		return fmt.Errorf("%w: check that the volume is mounted; Osteon does not create this directory", err)
	}
	return nil
}

func (d *dir) at(name string) string { return d.fs.PathJoin(d.path, name) }

func (d *dir) put(ctx context.Context, name string, size int64, r io.Reader, _ time.Time) error {
	if err := d.ready(); err != nil {
		return err
	}
	path, part := d.at(name), d.fs.PathJoin(d.scratch(), fmt.Sprintf("%016x-%s", rand.Uint64(), flat(name)))
	parent := d.fs.PathDir(path)
	if err := errors.Join(d.fs.MkdirAll(parent, 0o700), d.fs.MkdirAll(d.fs.PathDir(part), 0o700)); err != nil {
		return err
	}
	f, err := d.fs.Create(part, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	n, err := io.Copy(f, &until{ctx, r})
	if err == nil && n != size {
		err = fmt.Errorf("%d bytes came, want %d", n, size)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = d.fs.Rename(part, path)
	}
	if err != nil {
		return errors.Join(err, d.fs.Remove(part))
	}
	d.dropOld(path)
	return d.syncUp(parent)
}

// flat is an object's name as part of a file's: no name has an underscore.
func flat(name string) string { return strings.ReplaceAll(name, "/", "_") }

// unfinished returns the paths of files that were to become an object.
func (d *dir) unfinished(name string) (paths []string, err error) {
	if _, err := d.fs.Stat(d.at(name) + unfinishedOld); err == nil {
		paths = append(paths, d.at(name)+unfinishedOld)
	}
	leaves, err := d.fs.List(d.scratch())
	for _, leaf := range leaves {
		if _, of, _ := strings.Cut(leaf, "-"); of == flat(name) {
			paths = append(paths, d.fs.PathJoin(d.scratch(), leaf))
		}
	}
	if errors.Is(err, iofs.ErrNotExist) {
		err = nil
	}
	return paths, err
}

// dropOld removes what crashes left, by the clock that dated the file just written. What it cannot remove has its turn after the next.
func (d *dir) dropOld(written string) {
	now, err := d.fs.Stat(written)
	if err != nil {
		return
	}
	leaves, _ := d.fs.List(d.scratch())
	for _, leaf := range leaves {
		path := d.fs.PathJoin(d.scratch(), leaf)
		if info, err := d.fs.Stat(path); err == nil && now.ModTime().Sub(info.ModTime()) > unfinishedKept {
			_ = d.fs.Remove(path)
		}
	}
}

// syncUp syncs the directories from one up to the root, which may all be new.
func (d *dir) syncUp(from string) error {
	for {
		f, err := d.fs.OpenDir(from)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil || len(from) <= len(d.path) {
			return err
		}
		from = d.fs.PathDir(from)
	}
}

// until reads while ctx lasts.
type until struct {
	ctx context.Context
	r   io.Reader
}

func (u *until) Read(p []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	return u.r.Read(p)
}

func found(err error) error {
	if errors.Is(err, iofs.ErrNotExist) {
		return ErrNotFound
	}
	return err
}

func (d *dir) size(_ context.Context, name string) (int64, error) {
	info, err := d.fs.Stat(d.at(name))
	if err != nil {
		return 0, found(err)
	}
	return info.Size(), nil
}

type dirFile struct {
	vfs.File
	size int64
}

func (f dirFile) Size() int64 { return f.size }

func (d *dir) open(_ context.Context, name string) (File, error) {
	f, err := d.fs.Open(d.at(name))
	if err != nil {
		return nil, found(err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return dirFile{f, info.Size()}, nil
}

func (d *dir) retain(ctx context.Context, name string, _ time.Time) error {
	_, err := d.size(ctx, name)
	return err
}

// locked also finds what is unfinished: it is there for whoever wants to be rid of the object.
func (d *dir) locked(ctx context.Context, name string) (time.Time, error) {
	_, err := d.size(ctx, name)
	if errors.Is(err, ErrNotFound) {
		if left, lerr := d.unfinished(name); lerr != nil || len(left) > 0 {
			err = lerr
		}
	}
	return time.Time{}, err
}

func (d *dir) remove(_ context.Context, name string) error {
	paths, err := d.unfinished(name)
	for _, path := range append(paths, d.at(name)) {
		if rerr := found(d.fs.Remove(path)); !errors.Is(rerr, ErrNotFound) {
			err = errors.Join(err, rerr)
		}
	}
	return err
}

func (d *dir) list(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) { d.walk(ctx, strings.TrimSuffix(prefix, "/"), yield) }
}

// walk lists what is below name and reports whether to go on.
func (d *dir) walk(ctx context.Context, name string, yield func(Object, error) bool) bool {
	names, err := d.fs.List(d.at(name))
	if errors.Is(err, iofs.ErrNotExist) {
		return true
	}
	if err = errors.Join(err, ctx.Err()); err != nil {
		yield(Object{}, err)
		return false
	}
	slices.Sort(names)
	for _, leaf := range names {
		at := name + "/" + leaf
		info, err := d.fs.Stat(d.at(at))
		switch {
		case errors.Is(err, iofs.ErrNotExist) || strings.HasSuffix(leaf, unfinishedOld):
		case err != nil:
			yield(Object{}, err)
			return false
		case info.IsDir():
			if !d.walk(ctx, at, yield) {
				return false
			}
		case !yield(Object{Name: at, Size: info.Size()}, nil):
			return false
		}
	}
	return true
}
