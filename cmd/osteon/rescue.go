package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/textfile"
	"osteon/erasure/bucket"
	"osteon/node"
)

type keyCmd struct {
	Export keyExportCmd `cmd:"" help:"Write the keys of all sealed studies to an encrypted file, for osteon rescue. Keep the file and its passphrase or identity outside the ring. It does not cover studies that are sealed later."`
	Verify keyVerifyCmd `cmd:"" help:"Check that a backup has the keys of all sealed studies, or that a copy of this node's root.key is current."`
	Escrow keyEscrowCmd `cmd:"" help:"Make every node keep an encrypted backup up to date beside its data. Without arguments, show who can decrypt it."`
}

// unlockFlags open an encrypted key table.
type unlockFlags struct {
	Identity       string `help:"File with the recovery key (from osteon init), or another age identity, that decrypts the backup." type:"path" placeholder:"FILE"`
	PassphraseFile string `help:"File whose first line is the backup's passphrase. Use - for standard input." placeholder:"FILE"`
}

// unlocker reads the files that the flags name, and returns the function that decrypts a backup.
func (f unlockFlags) unlocker() (unlock func(io.Reader) (io.Reader, error), err error) {
	if f.Identity == "" && f.PassphraseFile == "" {
		return nil, fmt.Errorf("%w: the backup is encrypted; give --identity with the recovery key, or --passphrase-file", errUsage)
	}
	var keys rescue.Keys
	if f.Identity != "" {
		text, err := textfile.ReadFile(f.Identity, secretFileMax)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errUsage, err)
		}
		for line := range strings.Lines(string(text)) {
			keys.Identities += parse.Trim(line) + "\n"
		}
	}
	var raw string
	var notText error
	if f.PassphraseFile != "" {
		if keys.Passphrase, raw, notText = readPassphrase(f.PassphraseFile); notText != nil && raw == "" {
			return nil, notText
		}
	}
	return func(r io.Reader) (io.Reader, error) {
		table, err := rescue.UnlockOr(r, keys, raw)
		if errors.Is(err, rescue.ErrLocked) {
			err = errors.Join(err, notText)
		}
		return table, err
	}, nil
}

type keyExportCmd struct {
	Out            string   `arg:"" help:"File to write. It must not exist yet." type:"path"`
	To             []string `help:"Public keys (age1..., from age-keygen) of the people who may decrypt the backup." placeholder:"age1..."`
	PassphraseFile string   `help:"File whose first line is the passphrase to encrypt with. Use - for standard input." placeholder:"FILE"`
}

func (c keyExportCmd) Run(ctx context.Context, g *Globals) (err error) {
	if (len(c.To) == 0) == (c.PassphraseFile == "") {
		return fmt.Errorf("%w: choose how to encrypt the backup: give either --to or --passphrase-file", errUsage)
	}
	passphrase := ""
	if c.PassphraseFile != "" {
		if passphrase, _, err = readPassphrase(c.PassphraseFile); err != nil {
			return err
		}
	}
	if c.To, err = recipientsOf(c.To); err != nil {
		return err
	}
	admin, err := g.admin()
	if err != nil {
		return err
	}
	// Only ciphertext reaches the disk.
	sealed, w := io.Pipe()
	done := make(chan error, 1)
	var closed []rescue.PackEntry
	go func() { // ends when the table is written, or writeNew gave up and closed the pipe
		var err error
		closed, err = exportKeys(ctx, admin, w, c.To, passphrase)
		w.CloseWithError(err)
		done <- err
	}()
	err = writeNew(c.Out, sealed)
	sealed.CloseWithError(errors.New("not written"))
	if kerr := <-done; err == nil {
		err = kerr
	}
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("write the backup: %w; a backup is never overwritten, so choose another name", err)
	}
	if err != nil {
		return fmt.Errorf("write the backup: %w", err)
	}
	if err := g.print(map[string]string{"file": c.Out}, func(w io.Writer) {
		fmt.Fprintf(w, "Wrote the keys and settings to %s. The file holds no images. Keep it outside the ring.\nIt does not cover studies that are sealed from now on. To check whether it is still complete, run\n  osteon key verify %s (with --identity or --passphrase-file)\n", c.Out, c.Out)
	}); err != nil {
		return err
	}
	return lacking(closed)
}

