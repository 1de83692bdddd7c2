package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// ErrNone means that there is no backup.
var ErrNone = errors.New("there is no continuous backup")

// A DamageError names a file of a backup that cannot be read.
type DamageError struct {
	File string
	// Sound is the time of the last step before the damage, or zero.
	Sound time.Time
	Err   error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("the backup cannot be read at %s: %v", e.File, e.Err)
}
func (e *DamageError) Unwrap() error { return e.Err }

// A Backup is the state of a ring at one step.
type Backup struct {
	// Vault has the keys that the state needs.
	Vault *vault.Vault
	of    *generation
}

// At returns when the step was written.
func (b *Backup) At() time.Time { return b.of.last().at.UTC() }

// RingEpoch returns the ring epoch of that time.
func (b *Backup) RingEpoch() uint64 { return b.of.ringEpoch }

// String returns where the generation is.
func (b *Backup) String() string { return b.of.name + " in " + b.of.in.String() }

// choose returns the generations that have a step by a time, the best first. The zero time means now.
func choose(ctx context.Context, places []*bucket.Bucket, folder string, at time.Time) (found []*generation, err error) {
	var oldest time.Time
	for _, in := range places {
		all, err := list(ctx, in)
		if err != nil {
			return nil, err
		}
		for _, g := range all {
			if folder != "" && g.name != Dir+"/"+folder {
				continue
			}
			if len(g.steps) > 0 && (oldest.IsZero() || g.steps[0].at.Before(oldest)) {
				oldest = g.steps[0].at
			}
			if !at.IsZero() {
				g.steps = stepsUntil(g.steps, at)
			}
			if len(g.steps) > 0 {
				found = append(found, g)
			}
		}
	}
	slices.SortFunc(found, func(a, b *generation) int {
		return cmp.Or(cmp.Compare(b.ringEpoch, a.ringEpoch), b.last().at.Compare(a.last().at), b.began.Compare(a.began))
	})
	switch {
	case oldest.IsZero():
		return nil, fmt.Errorf("%w in %v", ErrNone, places)
	case len(found) == 0:
		return nil, fmt.Errorf("%w of that time; the oldest is of %s", ErrNone, Stamp(oldest))
	}
	return found, nil
}

// stepsUntil returns the steps that lead to the state at a time. They end at the latest date up to
// that time, wherever a wrong clock has put later dates.
func stepsUntil(steps []step, at time.Time) []step {
	n := 0
	for i, s := range steps {
		if !s.at.After(at) && (n == 0 || !s.at.Before(steps[n-1].at)) {
			n = i + 1
		}
	}
	// If earlier dates follow, either they or those before them are wrong. The fewer count as wrong.
	behind, ahead := 0, 0
	for n+behind < len(steps) && !steps[n+behind].at.After(at) {
		behind++
	}
	for behind > 0 && ahead < n && steps[n-1-ahead].at.After(steps[n].at) {
		ahead++
	}
	if ahead < behind || n+behind == len(steps) {
		n += behind
	}
	return steps[:n]
}

// Stamp returns a value for the flag --at that selects the step written at t.
func Stamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// Open finds the newest state in the places, or the last one before a time. identity is the text of a
// recovery key. Errors: ErrNone, rescue.ErrLocked, a *DamageError.
func Open(ctx context.Context, env config.Env, identity string, at time.Time, places ...*bucket.Bucket) (*Backup, error) {
	return OpenOnly(ctx, env, identity, at, "", places)
}

// OpenOnly is Open for the generation in one folder, if that is not empty.
func OpenOnly(ctx context.Context, env config.Env, identity string, at time.Time, folder string, places []*bucket.Bucket) (*Backup, error) {
	found, err := choose(ctx, places, folder, at)
	if err != nil {
		return nil, err
	}
	g := found[0]
	if slices.ContainsFunc(found, func(other *generation) bool { return other.ring != g.ring }) {
		return nil, fmt.Errorf("the backups in %v are of different rings; name only one, or move the other's folders away", places)
	}
	best, err := g.open(ctx, env, identity)
	// A node that was cut off has new steps of an old catalog. So the index decides between places.
	// It also decides if a wrong clock gave a generation's last step a date in the future.
	judged, now := map[*bucket.Bucket]bool{}, env.Filled().Now()
	for _, candidate := range found {
		if err != nil || judged[candidate.in] || candidate.ringEpoch != g.ringEpoch {
			continue
		}
		if judged[candidate.in] = !candidate.last().at.After(now); candidate != g {
			if other, unread := candidate.open(ctx, env, identity); unread == nil && other.ahead(ctx, best) {
				best = other
			}
		}
	}
	return best, err
}

// ahead reports whether b is known to have a later state than other.
func (b *Backup) ahead(ctx context.Context, other *Backup) bool {
	own, err1 := b.of.index(ctx, b.Vault)
	theirs, err2 := other.of.index(ctx, other.Vault)
	return err1 == nil && err2 == nil && own > theirs
}

// index returns the log index at the last step.
func (g *generation) index(ctx context.Context, v *vault.Vault) (index uint64, err error) {
	err = g.read(ctx, v, g.last(), func(c content) error { index = c.Index; return nil })
	return index, err
}

