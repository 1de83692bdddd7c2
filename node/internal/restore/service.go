package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/node/config"
	"osteon/node/internal/backup"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

const (
	surveyEvery = 2 * time.Second
	// surveyShare keeps a repeated count to a tenth of the time.
	surveyShare = 10
	// reportWait is how long an admin waits for a survey that is under way.
	reportWait = 20 * time.Second
	// lostShown bounds the studies that a report names.
	lostShown = 1000
	// lastSourceEdition shows that every node reads the off-ring copy after a restore too.
	lastSourceEdition = 7
)

// Config is what a Service needs.
type Config struct {
	Member  *member.Member
	Store   *erasure.Store
	Source  *retrieve.Source
	Sealer  *seal.Sealer
	Copier  *offsite.Copier
	Backups *backup.Keeper
	Drill   config.DrillConfig
	// Room returns an error if the node's disk has no room for a trial.
	Room func() error
}

// A Service completes a restore in place, and tries restores. It is safe for concurrent use.
type Service struct {
	cfg Config
	m   *member.Member
	cat *catalog.Catalog
	env config.Env

	survey survey // of the job
	last   atomic.Pointer[findings]
	asked  atomic.Bool   // for a new count
	trying chan struct{} // holds a token during a trial
}

// New returns a Service, which answers other nodes from then on.
func New(cfg Config) *Service {
	m := cfg.Member
	s := &Service{cfg: cfg, m: m, cat: m.Catalog(), env: m.Env(), trying: make(chan struct{}, 1)}
	m.Handle(member.CallRestore, s.handle)
	if left := m.Path(scratchDir); statefile.Exists(s.env.FS, left) {
		if err := s.env.FS.RemoveAll(left); err != nil {
			s.env.Log.Warn("files of an interrupted restore not removed", "err", err)
		}
	}
	return s
}

// Jobs returns the Service's background work.
func (s *Service) Jobs() []cluster.Job {
	jobs := []cluster.Job{{Name: "survey the disks after a restore", Every: surveyEvery, Step: s.step}}
	if every := time.Duration(s.cfg.Drill.Interval()); every > 0 {
		jobs = append(jobs, cluster.Job{Name: "try a restore", Every: min(every, proofLook), Step: s.proveIfDue})
	}
	return jobs
}

// A Report says how far a restore in place has come.
type Report struct {
	// Restoring is false if no restore is under way.
	Restoring bool      `json:"restoring"`
	Began     time.Time `json:"began,omitzero"`
	// Backup is the time of the state that was restored.
	Backup time.Time `json:"backup,omitzero"`
	// Back and Absent name the nodes that store images.
	Back   []string `json:"back"`
	Absent []string `json:"absent"`
	// Counted is when the following figures were taken. It is zero until the disks of all nodes in Back
	// have been surveyed.
	Counted time.Time `json:"counted,omitzero"`
	Packs   int       `json:"packs"`
	// OnlyInCopy counts the packs that have yet to come back from the off-ring copy.
	OnlyInCopy int `json:"only_in_copy"`
	// Unlisted counts those of them that the catalog cannot take in yet. The restore waits for these.
	Unlisted int `json:"unlisted,omitempty"`
	// Rehearsal is set for a restore that cannot end.
	Rehearsal bool `json:"rehearsal,omitempty"`
	// Unreadable counts the studies that cannot be read whole. Lost names the first thousand.
	Unreadable int      `json:"unreadable"`
	Lost       []string `json:"lost"`
	// Failure says why the survey could not look everywhere, so that the figures may be too low. It is
	// among the Problems too, but no admin can accept it.
	Failure string `json:"failure,omitempty"`
	// Problems keep the restore from ending, unless an admin accepts them.
	Problems []string `json:"problems"`
}

// Status returns the leader's report. It waits a while for a survey that is under way.
func (s *Service) Status(ctx context.Context) (Report, error) {
	if err := s.m.CatchUp(ctx); err != nil {
		return Report{}, err
	}
	leader, _ := s.m.Ring().Leader()
	a, err := s.ask(ctx, leader, question{Report: true})
	if err != nil {
		return Report{}, fmt.Errorf("%w: the leader does not answer; try again: %w", ring.ErrNoQuorum, err)
	}
	return a.Report, nil
}

