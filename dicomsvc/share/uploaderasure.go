package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"osteon/dicomsvc/importer"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file keeps the erased files of an upload from a download, and from the archive.

const awaitsErasure = "a request to erase its study is open, so it stays in the upload; " +
	"review the upload when that request has ended"

var (
	errUnread = fmt.Errorf("%w: the upload has not been compared with erasures yet; "+
		"open its preview, then download it", status.ErrConflict)
	errMarked = fmt.Errorf("%w: the upload holds erased data, so it cannot be downloaded; "+
		"import the other files, then discard it", status.ErrConflict)
	errErasing = fmt.Errorf("%w: a study of this upload is being erased; try again in a minute",
		status.ErrConflict)
	errOvertaken = errors.New("an erasure was requested or went on during the import; " +
		"review the upload again to import the rest")
)

// withMarks returns an upload with the marks of all erasures so far. It does not wait for the jobs
// that set them.
func (s *Uploads) withMarks(ctx context.Context, id string) (u *upload, err error) {
	running, err := s.cfg.Catalog.ErasedStudies(ctx) // first, because a note goes once its marks are set
	if err != nil {
		return nil, err
	}
	err = rec.Retry(func() error {
		before, err := s.upload(ctx, id)
		if err == nil {
			err = s.ring.Records().MarkMissed(ctx, before.stored)
		}
		if err == nil {
			u, err = s.upload(ctx, id)
		}
		if err == nil && u.stored.Number != before.stored.Number {
			return catalog.ErrRaced // MarkMissed does not report a lost race
		}
		return err
	})
	for _, note := range running {
		if err == nil && slices.Contains(u.Studies, note.Study) && !u.isErased(note.Study) {
			return nil, errErasing
		}
	}
	return u, err
}

// compared is withMarks for an upload that may be unread.
func (s *Uploads) compared(ctx context.Context, u *upload) (*upload, error) {
	if !u.IsRead {
		if err := s.read(ctx, u); err != nil {
			return nil, err
		}
	}
	return s.withMarks(ctx, u.id())
}

// afterErasure returns a check that calls judge if the record of any erasure has changed since judge
// last passed. The check is safe for concurrent use if judge is.
func (s *Uploads) afterErasure(ctx context.Context, judge func() error) (check func() error, err error) {
	var known atomic.Value
	first, err := catalog.ErasureStamp(ctx, s.cfg.Catalog.Reader)
	known.Store(first)
	return func() error {
		stamp, err := catalog.ErasureStamp(ctx, s.cfg.Catalog.Reader)
		if err != nil || stamp == known.Load() {
			return err
		}
		if err = judge(); err == nil {
			known.Store(stamp)
		}
		return err
	}, err
}

// An erasureProgress says how far an erasure has come. Its record also changes when nothing is
// erased: with an approval, a node's report of its time, or new keys.
type erasureProgress struct {
	request             [16]byte
	studies, instances  int
	isDone, isForgotten bool
}

func (s *Uploads) erasures(ctx context.Context) (list []erasureProgress, err error) {
	requests, err := s.cfg.Catalog.Requests(ctx)
	for _, r := range requests {
		if r.Kind == catalog.EraseStudies {
			list = append(list, erasureProgress{
				request: r.ID, studies: len(r.Erased), instances: r.Instances,
				isDone: r.State == catalog.RequestDone, isForgotten: r.Forgotten,
			})
		}
	}
	return list, err
}

// guardImport returns a check that fails once an erasure is requested or goes on. Any erasure
// counts, because it may also be that of the chosen patient. The check is safe for concurrent use.
func (s *Uploads) guardImport(ctx context.Context) (check func() error, err error) {
	var before []erasureProgress
	var isOvertaken atomic.Bool // spares each remaining file a scan of the requests
	check, err = s.afterErasure(ctx, func() error {
		if !isOvertaken.Load() {
			if now, err := s.erasures(ctx); err != nil || slices.Equal(now, before) {
				return err
			}
			isOvertaken.Store(true)
		}
		return errOvertaken
	})
	if err == nil {
		before, err = s.erasures(ctx) // after the stamp, so that every later change is judged
	}
	return check, err
}

// guardDownload refuses an upload that may hold erased files. check fails once that becomes so.
func (s *Uploads) guardDownload(ctx context.Context, id string) (check func() error, err error) {
	judge := func() error {
		switch u, err := s.withMarks(ctx, id); {
		case err != nil:
			return err
		case !u.Erased.IsZero():
			return errMarked
		case !u.IsRead:
			return errUnread
		}
		return nil
	}
	check, err = s.afterErasure(ctx, judge)
	return check, cmp.Or(err, judge())
}

// studiesToErase returns the studies that open requests will erase. An import leaves them out, because
// a file that is stored just before the erasure could reach the catalog after it.
func (s *Uploads) studiesToErase(ctx context.Context) (map[string]bool, error) {
	requests, err := catalog.UnfinishedRequests(ctx, s.cfg.Catalog.Reader)
	studies := map[string]bool{}
	for _, r := range requests {
		if r.Kind == catalog.EraseStudies {
			for _, uid := range r.Studies {
				studies[uid] = true
			}
		}
	}
	return studies, err
}

func (u *upload) isErased(study string) bool { return slices.Contains(u.Erased.Studies, study) }

// hideErased replaces the report on a file of an erased study.
func (u *upload) hideErased(r importer.Result) importer.Result {
	if !u.isErased(r.Study) {
		return r
	}
	return importer.Result{
		Name: r.Name, Kind: r.Kind, Bytes: r.Bytes, Of: r.Of,
		Outcome: importer.Skipped, Reason: "its study was erased",
	}
}