// lacking returns nil when a key table has all keys, else an error that names the packs without.
func lacking(closed []rescue.PackEntry) error {
	if len(closed) == 0 {
		return nil
	}
	const named = 10
	var packs []string
	for _, e := range closed[:min(len(closed), named)] {
		packs = append(packs, fmt.Sprintf("%s (%d instances)", e.Pack, e.Versions))
	}
	if len(closed) > named {
		packs = append(packs, "more in the node's log")
	}
	return fmt.Errorf("%w: the file lacks the keys of %d packs, because the node cannot decrypt them: %s; keep your older backups, which may have these keys", errPartly, len(closed), strings.Join(packs, ", "))
}

// exportKeys writes the encrypted key table to w and returns the packs whose keys it lacks.
func exportKeys(ctx context.Context, admin *node.Admin, w io.Writer, to []string, passphrase string) ([]rescue.PackEntry, error) {
	locked, err := rescue.Lock(w, to, passphrase)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	table, err := admin.KeyTable(ctx)
	if err != nil {
		return nil, err
	}
	defer table.Close()
	closed, err := copyTable(locked, table)
	if err != nil {
		return nil, err
	}
	return closed, locked.Close()
}

// copyTable copies a key table and returns the packs whose keys it lacks.
func copyTable(w io.Writer, r io.Reader) (closed []rescue.PackEntry, err error) {
	r = io.TeeReader(r, w)
	table, err := rescue.OpenTable(r)
	for err == nil {
		var e rescue.PackEntry
		if e, err = table.Next(); err == nil && e.Closed() {
			closed = append(closed, e)
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	_, err = io.Copy(io.Discard, r)
	return closed, err
}

type keyVerifyCmd struct {
	File string `arg:"" help:"File from osteon backup or osteon key export, or a copy of root.key." type:"path"`
	unlockFlags
}

func (c keyVerifyCmd) Run(ctx context.Context, g *Globals) error {
	if head, err := readHead(c.File); err != nil || node.IsRootKey(head) {
		return cmp.Or(err, g.verifyRootKey(ctx, head))
	}
	table, err := openKeys(c.File, c.unlockFlags)
	if err != nil {
		return err
	}
	defer table.Close()
	admin, err := g.admin()
	if err != nil {
		return err
	}
	r, err := admin.CheckKeyTable(ctx, table)
	if err != nil {
		return err
	}
	if err := g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "written     %s, catalog index %d\n", r.Made.Local().Format(time.DateTime), r.Applied)
		fmt.Fprintf(w, "covers      %d of the ring's %d packs\n", r.Opened, r.Packs)
		if r.Resealed > 0 {
			fmt.Fprintf(w, "resealed    %d of these were resealed after the backup was written\n", r.Resealed)
		}
		if !r.KeysChanged.IsZero() {
			fmt.Fprintf(w, "stale       it predates osteon erase finish on %s and may hold keys of erased studies; write a new backup and destroy this one\n", r.KeysChanged.Local().Format(time.DateTime))
		}
	}); err != nil {
		return err
	}
	if r.Closed > 0 {
		return fmt.Errorf("%w: the file may lack the keys of %d packs with %d instances; %d of these packs could not be checked, because the node cannot decrypt their keys (see osteon doctor); keep this file and write a new backup to another",
			errPartly, r.Packs-r.Opened, r.Instances, r.Closed)
	}
	if r.Unread > 0 {
		return fmt.Errorf("%w: the file may lack the keys of %d packs with %d instances; %d of these packs could not be checked, because too few of their shards can be read now (see osteon status); check again later",
			errPartly, r.Packs-r.Opened, r.Instances, r.Unread)
	}
	if r.Opened < r.Packs {
		return fmt.Errorf("%w: %d packs with %d instances have no key in the file; write a new one with osteon backup", errPartly, r.Packs-r.Opened, r.Instances)
	}
	return nil
}

