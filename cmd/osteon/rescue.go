package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/keys"
	"osteon/node/member"
)

type rescueCmd struct {
	Shards []string `help:"Where the surviving data is: node directories, copies of their shards directories, or an off-ring copy (a directory or s3://BUCKET/PREFIX). Give all that you have." required:"" placeholder:"DIR"`
	Keys   string   `help:"File from osteon backup. Default with --identity: the newest automatic backup in the directories." type:"path" placeholder:"FILE"`
	Out    string   `help:"Directory for the DICOM files and the report. Files from an earlier rescue are kept." required:"" type:"path" placeholder:"DIR"`

	Rejected string `help:"Directory outside --out for the images that the ring did not show: rejected and expired ones, and further versions. Without it, they are only counted." type:"path" placeholder:"DIR"`

	Store    string `help:"Send the instances to this AE instead of writing files; --out gets the report, and the images that the AE could misfile. Add --original to refill a ring made by osteon restore." placeholder:"AET@HOST:PORT"`
	Original bool   `help:"Rescue the instances as they were received, without corrections. A ring made by osteon restore applies the corrections again."`

	WithIssuer bool `help:"Write the patient's Issuer of Patient ID into the files that lack it, so that another archive can tell equal IDs apart."`
	unlockFlags

	Endpoint    string `help:"URL of the S3 service." placeholder:"URL"`
	Region      string `help:"Region of the S3 bucket." placeholder:"NAME"`
	Credentials string `help:"File with the S3 credentials, in the format of the AWS command line." type:"path" placeholder:"FILE"`
}

// places sorts what --shards names into directories and buckets.
func (c rescueCmd) places() (dirs []string, copies []*bucket.Bucket, err error) {
	for _, at := range c.Shards {
		if !strings.HasPrefix(at, "s3://") {
			if below := filepath.Join(at, "node"); isDir(below) { // the disk of a node that the package runs; in a node's directory that is a file
				at = below
			}
			dirs = append(dirs, at)
			continue
		}
		b, err := bucket.Open(bucket.Config{To: at, Endpoint: c.Endpoint, Region: c.Region, Credentials: c.Credentials})
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %w", term.ErrUsage, err)
		}
		copies = append(copies, b)
	}
	return dirs, copies, nil
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// isWithin reports whether an absolute path is dir or lies below it, also by links. Neither need exist.
func isWithin(path, dir string) bool {
	rest, err := filepath.Rel(withoutLinks(dir), withoutLinks(path))
	return err == nil && filepath.IsLocal(rest)
}

// withoutLinks resolves the links in the part of a path that exists.
func withoutLinks(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	} else if parent := filepath.Dir(path); parent != path {
		return filepath.Join(withoutLinks(parent), filepath.Base(path))
	}
	return path
}

// Help is shown below the flags.
func (rescueCmd) Help() string {
	return "Rescue reads studies from the disks of a ring that no longer runs. Stop every node that uses the directories first: " +
		"rescue changes files in them, as the start of a node does.\n\n" +
		"Without --identity and --passphrase-file, the keys come from the node directories that still hold their root.key. " +
		"Those directories also yield the instances that were not sealed yet.\n\n" +
		"With --identity, the folder backup opens the journals, and the packs that were sealed after it was written.\n\n" +
		"--out gets only what the ring showed. Rejected images are written only to --rejected. Keep that directory out of any other archive.\n\n" +
		"The audit records of all sources go to audit.jsonl in --out. That file names patients."
}

