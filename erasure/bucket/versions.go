package bucket

import (
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"time"
)

// A Version is one state of an object. Object lock protects versions, not names: anybody with the
// credentials can hide a locked version behind a delete marker or a newer version. An object in a
// directory, or in a bucket without versioning, has a single version.
type Version struct {
	Name string
	// ID is the service's version ID. It is "null" or empty where the object has none.
	ID string
	// ETag changes with the content. It is empty in a directory.
	ETag     string
	Size     int64
	Modified time.Time
	// Current is set for the version that a request without a version ID gets.
	Current bool
	// DeleteMarker is set for a version without content, which a plain DELETE adds.
	DeleteMarker bool
	// Partial is set when the credentials may not list versions, so older ones may be hidden.
	Partial bool
	// Cold names the storage class, if the service must restore the version before a read.
	Cold string
}

func (v Version) hasID() bool { return v.ID != "" && v.ID != "null" }

// Is reports whether v is the version with that ID and ETag.
func (v Version) Is(id, etag string) bool {
	return !v.DeleteMarker && v.ETag == etag && (v.ID == id || !v.hasID() && !Version{ID: id}.hasID())
}

// WithContent returns the versions that are not delete markers, in the same order.
func WithContent(versions []Version) []Version {
	return slices.DeleteFunc(slices.Clone(versions), func(v Version) bool { return v.DeleteMarker })
}

// PutVersion is Put, and returns the version that it wrote.
func (b *Bucket) PutVersion(ctx context.Context, name string, size int64, r io.Reader, until time.Time) (Version, error) {
	s, ok := b.store.(*s3)
	if !ok {
		return Version{Name: name, Size: size, Current: true}, b.Put(ctx, name, size, r, until)
	}
	v, err := s.putVersion(ctx, name, size, r, until)
	return v, b.failed("write", name, err)
}

// Versions returns the versions and delete markers of an object, newest first. It returns none, and
// no error, for an object that does not exist.
func (b *Bucket) Versions(ctx context.Context, name string) ([]Version, error) {
	if s, ok := b.store.(*s3); ok {
		all, err := s.versions(ctx, name)
		return all, b.failed("list the versions of", name, err)
	}
	size, err := b.Size(ctx, name)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return []Version{{Name: name, Size: size, Current: true}}, nil
}

// Current returns the version that Open reads, with a single request. Errors: ErrNotFound.
func (b *Bucket) Current(ctx context.Context, name string) (Version, error) {
	if s, ok := b.store.(*s3); ok {
		v, err := s.current(ctx, name)
		return v, b.failed("look at", name, err)
	}
	size, err := b.Size(ctx, name)
	return Version{Name: name, Size: size, Current: true}, err
}

// ListVersions is List with the versions of each object, newest first. Unlike List, it also yields
// objects that are hidden behind a delete marker.
func (b *Bucket) ListVersions(ctx context.Context, prefix string) iter.Seq2[[]Version, error] {
	return func(yield func([]Version, error) bool) {
		if s, ok := b.store.(*s3); ok {
			for all, err := range s.listVersions(ctx, prefix) {
				if !yield(all, b.failed("list", prefix, err)) {
					return
				}
			}
			return
		}
		for o, err := range b.List(ctx, prefix) {
			if !yield([]Version{{Name: o.Name, Size: o.Size, Current: true}}, err) {
				return
			}
		}
	}
}

// OpenVersion is Open for one version.
func (b *Bucket) OpenVersion(ctx context.Context, v Version) (File, error) {
	if s, ok := b.store.(*s3); ok {
		return &s3File{ctx: ctx, s3: s, name: v.Name, size: v.Size, version: v}, nil
	}
	return b.Open(ctx, v.Name)
}

// OpenOriginal opens an object that is written once, even if it was deleted or overwritten since.
// Of several versions it takes the oldest that check accepts, because nobody can add a version
// before a locked one. If check accepts none, it takes the oldest. check must not close the file.
// Errors: ErrNotFound.
func (b *Bucket) OpenOriginal(ctx context.Context, name string, check func(File) error) (File, error) {
	all, err := b.Versions(ctx, name)
	if err != nil {
		return nil, err
	}
	if all = WithContent(all); len(all) == 0 {
		return nil, b.failed("open", name, ErrNotFound)
	}
	slices.Reverse(all)
	if len(all) > 1 {
		for _, v := range all {
			f, err := b.OpenVersion(ctx, v)
			if err != nil {
				return nil, err
			}
			if check(f) == nil {
				return f, nil
			}
			_ = f.Close() // it was only read
		}
	}
	return b.OpenVersion(ctx, all[0])
}

// RetainVersion is Retain for one version. It usually takes a single request.
func (b *Bucket) RetainVersion(ctx context.Context, v Version, until time.Time) error {
	if s, ok := b.store.(*s3); ok {
		return b.failed("lock", v.Name, s.retainVersion(ctx, v, until))
	}
	return b.Retain(ctx, v.Name, until)
}

// RenewVersion locks a version for keep from now on, unless more than half of that is left. Reading
// a lock is much cheaper than writing one.
func (b *Bucket) RenewVersion(ctx context.Context, v Version, now time.Time, keep time.Duration) error {
	if until, err := b.VersionLocked(ctx, v); err == nil && until.Sub(now) > keep/2 {
		return nil
	}
	return b.RetainVersion(ctx, v, now.Add(keep))
}

// VersionLocked is Locked for one version.
func (b *Bucket) VersionLocked(ctx context.Context, v Version) (time.Time, error) {
	if s, ok := b.store.(*s3); ok {
		until, err := s.versionLocked(ctx, v)
		return until, b.failed("look at the lock of", v.Name, err)
	}
	return b.Locked(ctx, v.Name)
}

// RemoveUnlocked deletes each version of an object whose lock has ended by now. It returns when the
// next lock ends, or the zero time when nothing is left. Errors: ErrNotFound if nothing was there.
func (b *Bucket) RemoveUnlocked(ctx context.Context, name string, now time.Time) (next time.Time, err error) {
	if s, ok := b.store.(*s3); ok {
		next, err = s.removeUnlocked(ctx, name, now)
		return next, b.failed("delete", name, err)
	}
	if _, err := b.Locked(ctx, name); err != nil {
		return next, err
	}
	return next, b.Remove(ctx, name)
}

// RemoveUnfinished aborts the multipart uploads below prefix that began more than a day before now.
// A directory needs no such call: Put cleans it.
func (b *Bucket) RemoveUnfinished(ctx context.Context, prefix string, now time.Time) error {
	if s, ok := b.store.(*s3); ok {
		return b.failed("abort unfinished uploads of", prefix, s.abortOld(ctx, prefix, now.Add(-unfinishedKept)))
	}
	return nil
}
