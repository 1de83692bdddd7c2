// Package importer stores the files that people bring: DICOM files, documents, archives and disc
// images. Everything goes through ingest, so it is checked, deduplicated and audited as any store is.
package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/importer/media"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/workflow"
	"osteon/raft/catalog"
)

// Config is what New needs. All fields but Issuer are required.
type Config struct {
	Guard    *access.Guard
	Catalog  *catalog.Catalog
	Backlog  *backlog.Queue
	Query    *query.Service
	Source   *retrieve.Source
	Workflow *workflow.Service
	Put      func(context.Context, ingest.PutRequest) (ingest.PutResult, error)
	// Ring is optional. Without it, a bare ID finds a patient of ADT only under Issuer.
	Ring *cluster.View
	// Issuer is the issuer of the patient IDs in files that name none.
	Issuer string
	// Dir is a directory of FS for encrypted temporary files. New removes it with its content.
	Dir  string
	FS   vfs.FS
	Now  func() time.Time
	Rand io.Reader
	Log  *slog.Logger
}

// A Service imports files. It is safe for concurrent use.
type Service struct {
	cfg       Config
	wrapping  chan struct{} // holds a token for each document that is being wrapped
	unpacking chan struct{} // holds a token for each archive that is being listed
	// bySize is held while a document is stored. The index follows from its size.
	bySize [documentLocks]sync.Mutex
}

// New returns a Service, and removes the temporary files that a crash has left.
func New(cfg Config) *Service {
	if err := cfg.FS.RemoveAll(cfg.Dir); err != nil {
		cfg.Log.Warn("temporary files of earlier imports not removed", "err", err)
	}
	return &Service{cfg: cfg, wrapping: make(chan struct{}, parallelDocuments), unpacking: make(chan struct{}, parallelArchives)}
}

// A Request is one file to import.
type Request struct {
	// Name labels the file in the results, and gives a document its title.
	Name string
	Body io.Reader
	// Size is the size of the file, or 0 if it is unknown. For a preview, Body may be shorter.
	Size int64
	// To says where the file belongs. It may be empty for DICOM files.
	To Address
	// SkipDocuments passes over documents, because the file comes from a disc with images.
	SkipDocuments bool
	// SamePerson confirms that the DICOM files belong to To, even if they describe another person.
	SamePerson bool
}

// Import stores a file, or the files in an archive, and reports each of them. A bad file is a
// failed Result and no error. report is never called concurrently, and not before the body is read.
// The principal needs access.Store. Errors: those of Resolve, and that of ctx.
func (s *Service) Import(ctx context.Context, p catalog.Principal, req Request, report func(Result)) error {
	return s.start(ctx, &run{Service: s, who: p, report: report}, req)
}

// Preview is Import without the storing. It reads only the header of a DICOM file.
func (s *Service) Preview(ctx context.Context, p catalog.Principal, req Request, report func(Result)) error {
	return s.start(ctx, &run{Service: s, who: p, report: report, preview: true}, req)
}

// A run is the work on one Request.
type run struct {
	*Service
	who     catalog.Principal
	preview bool
	target  *Target // nil if there is none
	budget  *media.Budget
	// isOutside, chosen and studies serve Review and Accept. subjectsOnly serves Inspect.
	isOutside, subjectsOnly bool
	chosen, studies         map[string]bool
	check                   func() error // nil except for Accept
	locals                  sync.Map     // the results of localTraits
	isConfirmed             bool         // see Request.SamePerson
	confirmed               sync.Map     // the UIDs of the studies for which the audit log has that
	// fault is the first failure of a temporary file.
	fault atomic.Pointer[error]

	mu     sync.Mutex
	report func(Result)
}

func (r *run) noteFault(err error) { r.fault.CompareAndSwap(nil, &err) }

// An upload is a file whose content is being read.
type upload struct {
	media.Item
	*spool
	depth   int // the number of archives around it
	setting media.Setting
}

// isPartial reports whether the content has ended before the file's stated size.
func (u upload) isPartial() bool { return u.err == io.EOF && u.size < u.Size }

func (s *Service) start(ctx context.Context, r *run, req Request) (err error) {
	if err := s.cfg.Guard.Authorize(ctx, r.who, access.Store); err != nil {
		return err
	}
	if r.isConfirmed = req.SamePerson; req.To != (Address{}) {
		if r.target, err = s.Resolve(ctx, r.who, req.To); err != nil {
			return err
		}
	}
	return s.read(ctx, r, req)
}

func (s *Service) read(ctx context.Context, r *run, req Request) error {
	content := &spool{cfg: &s.cfg, source: req.Body, onFault: r.noteFault}
	defer content.close()
	item := media.Identify(media.File{Name: req.Name, Size: req.Size, Open: func() (io.ReadCloser, error) {
		return io.NopCloser(content.reader()), nil
	}})
	u := upload{Item: item, spool: content}
	if req.SkipDocuments {
		u.setting = media.OnDisc
		if u.Kind == media.Document && u.Content == media.Recording {
			u.Content = media.Graphic // the caller has judged this very file
		}
	}
	result, isDone := r.file(ctx, u)
	if r.subjectsOnly && content.err != nil && content.err != io.EOF {
		return fmt.Errorf("read the file: %w", content.err)
	}
	if fault := r.fault.Load(); r.subjectsOnly && fault != nil {
		return fmt.Errorf("read the file: %w", *fault)
	}
	if item.Kind == media.Directory && item.Err == nil {
		result.Warning = "the disc was not checked for missing files, because its files came one by one; " +
			"to check it, import it as an archive or with osteon import"
	}
	if !isDone {
		// A browser takes no answer before it has sent everything. A failure to read changes nothing.
		io.Copy(io.Discard, io.LimitReader((*unspooled)(content), media.ArchiveBytesMax))
		result.Bytes = max(req.Size, content.size+content.passed)
		r.send(result)
	}
	return ctx.Err()
}