// readHead reads the first bytes of a file: the whole of a root.key.
func readHead(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 4<<10))
}

func (g *Globals) verifyRootKey(ctx context.Context, file []byte) error {
	admin, err := g.admin()
	if err != nil {
		return err
	}
	r, err := admin.CheckRootKey(ctx, bytes.NewReader(file))
	if err != nil {
		return err
	}
	if err := g.print(r, func(w io.Writer) {
		if r.Opens {
			fmt.Fprintf(w, "This copy of root.key is current: it opens the keys of node %s.\n", r.Node)
		}
	}); err != nil || r.Opens {
		return err
	}
	why := "it belongs to another node"
	if !r.Renewed.IsZero() {
		why = "it belongs to another node, or predates the key change on " + r.Renewed.Local().Format(time.DateTime)
	}
	return fmt.Errorf("%w: this copy does not open the keys of node %s: %s; copy the root.key that the node has now", errPartly, r.Node, why)
}

type keyEscrowCmd struct {
	To  []string `arg:"" optional:"" help:"Public keys (age1..., from age-keygen) of the people who may decrypt the backup."`
	Off bool     `help:"Stop keeping the backup on the nodes."`

	SaveRecoveryKey string `help:"Create a recovery key in this file, and add it to the keys that can decrypt the backup. Keep the file outside the ring." type:"path" placeholder:"FILE"`
}

func (c keyEscrowCmd) Run(ctx context.Context, g *Globals) error {
	if c.Off && (len(c.To) > 0 || c.SaveRecoveryKey != "") {
		return fmt.Errorf("%w: give either recipients or --off, not both", errUsage)
	}
	admin, err := g.admin()
	if err != nil {
		return err
	}
	to, err := recipientsOf(c.To)
	if err != nil {
		return err
	}
	e, err := admin.Escrow(ctx)
	if err != nil {
		return err
	}
	if c.SaveRecoveryKey != "" {
		if len(to) == 0 {
			to = slices.Clone(e.Recipients)
		}
		recipient, err := node.SaveRecoveryKey(vfs.Default, c.SaveRecoveryKey)
		if err != nil {
			return err
		}
		if !slices.Contains(to, recipient) {
			to = append(to, recipient)
		}
		fmt.Fprintf(g.stderr, "The recovery key is in %s. Move the file off this machine, into a safe or a password manager.\n", c.SaveRecoveryKey)
	}
	if c.Off || len(to) > 0 {
		before := e.Recipients
		if e, err = admin.SetEscrow(ctx, to); err != nil {
			return err
		}
		for _, was := range before {
			if !c.Off && !slices.Contains(to, was) {
				fmt.Fprintf(g.stderr, "The recovery key or identity of %s does not open new backups. To keep it, repeat the command with that public key added.\n", was)
			}
		}
	}
	return g.print(e, func(w io.Writer) {
		if len(e.Recipients) == 0 {
			fmt.Fprintln(w, "Key escrow is off. If the nodes' root keys are lost, the images can be read only with a file from osteon backup.\nTo turn it on: osteon key escrow --save-recovery-key FILE")
			return
		}
		for _, to := range e.Recipients {
			fmt.Fprintln(w, to)
		}
		if e.Written.IsZero() {
			fmt.Fprintln(w, "This node has not written its backup yet.")
			return
		}
		fmt.Fprintf(w, "Last written to %s at %s. The node rewrites it after changes, at most every 30 seconds.\n", e.File, e.Written.Local().Format(time.DateTime))
	})
}

// lockedTable is an open key table, decrypted as it is read.
type lockedTable struct {
	io.Reader
	io.Closer
	from string
}

func openKeys(path string, with unlockFlags) (*lockedTable, error) {
	unlock, err := with.unlocker()
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	table, err := unlock(f)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return &lockedTable{table, f, path}, nil
}

