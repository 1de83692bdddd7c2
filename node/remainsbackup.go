package node

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit/replica"
	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure/bucket"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/backup"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// OpenBackupRemains opens the newest continuous backup in the directories and off-ring copies with the
// text of a recovery key. It writes only to scratch, encrypted, and Close removes that directory. It
// returns nil if no backup can be read. faults says why it passed over backups that may be newer.
func OpenBackupRemains(ctx context.Context, env config.Env, identity, scratch string, dirs []string, copies []*bucket.Bucket) (_ *Remains, faults []error) {
	env = env.Filled()
	type candidate struct {
		*backup.Backup
		in *bucket.Bucket
	}
	var found []candidate
	look := func(in *bucket.Bucket, at time.Time) {
		if b, err := backup.Open(ctx, env, identity, at, in); err == nil {
			found = append(found, candidate{b, in})
		} else if !errors.Is(err, backup.ErrNone) {
			faults = append(faults, fmt.Errorf("the folder %s in %s: %w", backup.Dir, in, err))
		}
	}
	for _, dir := range dirs {
		if _, err := env.FS.Stat(env.FS.PathJoin(dir, backup.Dir)); !errors.Is(err, fs.ErrNotExist) {
			look(backup.Folder(env.FS, dir), time.Time{})
		}
	}
	for _, in := range copies {
		look(in, time.Time{})
	}
	if slices.ContainsFunc(found, func(c candidate) bool { return c.Vault.Ring() != found[0].Vault.Ring() }) {
		return nil, append(faults, errors.New("the backups are of different rings; name only the directories of one"))
	}
	for len(found) > 0 {
		best := slices.MaxFunc(found, func(a, b candidate) int {
			return cmp.Or(cmp.Compare(a.RingEpoch(), b.RingEpoch()), a.At().Compare(b.At()))
		})
		r, err := loadRemains(ctx, env, best.Backup, scratch)
		if err == nil {
			return r, faults
		}
		faults, found = append(faults, err), slices.DeleteFunc(found, func(c candidate) bool { return c == best })
		if damage := new(backup.DamageError); errors.As(err, &damage) && !damage.Sound.IsZero() && damage.Sound.Before(best.At()) {
			look(best.in, damage.Sound)
		}
	}
	return nil, faults
}

const scratchAudit = "audit"

