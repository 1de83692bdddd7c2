package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/backup"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file tries a restore. Each node tries its own backup, because any of them may be the last one.

const (
	proofLook  = 10 * time.Minute
	proofRetry = 6 * time.Hour
	// copyLag is how long a pack may take to reach the off-ring copy.
	copyLag         = 24 * time.Hour
	studiesMax      = 100_000
	failureRunesMax = 500
)

func (s *Service) proof() setting.Key[setting.Proof] {
	return setting.Proofs.Key(s.m.Self().Node.String())
}

// provable returns why this node cannot try a restore now.
func (s *Service) provable(ctx context.Context) error {
	recipients, err := s.cfg.Backups.Recipients()
	epochs := s.m.Vault().Epochs()
	switch {
	case !s.cat.Reached(catalog.EditionBackup):
		return catalog.ErrEdition
	case s.m.Self().Witness:
		return fmt.Errorf("%w: a witness keeps no backup; ask a node that stores images", config.ErrUsage)
	case err == nil && len(recipients) == 0:
		return fmt.Errorf("%w: the automatic backup is off; turn it on with osteon key escrow --save-recovery-key FILE", config.ErrUsage)
	case epochs.Oldest != epochs.Using && !s.keysRest(ctx, epochs.Oldest): // a trial would write erased rows under the new key
		return fmt.Errorf("%w: the keys are being changed, which replaces the backup; try again afterwards", status.ErrConflict)
	case s.cat.Restoring():
		return fmt.Errorf("%w: a restore is under way; end it first with osteon restore finish", status.ErrConflict)
	}
	return err
}

// keysRest reports whether the old keys are only kept after a rotation, and no erasure waits for their end.
func (s *Service) keysRest(ctx context.Context, oldest uint32) bool {
	r, err1 := setting.RotationOf(s.cat)
	guarded, err2 := backup.Guarded(ctx, s.cat, s.m.Clocks().Trusted().Sub(r.Ended))
	requests, err3 := s.cat.Requests(ctx)
	return guarded && !r.Running() && errors.Join(err1, err2, err3) == nil &&
		!slices.ContainsFunc(requests, func(q *catalog.RequestRecord) bool { return q.Epoch > oldest })
}

func (s *Service) proveIfDue(ctx context.Context) error {
	last, err := s.proof().Get(s.cat)
	if err != nil && !status.IsNotFound(err) {
		return err
	}
	every := time.Duration(s.cfg.Drill.Interval())
	if last.Failure() != "" {
		every = min(every, proofRetry)
	}
	if !s.m.CaughtUp() || s.provable(ctx) != nil || s.env.Now().Sub(last.At).Abs() < every {
		return nil
	}
	if err := s.cfg.Room(); err != nil { // the job retries within minutes; a failed trial would stand for hours
		return err
	}
	nodes := len(s.m.Topology().Placed()) // they share the sample
	_, err = s.prove(ctx, s.m.System(), (s.cfg.Drill.Studies+nodes-1)/nodes, []place.Node{{ID: s.m.Self().Node, Live: true}})
	return err
}

// Prove tries this node's backup and that in the off-ring copy, and records the result.
func (s *Service) Prove(ctx context.Context, by catalog.Principal, studies int) (setting.Proof, error) {
	if studies < 1 || studies > studiesMax {
		return setting.Proof{}, fmt.Errorf("%w: studies %d: want 1 to %d", config.ErrUsage, studies, studiesMax)
	}
	return s.prove(ctx, by, studies, s.m.Topology().Placed())
}

// prove tries the off-ring copy if one of the given nodes tends it.
func (s *Service) prove(ctx context.Context, by catalog.Principal, studies int, nodes []place.Node) (p setting.Proof, err error) {
	if err := cmp.Or(s.m.CatchUp(ctx), s.provable(ctx)); err != nil {
		return p, err
	}
	last, _ := s.proof().Get(s.cat) // the new record replaces one that cannot be read
	p = setting.Proof{Version: 1, At: s.env.Now().UTC(), Proved: last.Proved}
	p.Trials, err = s.try(ctx, false, studies)
	for _, n := range nodes {
		if n.Live && s.hasCopy() && err == nil && len(p.Trials) == 1 {
			var a answer
			a, err = s.ask(ctx, n.ID, question{Prove: studies})
			p.Trials = append(p.Trials, a.Trials...)
		}
	}
	if err != nil {
		return p, err
	}
	if p.Failure() == "" {
		p.Proved = p.At
	}
	return p, s.m.Do(ctx, by, s.proof().Put(p))
}