type rescueCmd struct {
	Shards []string `help:"Where the surviving data is: node directories, copies of their shards directories, or an off-ring copy (a directory or s3://BUCKET/PREFIX). Give all that you have." required:"" placeholder:"DIR"`
	Keys   string   `help:"File from osteon backup or osteon key export. Default with --identity: the newest escrow backup in the directories." type:"path" placeholder:"FILE"`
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
			return nil, nil, fmt.Errorf("%w: %w", errUsage, err)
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
		"Those directories also yield the instances that were not sealed yet."
}

func (c rescueCmd) Run(ctx context.Context, g *Globals) error {
	log, err := node.NewLog(g.stderr, node.LogConfig{Level: "warn"})
	if err != nil {
		return err
	}
	dirs, copies, err := c.places()
	if err != nil {
		return err
	}
	nodes := openRemains(dirs, log)
	defer func() {
		for _, n := range nodes {
			if err := n.Close(); err != nil {
				log.Warn("closing a node directory failed", "err", err)
			}
		}
	}()
	table, err := c.table(ctx, nodes, dirs, copies, log)
	if err != nil {
		return err
	}
	defer table.Close()
	cfg, to := rescue.Config{FS: vfs.Default, Table: table, Shards: dirs, Copies: copies, Journals: journalsOf(ctx, nodes), Out: c.Out, Original: c.Original, Log: log}, filepath.Clean(c.Out)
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
		return fmt.Errorf("rescue stopped after %d packs and %d instances: %w; fix the cause and run the same command to continue", r.Packs, r.Instances, err)
	}
	if err := g.print(r, func(w io.Writer) { printRescue(w, r, to) }); err != nil {
		return err
	}
	if r.LostPacks == 0 && !r.Whole() {
		return fmt.Errorf("%w: %d instances in journals were not rescued; the warnings above say why; keep the disks and run the same command again", errPartly, r.Unread)
	}
	if !r.Whole() {
		return fmt.Errorf("%w: %d packs with %d instances were not rescued; see report.json, and add more directories to --shards if you have any", errPartly, r.LostPacks, r.LostInstances)
	}
	return nil
}

// openRemains opens those of the directories that are whole nodes with their root keys.
func openRemains(dirs []string, log *slog.Logger) (nodes []*node.Remains) {
	for _, dir := range dirs {
		n, err := node.OpenRemains(dir, node.Env{Log: log})
		switch {
		case err == nil:
			nodes = append(nodes, n)
		case !errors.Is(err, node.ErrNoNode):
			log.Warn("node directory cannot be opened; using only its shards", "dir", dir, "err", err)
		}
	}
	return nodes
}

// table opens the keys: exported ones where the flags name them, else those of the node that knew most.
func (c rescueCmd) table(ctx context.Context, nodes []*node.Remains, dirs []string, copies []*bucket.Bucket, log *slog.Logger) (io.ReadCloser, error) {
	switch {
	case c.Keys != "":
		return openKeys(c.Keys, c.unlockFlags)
	case c.Identity != "" || c.PassphraseFile != "":
		return newestKeys(ctx, dirs, copies, c.unlockFlags, log)
	}
	if len(nodes) == 0 {
		return nil, fmt.Errorf("%w: no keys found, because none of the directories can be opened with its own root.key; give a backup with --keys, and --identity or --passphrase-file", errUsage)
	}
	newest := slices.MaxFunc(nodes, func(a, b *node.Remains) int { return cmp.Compare(a.Applied(), b.Applied()) })
	r, w := io.Pipe()
	go func() { w.CloseWithError(newest.WriteKeyTable(ctx, w)) }() // ends when the table is read, or r closed
	return r, nil
}

func journalsOf(ctx context.Context, nodes []*node.Remains) iter.Seq2[*rescue.Journalled, error] {
	return func(yield func(*rescue.Journalled, error) bool) {
		for _, n := range nodes {
			for in, err := range n.Journalled(ctx) {
				if !yield(in, err) {
					return
				}
			}
		}
	}
}

