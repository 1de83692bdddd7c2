// Package upload does the work of osteon import: it finds the files, sends several at once to a
// node, and sums up the answers.
//
// Archives are opened on this machine, so viewers and manuals never cross the network.
package upload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/importer/media"
	"osteon/node/admin"
)

// parallelFiles is how many files are sent at once. Each waits for the journals of two nodes.
const parallelFiles = 4

// Config is what Run needs.
type Config struct {
	Client *admin.Client
	To     admin.ImportAddress
	DryRun bool
	Open   func(path string) (*os.File, error)
	// Progress gets a progress bar if it is a terminal.
	Progress io.Writer
	// NewScratch returns space to unpack a solid archive. If it is nil, only small ones are read.
	NewScratch func() *importer.Scratch
	// OnePerson stores nothing if a DICOM file describes another person than To. Without it, only such
	// files fail. SamePerson confirms that they belong to To.
	OnePerson, SamePerson bool
}

type uploader struct {
	Config
	onlyDICOM bool // documents are neither sent nor counted

	mu      sync.Mutex
	summary *Summary
}

// Run imports files, folders and archives. A bad file is part of the Summary and no error. If the
// node stops answering, Run returns what was done so far with the error. The Summary is nil if
// nothing was tried. Errors: term.ErrUsage for a bad path or for several people, and those of the
// client.
func Run(ctx context.Context, cfg Config, paths []string) (*Summary, error) {
	u := &uploader{Config: cfg, summary: newSummary(cfg.DryRun)}
	from, err := u.find(paths)
	if err != nil {
		return nil, err
	}
	if cfg.To != (admin.ImportAddress{}) {
		target, err := cfg.Client.ImportTarget(ctx, cfg.To)
		if err != nil {
			return nil, err
		}
		u.summary.Target = &target
	}
	if u.summary.Target != nil && cfg.OnePerson && !cfg.DryRun {
		if err := requireOnePerson(ctx, cfg, from, *u.summary.Target); err != nil {
			return nil, err
		}
	}
	defer u.summary.sort()
	return u.summary, u.all(ctx, from)
}

func (u *uploader) all(ctx context.Context, from sources) error {
	if err := u.local(ctx, "files", from.files, media.Alone); err != nil {
		return err
	}
	isNamed := map[string]bool{}
	for _, item := range from.files {
		isNamed[filepath.Clean(item.Name)] = true
	}
	for _, path := range from.folders {
		items, err := media.Survey(ctx, u.walk(path))
		if err != nil {
			return err
		}
		setting := media.SettingOf(items)
		items = slices.DeleteFunc(items, func(item media.Item) bool { return isNamed[item.Name] })
		if err := u.local(ctx, filepath.Base(path), items, setting); err != nil {
			return err
		}
	}
	return nil
}

func (u *uploader) file(path string, size int64) media.File {
	return media.File{Name: path, Size: size, Open: func() (io.ReadCloser, error) { return u.Open(path) }}
}

// walk returns the files below a folder, and reports what it cannot read.
func (u *uploader) walk(root string) (files []media.File) {
	// The separator makes WalkDir enter a root that is a link. The function returns no error.
	filepath.WalkDir(root+string(filepath.Separator), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			return nil
		}
		var info fs.FileInfo
		if err == nil {
			info, err = os.Stat(path)
		}
		item := media.Item{File: media.File{Name: path}, Kind: media.Other, Err: err}
		switch {
		case err != nil:
		case info.Mode().IsRegular():
			files = append(files, u.file(path, info.Size()))
			return nil
		case info.IsDir():
			item.Kind, item.Skip = linkKind, "links to folders are not followed; to import it, name the link itself"
		default:
			item.Skip = "not a regular file"
		}
		u.add(importer.ResultOf(item))
		return nil
	})
	return files
}

// linkKind marks a link to a folder, which the Summary names although it is passed over.
const linkKind media.Kind = "link"

// local imports files of this machine. It opens the archives among them one after the other.
func (u *uploader) local(ctx context.Context, label string, items []media.Item, setting media.Setting) error {
	var plain, archives []media.Item
	for _, item := range items {
		if item.Kind == media.Archive && item.Err == nil && item.Skip == "" {
			archives = append(archives, item)
		} else {
			plain = append(plain, item)
		}
	}
	if err := u.sendAll(ctx, label, plain, setting); err != nil {
		return err
	}
	for _, item := range archives {
		if err := u.archive(ctx, item, setting); err != nil {
			return err
		}
	}
	return nil
}

