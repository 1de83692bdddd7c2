// Package restore brings a ring back from its continuous backup, on the disks that it had.
//
// InPlace makes the first node. The others keep their IDs when they join, so the restored catalog already
// says where their shards are. A Service then corrects what has changed since the backup (survey.go),
// counts what cannot be read (census.go), and ends the restore when an admin asks. It also tries a
// restore every week (proof.go).
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/replica"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/node/config"
	"osteon/node/internal/backup"
	"osteon/node/internal/rewind"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// scratchDir holds the databases that are being built from a backup.
const scratchDir = "restore.tmp"

// A Request asks for a restore in place.
type Request struct {
	NodeName string
	Site     place.SiteID
	// Identity is the text of the recovery key.
	Identity string
	// From is a directory that holds the folder backup, that folder, or one generation in it. By default,
	// the newer of the node's own backup and that in the off-ring copy is used.
	From string
	// At selects the last state before a time. Zero selects the newest.
	At time.Time
	// Rehearsal makes a ring that only reads the off-ring copy, and whose restore cannot end.
	Rehearsal bool
}

// A Result describes the ring that InPlace has restored.
type Result struct {
	Ring    place.RingID `json:"ring"`
	Name    string       `json:"name"`
	Site    place.SiteID `json:"site"`
	RootKey string       `json:"root_key"`
	// Backup is the time of the restored state, and From its generation.
	Backup       time.Time `json:"backup"`
	From         string    `json:"from"`
	AuditEntries int64     `json:"audit_entries"`
	// Others names the members that have yet to come back.
	Others []string `json:"others"`
	// Notes say what an admin has to know or to check.
	Notes []string `json:"notes,omitempty"`
}

// A state is what a backup gives back.
type state struct {
	*catalog.Catalog
	head         backup.Head
	auditEntries int64
	// auditDamage does not stop a restore. The store has the entries before the damage.
	auditDamage error
}

// load builds the catalog and the audit store of a backup in a directory.
func load(ctx context.Context, env config.Env, b *backup.Backup, dir string) (s state, err error) {
	if err := errors.Join(env.FS.RemoveAll(dir), env.FS.MkdirAll(dir, 0o700)); err != nil {
		return s, err
	}
	store := audit.Open(audit.Config{FS: b.Vault.FS(), Dir: env.FS.PathJoin(dir, member.AuditDir), Log: env.Log})
	r, w := io.Pipe()
	go func() { // ends with the backup, and then ends the pipe
		s.Catalog, s.head, err = b.Load(ctx, env.FS.PathJoin(dir, "catalog"), w)
		w.Close()
	}()
	entries, _, unread := replica.Restore(ctx, store, r, env.Now())
	_, _ = io.Copy(io.Discard, r) // the pipe has no errors
	if s.auditEntries = entries; errors.Is(unread, replica.ErrBackup) {
		s.auditDamage, unread = unread, nil
	}
	if unread = errors.Join(unread, store.Close()); err == nil && unread != nil {
		err = errors.Join(fmt.Errorf("restore the audit log: %w", unread), s.Close())
	}
	return s, err
}

// An attempt is one call of InPlace.
type attempt struct {
	Request
	cfg    config.Config
	env    config.Env
	places []*bucket.Bucket
	folder string // of the only generation to use
	result Result
}

func (a *attempt) note(format string, args ...any) {
	a.result.Notes = append(a.result.Notes, fmt.Sprintf(format, args...))
}

