package keys

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/erasure/place"
	generations "osteon/node/internal/backup"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A rotation replaces the keys that a stolen node holds:
//
//  1. The admin's command retires the CA, excludes the revoked nodes, and voids join tokens and
//     sessions. Nodes now accept only each other's recorded keys (see package member).
//  2. The leader begins a key epoch. The nodes fetch its KEK and use it, as in any epoch.
//  3. The leader seals a new CA under that KEK, and closes the older epochs.
//  4. Each node renews its certificate, and stops writing to files under an older KEK.
//  5. The leader voids sessions again, because step 1 wrote their secret under the old KEK.
//
// Each step follows from setting.LastRotation, and is a compare-and-set on it. The older keys are
// destroyed afterwards, as after an erasure.

const (
	rotationVersion = 1
	// rotationLook takes the place of keysLook during a rotation.
	rotationLook = time.Second
	// lostAfter is how often the leader fails to fetch a KEK before it draws another.
	lostAfter = 2
)

// Rotate begins a key rotation and returns at once. One that is under way starts over. It works
// during a freeze, but not during a restore. Errors: config.ErrUsage, config.ErrRing, catalog.ErrRaced.
func (k *Keeper) Rotate(ctx context.Context, by catalog.Principal, reason string) error {
	if err := k.m.CatchUpTopology(ctx); err != nil {
		return err
	}
	if err := k.m.CheckRotation(); err != nil {
		return err
	}
	r, err1 := k.rotation()
	ca, err2 := setting.CA.Get(k.cat)
	signOut, err3 := k.newSessionSecret()
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	if r.Number == 0 || r.CA != nil {
		r.Retired = append(r.Retired, setting.RetiredCA{Cert: ca})
	}
	r.Rotation = setting.Rotation{Version: rotationVersion, Number: r.Number + 1, Reason: reason, Began: k.env.Now().UTC(), Retired: r.Retired}
	if err := k.commit(ctx, by, r, catalog.RotateKeys{Begins: true, Also: signOut}); err != nil {
		return err
	}
	return k.m.FollowTrust(ctx)
}

// A rotation is the setting, with the hash of the value from which it was read.
type rotation struct {
	setting.Rotation
	was [32]byte
}

func (k *Keeper) rotation() (r rotation, err error) {
	stored, err := k.cat.Setting(setting.LastRotation.Name())
	if errors.Is(err, catalog.ErrNotFound) {
		return r, nil
	}
	if err == nil {
		r.was = sha256.Sum256(stored)
		r.Rotation, err = setting.LastRotation.Decode(stored)
	}
	return r, err
}

func (k *Keeper) commit(ctx context.Context, by catalog.Principal, r rotation, c catalog.RotateKeys) error {
	c.State = catalog.ChangeSetting{PutSetting: setting.LastRotation.Put(r.Rotation), Was: r.was}
	if err := k.m.Do(ctx, by, c); err != nil {
		return fmt.Errorf("rotate the keys: %w", err)
	}
	k.env.Log.Info("key rotation advanced", "rotation", r.Number, "key_epoch", r.KeyEpoch, "new_ca", r.CA != nil, "done", !r.Running())
	return nil
}

// newSessionSecret replaces the nonce on which every session token depends.
func (k *Keeper) newSessionSecret() ([]catalog.PutSetting, error) {
	var nonce [32]byte
	_, err := io.ReadFull(k.env.Rand, nonce[:])
	cutoff := setting.Cutoff{At: k.env.Now().UTC(), Nonce: hex.EncodeToString(nonce[:])}
	return []catalog.PutSetting{setting.SessionCutoff.Key("*").Put(cutoff)}, err
}

// hurries waits a moment and returns true if a rotation may have another step to do.
func (k *Keeper) hurries(ctx context.Context) bool {
	if r, err := k.rotation(); err != nil || !r.Running() || k.cat.Restoring() {
		return false // the next step reports the error
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(rotationLook):
		return true
	}
}

// rotationStep does this node's next step, and the ring's if this node leads.
func (k *Keeper) rotationStep(ctx context.Context, work *rekeying) error {
	r, err := k.rotation()
	if err != nil || r.Number == 0 || k.cat.Restoring() {
		return err
	}
	if err := k.completeRotation(ctx, r.Rotation, work); err != nil || !r.Running() || !k.ring.IsLeader() {
		return err
	}
	last, err := k.cat.KeyEpoch(ctx)
	if err != nil {
		return err
	}
	check, _ := k.vault.EpochCheck(last.Number)
	switch {
	case check != last.Check:
		if lost, err := k.isLost(ctx, last, work); !lost || err != nil {
			return err
		}
		return k.replaceKEK(ctx, r, last, work)
	case r.KeyEpoch == 0:
		return k.replaceKEK(ctx, r, last, work)
	case r.CA == nil:
		return k.replaceCA(ctx, r, last)
	}
	return k.endRotation(ctx, r)
}