// try restores one backup into scratch space. It returns no trial if another node tends the off-ring copy.
func (s *Service) try(ctx context.Context, offRing bool, studies int) ([]setting.Trial, error) {
	select {
	case s.trying <- struct{}{}:
		defer func() { <-s.trying }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	t, began, dir := setting.Trial{OffRing: offRing}, s.env.Now(), s.m.Path(scratchDir)
	err := s.cfg.Backups.Try(ctx, offRing, func(b *backup.Backup, live *catalog.Frozen) error {
		if err := s.cfg.Room(); err != nil {
			return err
		}
		defer s.env.FS.RemoveAll(dir) // or else the next trial does
		restored, err := load(ctx, s.env, b, dir)
		if err != nil {
			return err
		}
		defer restored.Close()
		want, err1 := live.Hash(ctx)
		got, index, err2 := restored.StateHash(ctx)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		if got != want || restored.auditDamage != nil {
			return &backup.DamageError{File: b.String(), Err: cmp.Or(restored.auditDamage, errors.New("its catalog differs from the live one"))}
		}
		t.Index, t.AuditEntries = index, restored.auditEntries
		return s.sample(ctx, restored.Catalog, studies, &t)
	})
	if t.Seconds = s.env.Now().Sub(began).Seconds(); err != nil {
		t.Failure = shorten(err.Error())
	} else if t.Index == 0 {
		return nil, nil
	}
	return []setting.Trial{t}, ctx.Err()
}

// shorten cuts the middle out of a long failure, because its end has the last cause.
func shorten(failure string) string {
	if r := []rune(failure); len(r) > failureRunesMax {
		return string(r[:failureRunesMax/3]) + " ... " + string(r[len(r)-failureRunesMax*3/5:])
	}
	return failure
}

// sample reads random studies through a restored catalog. It takes one from each stretch of the packs.
func (s *Service) sample(ctx context.Context, cat *catalog.Catalog, studies int, t *setting.Trial) error {
	var seed [32]byte
	_, err1 := io.ReadFull(s.env.Rand, seed[:])
	last, err2 := cat.LastPack(ctx)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	dice, seen, n := rand.New(rand.NewChaCha8(seed)), map[string]bool{}, min(uint64(studies), uint64(last))
	for i := range n {
		first, err := cat.PackNumbered(ctx, uint32(1+(i*uint64(last)+dice.Uint64N(uint64(last)))/n))
		if status.IsNotFound(err) || err == nil && seen[first.Study] {
			continue
		} else if err != nil {
			return err
		}
		seen[first.Study] = true
		packs, err := cat.StudyPacks(ctx, first.Study)
		before := t.Instances
		for i := 0; i < len(packs) && err == nil; i++ {
			err = s.readPack(ctx, cat, &packs[i].Pack, t)
		}
		if err != nil {
			return err
		}
		t.Studies += min(1, t.Instances-before)
	}
	return nil
}

func (s *Service) readPack(ctx context.Context, cat *catalog.Catalog, p *catalog.Pack, t *setting.Trial) (err error) {
	defer func() {
		if now, gone := s.cat.Pack(ctx, p.ID); status.IsNotFound(gone) || gone == nil && now.Generation != p.Generation {
			err = nil // its shards have moved during the trial
		} else if err != nil {
			err = fmt.Errorf("pack %s: %w", p.ID, err)
		}
	}()
	open, ref := s.cfg.Store.OpenSealed, retrieve.ShardsOf(p)
	if t.OffRing {
		switch has, err := s.cfg.Copier.HasPack(ctx, p); {
		case err != nil:
			return err
		case !has && s.env.Now().Sub(p.SealedAt) < copyLag:
			t.Uncopied++
			return nil
		case !has:
			return errors.New("it is older than a day, and not in the off-ring copy; see osteon copy")
		}
		open = s.cfg.Copier.OpenPack
	}
	if ref.Key, err = retrieve.PackKey(s.m.Vault(), s.m.Self().Ring, p); err != nil {
		return err
	}
	pack, err := open(ctx, ref)
	if err != nil {
		return err
	}
	defer pack.Close()
	for l, err := range cat.Versions(ctx, p.Study, "") {
		if err == nil && l.Pack == p.ID {
			err = confirm(retrieve.InPack(ctx, pack, l), &l.Instance, t)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