func (r *run) send(result Result) {
	r.mu.Lock() // held while the caller writes, so that a slow reader slows the import
	defer r.mu.Unlock()
	r.report(result)
}

// file imports one file. isDone is set for an archive whose files have been reported instead.
func (r *run) file(ctx context.Context, u upload) (result Result, isDone bool) {
	u.setting.Apply(&u.Item)
	r.choose(&u.Item)
	result = ResultOf(u.Item)
	result.Optional = u.Skip == notChosen
	if r.target != nil && result.Outcome == "" {
		result.Local = r.target.person()
	}
	var err error
	switch {
	case u.IsUndecided:
		err = errPartial
	case result.Outcome != "":
	case u.Kind == media.DICOM:
		err = r.dicom(ctx, u, &result)
	case u.Kind == media.Document:
		err = r.documentInTurn(ctx, u, &result)
	default:
		err = r.archive(ctx, u)
		isDone = err == nil
	}
	switch {
	case errors.Is(err, errPartial) && r.preview && u.depth == 0:
		result.Outcome, result.Reason = Incomplete, "the preview needs the whole file"
	case errors.Is(err, errEmptyArchive):
		result.Outcome, result.Reason = Skipped, err.Error()
	case err != nil:
		result.Outcome, result.Reason = Failed, err.Error()
	}
	return result, isDone
}

var (
	errPartial      = errors.New("the file ends before its stated size; copy it again")
	errEmptyArchive = errors.New("the archive is empty")
)

// whole takes all of an upload, for the formats that need random access.
func (u upload) whole() error {
	if u.Size > media.ArchiveBytesMax {
		return media.ErrTooLarge
	}
	if err := u.fill(); err != nil {
		return fmt.Errorf("read the file: %w", err)
	}
	if u.isPartial() {
		return errPartial
	}
	return nil
}

// documentInTurn stores documents of one size in turn. Two copies of a file get the same UID but
// different times, so the second must find the first in the archive.
func (r *run) documentInTurn(ctx context.Context, u upload, result *Result) error {
	if r.target != nil && !r.preview {
		if err := u.whole(); err != nil {
			return err
		}
		turn := &r.bySize[u.size%documentLocks]
		turn.Lock() // held over the store, but not over the upload
		defer turn.Unlock()
	}
	return r.document(ctx, u, result)
}

func (r *run) unpack(ctx context.Context, u upload, scratch *spool) ([]media.File, error) {
	select {
	case r.unpacking <- struct{}{}:
		defer func() { <-r.unpacking }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return media.Unpack(ctx, u.Name, io.NewSectionReader(u.spool, 0, u.size), r.budget, scratch)
}

// archive imports and reports the files of an archive or a disc image.
func (r *run) archive(ctx context.Context, u upload) error {
	if u.depth >= nestingMax {
		return fmt.Errorf("%w: it lies inside %d other archives; unpack it yourself and import the folder", media.ErrLimit, u.depth)
	}
	if err := u.whole(); err != nil {
		return err
	}
	if r.budget == nil {
		r.budget = media.NewBudget(u.size)
	}
	scratch := &spool{cfg: &r.cfg, err: io.EOF, onFault: r.noteFault}
	defer scratch.close()
	files, err := r.unpack(ctx, u, scratch)
	if err != nil {
		return err
	}
	items, err := media.Survey(ctx, files)
	if err != nil {
		return err
	}
	if len(items) == 0 {
		return errEmptyArchive
	}
	setting := max(u.setting, media.SettingOf(items))
	var group errgroup.Group
	group.SetLimit(parallelFiles)
	for _, item := range items {
		if ctx.Err() != nil {
			break
		}
		entry := upload{Item: item, depth: u.depth + 1, setting: setting}
		if item.Kind == media.Archive { // one at a time, because they share the budget and the disk
			r.entry(ctx, entry, len(items))
			continue
		}
		group.Go(func() error {
			r.entry(ctx, entry, len(items))
			return nil
		})
	}
	return group.Wait()
}

// entry imports and reports one of the total files of an archive.
func (r *run) entry(ctx context.Context, u upload, total int) {
	r.choose(&u.Item)
	if u.Err == nil && u.Skip == "" {
		var content io.ReadCloser
		if content, u.Err = u.Open(); u.Err == nil {
			defer content.Close()
			u.spool = &spool{cfg: &r.cfg, source: content, onFault: r.noteFault}
			defer u.close()
		}
	}
	if result, isDone := r.file(ctx, u); !isDone {
		result.Of = total
		r.send(result)
	}
}
