package nodetest

import (
	"context"
	"hash/crc32"
	"slices"
	"time"

	"osteon/dicomsvc/status"
	"osteon/node"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// forms says in which forms a simulated ring stores its data sets.
type forms string

const (
	formsCompressed forms = ""
	// In formsUpgrade the ring starts before the edition that compresses. Under the faults, an admin
	// finalizes the upgrade and starts the job that compresses the old packs.
	formsUpgrade forms = "upgrade"
	// In formsMixed some nodes have compression off, and others hash every read.
	formsMixed forms = "mixed"
	// In formsDense, packs are made dense under the faults.
	formsDense forms = "dense"
)

// formsOf gives a quarter of the seeds the default settings.
func formsOf(seed uint64) forms {
	return [...]forms{formsCompressed, formsUpgrade, formsMixed, formsDense}[seed%4]
}

func (o *options) setForms(f forms) {
	o.forms = f
	if f == formsUpgrade { // a joining node would replay the edition from before rewindEdition
		o.faults = slices.DeleteFunc(o.faults, func(name string) bool { return name == "join" })
	}
}

func (o options) configureForms(name string, cfg *config.Config) {
	if o.forms == formsMixed {
		lot := crc32.ChecksumIEEE([]byte(name)) + uint32(o.seed/4)
		compresses := name == "a1" || name != "b1" && lot%2 == 0
		cfg.Storage.Compress, cfg.Storage.HashReads = &compresses, lot%3 == 0
	}
}

// atAnyNode repeats an admin's action at running nodes until it succeeds. It returns false if ctx
// ends first.
func (s *simulation) atAnyNode(ctx context.Context, what string, act func(context.Context, *node.Node) error) bool {
	for ; ctx.Err() == nil; pause(ctx, time.Second) {
		at := s.load.anyNode()
		if at == nil {
			continue
		}
		if n := at.Node(); n != nil {
			call, cancel := context.WithTimeout(ctx, 5*time.Second)
			err := act(call, n)
			cancel()
			s.ring.Logf("%s at %s: %v", what, at.Name, err)
			if err == nil {
				return true
			}
		}
	}
	return false
}

// setEdition sets the ring's edition without asking whether every node runs.
func (s *simulation) setEdition(edition int) {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	s.atAnyNode(ctx, "set the edition", func(ctx context.Context, n *node.Node) error {
		return n.Member().Do(ctx, n.Member().System(), setting.Edition.Put(edition))
	})
	s.ring.Await("every node knows the edition", func() bool {
		for _, at := range s.load.running() {
			if got, err := setting.Edition.Get(at.Node().Catalog()); err != nil || got != edition {
				return false
			}
		}
		return true
	})
}

// rewindEdition takes a new ring back to the edition before compression. No real ring goes back,
// so no node may see the higher edition again: the snapshots keep a power cut from restoring it.
func (s *simulation) rewindEdition() {
	s.setEdition(catalog.EditionCompressed - 1)
	for _, at := range s.load.running() {
		if err := at.Node().Ring().Snapshot(context.Background()); err != nil {
			s.t.Fatalf("snapshot at %s: %v", at.Name, err)
		}
	}
}

func startCompression(ctx context.Context, n *node.Node) error {
	return n.Archive().Sealer().StartCompression(ctx, n.Member().System(), 0)
}

// upgrade finalizes the upgrade in the middle of the faults, and then starts the job.
func (s *simulation) upgrade(ctx context.Context) {
	if s.opt.forms != formsUpgrade {
		return
	}
	pause(ctx, s.opt.phase/2)
	s.load.CheckPlain(context.Background())
	if !s.atAnyNode(ctx, "finalize", func(ctx context.Context, n *node.Node) error {
		_, err := n.Member().FinalizeUpgrade(ctx, n.Member().System())
		return err
	}) {
		return
	}
	s.ring.Sometimes("finalized under faults")
	if s.atAnyNode(ctx, "start the compression job", startCompression) {
		s.ring.Sometimes("compression job started under faults")
	}
}

// sealOldStudies gives the dense job work before the faults begin.
func (s *simulation) sealOldStudies() {
	ctx, cancel := context.WithTimeout(context.Background(), 6*s.opt.pause)
	defer cancel()
	s.load.Run(ctx, s.opt.senders, s.opt.pause)
	if err := s.load.Settle(true); err != nil {
		s.t.Fatal(err)
	}
}

// densify starts a new pass of the dense job now and then.
func (s *simulation) densify(ctx context.Context) {
	for isOn := s.opt.forms == formsDense; isOn; isOn = s.setDense(ctx, time.Second) {
		pause(ctx, s.opt.phase/6)
	}
}

func (s *simulation) setDense(ctx context.Context, olderThan time.Duration) bool {
	return s.atAnyNode(ctx, "set the dense job", func(ctx context.Context, n *node.Node) error {
		return n.Archive().Sealer().SetDense(ctx, n.Member().System(), olderThan)
	})
}

func (s *simulation) stopDense() {
	ctx, cancel := context.WithTimeout(context.Background(), settleMax)
	defer cancel()
	if s.opt.forms != formsDense || !s.setDense(ctx, 0) {
		return
	}
	for p, err := range s.load.running()[0].Node().Catalog().AllPacks(ctx) {
		if err == nil && p.Dense {
			s.ring.Sometimes("pack made dense under faults")
		}
	}
}

// checkCompression wants only containers in the packs of a ring that has sealed everything. After
// an upgrade, the job has to get the ring there.
func (s *simulation) checkCompression() {
	ctx, cancel := context.WithTimeout(context.Background(), settleMax)
	defer cancel()
	if s.opt.forms == formsMixed {
		return
	}
	if s.opt.forms == formsUpgrade {
		s.setEdition(catalog.Edition)
		s.atAnyNode(ctx, "start the compression job", startCompression)
		if len(s.load.running()) < len(s.ring.Nodes()) && s.chaos.lost {
			// The job leaves packs alone that the remaining nodes could only weaken, so it may not end.
			pause(ctx, time.Minute)
			s.atAnyNode(ctx, "stop the compression job", func(ctx context.Context, n *node.Node) error {
				return n.Archive().Sealer().StopCompression(ctx, n.Member().System())
			})
			s.settleAndCheck()
			return
		}
		s.ring.Await("the compression job ends", func() bool {
			for _, at := range s.load.running() {
				if _, err := setting.Compression.Get(at.Node().Catalog()); !status.IsNotFound(err) {
					return false
				}
			}
			return true
		})
		s.settleAndCheck()
	}
	s.load.CheckCompressed(ctx)
}

func (s *simulation) settleAndCheck() {
	if err := s.load.Settle(true); err != nil {
		s.t.Error(err)
		return
	}
	s.load.Check(true)
}
