package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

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
	Keys   string   `help:"File from osteon backup or osteon key export. Default with --identity: the newest automatic backup in the directories." type:"path" placeholder:"FILE"`
	Out    string   `help:"Directory for the DICOM files and the report. Files from an earlier rescue are kept." required:"" type:"path" placeholder:"DIR"`

	Store    string `help:"Send the instances to this AE instead of writing files; --out still gets the report. Add --original to refill a ring made by osteon restore." placeholder:"AET@HOST:PORT"`
	Original bool   `help:"Rescue the instances as they were received, without corrections. A ring made by osteon restore applies the corrections again."`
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

// Help is shown below the flags.
func (rescueCmd) Help() string {
	return "Rescue reads studies from the disks of a ring that no longer runs. Stop every node that uses the directories first: " +
		"rescue changes files in them, as the start of a node does.\n\n" +
		"Without --identity and --passphrase-file, the keys come from the node directories that still hold their root.key. " +
		"Those directories also yield the instances that were not sealed yet.\n\n" +
		"With --identity, the folder backup opens the journals, and the packs that were sealed after it was written.\n\n" +
		"The audit records of all sources go to audit.jsonl in --out. That file names patients."
}

func (c rescueCmd) Run(ctx context.Context, g *Globals) error {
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
	cfg, to := rescue.Config{FS: vfs.Default, Table: backup, Shards: dirs, Copies: copies, Out: c.Out, Original: c.Original, Log: log}, filepath.Clean(c.Out)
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
	if r.LostPacks == 0 && !r.Whole() {
		return fmt.Errorf("%w: %d instances in journals were not rescued; the warnings above say why; keep the disks and run the same command again", term.ErrPartly, r.Unread)
	}
	if !r.Whole() {
		return fmt.Errorf("%w: %s; report.json says why; if shards are missing, add more directories to --shards", term.ErrPartly, lossOf(r))
	}
	if len(r.Uncorrected) > 0 {
		return fmt.Errorf("%w: %d studies lack some of their corrections; check the studies under uncorrected in report.json", term.ErrPartly, len(r.Uncorrected))
	}
	return nil
}

// lossOf counts the lost packs apart from the unconfirmed ones.
func lossOf(r *rescue.Report) string {
	packs, instances := r.UnconfirmedPacks, r.UnconfirmedInstances
	var parts []string
	if packs < r.LostPacks {
		parts = append(parts, fmt.Sprintf("%d packs with %d instances were not rescued", r.LostPacks-packs, r.LostInstances-instances))
	}
	if packs > 0 {
		parts = append(parts, fmt.Sprintf("%d packs with %d instances are not confirmed as rescued", packs, instances))
	}
	return strings.Join(parts, ", and ")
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
		n, err := node.OpenLockedRemains(dir, key, config.Env{Log: log})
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

func printRescue(w io.Writer, r *rescue.Report, dir string) {
	fmt.Fprintf(w, "rescued     %d instances, %s, from %d packs, to %s\n", r.Instances, term.Bytes(r.Bytes), r.Packs, dir)
	fmt.Fprintf(w, "as of       %s, catalog index %d\n", r.Made.Local().Format(time.DateTime), r.Applied)
	for _, line := range []struct {
		n    int
		what string
	}{
		{int(r.AuditEntries), "entries of the audit log are in " + rescuedAuditFile},
		{r.AuditUnread, "copies of the audit log could not be read in full; the warnings above say why"},
		{r.There, "instances were already in the output"},
		{r.Resealed, "packs had been resealed, and were read from the packs that replaced them"},
		{r.Earlier, "packs were missing, and were read from the packs that they had replaced"},
		{r.NewerPacks, "packs were sealed after the backup was written"},
		{r.Journalled, "instances came from journals, because no pack supplied them"},
		{r.Unread, "instances are in journals but were not rescued"},
		{r.Corrected, "instances have their corrections applied"},
		{len(r.Uncorrected), "studies have an instance that could not be corrected, and may name the wrong patient; report.json lists them under uncorrected"},
		{len(r.CheckPatient), "studies may name the wrong patient; check the studies under check_patient in report.json before you use them"},
		{r.WithoutArrival, "instances were sent without the issuer, character set, site, sender and time of their arrival, because the receiver was not restored from this backup; it may join patients with equal IDs"},
		{r.IssuerUnknown, "instances have no issuer in this backup of an earlier release; those that name none got the issuer that their sender has now"},
		{len(r.KeptApart), "studies got an issuer UNKNOWN-..., because another patient has their ID; report.json lists them, and osteon patient merge corrects them"},
		{r.Further, "instances are additional versions of a UID that already has a file"},
		{r.Deleted, "instances were skipped because they had been deleted"},
		{r.UnderDeletedUIDs, "instances in newer packs were skipped because the backup lists their UIDs as deleted; if they were readmitted, rescue with a newer backup"},
		{r.DeletedSince, "of the rescued instances were deleted after this backup was written; to leave them out, rescue with a newer backup"},
		{r.DamagedShards, "shards were damaged; other shards were used instead"},
		{max(0, r.Unsealed-r.UnsealedRescued), "instances are missing: they were not sealed when the keys were written, and no readable journal has them"},
		{r.UnknownShards, "shard files have no key: they were sealed after the backup was written, or were no longer in use"},
	} {
		if line.n > 0 {
			fmt.Fprintf(w, "%11d %s\n", line.n, line.what)
		}
	}
	if len(r.Held) > 0 {
		fmt.Fprintf(w, "held        %d studies are on hold, so their files must be kept; report.json lists them\n", len(r.Held))
	}
	if r.Untraced > 0 {
		fmt.Fprintf(w, "%11d packs outside the backup have too few readable shards; they may be newer studies, reseals of lost packs, or no longer in use\n", r.Untraced)
	}
	for _, j := range r.Unopened {
		fmt.Fprintf(w, "not read    the journal in %s, which may hold unsealed instances: %s\n", term.Escape(j.Dir), term.Escape(j.Why))
	}
	if r.Unsealed > r.UnsealedRescued || r.UnknownShards+r.Untraced+r.UnderDeletedUIDs+len(r.Unopened) > 0 {
		fmt.Fprintln(w, "keep        the old disks, because they may hold more images; the manual's page on rescue says how to check that")
	}
	for _, l := range r.Lost {
		label, pack := "lost", l.Pack.String()
		if l.Unconfirmed {
			label = "unconfirmed"
		}
		if l.Study != "" {
			pack += " of study " + term.Escape(l.Study)
		}
		shards := fmt.Sprintf("%d of %d shards found: ", l.Shards, l.Needed)
		fmt.Fprintf(w, "%-11s pack %s, %d instances: %s%s\n", label, pack, l.Lost, shards, term.Escape(strings.TrimPrefix(l.Why, shards)))
	}
}
