package bucket

import (
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// pageEntries is the largest number of entries in one page of a listing.
const pageEntries = 1000

func hasCode(err error, codes ...string) bool {
	return slices.Contains(codes, minio.ToErrorResponse(err).Code)
}

// IsOutage reports whether a read failed because of the network or the service, and not because
// the object is gone or the service refuses it.
func IsOutage(err error) bool {
	var answer minio.ErrorResponse
	if errors.As(err, &answer) {
		status := answer.StatusCode
		return status/100 != 4 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
	}
	return err != nil && !errors.Is(err, ErrNotFound)
}

// requestID returns the version ID for a request. Services without versioning may refuse "null".
func (v Version) requestID() string {
	if v.Current && !v.hasID() {
		return ""
	}
	return v.ID
}

// putVersion sends Content-MD5 with the object, or with each part of a multipart upload, so the
// service refuses bytes that changed on the way.
func (s *s3) putVersion(ctx context.Context, name string, size int64, r io.Reader, until time.Time) (Version, error) {
	o := minio.PutObjectOptions{ContentType: "application/octet-stream", PartSize: partBytes, NumThreads: 1, SendContentMd5: true}
	o.DisableContentSha256 = true // the signature covers the checksum; some services mishandle signed chunks
	if !until.IsZero() {
		o.Mode, o.RetainUntilDate = minio.Compliance, until.UTC()
	}
	if size > partBytes {
		_ = s.abort(ctx, name) // an earlier attempt may have crashed; abortOld gets what this misses
	}
	info, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, r, size, o)
	return Version{Name: name, ID: info.VersionID, ETag: info.ETag, Size: size, Current: true}, err
}

// ETagOf returns the ETag that most services give to these bytes when Put writes them. A version
// with this ETag has this content. Another ETag proves nothing: encryption at the service changes it.
func ETagOf(r io.Reader, size int64) (string, error) {
	var sums []byte
	for left := size; left > 0; left -= partBytes {
		part := md5.New()
		if _, err := io.CopyN(part, r, min(left, partBytes)); err != nil {
			return "", err
		}
		sums = part.Sum(sums)
	}
	if size <= partBytes {
		return fmt.Sprintf("%x", sums), nil
	}
	return fmt.Sprintf("%x-%d", md5.Sum(sums), len(sums)/md5.Size), nil
}

// entries yields the versions below prefix in the service's order. If the service or the
// credentials do not allow that, it yields the current objects.
func (s *s3) entries(ctx context.Context, prefix string) iter.Seq2[Version, error] {
	return func(yield func(Version, error) bool) {
		options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, WithVersions: true}
		var refused error
		begun := false
		for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
			if !begun && hasCode(o.Err, "NotImplemented", "AccessDenied") {
				refused = o.Err
				break
			}
			if begun = true; !yield(s.version(o), o.Err) || o.Err != nil {
				return
			}
		}
		if options.WithVersions = false; refused != nil {
			for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
				v := s.version(o)
				v.Current, v.Partial = true, hasCode(refused, "AccessDenied")
				if !yield(v, o.Err) || o.Err != nil {
					return
				}
			}
		}
		if err := ctx.Err(); err != nil { // minio-go ends a cancelled listing as if it were complete
			yield(Version{}, err)
		}
	}
}

func (s *s3) version(o minio.ObjectInfo) Version {
	if o.StorageClass != "GLACIER" && o.StorageClass != "DEEP_ARCHIVE" {
		o.StorageClass = ""
	}
	return Version{
		Name: strings.TrimPrefix(o.Key, s.prefix), ID: o.VersionID, ETag: o.ETag, Size: o.Size,
		Modified: o.LastModified, Current: o.IsLatest, DeleteMarker: o.IsDeleteMarker, Cold: o.StorageClass,
	}
}

func (s *s3) current(ctx context.Context, name string) (Version, error) {
	o, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	o.Key, o.IsLatest = s.prefix+name, true
	return s.version(o), missing(err)
}

// byNameAndAge orders by name, and the versions of one name newest first.
func byNameAndAge(a, b Version) int {
	rank := func(v Version) int {
		if v.Current {
			return 0
		}
		return 1
	}
	return cmp.Or(strings.Compare(a.Name, b.Name), rank(a)-rank(b), b.Modified.Compare(a.Modified))
}

func (s *s3) listVersions(ctx context.Context, prefix string) iter.Seq2[[]Version, error] {
	return groupByName(s.entries(ctx, prefix))
}

