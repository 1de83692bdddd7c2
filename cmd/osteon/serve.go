package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"osteon/cmd/osteon/devring"
	"osteon/cmd/osteon/internal/openjpeg"
	"osteon/node"
	"osteon/node/config"
)

type serveCmd struct{ listenFlags }

func (c serveCmd) Run(ctx context.Context, g *Globals) error {
	cfg, err := g.loadValid(c.listenFlags)
	if err != nil {
		return err
	}
	log, err := config.NewLog(g.stderr, cfg.Log)
	if err != nil {
		return fmt.Errorf("%w: %w", errConfig, err)
	}
	if err := actAsOwner(cfg.Dir); err != nil {
		return err
	}
	spareThread()
	defer paceCollector()()
	env := config.Env{Log: log, Decoder: openjpeg.New, Notify: systemdNotifier(log)}
	if seek, err := time.ParseDuration(os.Getenv(devring.SeekVariable)); err == nil && cfg.HTTP.Trial {
		reads, err := os.OpenFile(filepath.Join(cfg.Dir, "shard-reads"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		defer reads.Close()
		env.FS = devring.SlowShards(seek, reads)
	}
	err = node.Run(ctx, cfg, env)
	var denied *fs.PathError
	if os.Geteuid() != 0 && errors.Is(err, fs.ErrPermission) && errors.As(err, &denied) && isBelow(denied.Path, cfg.Dir) {
		err = fmt.Errorf("%w; start the node as the owner of its files, or run as root: chown -hR %d:%d %s",
			err, os.Geteuid(), os.Getegid(), cfg.Dir)
	}
	return err
}

// systemdNotifier returns a function that tells systemd that the node has started, and its state
// (sd_notify(3)). It returns nil if systemd does not wait for that.
func systemdNotifier(log *slog.Logger) func(state string) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	os.Unsetenv("NOTIFY_SOCKET") // a key command must not inherit it
	return func(state string) {
		conn, err := net.Dial("unixgram", socket)
		if err == nil {
			defer conn.Close()
			_, err = fmt.Fprintf(conn, "READY=1\nSTATUS=%.500s", strings.ReplaceAll(state, "\n", " "))
		}
		if err != nil {
			log.Error("systemd not notified; systemctl start may keep waiting", "err", err)
		}
	}
}