func (c rescueCmd) Run(ctx context.Context, g *Globals) error {
	if c.WithIssuer && c.Original {
		return fmt.Errorf("%w: the issuer cannot be written into originals; leave out --with-issuer or --original", term.ErrUsage)
	}
	if c.Rejected != "" && (isWithin(c.Rejected, c.Out) || isWithin(c.Out, c.Rejected)) {
		return fmt.Errorf("%w: --rejected and --out must not lie inside each other, because an import would show the rejected images; name another directory", term.ErrUsage)
	}
	log, err := config.NewLog(g.stderr, config.LogConfig{Level: "warn"})
	if err != nil {
		return err
	}
	dirs, copies, err := c.places()
	if err != nil {
		return err
	}
	settings, _, err := g.load(listenFlags{})
	if err != nil { // only a locked root.key needs it
		log.Warn("configuration not read", "err", err)
	}
	nodes := openRemains(dirs, settings.RootKey, log)
	defer func() {
		for _, n := range nodes {
			if err := n.Close(); err != nil {
				log.Warn("closing a node directory failed", "err", err)
			}
		}
	}()
	backedUp, unread := c.openBackup(ctx, dirs, copies, log)
	if errors.Is(unread, term.ErrUsage) {
		return unread
	} else if backedUp != nil {
		closed := slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool {
			return slices.ContainsFunc(nodes, func(n *node.Remains) bool { return n.Dir() == dir })
		})
		if err := backedUp.CatchUp(ctx, closed); err != nil {
			log.Warn("a node's log cannot be read; it may know of corrections after the backup", "err", err)
		}
		nodes = append(nodes, backedUp)
	}
	if len(nodes) == 0 && c.Identity != "" {
		c.warnOfLag(dirs, log)
	}
	table, err := c.table(ctx, nodes, backedUp, dirs, copies, log)
	if err != nil {
		return errors.Join(err, unread)
	}
	defer table.Close()
	backup := rescue.NewBackupReader(table)
	cfg, to := rescue.Config{FS: vfs.Default, Table: backup, Shards: dirs, Copies: copies, Out: c.Out, Rejected: c.Rejected, Original: c.Original, WithIssuer: c.WithIssuer, Log: log}, filepath.Clean(c.Out)
	node.PrepareRescue(ctx, &cfg, nodes)
	for _, j := range cfg.Unopened {
		log.Warn("journal not read in full; it may hold instances that were not sealed", "dir", j.Dir, "err", j.Why)
	}
	if c.Store != "" {
		at, err := newStoring(ctx, c.Store)
		if err != nil {
			return err
		}
		defer at.end(ctx) // what was answered is stored, however this ends
		cfg.Store, to = at.store, c.Store
	}
	r, err := rescue.Run(ctx, cfg)
	if errors.Is(err, rescue.ErrNoPlace) {
		return fmt.Errorf("%w: %w; repeat the command with --rejected DIR, which moves them there", term.ErrUsage, rescue.ErrNoPlace)
	}
	if errors.Is(err, rescue.ErrSharedIDs) {
		return fmt.Errorf("%w: nothing was sent to %s: %w; repeat the command with --with-issuer and without --original", term.ErrUsage, c.Store, rescue.ErrSharedIDs)
	}
	if err != nil {
		// The audit log needs no shards. The backup was not read as far as its part of the log.
		if n, _, err := c.rescueAudit(ctx, strings.NewReader(""), nodes, dirs, copies, log); n > 0 && err == nil {
			log.Warn("the audit log was rescued although the images were not", "entries", n, "file", filepath.Join(c.Out, rescuedAuditFile))
		}
		return fmt.Errorf("rescue stopped after %d packs and %d instances: %w; fix the cause and run the same command to continue", r.Packs, r.Instances, err)
	}
	if r.AuditEntries, r.AuditUnread, err = c.rescueAudit(ctx, backup, nodes, dirs, copies, log); err != nil {
		return err
	}
	if err := g.print(r, func(w io.Writer) { printRescue(w, r, to) }); err != nil {
		return err
	}
	return rescueOutcome(r)
}

// warnOfLag names the large automatic backups that are the only source of the rescue.
func (c rescueCmd) warnOfLag(dirs []string, log *slog.Logger) {
	if filepath.Base(c.Keys) == keys.EscrowFile {
		dirs = []string{filepath.Dir(c.Keys)}
	}
	for _, dir := range dirs {
		for _, warning := range keys.LagWarnings(vfs.Default, dir) {
			log.Warn("no folder backup was read; add a directory that has one to --shards", "why", warning)
		}
	}
}

// openRemains opens those of the directories that are whole nodes with their root keys.
func openRemains(dirs []string, key config.RootKeyConfig, log *slog.Logger) (nodes []*node.Remains) {
	for _, dir := range dirs {
		var n *node.Remains
		err := actAsOwner(dir)
		if err == nil {
			n, err = node.OpenLockedRemains(dir, key, config.Env{Log: log})
		}
		actAsCaller() // n keeps the file system that it was opened with
		switch {
		case err == nil:
			nodes = append(nodes, n)
		case !errors.Is(err, member.ErrNoNode):
			log.Warn("node directory cannot be opened; using only its shards", "dir", dir, "err", err)
		}
	}
	return nodes
}

// rescueScratch is the folder in --out that holds the catalog of a backup during the rescue.
const rescueScratch = ".osteon-rescue"

// openBackup opens the folder backup, if the recovery key is given. It may return remains and an error.
func (c rescueCmd) openBackup(ctx context.Context, dirs []string, copies []*bucket.Bucket, log *slog.Logger) (*node.Remains, error) {
	identity, err := c.identities()
	if identity == "" {
		return nil, err
	}
	r, faults := node.OpenBackupRemains(ctx, config.Env{Log: log}, identity, filepath.Join(c.Out, rescueScratch), dirs, copies)
	for _, err := range faults {
		log.Warn("skipping a backup that cannot be read; it may know of later studies and deletions", "err", err)
	}
	return r, errors.Join(faults...)
}