func (g *generation) open(ctx context.Context, env config.Env, identity string) (*Backup, error) {
	locked, err := g.keysFile(ctx)
	if err != nil {
		return nil, err
	}
	plain, err := rescue.Unlock(bytes.NewReader(locked), rescue.Keys{Identities: identity})
	if errors.Is(err, rescue.ErrLocked) && len(g.keys) > 1 { // the key may have been removed; see Guarded
		earlier := *g
		earlier.keys = g.keys[:len(g.keys)-1]
		return earlier.open(ctx, env, identity)
	}
	if err != nil {
		return nil, err
	}
	bundle, err1 := io.ReadAll(plain)
	v, err2 := vault.OfBundle(bundle, env.FS, env.Rand)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, &DamageError{File: g.name, Err: err}
	}
	v.Use(v.Epochs().Oldest) // the ring may never have agreed on the newest
	return &Backup{v, g}, nil
}

func sumOf(file []byte) string { return fmt.Sprintf("%.8x", sha256.Sum256(file)) }

// keysFile returns the newest file with the generation's keys. Its name holds its checksum, so a node can
// check it without the recovery key.
func (g *generation) keysFile(ctx context.Context) ([]byte, error) {
	if len(g.keys) == 0 {
		return nil, &DamageError{File: g.name, Err: errors.New("the file with its keys is missing")}
	}
	name := g.keys[len(g.keys)-1]
	b, err := g.file(ctx, name)
	if err != nil || keysName.FindStringSubmatch(name)[2] != sumOf(b) {
		return nil, &DamageError{File: name, Err: cmp.Or(err, errors.New("its checksum differs"))}
	}
	return b, nil
}

// Load builds the catalog in a directory, which it first empties. It writes the audit log to audit, as
// replica.Restore reads it. The caller closes the catalog, and removes the directory also after an error.
func (b *Backup) Load(ctx context.Context, dir string, audit io.Writer) (_ *catalog.Catalog, last Head, err error) {
	if err := b.Vault.FS().RemoveAll(dir); err != nil {
		return nil, last, err
	}
	cat, err := catalog.Open(catalog.Config{FS: b.Vault.FS(), Dir: dir, MAC: b.Vault.MAC})
	if err != nil {
		return nil, last, err
	}
	err = cat.Load(func(put catalog.RowFunc) (unwritten error) {
		before := step{number: -1}
		for _, s := range b.of.steps {
			err := b.of.read(ctx, b.Vault, s, func(c content) error {
				take := func(key, value []byte) error { unwritten = put(key, value); return unwritten }
				switch {
				case s.number > before.number+1 || c.From > last.Index:
					return errors.New("the step before it is missing")
				case c.Index < last.Index: // another node has written a newer state
					take = func(_, _ []byte) error { return nil }
				default:
					last = c.Head
				}
				if err := c.rows(take); err != nil {
					return err
				}
				return c.audit(audit)
			})
			if err != nil {
				return cmp.Or[error](unwritten, ctx.Err(), &DamageError{b.of.stepName(s) + " in " + b.of.in.String(), before.at, err})
			}
			before = s
		}
		return nil
	})
	if err != nil {
		return nil, last, errors.Join(err, cat.Close())
	}
	return cat, last, nil
}

// Rows passes on every row that the backup's place has had since a time, and some older ones. A row's
// later values come later. After a damaged step it goes on with the next generation.
func (b *Backup) Rows(ctx context.Context, since time.Time, take catalog.RowFunc) error {
	return rowsIn(ctx, b.of.in, b.Vault, since, take)
}

func rowsIn(ctx context.Context, in *bucket.Bucket, v *vault.Vault, since time.Time, take catalog.RowFunc) (damage error) {
	found, err := choose(ctx, []*bucket.Bucket{in}, "", time.Time{})
	if err != nil && !errors.Is(err, ErrNone) {
		return err
	}
	found = slices.DeleteFunc(found, func(g *generation) bool { // those whose keys v lacks
		return g.ring != ringTag(v.Ring()) || g.keyEpoch < v.Epochs().Oldest
	})
	if first := slices.IndexFunc(found, func(g *generation) bool { return g.steps[0].at.Before(since) }); first >= 0 {
		found = found[:first+1]
	}
	for _, g := range slices.Backward(found) {
		for _, s := range g.steps {
			if err := g.read(ctx, v, s, func(c content) error { return c.rows(take) }); err != nil {
				damage = cmp.Or[error](damage, &DamageError{File: g.stepName(s), Err: err})
				break
			}
		}
	}
	return damage
}

// A Point is a state of a ring. Of two points, the later one has the higher epoch, or else index.
type Point struct {
	Epoch uint64    `json:"epoch"`
	Index uint64    `json:"index"`
	At    time.Time `json:"at"`
	// Folder is the path of its generation.
	Folder string `json:"folder"`
}

// NewestBefore returns the newest state in a place from before a ring epoch, or the zero Point. Its index
// is the highest possible if v lacks its keys.
func NewestBefore(ctx context.Context, in *bucket.Bucket, v *vault.Vault, epoch uint64) (p Point, err error) {
	found, err := choose(ctx, []*bucket.Bucket{in}, "", time.Time{})
	for _, g := range found {
		if g.ringEpoch >= epoch || g.ring != ringTag(v.Ring()) {
			continue
		}
		p = Point{Epoch: g.ringEpoch, At: g.last().at, Folder: in.String() + "/" + g.name}
		p.Index, err = g.index(ctx, v)
		if errors.Is(err, vault.ErrUnknownEpoch) && g.keyEpoch >= v.Epochs().Oldest {
			p.Index = math.MaxUint64
		}
		return p, ctx.Err() // a damaged backup is no better one
	}
	if errors.Is(err, ErrNone) {
		err = nil
	}
	return p, err
}