func (u *uploader) archive(ctx context.Context, archive media.Item, setting media.Setting) error {
	var scratch media.Scratch
	if u.NewScratch != nil {
		temporary := u.NewScratch()
		defer temporary.Close()
		scratch = temporary
	}
	var files []media.File
	f, err := u.Open(archive.Name)
	if err == nil {
		defer f.Close()
		files, err = media.Unpack(ctx, archive.Name, io.NewSectionReader(f, 0, archive.Size), media.NewBudget(archive.Size), scratch)
	}
	if len(files) == 0 {
		if archive.Err = err; err == nil {
			archive.Skip = "the archive is empty"
		}
		u.add(importer.ResultOf(archive))
		return ctx.Err()
	}
	items, err := media.Survey(ctx, files)
	if err != nil {
		return err
	}
	setting = max(setting, media.SettingOf(items))
	for i := range items {
		setting.Apply(&items[i])
	}
	return u.sendAll(ctx, filepath.Base(archive.Name), items, setting)
}

// sendAll sends items to the node, which opens any archives among them.
func (u *uploader) sendAll(ctx context.Context, label string, items []media.Item, setting media.Setting) error {
	if len(items) == 0 {
		return nil
	}
	bar := term.NewProgress(u.Progress, term.Escape(label), len(items))
	defer bar.Done()
	group, sending := errgroup.WithContext(ctx)
	group.SetLimit(parallelFiles)
	for _, item := range items {
		if sending.Err() != nil {
			break
		}
		group.Go(func() error {
			defer bar.Step()
			return u.send(sending, item, setting)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

func (u *uploader) send(ctx context.Context, item media.Item, setting media.Setting) error {
	if result := importer.ResultOf(item); result.Outcome != "" {
		u.add(result)
		return nil
	}
	if u.onlyDICOM && item.Kind == media.Document {
		return nil
	}
	if u.DryRun && item.Kind == media.DICOM {
		isIncomplete := false
		err := u.call(ctx, item, importer.PreviewBytes, setting, func(r importer.Result) {
			if isIncomplete = r.Outcome == importer.Incomplete; !isIncomplete {
				u.add(r)
			}
		})
		if err != nil || !isIncomplete {
			return err
		}
	}
	return u.call(ctx, item, item.Size+1, setting, u.add) // the last read checks a ZIP's checksum
}

// call sends up to limit bytes of a file. It reports a file that cannot be read, and goes on.
func (u *uploader) call(ctx context.Context, item media.Item, limit int64, setting media.Setting, report func(importer.Result)) error {
	content, err := item.Open()
	if item.Err = err; err != nil {
		u.add(importer.ResultOf(item))
		return nil
	}
	defer content.Close()
	do := u.Client.Import
	if u.DryRun {
		do = u.Client.PreviewImport
	}
	body := &watchedReader{source: content, left: limit, isWhole: limit > item.Size}
	file := admin.ImportFile{Name: item.Name, Body: body, Size: item.Size, To: u.To, SkipDocuments: setting != media.Alone || u.onlyDICOM,
		SamePerson: u.SamePerson}
	err = do(ctx, file, func(r importer.Result) {
		if r.Outcome == importer.Skipped && r.Kind == media.Other && r.Of == 0 {
			r.Outcome, r.Reason = importer.Failed, "the node does not know this format; upgrade the node"
		}
		report(r)
	})
	if item.Err = body.failure(); err != nil && item.Err != nil {
		u.add(importer.ResultOf(item))
		return nil
	}
	return err
}

func (u *uploader) add(r importer.Result) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.summary.add(r)
}

// A watchedReader reads up to a limit, and keeps its source's error. That tells a bad file from a
// node that went away.
type watchedReader struct {
	source io.Reader
	left   int64
	// isWhole is set if the source must end before the limit.
	isWhole bool

	mu  sync.Mutex // the HTTP client reads in a goroutine of its own
	err error
}

func (w *watchedReader) Read(p []byte) (int, error) {
	if w.left == 0 && !w.isWhole {
		return 0, io.EOF
	}
	n, err := 0, errors.New("it is still being written; import it again later")
	if w.left > 0 {
		n, err = w.source.Read(p[:min(int64(len(p)), w.left)])
		w.left -= int64(n)
	}
	if w.left == 0 && w.isWhole && err == io.EOF {
		err = nil
	}
	if err != nil && err != io.EOF {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.err = fmt.Errorf("read the file: %w", err)
	}
	return n, err
}

func (w *watchedReader) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}
