package migrate

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/notify"
	"osteon/erasure/flow"
	"osteon/erasure/place"
)

// A runner runs one job on the node that owns it. All that another node needs to take over is in
// the ledger.
type runner struct {
	*Service
	source string
	ctx    context.Context
	stop   context.CancelFunc
	pace   *flow.Pace
	// work wakes the copier, and relist the lister.
	work, relist chan struct{}

	state    sync.Mutex // guards the fields below; taken after Service.mu
	current  ledger.Job
	hours    hours
	progress ledger.Progress
	// changes counts the changes of studies, so that a recount can tell whether it was overtaken.
	changes int
	// busy is the number of running fetches, and busySince the end of the time that Worked includes.
	busy      int
	busySince time.Time
	// failures counts the failed rounds of fetches in a row. The last ended at failed.
	failures int
	failed   time.Time
	// flushing is the number of listings that are writing, and flushes counts their writes.
	flushing, flushes int
	// These say why the copier, the whole listing and the listing of recent days fail.
	copyTrouble, wholeTrouble, recentTrouble string
	// inherited is the trouble of the previous node. It stands until something succeeds here.
	inherited string
}

func newRunner(ctx context.Context, s *Service, job ledger.Job) *runner {
	r := &runner{
		Service: s, source: job.Source, current: job, hours: hoursOf(job), pace: new(flow.Scheduler).Pace(s.cfg.Now),
		work: make(chan struct{}, 1), relist: make(chan struct{}, 1),
	}
	r.ctx, r.stop = context.WithCancel(ctx)
	return r
}

// follow adopts the changes of the job. It returns false if they need a new runner.
func (r *runner) follow(job ledger.Job) bool {
	r.state.Lock()
	defer r.state.Unlock()
	if job.Stopped != r.current.Stopped || !job.Started.Equal(r.current.Started) {
		return false
	}
	if job.Number != r.current.Number {
		r.current, r.hours, r.failures = job, hoursOf(job), 0
		wake(r.work)
		wake(r.relist)
	}
	return true
}

func (r *runner) snapshot() (ledger.Job, ledger.Progress) {
	r.state.Lock()
	defer r.state.Unlock()
	return r.current, r.progress
}

// mayCopy reports whether the job may load the source now.
func (r *runner) mayCopy() bool {
	r.state.Lock()
	defer r.state.Unlock()
	return r.ctx.Err() == nil && !r.current.Paused && r.hours.include(r.cfg.Now())
}

// run works until the runner is stopped. After an early return, Service.Run starts a new runner.
func (r *runner) run() {
	defer r.stop()
	if !r.cfg.Ring.TryCatchUp(r.ctx, cluster.CatchUpTimeout) {
		return
	}
	job, _ := r.snapshot()
	if job.Stopped {
		r.reportStatus(r.ledger.Purge(r.ctx, job))
		return
	}
	progress, err := r.ledger.Progress(r.ctx, r.source)
	if err != nil || !r.owns(job, progress) {
		return // Service.assign reports the error
	}
	r.state.Lock()
	r.progress, r.inherited = progress, progress.Trouble
	r.state.Unlock()
	r.cfg.Log.Info("this node runs a migration", "source", r.source)
	var running sync.WaitGroup
	for _, loop := range []func(context.Context){r.listAll, r.listRecent, r.copy, r.recount, r.report} {
		running.Go(func() { loop(r.ctx) })
	}
	running.Wait()
}

// copyJob has a part for each source whose migration this node runs.
const copyJob = "migrate studies"

func (r *runner) reportStatus(err error) {
	r.cfg.Ring.Jobs().Report(r.ctx, job.Part(copyJob, r.source), err)
}

// occupy counts a running fetch until free is called.
func (r *runner) occupy() (free func()) {
	add := func(n int) {
		r.state.Lock()
		defer r.state.Unlock()
		r.clock()
		r.busy += n
	}
	add(1)
	return sync.OnceFunc(func() {
		add(-1)
		wake(r.work)
	})
}

// clock adds the time in which fetches were running to the progress. The caller holds state.
func (r *runner) clock() {
	now, p := r.cfg.Now(), &r.progress
	if r.busy > 0 && r.copyTrouble == "" {
		p.Worked += max(now.Sub(r.busySince), 0)
	}
	if r.busySince = now; p.Worked > speedMemory {
		p.Worked, p.Done, p.DoneBytes = p.Worked/2, p.Done/2, p.DoneBytes/2
	}
}

// tried notes the end of a fetch. trouble is nil if the source and the ring worked.
func (r *runner) tried(trouble error) {
	r.state.Lock()
	defer r.state.Unlock()
	if trouble == nil {
		r.failures, r.copyTrouble, r.inherited = 0, "", ""
		return
	}
	if !r.resting() { // fetches that fail together count once
		r.failures, r.failed = r.failures+1, r.cfg.Now()
	}
	r.copyTrouble = notify.Reason(trouble)
}

