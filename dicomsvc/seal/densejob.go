package seal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/erasure/dense"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// densifying names the dense job in the registry.
const densifying = "make old packs dense"

const (
	// densePassEvery is the pause between two passes. The first one waits for denseAfterStart, unless
	// an admin changes the job.
	densePassEvery  = 24 * time.Hour
	denseAfterStart = time.Hour
	// A pack whose encode has failed is tried again after denseAgain. A node remembers denseFailedMax.
	denseAgain     = 7 * 24 * time.Hour
	denseFailedMax = 10000
	// An encode makes no pause once a stripe has taken denseStripeMax, because a node gives up a
	// silent shard stream.
	denseStripeMax = 5 * time.Second
	// copyLagMax is how far the off-ring copy may fall behind before the job waits for it.
	// After copyWaitMax the pass fails.
	copyLagMax  = 5 * time.Minute
	copyWaitMax = 6 * time.Hour
)

// SetDense turns on the job that rewrites the studies which have received nothing for a time. Zero
// turns it off. It returns status.ErrConflict before the upgrade is finalized, or if this node does
// not compress.
func (s *Sealer) SetDense(ctx context.Context, by catalog.Principal, olderThan time.Duration) error {
	switch {
	case olderThan != 0 && olderThan < time.Second:
		return fmt.Errorf("%w: the age must be a second or more, such as 90d", status.ErrMalformed)
	case !s.cfg.Catalog.Reached(catalog.EditionDense):
		return fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	case olderThan > 0 && !s.cfg.Compressor.On():
		return fmt.Errorf("%w: this node %s", status.ErrConflict, problemOff)
	}
	return s.cfg.Ring.ProposeAs(ctx, by, setting.Dense.Put(setting.NewDenseJob(olderThan, s.cfg.Now())))
}

// denseJob returns the zero value while the job is off.
func (s *Sealer) denseJob() (setting.DenseJob, error) {
	job, err := setting.Dense.Get(s.cfg.Catalog)
	if status.IsNotFound(err) || !s.cfg.Catalog.Reached(catalog.EditionDense) {
		return setting.DenseJob{}, nil
	}
	return job, err
}

// denseLoop runs a pass over all packs now and then. It stores nothing but the verdicts in the packs' rows.
func (s *Sealer) denseLoop(ctx context.Context) {
	last, _ := s.denseJob() // the first tick reports an error
	next, failed := s.cfg.Now().Add(denseAfterStart), map[place.PackID]denseFailure{}
	for range s.cfg.Ring.SettledTicks(ctx, resealTick) {
		job, err := s.denseJob()
		switch {
		case err == nil && job.OlderThan() == 0:
			s.cfg.Ring.Jobs().Forget(densifying)
			continue
		case s.cfg.Ring.Restoring(), err == nil && job.Since.Equal(last.Since) && s.cfg.Now().Before(next):
			continue
		case err == nil:
			maps.DeleteFunc(failed, func(_ place.PackID, f denseFailure) bool {
				return !job.Since.Equal(last.Since) || s.cfg.Now().Sub(f.at) > denseAgain
			})
			pass := &densePass{compressionPass: compressionPass{sealer: s}, job: job, failed: failed}
			if err = pass.run(ctx); err == nil {
				err = pass.fault
			}
			last, next = job, s.cfg.Now().Add(min(densePassEvery, max(job.OlderThan(), time.Minute)))
		}
		if errors.Is(err, errJobOver) || !s.isFailure(err) {
			err = nil
		}
		s.cfg.Ring.Jobs().Report(ctx, densifying, err)
	}
}

// A densePass rewrites the packs of the old studies that this node owns. It borrows the throttle
// and the rules for placement from a compressionPass.
type densePass struct {
	compressionPass
	job setting.DenseJob
	// fault is why the pass left a pack that it should have rewritten.
	fault error
	// paused is how long the latest encode has paused for senders.
	paused time.Duration
	// failed outlives the pass.
	failed map[place.PackID]denseFailure
}

// A denseFailure is an encode that is likely to fail again.
type denseFailure struct {
	at  time.Time
	err error
}

func (p *densePass) run(ctx context.Context) error {
	s := p.sealer
	if !s.cfg.Compressor.On() { // its admin has chosen that
		return nil
	}
	last, err := s.cfg.Catalog.LastPack(ctx)
	for from := uint32(0); from < last && err == nil; from += min(resealScan, last-from) {
		began := s.cfg.Now()
		var due []*catalog.Pack
		for pack, err := range s.cfg.Catalog.PacksBetween(ctx, from, from+min(resealScan, last-from)) {
			if err != nil {
				return err
			}
			if s.mayGain(pack) && s.sealsHere(pack.Study) {
				due = append(due, pack)
			}
		}
		err = cmp.Or(p.rest(ctx, began), p.checkJob())
		for i := 0; i < len(due) && err == nil; i++ {
			if err = p.awaitReady(ctx); err == nil {
				began, p.paused = s.cfg.Now(), 0
				p.note(ctx, due[i].ID, p.rewrite(ctx, due[i]))
				err = p.rest(ctx, began.Add(p.paused))
			}
		}
	}
	return err
}

