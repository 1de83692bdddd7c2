package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"osteon/dicomsvc/rescue"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/backup"
	"osteon/node/keys"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// Remains are what a node has left: its directory, with its root key in it, opened without serving it. They give a rescue the keys as of
// what this node knew last, and what had not been sealed. Not safe for concurrent use.
type Remains struct{ *opened }

// opened is behind a pointer, so that Remains stays comparable.
type opened struct {
	member    *member.Member // nil for the remains in a backup
	backup    *backup.Backup // nil for the remains of a node
	made      time.Time      // of that backup
	env       config.Env
	dir       string
	cat       *catalog.Catalog
	vault     *vault.Vault
	ringEpoch uint64
	journals  []*journal.Journal // a node's own comes first

	unusedLogs map[string]error // by directory; see CatchUp
}

// OpenRemains opens the directory of a node that no process serves. As at a start of the node, files in it change: work on a copy where
// they must not. The caller closes it. Errors: ErrNoNode, and others that say which part cannot be opened.
func OpenRemains(dir string, env config.Env) (r *Remains, err error) {
	return OpenLockedRemains(dir, config.RootKeyConfig{}, env)
}

// OpenLockedRemains is OpenRemains for a node whose root key may be locked by a source in key.
func OpenLockedRemains(dir string, key config.RootKeyConfig, env config.Env) (r *Remains, err error) {
	env = env.Filled()
	m, err := member.OpenOffline(dir, key, env)
	if err != nil {
		return nil, err
	}
	r = &Remains{&opened{member: m, env: env, dir: dir, cat: m.Catalog(), vault: m.Vault(), ringEpoch: m.Identity().Epoch}}
	own, err := journal.Open(journal.Config{
		FS: env.FS, Dir: m.Path("journal"), Ring: m.Self().Ring, Disk: m.Self().Disk, Vault: m.Vault(), Rand: env.Rand, Log: env.Log, Now: env.Now,
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the journal of %s: %w", dir, err), m.Close())
	}
	r.journals = append(r.journals, own)
	return r, nil
}

// Close closes the directory.
func (r *Remains) Close() (err error) {
	for _, j := range r.journals {
		err = errors.Join(err, j.Close())
	}
	if r.member != nil {
		return errors.Join(err, r.member.Close())
	}
	if r.cat != nil {
		err = errors.Join(err, r.cat.Close())
	}
	return errors.Join(err, r.env.FS.RemoveAll(r.dir))
}

// Applied is the index up to which this node knew what the ring decided.
func (r *Remains) Applied() uint64 { return r.cat.Applied() }

// WriteKeyTable writes the node's key table in plaintext; see keys.WriteTable.
func (r *Remains) WriteKeyTable(ctx context.Context, w io.Writer) error {
	return keys.WriteTableOf(ctx, r.cat, r.vault, cmp.Or(r.made, r.env.Now()), r.env.Log, w)
}

// Journalled yields the instances in this node's journal, apart from what had been deleted. Those that cannot be read are among them, and fail to open.
func (r *Remains) Journalled(ctx context.Context) iter.Seq2[*rescue.Journalled, error] {
	return func(yield func(*rescue.Journalled, error) bool) {
		give := func(j *journal.Journal, key journal.Key) bool {
			in, err := r.journalled(ctx, j, key)
			return in == nil && err == nil || yield(in, err) && err == nil
		}
		for _, j := range r.journals {
			for _, key := range j.Corrupt() { // which Keys leaves out
				if !give(j, key) {
					return
				}
			}
			for info := range j.Keys {
				if !give(j, info.Key) {
					return
				}
			}
		}
	}
}

// journalled returns nil for what is no instance or was deleted.
func (r *Remains) journalled(ctx context.Context, j *journal.Journal, key journal.Key) (*rescue.Journalled, error) {
	note, err := j.Note(key)
	if err != nil {
		return r.unread(ctx, catalog.VersionID(key), err)
	}
	item, err := catalog.DecodeItem(note)
	if err != nil {
		return nil, nil // a message between modality and ring, not an instance
	}
	in := &item.Instance
	at, err := r.cat.DeletedAt(ctx, in.Version)
	if err != nil {
		return nil, err
	}
	known, err := r.cat.Find(ctx, in.Version)
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		if !at.IsZero() && !in.ReceivedAt.After(at) {
			return nil, nil
		}
		if erased, err := r.cat.Erased(ctx, in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID); erased || err != nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	case known.State == catalog.VersionLimbo:
		return nil, nil
	}
	out := &rescue.Journalled{Study: in.StudyInstanceUID, Pack: known.Pack, Again: !at.IsZero()}
	out.Version, out.SOPInstanceUID, out.SOPClassUID, out.SeriesInstanceUID = in.Version, in.SOPInstanceUID, in.SOPClassUID, in.SeriesInstanceUID
	out.TransferSyntaxUID, out.Digest, out.Size = in.TransferSyntaxUID, in.Digest, in.Size
	out.PixelOffset, out.PatientName = in.PixelOffset, catalog.TraitsOf(in.PatientAttributes).Name
	arrival := func(of *catalog.Instance) erasure.Provenance {
		return erasure.Provenance{CallingAE: of.CallingAE, Node: of.ReceivedBy, At: of.ReceivedAt, Issuer: of.PatientKey.Issuer}
	}
	out.Arrival, out.Provenance = arrival(in), arrival(in)
	if err == nil { // the journal may have a later arrival of the same bytes
		out.Provenance = arrival(&known.Instance)
	}
	out.PackLeft = func() (int, error) { return leftIn(ctx, r.cat, known.Pack) }
	out.Open = func() (erasure.Object, error) {
		o, err := j.OpenObject(key)
		if err != nil {
			return nil, err
		}
		return erasure.NewDataSet(journalObject{o}, in.Size, in.Digest), nil
	}
	return out, nil
}

// leftIn returns how many instances of a pack are not deleted.
func leftIn(ctx context.Context, cat *catalog.Catalog, id place.PackID) (int, error) {
	pack, err := cat.Pack(ctx, id)
	if err != nil {
		return 0, err
	}
	packs, err := cat.StudyPacks(ctx, pack.Study)
	for _, p := range packs {
		if p.ID == id {
			return p.Instances - p.Dead.Versions, nil
		}
	}
	return pack.Instances, err
}

// unread is journalled for an object whose note cannot be read: the rescue goes on, and counts it unless a pack or another holder gives it.
func (r *Remains) unread(ctx context.Context, v catalog.VersionID, why error) (*rescue.Journalled, error) {
	at, err := r.cat.DeletedAt(ctx, v)
	if err != nil {
		return nil, err
	}
	known, err := r.cat.Find(ctx, v)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, err
	}
	if err == nil && known.State == catalog.VersionLimbo {
		return nil, nil
	}
	out := &rescue.Journalled{Pack: known.Pack, Again: !at.IsZero()} // it may have been sent again, for all that can be told
	out.Version = v
	out.Open = func() (erasure.Object, error) { return nil, why }
	return out, nil
}

// journalObject is an open object of a journal to those who know only those of the blob store.
type journalObject struct{ *journal.Object }

func (o journalObject) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := o.Object.CopyRange(w, off, n)
	return err
}
