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

	"osteon/dicomsvc/rescue"
	"osteon/node"
	"osteon/node/bucket"
)

type keyCmd struct {
	Export keyExportCmd `cmd:"" help:"Write the keys of everything that is sealed to an encrypted file. Keep it, and what opens it, away from the ring: osteon rescue needs it. It does not open what is sealed later, nor packs that the ring has sealed anew since: write a new one when key verify says so."`
	Verify keyVerifyCmd `cmd:"" help:"Check that such a file opens what is sealed now, or that a copy of this node's root.key still opens its keys."`
	Escrow keyEscrowCmd `cmd:"" help:"Have every node keep such a file beside its shards, for recipients outside of the ring; without arguments: show who they are."`
}

// unlockFlags open an encrypted key table.
type unlockFlags struct {
	Identity       string `help:"Identity file (age-keygen) of a recipient." type:"path" placeholder:"FILE"`
	PassphraseFile string `help:"File whose first line is the passphrase; - reads standard input." placeholder:"FILE"`
}

func (f unlockFlags) keys() (k rescue.Keys, err error) {
	if f.Identity == "" && f.PassphraseFile == "" {
		return k, fmt.Errorf("%w: want --identity or --passphrase-file", errUsage)
	}
	if f.Identity != "" {
		text, err := os.ReadFile(f.Identity)
		if err != nil {
			return k, fmt.Errorf("%w: %w", errUsage, err)
		}
		k.Identities = string(text)
	}
	if f.PassphraseFile != "" {
		if k.Passphrase, err = readPassphrase(f.PassphraseFile); err != nil {
			return k, err
		}
	}
	return k, nil
}

func readPassphrase(path string) (string, error) {
	read := os.ReadFile
	if path == "-" {
		read = func(string) ([]byte, error) { return io.ReadAll(io.LimitReader(os.Stdin, 64<<10)) }
	}
	text, err := read(path)
	if err != nil {
		return "", fmt.Errorf("%w: %w", errUsage, err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	if line = strings.TrimSuffix(line, "\r"); line == "" {
		return "", fmt.Errorf("%w: the first line of %s is empty: want a passphrase", errUsage, path)
	}
	return line, nil
}

type keyExportCmd struct {
	Out            string   `arg:"" help:"File to write; it must not exist." type:"path"`
	To             []string `help:"Recipients who can open it (age1..., from age-keygen)." placeholder:"age1..."`
	PassphraseFile string   `help:"File whose first line is the passphrase that opens it; - reads standard input." placeholder:"FILE"`
}

func (c keyExportCmd) Run(ctx context.Context, g *Globals) (err error) {
	if (len(c.To) == 0) == (c.PassphraseFile == "") {
		return fmt.Errorf("%w: want --to or --passphrase-file", errUsage)
	}
	passphrase := ""
	if c.PassphraseFile != "" {
		if passphrase, err = readPassphrase(c.PassphraseFile); err != nil {
			return err
		}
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
	if err != nil {
		return fmt.Errorf("export keys: %w", err)
	}
	if err := g.print(map[string]string{"file": c.Out}, func(w io.Writer) {
		fmt.Fprintf(w, "keys written to %s; they open nothing that is sealed later: osteon key verify %s says when to write them again\n", c.Out, c.Out)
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
		packs = append(packs, "others that the node's log names")
	}
	return fmt.Errorf("%w: the file lacks the keys of %d packs, which do not open: %s; keep older files, which may have them", errPartly, len(closed), strings.Join(packs, ", "))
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
	File string `arg:"" help:"File that osteon key export wrote, or a copy of root.key." type:"path"`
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
		fmt.Fprintf(w, "keys of     %s, catalog index %d\n", r.Made.Local().Format(time.DateTime), r.Applied)
		fmt.Fprintf(w, "they open   %d of the %d packs that there are now\n", r.Opened, r.Packs)
	}); err != nil {
		return err
	}
	if r.Closed > 0 {
		return fmt.Errorf("%w: %d packs with %d instances are not known to have their key in the file, %d of them since it does not open at the node (osteon doctor): keep this file, and export the keys again to another",
			errPartly, r.Packs-r.Opened, r.Instances, r.Closed)
	}
	if r.Opened < r.Packs {
		return fmt.Errorf("%w: %d packs with %d instances have no key in the file: export the keys again", errPartly, r.Packs-r.Opened, r.Instances)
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
			fmt.Fprintf(w, "it opens the keys of node %s\n", r.Node)
		}
	}); err != nil || r.Opens {
		return err
	}
	why := "it is another node's"
	if !r.Renewed.IsZero() {
		why = "it is another node's, or from before the change of keys on " + r.Renewed.Local().Format(time.DateTime)
	}
	return fmt.Errorf("%w: this copy does not open the keys of node %s: %s; copy the root.key that the node has now", errPartly, r.Node, why)
}

type keyEscrowCmd struct {
	To  []string `arg:"" optional:"" help:"Recipients who can open it (age1..., from age-keygen)."`
	Off bool     `help:"Keep no such files any longer."`
}