// newestKeys opens the latest of the key tables that nodes kept in their directories and beside off-ring copies. It passes over those that are damaged, or
// locked for somebody else, as at a node that was down when the recipients changed.
func newestKeys(ctx context.Context, dirs []string, copies []*bucket.Bucket, with unlockFlags, log *slog.Logger) (io.ReadCloser, error) {
	var all []func() (*lockedTable, error)
	for _, dir := range dirs {
		path := filepath.Join(dir, node.EscrowFile)
		if _, err := os.Stat(path); err == nil {
			all = append(all, func() (*lockedTable, error) { return openKeys(path, with) })
		}
	}
	for _, from := range copies {
		versions, err := from.Versions(ctx, node.EscrowFile)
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
	newest, latest := -1, uint64(0)
	var left []error
	for i, open := range all {
		applied, err := readTable(open)
		if err != nil {
			log.Warn("skipping a backup that cannot be read", "err", err)
			left = append(left, err)
		} else if newest < 0 || applied > latest {
			newest, latest = i, applied
		}
	}
	switch {
	case newest >= 0:
		return all[newest]()
	case len(left) > 0:
		return nil, errors.Join(left...)
	}
	return nil, fmt.Errorf("%w: no %s was found beside the shards; give a backup with --keys", errUsage, node.EscrowFile)
}

// readTable reads a key table to its end and returns the index of the catalog that it agrees with.
func readTable(open func() (*lockedTable, error)) (applied uint64, err error) {
	file, err := open()
	if err != nil {
		return 0, err
	}
	defer file.Close()
	table, err := rescue.OpenTable(file)
	for err == nil {
		_, err = table.Next()
	}
	if !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read the keys of %s: %w", file.from, err)
	}
	return table.Head.Applied, nil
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
		return nil, errors.Join(fmt.Errorf("%s in %s: %w", node.EscrowFile, from, err), f.Close())
	}
	return &lockedTable{table, f, from.String()}, nil
}

func printRescue(w io.Writer, r *rescue.Report, dir string) {
	fmt.Fprintf(w, "rescued     %d instances, %s, from %d packs, to %s\n", r.Instances, bytesText(r.Bytes), r.Packs, dir)
	fmt.Fprintf(w, "as of       %s, catalog index %d\n", r.Made.Local().Format(time.DateTime), r.Applied)
	for _, line := range []struct {
		n    int
		what string
	}{
		{r.There, "instances were already in the output"},
		{r.Resealed, "packs had been resealed, and were read from the packs that replaced them"},
		{r.Journalled, "instances came from journals, because no pack supplied them"},
		{r.Unread, "instances are in journals but were not rescued"},
		{r.Corrected, "instances have their corrections applied"},
		{r.Further, "instances are additional versions of a UID that already has a file"},
		{r.Deleted, "instances were skipped because they had been deleted"},
		{r.DamagedShards, "shards were damaged; other shards were used instead"},
		{max(0, r.Unsealed-r.Journalled), "instances are missing: they were not sealed when the keys were written, and no readable journal has them"},
		{r.UnknownShards, "shard files have no key: they were sealed after the backup was written, or were no longer in use"},
	} {
		if line.n > 0 {
			fmt.Fprintf(w, "%11d %s\n", line.n, line.what)
		}
	}
	if len(r.Held) > 0 {
		fmt.Fprintf(w, "held        %d studies are on hold, so their files must be kept; report.json lists them\n", len(r.Held))
	}
	if r.LostPacks > 0 && r.Untraced > 0 {
		fmt.Fprintf(w, "%11d newer packs have too few readable shards; they may be reseals of the lost packs\n", r.Untraced)
	}
	for _, l := range r.Lost {
		fmt.Fprintf(w, "lost        pack %s, %d instances: %d of %d shards found: %s\n", l.Pack, l.Lost, l.Shards, l.Needed, escapeText(l.Why))
	}
}
