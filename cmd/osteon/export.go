package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/rescue"
	"osteon/node/admin"
	"osteon/node/config"
)

type exportCmd struct {
	UID string `arg:"" optional:"" help:"Study Instance UID. Omit it with --all."`
	Out string `help:"Directory to write to. It is created if needed." placeholder:"DIR" required:"" type:"path"`

	All      bool `help:"Export every study, each to its own directory. Studies that were already exported there are skipped."`
	Original bool `help:"Export the images exactly as they were received, without corrections."`
}

func (c exportCmd) Run(ctx context.Context, g *Globals) error {
	if c.All == (c.UID != "") {
		return fmt.Errorf("%w: want the UID of a study, or --all", term.ErrUsage)
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	if c.All {
		if err := os.MkdirAll(c.Out, 0o700); err != nil {
			return err
		}
		return c.exportAll(ctx, g, client)
	}
	files, err := c.study(ctx, client, c.UID, c.Out)
	switch {
	case err != nil && files == 0:
		return fmt.Errorf("nothing exported: %w", err)
	case err != nil:
		return fmt.Errorf("%w: files written to %s: %d: %w", term.ErrPartly, c.Out, files, err)
	}
	return g.print(map[string]any{"study": c.UID, "files": files, "dir": c.Out}, func(w io.Writer) {
		fmt.Fprintf(w, "%d files written to %s\n", files, filepath.Clean(c.Out))
	})
}

// study writes the files of one study to dir, which is made when there is such a study, and returns how many are whole.
func (c exportCmd) study(ctx context.Context, client *admin.Client, uid, dir string) (files int, err error) {
	export := client.Export
	if c.Original {
		export = client.ExportOriginal
	}
	body, err := export(ctx, uid)
	if err != nil {
		return 0, err
	}
	defer body.Close()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return 0, err
	}
	return untar(body, dir)
}

// exported is what export --all prints.
type exported struct {
	Dir     string `json:"dir"`
	Studies int    `json:"studies"`
	Files   int    `json:"files"`
	There   int    `json:"there_already"`
	// Hidden are studies of which nothing is shown: all of it was rejected.
	Hidden int `json:"hidden"`
	Failed int `json:"failed"`
}

// exportAll goes on where an earlier one ended: a study's directory gets its name when it is whole.
func (c exportCmd) exportAll(ctx context.Context, g *Globals, client *admin.Client) error {
	r := exported{Dir: c.Out}
	for uid, err := range client.AllStudies(ctx) {
		if err != nil {
			return fmt.Errorf("%w: %d studies written: %w", term.ErrPartly, r.Studies, err)
		}
		dir := filepath.Join(c.Out, rescue.FileName(uid))
		if _, err := os.Stat(dir); err == nil {
			r.There++
			continue
		}
		files, err := c.whole(ctx, client, uid, dir)
		switch {
		case errors.Is(err, config.ErrNotFound):
			r.Hidden++
		case errors.Is(err, errNotWritten), errors.Is(err, config.ErrRing), ctx.Err() != nil:
			return fmt.Errorf("%w: %d studies written, run the same command again to continue: %w", term.ErrPartly, r.Studies, err)
		case err != nil:
			r.Failed++
			fmt.Fprintf(g.stderr, "osteon: study %s: %v\n", uid, err)
		default:
			r.Studies++
			r.Files += files
		}
	}
	if err := g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "%d studies with %d files written to %s; %d were there already, %d show nothing\n", r.Studies, r.Files, filepath.Clean(c.Out), r.There, r.Hidden)
	}); err != nil {
		return err
	}
	if r.Failed > 0 {
		return fmt.Errorf("%w: %d studies could not be read: the same command tries them again", term.ErrPartly, r.Failed)
	}
	return nil
}

// errNotWritten: the disk here takes no more.
var errNotWritten = errors.New("cannot write")

// whole exports a study to dir, which is there afterwards with all of it or not at all.
func (c exportCmd) whole(ctx context.Context, client *admin.Client, uid, dir string) (files int, err error) {
	part := dir + ".part"
	if err := errors.Join(os.RemoveAll(part), os.Mkdir(part, 0o700)); err != nil {
		return 0, fmt.Errorf("%w: %w", errNotWritten, err)
	}
	files, err = c.study(ctx, client, uid, part)
	var disk *os.PathError
	if errors.As(err, &disk) {
		err = fmt.Errorf("%w: %w", errNotWritten, err)
	}
	if err == nil {
		if err = os.Rename(part, dir); err != nil {
			err = fmt.Errorf("%w: %w", errNotWritten, err)
		}
	}
	if err != nil {
		_ = os.RemoveAll(part) // the first error counts
	}
	return files, err
}