// resting reports whether the copier pauses after a failure. The caller holds state.
func (r *runner) resting() bool {
	return r.failures > 0 && !r.passed(r.failed, backoff(r.failures, sourceRetryMax))
}

// recorded counts a change of a study. A study that is new or removed has no state on that side.
func (r *runner) recorded(before, after ledger.Study, bytes int64) {
	r.state.Lock()
	defer r.state.Unlock()
	p := &r.progress
	if before.State != "" {
		p.Add(before, -1)
	}
	if after.State != "" {
		p.Add(after, 1)
	}
	p.Bytes, p.DoneBytes, r.changes = p.Bytes+bytes, p.DoneBytes+bytes, r.changes+1
	if after.State == ledger.Copied {
		p.Done++
	}
}

// recount corrects the counts for what other nodes have fetched, and for a takeover.
func (r *runner) recount(ctx context.Context) {
	var counted uint64
	for rest := time.Duration(0); pause(ctx, rest, nil); {
		rest = tick
		number, err := r.cfg.Catalog.WorkNumber()
		if err != nil || number == counted {
			continue
		}
		r.state.Lock()
		before, changes, flushes := r.progress.Counts, r.changes, r.flushes
		r.state.Unlock()
		sum, err := r.ledger.Counted(ctx, r.source)
		if err != nil {
			sum, err = r.ledger.Count(ctx, r.source)
			rest += time.Duration(sum.Studies) * scanPause
		}
		if err != nil {
			continue // the copier reads the same records, and reports the error
		}
		r.state.Lock()
		c := &r.progress.Counts
		if r.flushing > 0 || r.flushes != flushes { // a whole batch could count twice
			r.state.Unlock()
			continue
		}
		if r.changes == changes {
			counted = number
		}
		// Changes made during the scan are kept. One that the scan also saw counts twice until the next.
		c.Studies, c.Copied, c.Failed = c.Studies+sum.Studies-before.Studies, c.Copied+sum.Copied-before.Copied, c.Failed+sum.Failed-before.Failed
		c.Instances, c.CopiedInstances = c.Instances+sum.Instances-before.Instances, c.CopiedInstances+sum.CopiedInstances-before.CopiedInstances
		r.state.Unlock()
	}
}

// report writes the progress to the ledger whenever it has changed. It hands a stalled job to
// the next node, because a firewall or a broken line may cut only some nodes off from the source.
func (r *runner) report(ctx context.Context) {
	var written ledger.Progress
	advanced := r.cfg.Now()
	for rest := time.Duration(0); pause(ctx, rest, nil); rest = tick {
		r.state.Lock()
		r.clock()
		p := &r.progress
		if !r.hours.include(r.cfg.Now()) { // nothing is tried that could end the trouble
			r.copyTrouble, r.inherited = "", ""
			if p.Round == r.current.Round {
				r.wholeTrouble = ""
			}
		}
		trouble := cmp.Or(r.copyTrouble, r.wholeTrouble, r.recentTrouble, r.inherited)
		switch {
		case trouble != "" && p.Trouble == "":
			p.TroubleSince = r.cfg.Now()
			r.cfg.Log.Warn("a migration has stalled and will go on by itself; osteon migrate status says why", "source", r.source)
		case trouble == "":
			p.TroubleSince = time.Time{}
		}
		p.Node, p.Trouble = r.cfg.Ring.Self(), trouble
		now := *p
		// A listing that fails must not interrupt studies that arrive.
		if trouble == "" || r.current.Paused || now.Studies != written.Studies || r.busy > 0 && r.copyTrouble == "" {
			advanced = r.cfg.Now()
		}
		r.state.Unlock()
		if current, _ := r.snapshot(); trouble == "" || current.Paused {
			r.reportStatus(nil)
		} else { // the source's own words may name a patient
			r.reportStatus(errors.New("the migration has stalled; osteon migrate status says why"))
		}
		if r.passed(advanced, handOverAfter) {
			now.Node = r.successor()
			if current, _ := r.snapshot(); current.Site != "" {
				now.HandedOver = r.cfg.Now()
			}
		}
		if !reflect.DeepEqual(now, written) && r.ledger.PutProgress(ctx, r.source, now) == nil {
			if written = now; now.Node != r.cfg.Ring.Self() {
				r.stop()
			}
		}
	}
}

// successor returns the live data node that follows this one in the order of the IDs.
func (r *runner) successor() place.NodeID {
	self := r.cfg.Ring.Self()
	ids := []place.NodeID{self}
	for _, n := range r.cfg.Ring.Nodes() {
		if n.Live && n.Data && n.ID != self {
			ids = append(ids, n.ID)
		}
	}
	slices.SortFunc(ids, func(a, b place.NodeID) int { return slices.Compare(a[:], b[:]) })
	return ids[(slices.Index(ids, self)+1)%len(ids)]
}