func (c keyEscrowCmd) Run(ctx context.Context, g *Globals) error {
	if c.Off && len(c.To) > 0 {
		return fmt.Errorf("%w: want recipients or --off", errUsage)
	}
	admin, err := g.admin()
	if err != nil {
		return err
	}
	var e node.Escrow
	if c.Off || len(c.To) > 0 {
		e, err = admin.SetEscrow(ctx, c.To)
	} else {
		e, err = admin.Escrow(ctx)
	}
	if err != nil {
		return err
	}
	return g.print(e, func(w io.Writer) {
		if len(e.Recipients) == 0 {
			fmt.Fprintln(w, "no escrow: without exported keys the archive is lost with its nodes' root keys")
			return
		}
		for _, to := range e.Recipients {
			fmt.Fprintln(w, to)
		}
		if e.Written.IsZero() {
			fmt.Fprintln(w, "not written at this node yet")
			return
		}
		fmt.Fprintf(w, "written to %s at %s, again after changes, every five minutes at most\n", e.File, e.Written.Local().Format(time.DateTime))
	})
}

// lockedTable is an open key table, decrypted as it is read.
type lockedTable struct {
	io.Reader
	io.Closer
	from string
}

func openKeys(path string, with unlockFlags) (*lockedTable, error) {
	keys, err := with.keys()
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	table, err := rescue.Unlock(f, keys)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return &lockedTable{table, f, path}, nil
}

type rescueCmd struct {
	Shards []string `help:"Directories of nodes, or copies of their shards directories: as many as are left; or an off-ring copy, in a directory or at s3://BUCKET/PREFIX." required:"" placeholder:"DIR"`
	Keys   string   `help:"File that osteon key export wrote; default with --identity: the newest that osteon key escrow has left in the directories." type:"path" placeholder:"FILE"`
	Out    string   `help:"Directory to write to; what an earlier rescue wrote there is kept." required:"" type:"path" placeholder:"DIR"`

	Store    string `help:"Store everything at this AE instead of writing files: --out gets the report. With --original a ring that osteon restore founded has its images again." placeholder:"AET@HOST:PORT"`
	Original bool   `help:"Give what was received, without corrections: for a ring that osteon restore founds, which corrects it again."`
	unlockFlags

	Endpoint    string `help:"URL of the S3 service." placeholder:"URL"`
	Region      string `help:"Region of the S3 bucket." placeholder:"NAME"`
	Credentials string `help:"File with the credentials of the S3 service, as the AWS command line has it." type:"path" placeholder:"FILE"`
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
	return "Without --identity and --passphrase-file the keys are read from the directories of nodes themselves, where their root.key is still in them. Directories that can be opened " +
		"so also give what had not been sealed yet. No node may run in them; files in them change as at a start of the node."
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
				log.Warn("directory not closed in order", "err", err)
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
		return fmt.Errorf("rescue broke off after %d packs and %d instances; what is written stays, and the same command goes on: %w", r.Packs, r.Instances, err)
	}
	if err := g.print(r, func(w io.Writer) { printRescue(w, r, to) }); err != nil {
		return err
	}
	if r.LostPacks == 0 && !r.Whole() {
		return fmt.Errorf("%w: %d instances of journals were not given back: keep the disks and run the same command again; the log says why", errPartly, r.Unread)
	}
	if !r.Whole() {
		return fmt.Errorf("%w: %d packs with %d instances were not given back: more shards may help, see report.json", errPartly, r.LostPacks, r.LostInstances)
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
			log.Warn("only the shards of this directory are used", "dir", dir, "err", err)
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
		return nil, fmt.Errorf("%w: no node's directory here can be opened with its own root.key: name exported keys with --keys, and --identity or --passphrase-file", errUsage)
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
		if _, err := from.Size(ctx, node.EscrowFile); err == nil {
			all = append(all, func() (*lockedTable, error) { return openCopiedKeys(ctx, from, with) })
		} else if !errors.Is(err, bucket.ErrNotFound) {
			return nil, err
		}
	}
	newest, latest := -1, uint64(0)
	var left []error
	for i, open := range all {
		applied, err := readTable(open)
		if err != nil {
			log.Warn("key table left out", "err", err)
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
	return nil, fmt.Errorf("%w: no %s where the shards are: name the exported keys with --keys", errUsage, node.EscrowFile)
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

func openCopiedKeys(ctx context.Context, from *bucket.Bucket, with unlockFlags) (*lockedTable, error) {
	keys, err := with.keys()
	if err != nil {
		return nil, err
	}
	f, err := from.Open(ctx, node.EscrowFile)
	if err != nil {
		return nil, err
	}
	table, err := rescue.Unlock(io.NewSectionReader(f, 0, f.Size()), keys)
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
		{r.There, "were there already"},
		{r.Journalled, "came from journals: no pack gave them"},
		{r.Unread, "are in journals and were not given back"},
		{r.Corrected, "leave with the corrections that were in force"},
		{r.Further, "are further versions under a UID that has a file"},
		{r.Deleted, "were left out: they had been deleted"},
		{r.DamagedShards, "shards were damaged and decoded around"},
		{max(0, r.Unsealed-r.Journalled), "instances were not sealed then: shards do not have them, and no journal could be opened that does"},
		{r.UnknownShards, "shard files have no key: sealed after the keys were exported, or given up"},
	} {
		if line.n > 0 {
			fmt.Fprintf(w, "%11d %s\n", line.n, line.what)
		}
	}
	if len(r.Held) > 0 {
		fmt.Fprintf(w, "held        %d studies, whose files must be kept: report.json names them\n", len(r.Held))
	}
	for _, l := range r.Lost {
		fmt.Fprintf(w, "lost        pack %s, %d instances: %d of %d shards found: %s\n", l.Pack, l.Lost, l.Shards, l.Needed, l.Why)
	}
}