// InPlace makes the node in cfg.Dir the first of its restored ring. offRing is the off-ring copy, or nil.
// It changes none of the node's files until it has read the whole backup.
func InPlace(ctx context.Context, cfg config.Config, env config.Env, offRing *bucket.Bucket, req Request) (Result, error) {
	if err := member.CheckName(req.NodeName, string(req.Site)); err != nil {
		return Result{}, err
	}
	claim, err := member.Claim(cfg, env)
	if err != nil {
		return Result{}, err
	}
	r := member.Revival{NodeName: req.NodeName, Site: req.Site, Claim: claim, Scratch: env.FS.PathJoin(cfg.Dir, scratchDir)}
	defer env.FS.RemoveAll(r.Scratch) // or else the node's start does
	a := &attempt{Request: req, cfg: cfg, env: env}
	a.choosePlaces(ctx, offRing)
	if err := a.read(ctx, &r); err != nil {
		return Result{}, errors.Join(advise(err), claim.Close())
	}
	defer r.Catalog.Close()
	if statefile.Exists(env.FS, env.FS.PathJoin(cfg.Dir, member.FormerDir)) {
		a.note("This node was still following a recovered ring. Have its site's HL7 and MPPS messages since the recovery sent again.")
	}
	self, err := member.Revive(ctx, cfg, env, r)
	if err != nil {
		return Result{}, err
	}
	out := &a.result
	out.Ring, out.Name, out.Site, out.RootKey, out.Others = self.Ring, self.Name, self.Site, member.RootKeyPath(env.FS, cfg.Dir), []string{}
	nodes, err := r.Catalog.Nodes(ctx)
	duties, unread := r.Catalog.Duties(ctx)
	for _, n := range nodes {
		if n.ID != self.Node && n.State != catalog.NodeRemoved && duties[n.ID].Duty != catalog.DutyRevoked {
			out.Others = append(out.Others, n.Name)
		}
	}
	slices.Sort(out.Others)
	return *out, errors.Join(err, unread)
}

func (a *attempt) choosePlaces(ctx context.Context, offRing *bucket.Bucket) {
	fs, dir := a.env.FS, cmp.Or(a.From, a.cfg.Dir)
	if a.From != "" && fs.PathBase(fs.PathDir(dir)) == backup.Dir && !statefile.Exists(fs, fs.PathJoin(dir, backup.Dir)) {
		dir, a.folder = fs.PathDir(dir), fs.PathBase(dir)
	}
	if a.From != "" && fs.PathBase(dir) == backup.Dir && !statefile.Exists(fs, fs.PathJoin(dir, backup.Dir)) {
		dir = fs.PathDir(dir)
	}
	if a.places = []*bucket.Bucket{backup.Folder(fs, dir)}; a.From != "" || offRing == nil {
		return
	}
	soon, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	for _, err := range offRing.List(soon, backup.Dir+"/") {
		if err != nil && statefile.Exists(fs, fs.PathJoin(dir, backup.Dir)) {
			a.note("The off-ring copy may have a newer backup, but it does not answer: %v.", err)
			return
		}
		break
	}
	a.places = append(a.places, offRing)
}

// advise adds the next step to an error in reading a backup.
func advise(err error) error {
	const other = "restore on another node, or name a directory with another node's folder backup"
	var damage *backup.DamageError
	switch {
	case errors.As(err, &damage) && !damage.Sound.IsZero():
		return fmt.Errorf("%w; nothing was changed; %s; --at %s restores what lies before the damage", err, other, backup.Stamp(damage.Sound))
	case damage != nil:
		return fmt.Errorf("%w; nothing was changed; %s", err, other)
	case errors.Is(err, backup.ErrNone):
		return fmt.Errorf("%w: %w; %s, or set copy.to for the off-ring copy; a ring before edition 6 needs osteon restore FILE", config.ErrUsage, err, other)
	}
	return fmt.Errorf("%w; nothing was changed", err)
}