// table opens the keys: exported ones where the flags name them, else the newest. nodes includes
// backedUp, unless that is nil.
func (c rescueCmd) table(ctx context.Context, nodes []*node.Remains, backedUp *node.Remains, dirs []string, copies []*bucket.Bucket, log *slog.Logger) (io.ReadCloser, error) {
	newest := node.NewestRemains(nodes)
	switch {
	case c.Keys != "":
		return openKeys(c.Keys, c.unlockFlags)
	case c.Identity != "" || c.PassphraseFile != "":
		file, err := newestKeys(ctx, dirs, copies, c.unlockFlags, log)
		if backedUp == nil || err == nil && newest.OlderThan(file.head) {
			return file, err
		}
		if err == nil {
			_ = file.Close() // only read
		}
	case newest == nil:
		return nil, fmt.Errorf("%w: no keys found, because none of the directories can be opened with its own root.key; give the recovery key with --identity, or a backup with --keys and --passphrase-file", term.ErrUsage)
	}
	r, w := io.Pipe()
	go func() { w.CloseWithError(newest.WriteKeyTable(ctx, w)) }() // ends when the table is read, or r closed
	return r, nil
}

type escrowedTable struct {
	*lockedTable
	head rescue.TableHead
}

// newestKeys opens the latest of the key tables that nodes kept in their directories and beside off-ring copies. It passes over those that are damaged, or
// locked for somebody else, as at a node that was down when the recipients changed.
func newestKeys(ctx context.Context, dirs []string, copies []*bucket.Bucket, with unlockFlags, log *slog.Logger) (*escrowedTable, error) {
	var all []func() (*lockedTable, error)
	for _, dir := range dirs {
		path := filepath.Join(dir, keys.EscrowFile)
		if _, err := os.Stat(path); err == nil {
			all = append(all, func() (*lockedTable, error) { return openKeys(path, with) })
		}
	}
	for _, from := range copies {
		versions, err := from.Versions(ctx, keys.EscrowFile)
		if err != nil {
			return nil, err
		}
		// A delete marker or an overwrite may hide the backup: take the newest version that can be read.
		versions = bucket.WithContent(versions)
		for i, v := range versions {
			// An outage says nothing about a version. An older one would lack recent studies and
			// erasures, so it must not stand in.
			var outage bool
			open := func() (*lockedTable, error) { return openCopiedKeys(ctx, from, v, with, &outage) }
			if i < len(versions)-1 {
				if _, err := readTable(open); err != nil && !outage {
					log.Warn("skipping a version of the backup that cannot be read", "version", v.ID, "err", err)
					continue
				}
			}
			all = append(all, open)
			break
		}
	}
	newest, latest := -1, rescue.TableHead{}
	var left []error
	for i, open := range all {
		head, err := readTable(open)
		if err != nil {
			log.Warn("skipping a backup that cannot be read", "err", err)
			left = append(left, err)
		} else if newest < 0 || head.Applied > latest.Applied {
			newest, latest = i, head
		}
	}
	switch {
	case newest >= 0:
		file, err := all[newest]()
		return &escrowedTable{file, latest}, err
	case len(left) > 0:
		return nil, errors.Join(left...)
	}
	return nil, fmt.Errorf("%w: no %s and no readable folder backup was found beside the shards; give a backup with --keys", term.ErrUsage, keys.EscrowFile)
}

// readTable reads a key table to its end and returns its head.
func readTable(open func() (*lockedTable, error)) (head rescue.TableHead, err error) {
	file, err := open()
	if err != nil {
		return head, err
	}
	defer file.Close()
	table, err := rescue.OpenTable(file)
	for err == nil {
		_, err = table.Next()
	}
	if !errors.Is(err, io.EOF) {
		return head, fmt.Errorf("read the keys of %s: %w", file.from, err)
	}
	return table.Head, nil
}

// outageWatch sets *outage when a read fails for a reason that may pass.
type outageWatch struct {
	io.ReaderAt
	outage *bool
}

func (w outageWatch) ReadAt(p []byte, off int64) (int, error) {
	n, err := w.ReaderAt.ReadAt(p, off)
	if n < len(p) && bucket.IsOutage(err) {
		*w.outage = true
	}
	return n, err
}

func openCopiedKeys(ctx context.Context, from *bucket.Bucket, v bucket.Version, with unlockFlags, outage *bool) (*lockedTable, error) {
	unlock, err := with.unlocker()
	if err != nil {
		return nil, err
	}
	f, err := from.OpenVersion(ctx, v)
	if err != nil {
		return nil, err
	}
	table, err := unlock(io.NewSectionReader(outageWatch{f, outage}, 0, f.Size()))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s in %s: %w", keys.EscrowFile, from, err), f.Close())
	}
	return &lockedTable{table, f, from.String()}, nil
}