// groupByName collects the versions of each name. Some services put the delete markers of a page
// after all its versions, so a name is complete only when a full page has followed it.
func groupByName(entries iter.Seq2[Version, error]) iter.Seq2[[]Version, error] {
	return func(yield func([]Version, error) bool) {
		var held []Version
		flush := func(keep int) bool {
			slices.SortStableFunc(held, byNameAndAge)
			for len(held) > 0 {
				n := 1
				for n < len(held) && held[n].Name == held[0].Name {
					n++
				}
				if len(held)-n < keep {
					break
				}
				if !yield(slices.Clone(held[:n]), nil) {
					return false
				}
				held = held[n:]
			}
			return true
		}
		flushAt := 4 * pageEntries
		for v, err := range entries {
			if err != nil {
				yield(nil, err)
				return
			}
			if held = append(held, v); len(held) >= flushAt {
				if !flush(pageEntries + 1) {
					return
				}
				flushAt = max(4*pageEntries, 2*len(held))
			}
		}
		flush(0)
	}
}

func (s *s3) versions(ctx context.Context, name string) (all []Version, err error) {
	for v, err := range s.entries(ctx, name) {
		if err != nil {
			return nil, err
		}
		if v.Name == name {
			all = append(all, v)
		}
	}
	slices.SortStableFunc(all, byNameAndAge)
	return all, nil
}

// everyVersion is versions for erasure: it fails if the credentials cannot see hidden versions.
func (s *s3) everyVersion(ctx context.Context, name string) (all []Version, err error) {
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + name, Recursive: true, WithVersions: true}) {
		if hasCode(o.Err, "NotImplemented") {
			return s.versions(ctx, name)
		}
		if o.Err != nil {
			return nil, o.Err
		}
		if v := s.version(o); v.Name == name {
			all = append(all, v)
		}
	}
	return all, ctx.Err()
}

func (s *s3) retainVersion(ctx context.Context, v Version, until time.Time) error {
	mode, at := minio.Compliance, until.UTC()
	err := s.client.PutObjectRetention(ctx, s.bucket, s.prefix+v.Name, minio.PutObjectRetentionOptions{Mode: &mode, RetainUntilDate: &at, VersionID: v.requestID()})
	if minio.ToErrorResponse(err).StatusCode != 0 { // the service refuses to shorten a lock
		if has, lerr := s.versionLocked(ctx, v); lerr == nil && !has.Before(until.Truncate(time.Second)) {
			return nil
		}
	}
	return missing(err)
}

func (s *s3) versionLocked(ctx context.Context, v Version) (time.Time, error) {
	if v.DeleteMarker {
		return time.Time{}, nil
	}
	_, until, err := s.client.GetObjectRetention(ctx, s.bucket, s.prefix+v.Name, v.requestID())
	switch {
	case err == nil && until != nil:
		return *until, nil
	case err == nil, errors.Is(err, io.EOF), hasCode(err, lockless...):
		return time.Time{}, nil
	}
	return time.Time{}, missing(err)
}

func (s *s3) removeVersion(ctx context.Context, v Version) error {
	err := missing(s.client.RemoveObject(ctx, s.bucket, s.prefix+v.Name, minio.RemoveObjectOptions{VersionID: v.ID}))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

func (s *s3) removeUnlocked(ctx context.Context, name string, now time.Time) (next time.Time, err error) {
	all, err := s.everyVersion(ctx, name)
	if err = errors.Join(err, s.abort(ctx, name)); err != nil {
		return next, err
	}
	if len(all) == 0 {
		return next, ErrNotFound
	}
	var failed error
	for _, v := range all {
		until, err := s.versionLocked(ctx, v)
		if err == nil && !until.After(now) {
			err = s.removeVersion(ctx, v)
		} else if err == nil && (next.IsZero() || until.Before(next)) {
			next = until
		}
		if err != nil && !errors.Is(err, ErrNotFound) {
			failed = err
		}
	}
	return next, failed
}

// abort ends the unfinished multipart uploads of an object, as far as the credentials may list them.
func (s *s3) abort(ctx context.Context, name string) error {
	err := s.abortEach(ctx, name, func(u minio.ObjectMultipartInfo) bool { return u.Key == s.prefix+name })
	if hasCode(err, "AccessDenied") {
		return nil
	}
	return err
}

func (s *s3) abortOld(ctx context.Context, prefix string, before time.Time) error {
	return s.abortEach(ctx, prefix, func(u minio.ObjectMultipartInfo) bool { return !u.Initiated.IsZero() && u.Initiated.Before(before) })
}

func (s *s3) abortEach(ctx context.Context, prefix string, chosen func(minio.ObjectMultipartInfo) bool) error {
	core := minio.Core{Client: s.client}
	for key, id := "", ""; ; {
		page, err := core.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, key, id, "", pageEntries)
		if hasCode(err, "NoSuchUpload", "NotImplemented") {
			return nil
		}
		if err != nil {
			return err
		}
		for _, u := range page.Uploads {
			if !strings.HasPrefix(u.Key, s.prefix+prefix) || !chosen(u) {
				continue
			}
			if err := core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID); err != nil && !hasCode(err, "NoSuchUpload") {
				return err
			}
		}
		if !page.IsTruncated || page.NextKeyMarker == key && page.NextUploadIDMarker == id {
			return nil
		}
		key, id = page.NextKeyMarker, page.NextUploadIDMarker
	}
}
