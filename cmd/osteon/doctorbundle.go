package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/cmd/osteon/internal/bundle"
	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/node/health"
)

const (
	// supportTimeout bounds the node's checks, which read the record of every pack.
	supportTimeout = 5 * time.Minute
	journalTimeout = 30 * time.Second
	journalLines   = "10000"
)

// writeBundle collects what it can. A stopped node or a broken configuration is no error, because
// a bundle is needed most then.
func writeBundle(ctx context.Context, g *Globals, path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: %s already exists; delete it, or choose another name", term.ErrUsage, path)
	}
	if err != nil {
		return fmt.Errorf("create the bundle: %w; choose a folder that this user can write to", err)
	}
	var files []string
	sources, err := collectBundle(ctx, g)
	if err == nil {
		files, err = bundle.Write(f, sources)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return g.print(map[string]any{"bundle": path, "files": files, "missing": sources.Missing}, func(w io.Writer) {
		fmt.Fprintf(w, "Wrote %s: %s\n", path, strings.Join(files, ", "))
		fmt.Fprintln(w, "It names your machines and devices, but holds no patient data, keys or passwords.")
		for _, part := range sources.Missing {
			fmt.Fprintln(w, "Not included:", part)
		}
	})
}

func collectBundle(ctx context.Context, g *Globals) (bundle.Sources, error) {
	info, _ := debug.ReadBuildInfo()
	s := bundle.Sources{Now: time.Now(), Version: versionOf(info, commit), FS: vfs.Default, Missing: []string{}}
	client, err := g.admin()
	if err != nil && (!errors.Is(err, errConfig) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)) {
		return s, err
	}
	if g.URL != "" {
		s.Missing = append(s.Missing, "the configuration and the log: run this command on the node's machine to get them")
	} else if collectLocal(ctx, g, &s); s.Config.Dir != "" {
		client = admin.Dial(s.Config.Dir)
	}
	switch s.Node, err = askSupport(ctx, client); {
	case err != nil && g.URL != "":
		return s, err
	case err != nil:
		s.Missing = append(s.Missing, "the status and the checks: "+err.Error())
	case s.Node.Error != "":
		s.Missing = append(s.Missing, "a part of the status: "+s.Node.Error)
	}
	return s, ctx.Err()
}

func collectLocal(ctx context.Context, g *Globals, s *bundle.Sources) {
	cfg, faults, err := g.load(listenFlags{})
	if err != nil {
		cfg.Dir, faults = g.Dir, []string{err.Error()}
	} else {
		faults = append(faults, validate(cfg)...)
	}
	s.Config, s.ConfigFaults = &cfg, faults
	if g.File == "" {
		s.Missing = append(s.Missing, "your settings: config.json has the defaults; name the node's file with --config")
	}
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	log, err := exec.CommandContext(ctx, "journalctl", "--unit=osteon.service", "--lines="+journalLines, "--output=cat", "--quiet", "--no-pager").Output()
	if s.Log = string(log); err != nil || s.Log == "" {
		s.Missing = append(s.Missing, "the log: journalctl did not give the log of osteon.service; run this command as root, or attach the node's log yourself")
	}
}

func askSupport(ctx context.Context, client *admin.Client) (*health.Support, error) {
	if client == nil {
		return nil, errors.New("the node's directory is not known; name it with --dir")
	}
	brief, cancel := context.WithTimeout(ctx, statusPatience)
	defer cancel()
	if _, err := client.Status(brief); errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("the node has not answered for %s", statusPatience)
	}
	ctx, cancel = context.WithTimeout(ctx, supportTimeout)
	defer cancel()
	s, err := client.Support(ctx)
	if err != nil {
		return nil, err
	}
	return &s, nil
}