func loadRemains(ctx context.Context, env config.Env, b *backup.Backup, scratch string) (_ *Remains, err error) {
	r := &Remains{&opened{env: env, dir: scratch, vault: b.Vault, ringEpoch: b.RingEpoch(), made: b.At(), backup: b}}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	if err := errors.Join(env.FS.RemoveAll(scratch), env.FS.MkdirAll(scratch, 0o700)); err != nil {
		return nil, err
	}
	log, err := b.Vault.FS().Create(env.FS.PathJoin(scratch, scratchAudit), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	r.cat, _, err = b.Load(ctx, env.FS.PathJoin(scratch, "catalog"), log)
	return r, errors.Join(err, log.Close())
}

// salvageBackedUpAudit reads the audit log that loadRemains has saved. Each step has added one backup.
func (r *Remains) salvageBackedUpAudit(ctx context.Context, s *replica.Salvage) error {
	f, err := r.OpenBackedUpAudit()
	if err != nil {
		return err
	}
	defer f.Close()
	for steps := bufio.NewReader(f); err == nil; err = cmp.Or(err, s.AddBackup(ctx, steps)) {
		if _, err = steps.Peek(1); errors.Is(err, io.EOF) {
			return nil
		}
	}
	return err
}

// NewestRemains returns those that knew most, or nil if there are none.
func NewestRemains(all []*Remains) *Remains {
	if len(all) == 0 {
		return nil
	}
	return slices.MaxFunc(all, func(a, b *Remains) int {
		return cmp.Or(cmp.Compare(a.ringEpoch, b.ringEpoch), cmp.Compare(a.Applied(), b.Applied()))
	})
}

// OlderThan reports whether a key table knows more than r.
func (r *Remains) OlderThan(table rescue.TableHead) bool {
	return table.Applied > r.Applied() && table.Made.After(r.made)
}

// PrepareRescue completes cfg with what the remains know. It opens the journals of the other
// directories in cfg.Shards with their keys, and changes no file there.
func PrepareRescue(ctx context.Context, cfg *rescue.Config, all []*Remains) {
	newest := NewestRemains(all)
	if newest != nil {
		cfg.Catalog, cfg.Vault, cfg.CatalogOlder = newest.cat.Reader, newest.vault, newest.OlderThan
		if cfg.CatalogApplied = newest.Applied(); newest.backup == nil {
			cfg.CatalogAt, _ = newest.cat.Time(ctx) // without it, the report has the time of the table
		}
	}
	if i := slices.IndexFunc(all, func(r *Remains) bool { return r.backup != nil }); i >= 0 {
		cfg.EarlierKeys = all[i].earlierKeys
	}
	cfg.Sites = map[place.NodeID]place.SiteID{}
	for _, dir := range cfg.Shards {
		if id, err := member.LoadIdentity(cfg.FS, dir); err == nil {
			cfg.Sites[id.Node] = id.Site
		}
		err := openJournalIn(cfg.FS, dir, all)
		for _, r := range all {
			if unused := r.unusedLogs[dir]; unused != nil {
				err = errors.Join(err, fmt.Errorf("the node's log may have later corrections: %w", unused))
			}
		}
		if err != nil {
			cfg.Unopened = append(cfg.Unopened, rescue.UnopenedJournal{Dir: dir, Why: err.Error()})
		}
	}
	cfg.Journals = func(yield func(*rescue.Journalled, error) bool) {
		for _, r := range all {
			for in, err := range r.Journalled(ctx) {
				if !yield(in, err) {
					return
				}
			}
		}
	}
}

// earlierKeys is rescue.Config.EarlierKeys for the remains in a backup.
func (r *Remains) earlierKeys(ctx context.Context, lost []place.PackID) (map[place.EncodeID]vault.Key, error) {
	sealed := map[string]time.Time{} // by study, of its oldest lost pack
	for _, id := range lost {
		p, err := r.cat.Pack(ctx, id)
		if errors.Is(err, catalog.ErrNotFound) { // the key table is newer than the backup
			continue
		} else if err != nil {
			return nil, err
		}
		if sealed[p.Study].IsZero() || p.SealedAt.Before(sealed[p.Study]) {
			sealed[p.Study] = p.SealedAt
		}
	}
	given, err := backup.GivenUp(ctx, r.cat, slices.Collect(maps.Keys(sealed)))
	wanted, since := map[place.EncodeID]bool{}, r.made
	for study, encodes := range given {
		for _, encode := range encodes {
			wanted[encode] = true
		}
		if sealed[study].Before(since) {
			since = sealed[study]
		}
	}
	if len(wanted) == 0 {
		return nil, err
	}
	r.env.Log.Warn("packs are missing; searching the backup for the keys of their earlier forms", "packs", len(lost))
	keys := map[place.EncodeID]vault.Key{}
	err = r.backup.Rows(ctx, since.Add(-backup.ClockMargin), catalog.PackRows(func(p *catalog.Pack) {
		if !wanted[p.Encode] {
			return
		}
		if key, err := retrieve.PackKey(r.vault, r.vault.Ring(), p); err == nil { // else its key epoch has ended
			keys[p.Encode] = key
		}
	}))
	return keys, err
}

// openJournalIn sees that one of the remains has the journal of a directory. It returns an error unless
// all its files can be read.
func openJournalIn(disk vfs.FS, dir string, all []*Remains) error {
	path := disk.PathJoin(dir, "journal")
	segments, others, err := journal.Survey(disk, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil || segments+others == 0 {
		return err
	}
	var j *journal.Journal
	switch own, r := slices.IndexFunc(all, func(r *Remains) bool { return r.dir == dir }), NewestRemains(all); {
	case own >= 0:
		j = all[own].journals[0]
	case r == nil:
		return errors.New("it opens only with a node's root.key, or with --identity and a folder backup")
	default:
		j, err = journal.Inspect(journal.Config{FS: disk, Dir: path, Ring: r.vault.Ring(), Vault: r.vault, Rand: r.env.Rand, Now: r.env.Now})
		if err != nil {
			return err
		}
		r.journals = append(r.journals, j)
	}
	if s := j.Stats(); s.DamagedFiles+s.ErasedFiles+others > 0 {
		return fmt.Errorf("%d of its files are damaged or renamed, and %d need the keys of another key epoch", s.DamagedFiles+others, s.ErasedFiles)
	}
	return nil
}