// read gives r the state that was asked for.
func (a *attempt) read(ctx context.Context, r *member.Revival) error {
	b, s, err := a.newest(ctx, r)
	if err != nil {
		return err
	}
	if s.auditDamage != nil {
		a.note("A part of the audit log was not restored: %v.", s.auditDamage)
	}
	r.RingEpoch, r.Vault, r.KeyEpoch, r.Catalog = b.RingEpoch(), b.Vault, s.head.KeyEpoch, s.Catalog
	r.Restoration = setting.Restoration{Version: 1, Began: a.env.Now().UTC(), Epoch: b.RingEpoch(), Index: s.head.Index, Newest: b.At()}
	if open, err := setting.Restoring.Get(s.Catalog); err == nil && open.Index > 0 { // others may still have what that one lacked
		open.Began = r.Restoration.Began
		r.Restoration = open
		a.note("This backup continues an unfinished restore, whose state was of %s.", backup.Stamp(open.Backup))
	}
	if r.Restoration.Rehearsal && !a.Rehearsal {
		return errors.Join(fmt.Errorf("%w: this backup is that of a rehearsal; add --rehearsal, or name an earlier generation after --in-place, "+
			"or restore into an empty directory", config.ErrUsage), s.Close())
	}
	r.Restoration.Rehearsal = a.Rehearsal
	if !a.At.IsZero() && a.At.Before(b.At()) {
		defer s.Close()
		if b, err = a.rewind(ctx, r); err != nil {
			return err
		}
	} else if err := s.SkipNumbers(ctx, a.env.Now()); err != nil {
		return errors.Join(err, s.Close())
	}
	r.Restoration.Backup, a.result.Backup, a.result.From, a.result.AuditEntries = b.At(), b.At(), b.String(), s.auditEntries
	return nil
}

// newest loads the newest state. If an earlier one was asked for, it steps back over damage.
func (a *attempt) newest(ctx context.Context, r *member.Revival) (b *backup.Backup, s state, err error) {
	for at := (time.Time{}); ; {
		if b, err = backup.OpenOnly(ctx, a.env, a.Identity, at, a.folder, a.places); err == nil {
			r.Former, err = member.Former(a.cfg, a.env, b.Vault.Ring(), a.NodeName, a.Site)
			err = cmp.Or(err, CheckShards(a.cfg, a.env, b.Vault.Ring()))
		}
		if err == nil {
			s, err = load(ctx, a.env, b, r.Scratch)
		}
		var damage *backup.DamageError
		if !errors.As(err, &damage) || a.At.IsZero() || at.Equal(a.At) {
			return b, s, err
		}
		if earlier := at.IsZero() || damage.Sound.Before(at); earlier && damage.Sound.After(a.At) {
			at = damage.Sound
		} else {
			at = a.At
		}
		a.note("Erasures, revocations and audit records after %s are not known, because %v. Repeat those erasures and revocations.", backup.Stamp(at), damage)
	}
}

// rewind replaces the catalog of r by that of the time which was asked for.
func (a *attempt) rewind(ctx context.Context, r *member.Revival) (*backup.Backup, error) {
	b, err := backup.OpenOnly(ctx, a.env, a.Identity, a.At, a.folder, a.places)
	if err != nil {
		return nil, err
	}
	oldest := b.Vault.Epochs().Oldest
	then, _ := b.Vault.EpochCheck(oldest)
	if now, ok := r.Vault.EpochCheck(oldest); !ok || now != then {
		return nil, fmt.Errorf("%w: the ring has changed its keys since that time; choose a time after osteon erase finish or osteon key rotate", config.ErrUsage)
	}
	earlier, _, err := b.Load(ctx, a.env.FS.PathJoin(r.Scratch, "earlier"), io.Discard)
	if err != nil {
		return nil, err
	}
	notes, err := rewind.Apply(ctx, earlier, r.Catalog, a.env.Now())
	if err != nil {
		return nil, errors.Join(err, earlier.Close())
	}
	r.Catalog, a.result.Notes = earlier, append(a.result.Notes, notes...)
	return b, nil
}

// CheckShards returns config.ErrUsage if the first readable shard in a node's directory is another ring's.
func CheckShards(cfg config.Config, env config.Env, ring place.RingID) error {
	dir := env.FS.PathJoin(cfg.Dir, "shards")
	for e, err := range shard.List(env.FS, dir) {
		if err != nil {
			return err
		}
		r, err := shard.Open(env.FS, dir, e.Pack, e.Encode, e.Index)
		if err != nil {
			continue
		}
		if of := r.Header().Ring; of != ring {
			err = fmt.Errorf("%w: the shards in %s belong to ring %s, and not to ring %s; check which disk is mounted there", config.ErrUsage, dir, of, ring)
		}
		return errors.Join(err, r.Close())
	}
	return nil
}