func (s *Service) report(ctx context.Context) (r Report, err error) {
	for asked := s.env.Now(); ; {
		r = Report{Lost: []string{}, Problems: []string{}}
		state, err := setting.Restoring.Get(s.cat)
		nodes := s.roll(ctx)
		last := s.last.Load()
		if err == nil && last != nil && last.nodes == nodes.String() {
			r = last.Report
		}
		r.Restoring, r.Began, r.Backup, r.Back, r.Absent = err == nil, state.Began, state.Backup, nodes.names(true), nodes.names(false)
		if r.Rehearsal = state.Rehearsal; status.IsNotFound(err) {
			return r, nil
		}

		if err != nil || !r.Counted.IsZero() && (last.final || !r.Counted.Before(asked)) || s.env.Now().Sub(asked).Abs() >= reportWait {
			return r, err
		}
		s.asked.Store(true)
		select {
		case <-ctx.Done():
			return r, ctx.Err()
		case <-time.After(surveyEvery / 4):
		}
	}
}

// Finish ends a restore, and returns its last report. force accepts that report's problems, unless
// waiting could still save a study.
func (s *Service) Finish(ctx context.Context, by catalog.Principal, force bool) (Report, error) {
	r, err := s.Status(ctx)
	switch {
	case err != nil || !r.Restoring:
		return r, err
	case setting.Rehearsing(s.cat):
		return r, fmt.Errorf("%w: a rehearsal cannot end, because it would write to the real ring's off-ring copy; stop its nodes", status.ErrConflict)
	case r.Counted.IsZero():
		return r, fmt.Errorf("%w: the survey of the disks is still running; follow it with osteon restore status", status.ErrConflict)
	case r.Failure != "":
		return r, fmt.Errorf("%w: %s Ending the restore now could give up sound studies. Remove the cause, and repeat the command. "+
			"Stop a node that cannot be surveyed. If the off-ring copy is gone for good, restart the nodes without copy.to", status.ErrConflict, r.Failure)
	case r.Unlisted > 0:
		return r, fmt.Errorf("%w: only the off-ring copy has %d packs, and the catalog cannot take them in yet; see osteon restore status; "+
			"to give them up, restart the nodes without copy.to", status.ErrConflict, r.Unlisted)
	case r.OnlyInCopy > 0 && !force && !s.cat.Reached(lastSourceEdition):
		return r, fmt.Errorf("%w: only the off-ring copy has %d packs, which nodes of earlier releases read only during a restore; "+
			"wait for the download, or add --force if every node runs this release", status.ErrConflict, r.OnlyInCopy)
	case len(r.Problems) > 0 && !force:
		return r, fmt.Errorf("%w: %s See osteon restore status. If you accept that, add --force", status.ErrConflict, strings.Join(r.Problems, " "))
	case len(r.Absent) > 0 && !force:
		return r, fmt.Errorf("%w: these nodes are not back, and may have newer images: %s; bring them back, remove them, or add --force", status.ErrConflict, strings.Join(r.Absent, ", "))
	}
	if at, err := s.cfg.Backups.CopyWritten(ctx); err != nil && !force {
		return r, fmt.Errorf("%w: it is not known whether the former ring still writes to the off-ring copy: %v; try again, or add --force", status.ErrConflict, err)
	} else if at.After(r.Began) && (!force || s.env.Now().Sub(at) < time.Hour) {
		return r, fmt.Errorf("%w: the former ring has written to the off-ring copy since the restore began, and two rings would destroy each other's files there; "+
			"if this is a rehearsal, stop its nodes; otherwise stop the former ring, wait an hour, and add --force", status.ErrConflict)
	}
	r.Restoring = false
	return r, s.m.Do(ctx, by, setting.Restoring.Remove())
}

// failMissingDisks tells the ring of the disks that this node had, and has come back without.
func (s *Service) failMissingDisks(ctx context.Context) error {
	disks, err := s.cat.Disks(ctx)
	for _, d := range disks {
		if d.Node == s.m.Self().Node && d.State < catalog.DiskFailed && !slices.ContainsFunc(s.m.Disks(), func(e member.DiskEntry) bool { return e.Disk == d.Disk }) {
			err = errors.Join(err, s.m.Do(ctx, s.m.System(), catalog.SetDisk{Disk: d.Disk, Node: d.Node, State: catalog.DiskFailed, Why: "it was not found at the restore"}))
		}
	}
	return err
}