func (p *densePass) checkJob() error {
	job, err := p.sealer.denseJob()
	if err == nil && (!job.Since.Equal(p.job.Since) || p.sealer.cfg.Ring.Restoring()) {
		return errJobOver
	}
	return err
}

// awaitReady is awaitTurn, and also waits for the off-ring copy, which the job must not keep from new
// studies. It ends the pass without room on the disk, and during a freeze. A restore may then need
// the deleted images that the old packs still hold.
func (p *densePass) awaitReady(ctx context.Context) error {
	s := p.sealer
	for began := s.cfg.Now(); s.copyLags(); {
		if s.cfg.Now().Sub(began) > copyWaitMax {
			return errors.New("the off-ring copy is behind; see osteon copy")
		}
		if err := cmp.Or(p.checkJob(), load.Pause(ctx, resealTick)); err != nil {
			return err
		}
	}
	if err := p.awaitTurn(ctx, p.checkJob); err != nil {
		return err
	}
	if err := p.checkWanted(ctx); err != nil || s.cfg.Store.Ready() == nil {
		return err
	}
	return errors.New("this node " + problemDisk)
}

// checkWanted returns errJobOver if the job has ended or the ring is frozen.
func (p *densePass) checkWanted(ctx context.Context) error {
	guard, err := p.sealer.cfg.Catalog.Safeguard(ctx)
	if err == nil && !guard.Frozen.IsZero() {
		return errJobOver
	}
	return cmp.Or(err, p.checkJob())
}

func (s *Sealer) copyLags() bool {
	if s.cfg.CopyWaits == nil {
		return false
	}
	since := s.cfg.CopyWaits()
	return !since.IsZero() && s.cfg.Now().Sub(since) > copyLagMax
}

// note reports a failure at once, because a pass can take weeks.
func (p *densePass) note(ctx context.Context, pack place.PackID, err error) {
	if err == nil || ctx.Err() != nil || status.IsNotFound(err) || errors.Is(err, catalog.ErrRaced) || errors.Is(err, errNoGain) {
		return
	}
	p.sealer.cfg.Log.Warn("pack was not made dense; a later pass tries again", "pack", pack, "err", err)
	if p.fault == nil && p.sealer.isFailure(err) {
		p.fault = fmt.Errorf("pack %s: %w", pack, err)
		p.sealer.cfg.Ring.Jobs().Report(ctx, densifying, p.fault)
	}
}

// rewrite makes a pack dense if its study is old, and if that is safe and worth it.
func (p *densePass) rewrite(ctx context.Context, pack *catalog.Pack) error {
	if f, ok := p.failed[pack.ID]; ok {
		return f.err
	}
	s, nodes := p.sealer, p.sealer.cfg.Ring.Nodes()
	if isOld, err := s.isOld(ctx, pack.Study, p.job.OlderThan()); !isOld || err != nil || s.isLost(nodes, pack) {
		return err
	}
	saving, err := s.denseSaving(ctx, pack)
	if err != nil {
		return err
	}
	if gain := gainOf(saving, pack.PlainBytes); gain < s.gainMin() {
		return s.cfg.Ring.Propose(ctx, catalog.SparePack{Pack: pack.ID, Gain: uint8(gain)})
	}
	plan, err := p.plan(ctx, pack.Study, nodes)
	if err != nil {
		return err
	}
	r := compression(pack, plan, nodes, p.narrows())
	if r == nil { // a new pack would be less safe now
		return nil
	}
	r.why, r.dense, r.gainMin, r.bytesBefore = "its study is old", true, s.gainMin(), pack.PlainBytes
	_, err = s.encodeStudy(ctx, &sealing{study: pack.Study, anew: r, yield: p.newYield(), checkWanted: p.checkWanted})
	if errors.Is(err, errJobOver) { // the pass ends at its next check
		return nil
	}
	if little := new(littleGainError); errors.As(err, &little) || errors.Is(err, dense.ErrTooLarge) {
		return s.cfg.Ring.Propose(ctx, catalog.SparePack{Pack: pack.ID, Gain: uint8(little.percent)})
	}
	if s.isFailure(err) && !isPassing(err) && len(p.failed) < denseFailedMax {
		p.failed[pack.ID] = denseFailure{s.cfg.Now(), err}
	}
	return err
}

// newYield returns the function by which one encode pauses for senders.
func (p *densePass) newYield() func(context.Context, int64) error {
	s := p.sealer
	now, pace := s.cfg.Now, s.cfg.Meter.Scheduler().Pace(s.cfg.Now)
	return func(ctx context.Context, n int64) error {
		began := now()
		err := pace.Wait(ctx, n, s.urgency.rates(flow.Rates{Busy: denseBusyRate}))
		p.paused += now().Sub(began)
		return err
	}
}

func (s *Sealer) isOld(ctx context.Context, uid string, olderThan time.Duration) (bool, error) {
	study, err := s.cfg.Catalog.Study(ctx, uid)
	return err == nil && study.Unsealed == 0 && s.cfg.Now().Sub(study.Last) >= olderThan, err
}
