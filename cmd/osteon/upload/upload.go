// Package upload does the work of osteon import: it finds the files, sends several at once to a
// node, and sums up the answers.
//
// Archives are read in place on this machine, so viewers and manuals never cross the network.
package upload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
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
}

type uploader struct {
	Config

	mu      sync.Mutex
	summary *Summary
}

// Run imports files, folders and archives. A bad file is part of the Summary and no error. If the
// node stops answering, Run returns what was done so far with the error. The Summary is nil if
// nothing was tried. Errors: term.ErrUsage for a bad path, and those of the client.
func Run(ctx context.Context, cfg Config, paths []string) (*Summary, error) {
	u := &uploader{Config: cfg, summary: newSummary(cfg.DryRun)}
	var folders []string
	var named []media.Item
	for _, path := range paths {
		switch info, err := os.Stat(path); {
		case err != nil:
			return nil, fmt.Errorf("%w: %w", term.ErrUsage, err)
		case info.IsDir():
			folders = append(folders, path)
		case !info.Mode().IsRegular():
			return nil, fmt.Errorf("%w: %s is not a file or a folder; if it is a drive, mount the disc and name its folder", term.ErrUsage, path)
		default:
			named = append(named, media.Identify(u.file(path, info.Size())))
		}
	}
	if cfg.To != (admin.ImportAddress{}) {
		target, err := cfg.Client.ImportTarget(ctx, cfg.To)
		if err != nil {
			return nil, err
		}
		u.summary.Target = &target
	}
	defer u.summary.sort()
	if err := u.local(ctx, "files", named, false); err != nil {
		return u.summary, err
	}
	for _, path := range folders {
		items, err := media.Survey(ctx, u.walk(path))
		if err == nil {
			err = u.local(ctx, filepath.Base(path), items, media.HasImages(items))
		}
		if err != nil {
			return u.summary, err
		}
	}
	return u.summary, nil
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
func (u *uploader) local(ctx context.Context, label string, items []media.Item, besideImages bool) error {
	var plain, archives []media.Item
	for _, item := range items {
		if item.Kind == media.Archive && item.Err == nil {
			archives = append(archives, item)
		} else {
			plain = append(plain, item)
		}
	}
	if err := u.sendAll(ctx, label, plain, besideImages); err != nil {
		return err
	}
	for _, item := range archives {
		if err := u.archive(ctx, item, besideImages); err != nil {
			return err
		}
	}
	return nil
}

func (u *uploader) archive(ctx context.Context, archive media.Item, besideImages bool) error {
	var files []media.File
	f, err := u.Open(archive.Name)
	if err == nil {
		defer f.Close()
		files, err = media.List(archive.Name, f, archive.Size, media.NewBudget(archive.Size))
	}
	if archive.Err = err; err != nil {
		u.add(importer.ResultOf(archive))
		return nil
	}
	items, err := media.Survey(ctx, files)
	if err != nil {
		return err
	}
	if besideImages = besideImages || media.HasImages(items); besideImages {
		media.SkipDocuments(items)
	}
	return u.sendAll(ctx, filepath.Base(archive.Name), items, besideImages)
}

// sendAll sends items to the node, which opens any archives among them.
func (u *uploader) sendAll(ctx context.Context, label string, items []media.Item, besideImages bool) error {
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
			return u.send(sending, item, besideImages)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

func (u *uploader) send(ctx context.Context, item media.Item, besideImages bool) error {
	if result := importer.ResultOf(item); result.Outcome != "" {
		u.add(result)
		return nil
	}
	if u.DryRun && item.Kind == media.DICOM {
		isIncomplete := false
		err := u.call(ctx, item, importer.PreviewBytes, besideImages, func(r importer.Result) {
			if isIncomplete = r.Outcome == importer.Incomplete; !isIncomplete {
				u.add(r)
			}
		})
		if err != nil || !isIncomplete {
			return err
		}
	}
	return u.call(ctx, item, item.Size+1, besideImages, u.add) // the last read checks a ZIP's checksum
}

// call sends up to limit bytes of a file. It reports a file that cannot be read, and goes on.
func (u *uploader) call(ctx context.Context, item media.Item, limit int64, besideImages bool, report func(importer.Result)) error {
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
	err = do(ctx, admin.ImportFile{Name: item.Name, Body: body, Size: item.Size, To: u.To, SkipDocuments: besideImages}, report)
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