// isLost reports whether the KEK of an epoch went down with the node that drew it.
func (k *Keeper) isLost(ctx context.Context, last catalog.KeyEpoch, work *rekeying) (bool, error) {
	known, err := k.cat.NodeKeys(ctx)
	return work.unheld >= lostAfter && !slices.ContainsFunc(k.keyHolders(), func(n place.Node) bool {
		return known[n.ID].Using >= last.Number || n.Live && known[n.ID].Newest >= last.Number
	}), err
}

func (k *Keeper) replaceKEK(ctx context.Context, r rotation, last catalog.KeyEpoch, work *rekeying) (err error) {
	k.beginning.Lock()
	defer k.beginning.Unlock()
	e := k.vault.Epochs()
	if err := k.noteEpoch(e.Using); err != nil {
		return err
	}
	after := last.Number
	if work.drawnFor != r.Number { // the thief may have a KEK that was drawn earlier and never used
		after = max(after, e.Newest)
	}
	if r.KeyEpoch, err = k.vault.Draw(after); err != nil {
		return err
	}
	work.drawnFor = r.Number
	check, _ := k.vault.EpochCheck(r.KeyEpoch)
	return k.commit(ctx, k.m.System(), r, catalog.RotateKeys{Epoch: catalog.PutKeyEpoch{Number: r.KeyEpoch, Check: check}})
}

func (k *Keeper) replaceCA(ctx context.Context, r rotation, last catalog.KeyEpoch) error {
	ok, err := k.all(ctx, func(told catalog.NodeKeys) bool { return told.Using >= last.Number })
	if !ok || err != nil || k.vault.Epoch() < last.Number {
		return err
	}
	ca, sealedKey, err := k.m.NextCA(ctx)
	if err != nil {
		return err
	}
	r.CA = ca
	if r.Retired[len(r.Retired)-1].Until, err = k.ringTime(ctx); err != nil {
		return err
	}
	return k.commit(ctx, k.m.System(), r, catalog.RotateKeys{
		Epoch: catalog.PutKeyEpoch{Number: last.Number, Check: last.Check, Closed: true},
		Also:  []catalog.PutSetting{setting.CA.Put(ca), setting.CAKey.Put(sealedKey)},
	})
}

func (k *Keeper) ringTime(ctx context.Context) (time.Time, error) {
	at, err := k.cat.Time(ctx)
	return at.UTC(), err
}

// completeRotation moves the files that this node appends to under the new KEK, and tells the ring.
// Nodes take turns, because the rewrite slows them down.
func (k *Keeper) completeRotation(ctx context.Context, r setting.Rotation, work *rekeying) error {
	e := k.vault.Epochs()
	if k.hasRotated(k.self.Node, r) || e.Using < r.KeyEpoch || !bytes.Equal(k.m.Identity().CA, r.CA) {
		return nil
	}
	if e.Oldest < r.KeyEpoch && work.rotated != r.Number {
		if _, err := k.cfg.RenewJournal(ctx, r.KeyEpoch); err != nil {
			return err
		}
		if slices.ContainsFunc(k.keyHolders(), func(n place.Node) bool {
			return n.Live && slices.Compare(n.ID[:], k.self.Node[:]) < 0 && !k.hasRotated(n.ID, r)
		}) {
			return nil
		}
		if err := k.rewrite(ctx); err != nil {
			return err
		}
		work.rotated = r.Number
	}
	return k.m.Do(ctx, k.m.System(), setting.Rotated.Key(k.self.Node.String()).Put(r.Number))
}

func (k *Keeper) hasRotated(id place.NodeID, r setting.Rotation) bool {
	number, err := setting.Rotated.Key(id.String()).Get(k.cat)
	return err == nil && number == r.Number
}

func (k *Keeper) endRotation(ctx context.Context, r rotation) error {
	if slices.ContainsFunc(k.keyHolders(), func(n place.Node) bool { return n.Live && !k.hasRotated(n.ID, r.Rotation) }) {
		return nil
	}
	signOut, err := k.newSessionSecret()
	if err == nil {
		r.Ended, err = k.ringTime(ctx)
	}
	if err != nil {
		return err
	}
	return k.commit(ctx, k.m.System(), r, catalog.RotateKeys{Also: signOut})
}

// keyHolders returns the members that take part in key epochs.
func (k *Keeper) keyHolders() []place.Node {
	return slices.DeleteFunc(slices.Clone(k.m.Topology().Placed()), func(n place.Node) bool { return k.m.Excluded(n.ID) })
}

// guardsGenerations reports whether the keys from before a rotation stay, so that one admin cannot destroy
// the older backups. An erasure has its approvers, and does not wait.
func (k *Keeper) guardsGenerations(ctx context.Context, r setting.Rotation) (bool, error) {
	oldest := k.vault.Epochs().Oldest
	if oldest >= r.KeyEpoch {
		return false, nil
	}
	guarded, err1 := generations.Guarded(ctx, k.cat, k.m.Clocks().Trusted().Sub(r.Ended))
	uncovered, err2 := k.cat.Uncovered(ctx)
	requests, err3 := k.cat.Requests(ctx)
	erasing := !uncovered.IsZero() || slices.ContainsFunc(requests, func(q *catalog.RequestRecord) bool { return q.Epoch > oldest })
	return guarded && !erasing, errors.Join(err1, err2, err3)
}
