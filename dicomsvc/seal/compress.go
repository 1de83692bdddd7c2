package seal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Reasons why a node leaves packs uncompressed. They complete the sentence "node a1 ...".
const (
	problemOff    = "has compression turned off: set storage.compress to true and restart the node"
	problemDisk   = "has no room for new packs: run osteon doctor on that node"
	problemWeaker = "skips packs that would be less safe or need more redundancy if they were rewritten now: " +
		"bring back missing nodes or raise osteon survive, or stop the job"
	problemFailed = "could not rewrite some packs and tries again: see its log"
	problemLost   = "skips packs that are lost or damaged beyond repair: run osteon doctor"
)

// lostRecordedMax bounds the list of lost packs in the job's setting. If scrubbing finds more, the
// job reports problemLost until it is stopped.
const lostRecordedMax = 1000

// StartCompression starts the ring's job that reseals uncompressed packs. It does nothing if the
// job runs already. bytes is the size of those packs, for the display of progress. It returns
// status.ErrConflict before the upgrade is finalized, or if this node does not compress.
func (s *Sealer) StartCompression(ctx context.Context, by catalog.Principal, bytes int64) error {
	if !s.cfg.Catalog.Reached(catalog.EditionCompressed) {
		return fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	if !s.cfg.Compressor.On() {
		return fmt.Errorf("%w: this node %s", status.ErrConflict, problemOff)
	}
	job := setting.Compression.Put(setting.CompressionJob{Since: s.cfg.Now().UTC(), Bytes: bytes})
	return s.cfg.Catalog.UpdateSetting(ctx, by, job.Key, func(was []byte) ([]byte, error) {
		if len(was) > 0 {
			return nil, catalog.ErrUnchanged
		}
		return job.Value, nil
	})
}

// StopCompression stops that job, if it runs. Each node finishes the pack that it is writing.
func (s *Sealer) StopCompression(ctx context.Context, by catalog.Principal) error {
	return s.cfg.Ring.ProposeAs(ctx, by, setting.Compression.Remove())
}

// A compressionPass is one walk of this node over the uncompressed packs while the job runs. The
// node reseals those of the studies that it owns. Nothing but the job's setting is stored:
// after a restart, or when a lost node's studies get a new owner, the next pass finds the rest.
type compressionPass struct {
	sealer  *Sealer
	job     setting.CompressionJob
	found   bool   // some pack in the ring was uncompressed, and is not skipped for good
	worked  bool   // this node compressed a pack
	problem string // why this node left a pack uncompressed

	lost, strong int      // packs in the ring that are skipped for good; complete only if !found
	unrepairable []string // IDs of lost packs that only this node may know of
}

// compressing names the compression job in the registry.
const compressing = "compress old packs"

// errJobOver ends a pass whose job was stopped or has finished.
var errJobOver = errors.New("the compression job is over")

// compressLoop runs passes while the job's setting exists. It is apart from resealLoop so that a
// weak pack never waits behind days of compression. Passes that compress nothing back off.
func (s *Sealer) compressLoop(ctx context.Context) {
	var last setting.CompressionJob
	var retry sealRetry
	for range s.cfg.Ring.SettledTicks(ctx, resealTick) {
		if s.cfg.Ring.Restoring() {
			continue
		}
		job, err := setting.Compression.Get(s.cfg.Catalog)
		if status.IsNotFound(err) {
			s.cfg.Ring.Jobs().Forget(compressing)
			continue
		}
		if job.Since.Equal(last.Since) && s.cfg.Now().Before(retry.at) {
			continue
		}
		pass := &compressionPass{sealer: s, job: job}
		if err == nil {
			err = pass.run(ctx)
		}
		if errors.Is(err, errJobOver) || errors.Is(err, catalog.ErrRaced) || !s.isFailure(err) {
			err = nil
		}
		s.cfg.Ring.Jobs().Report(ctx, compressing, err)
		if pass.worked || !job.Since.Equal(last.Since) {
			retry = sealRetry{}
		}
		last, retry = job, retry.next(s.cfg.Now())
	}
}

func (p *compressionPass) run(ctx context.Context) error {
	s := p.sealer
	for scanned := uint32(0); ; {
		if err := p.checkJob(); err != nil {
			return err
		}
		began := s.cfg.Now()
		studies, last, err := catalog.StudiesWithPacks(ctx, s.cfg.Catalog.Reader, scanned, resealScan, isUncompressed)
		if err != nil {
			return err
		}
		if last == scanned {
			return p.report(ctx)
		}
		scanned = last
		if err := p.rest(ctx, began); err != nil {
			return err
		}
		for _, packs := range studies {
			packs = slices.DeleteFunc(packs, func(p catalog.StudyPack) bool { return p.IsCompressed() })
			if len(packs) == 0 {
				continue
			}
			if err := p.survey(ctx, packs); err != nil {
				return err
			}
			if err := p.compressStudy(ctx, packs[0].Study); err != nil {
				return err
			}
		}
	}
}

func isUncompressed(p *catalog.Pack) bool { return !p.IsCompressed() }

// survey notes whether the uncompressed packs of a study keep the job running. Lost packs do not.
// Neither do packs that mayCompress refuses although every node is in service.
func (p *compressionPass) survey(ctx context.Context, packs []catalog.StudyPack) error {
	nodes := p.sealer.cfg.Ring.Nodes()
	outOfService := func(n place.Node) bool { return n.Data && (!n.Live || n.Paused || n.Cordoned) }
	for i := range packs {
		pack := &packs[i].Pack
		switch {
		case p.isLost(nodes, pack):
			p.lost++
			if p.sealer.cfg.Unrepairable(pack) && len(p.unrepairable) < lostRecordedMax {
				p.unrepairable = append(p.unrepairable, pack.ID.String())
			}
		case p.found || slices.ContainsFunc(nodes, outOfService):
			p.found = true
		default:
			plan, err := p.plan(ctx, pack.Study, nodes)
			if err != nil {
				return err
			}
			if p.found = compression(pack, plan, nodes, p.narrows()) != nil; !p.found {
				p.strong++
			}
		}
	}
	return nil
}

// isLost reports whether this node or another one has found that a pack is lost.
func (p *compressionPass) isLost(nodes []place.Node, pack *catalog.Pack) bool {
	return p.sealer.isLost(nodes, pack) || slices.Contains(p.job.Lost, pack.ID.String())
}

// plan returns how a new pack of the study would be placed.
func (p *compressionPass) plan(ctx context.Context, study string, nodes []place.Node) (place.Plan, error) {
	want, err := p.sealer.cfg.Ring.Wanted(ctx, study)
	if err != nil {
		return place.Plan{}, err
	}
	return place.Choose(room.Placeable(nodes), want, nil)
}

// checkJob returns errJobOver unless the job of this pass still runs.
func (p *compressionPass) checkJob() error {
	job, err := setting.Compression.Get(p.sealer.cfg.Catalog)
	if status.IsNotFound(err) || err == nil && !job.Since.Equal(p.job.Since) {
		return errJobOver
	}
	return err
}

// rest throttles the job: it pauses resealRest times as long as the work since began took.
func (p *compressionPass) rest(ctx context.Context, began time.Time) error {
	return load.Pause(ctx, min(resealRest*p.sealer.cfg.Now().Sub(began), sealRetryMax))
}

// awaitTurn blocks while lost shards are rebuilt or new studies wait to be sealed. It ends with
// an error of checkJob.
func (p *compressionPass) awaitTurn(ctx context.Context, checkJob func() error) error {
	for s := p.sealer; ; {
		if err := checkJob(); err != nil || s.cfg.LostShards() == 0 && !s.urgency.isPressed() {
			return err
		}
		if err := load.Pause(ctx, resealTick); err != nil {
			return err
		}
	}
}

// compressStudy reseals the uncompressed packs of a study if this node owns it. A pack that cannot
// be resealed sets p.problem, and the pass goes on with the next one.
func (p *compressionPass) compressStudy(ctx context.Context, study string) error {
	tried := map[place.PackID]bool{}
	for s := p.sealer; s.sealsHere(study); {
		if err := p.awaitTurn(ctx, p.checkJob); err != nil {
			return err
		}
		began := s.cfg.Now()
		due, err := p.choose(ctx, study, tried)
		if err != nil {
			return err
		}
		if due == nil {
			return p.rest(ctx, began)
		}
		tried[due.packs[0]] = true
		sealed, err := s.encodeStudy(ctx, &sealing{study: study, anew: due})
		if err != nil && ctx.Err() == nil && !errors.Is(err, catalog.ErrRaced) && !errors.Is(err, errNoGain) {
			p.problem = problemFailed
			s.cfg.Log.Warn("packs were not compressed; retrying", "packs", due.packs, "err", err)
		}
		if sealed > 0 { // a pass can take days, so progress ends an earlier failure
			p.worked = true
			s.cfg.Ring.Jobs().Report(ctx, compressing, nil)
		}
		if err := p.rest(ctx, began); err != nil {
			return err
		}
	}
	return nil
}

// choose returns the next packs of a study to compress, or nil if none can be compressed now. It
// leaves out lost packs and those that this pass has tried.
func (p *compressionPass) choose(ctx context.Context, study string, tried map[place.PackID]bool) (*renewal, error) {
	s := p.sealer
	packs, err := s.cfg.Catalog.StudyPacks(ctx, study)
	nodes := s.cfg.Ring.Nodes()
	packs = slices.DeleteFunc(packs, func(p catalog.StudyPack) bool { return p.IsCompressed() || tried[p.ID] })
	left := len(packs)
	packs = slices.DeleteFunc(packs, func(pack catalog.StudyPack) bool { return p.isLost(nodes, &pack.Pack) })
	if len(packs) < left && p.problem == "" {
		p.problem = problemLost
	}
	switch {
	case err != nil || len(packs) == 0:
		return nil, err
	case !s.cfg.Compressor.On():
		p.problem = problemOff
		return nil, nil
	case s.cfg.Store.Ready() != nil:
		p.problem = problemDisk
		return nil, nil
	}
	plan, err := p.plan(ctx, study, nodes)
	if err != nil {
		return nil, err
	}
	for i := range packs {
		if r := compression(&packs[i].Pack, plan, nodes, p.narrows()); r != nil {
			return r, nil
		}
	}
	p.problem = problemWeaker
	return nil, nil
}

// narrows reports whether small packs get fewer shards.
func (p *compressionPass) narrows() bool { return p.sealer.cfg.Catalog.Reached(catalog.EditionNarrow) }

// compression returns the reseal that compresses a pack, or nil if mayCompress refuses it. A small
// pack is narrowed only as far as it already is, because fewer shards survive fewer lost nodes.
func compression(p *catalog.Pack, wide place.Plan, nodes []place.Node, narrows bool) *renewal {
	r := &renewal{packs: []place.PackID{p.ID}, plan: wide, lazy: true, why: "it is not compressed", shardsMin: p.Geometry.N()}
	plan := wide
	if narrows {
		plan = r.narrow(wide, p.ReceivedBytes()-p.ManifestSize)
	}
	if !mayCompress(p, plan, nodes) {
		return nil
	}
	return r
}

// mayCompress reports whether a pack may be replaced by one of the given plan only to compress it.
// The new pack must survive all that the old one does. It may have more redundancy, or fewer parity
// shards, only if that is not the passing result of a missing node.
func mayCompress(p *catalog.Pack, plan place.Plan, nodes []place.Node) bool {
	if !plan.Survives.Meets(place.Survives(p.Geometry, p.Placement, nil)) {
		return false
	}
	allLive := !slices.ContainsFunc(nodes, func(n place.Node) bool { return n.Data && !n.Live })
	was, now := p.Geometry, plan.Geometry
	return allLive && !plan.Fallback || now.M >= was.M && now.N()*was.K <= was.N()*now.K
}

// report ends the job if the pass found no pack to wait for. Otherwise it records this node's
// problem and its lost packs in the job, so that every node knows them.
func (p *compressionPass) report(ctx context.Context) error {
	s, self := p.sealer, p.sealer.self.String()
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	return s.cfg.Catalog.UpdateSetting(ctx, s.cfg.Ring.AsNode(), setting.Compression.Name(), func(was []byte) ([]byte, error) {
		if len(was) == 0 {
			return nil, catalog.ErrUnchanged
		}
		job, err := setting.Compression.Decode(was)
		known := len(job.Lost)
		for _, id := range p.unrepairable {
			if len(job.Lost) < lostRecordedMax && !slices.Contains(job.Lost, id) {
				job.Lost = append(job.Lost, id)
			}
		}
		switch {
		case err != nil:
			return nil, err
		case !job.Since.Equal(p.job.Since), p.found && job.Problems[self] == p.problem && len(job.Lost) == known:
			return nil, catalog.ErrUnchanged
		case !p.found && p.lost+p.strong > 0:
			s.cfg.Log.Warn("the compression job ends and leaves packs uncompressed that are lost (run osteon doctor), "+
				"or that would be less safe or need more redundancy (raise osteon survive or add nodes, and start the job again)",
				"lost", p.lost, "kept", p.strong)
			return nil, nil
		case !p.found:
			s.cfg.Log.Info("every pack is compressed; the compression job ends")
			return nil, nil
		case p.problem == "":
			delete(job.Problems, self)
		case job.Problems == nil:
			job.Problems = map[string]string{self: p.problem}
		default:
			job.Problems[self] = p.problem
		}
		return setting.Compression.Put(job).Value, nil
	})
}
