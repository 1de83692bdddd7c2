package recorder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/internal/job"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

const (
	deletionsJob   = "record deleted studies"
	deletionsEvery = 5 * time.Second
	// lookBack bounds how much of the change feed a node checks after a pause. It is shorter than
	// any retention of audit records, so an expired record is not written again.
	lookBack = 30 * 24 * time.Hour
	// bookmarkEvery is how much of the feed a node may have to check again after a restart.
	bookmarkEvery = time.Hour
	// skewMax allows for the difference between a node's clock and ring time.
	skewMax = time.Minute
	// causeDelay lets a request end, and get its record, before the job looks for that record.
	causeDelay = 2 * time.Second
	// takeOverAfter is how long the node that took the request has to record the deletion. A node
	// that lacks the request's record may still be copying the log, and waits takeOverBlindAfter.
	takeOverAfter      = time.Minute
	takeOverBlindAfter = 15 * time.Minute
	// historyMax is how many of a study's newest records are read.
	historyMax = 200
	// feedPagesMax and checksMax bound one step.
	feedPagesMax = 256
	checksMax    = 1000
)

// DeletionsConfig is the input of Deletions. All fields are required.
type DeletionsConfig struct {
	Store   *audit.Store
	Catalog *catalog.Catalog
	Ring    job.Ring
	// Self, Node and Site identify this node.
	Self       place.NodeID
	Node, Site string
	Now        func() time.Time
}

// Deletions returns the job that records each study that has left the catalog. No request can do
// that: an erasure happens days after its approval, and a request that timed out may take effect.
//
// Every node compares the change feed with its copy of the audit log, and resumes at a bookmark
// after a crash. Nodes that cannot reach each other may both write the record. A node leaves the time
// before its first run to the other nodes, or to the older release, which reported the requests.
func Deletions(cfg DeletionsConfig) job.Job {
	d := &deletions{DeletionsConfig: cfg, began: cfg.Now(), pending: map[string]*deletion{}}
	return job.Job{Name: deletionsJob, Every: deletionsEvery, Step: d.step}
}

type deletions struct {
	DeletionsConfig
	began     time.Time
	position  uint64               // in the change feed
	readUntil time.Time            // all changes before this ring time have been read
	bookmark  time.Time            // as stored
	pending   map[string]*deletion // by study
}

// A deletion is the latest removal of instances from a study.
type deletion struct {
	study      string
	at         time.Time // ring time, unless that is in the future
	seen, next time.Time // by this node's clock: when it was found, and when to check it
}

// erasures maps the hash of each erased study to its latest request.
type erasures map[[32]byte]*catalog.RequestRecord

func (d *deletions) step(ctx context.Context) error {
	if more, err := d.follow(ctx); more || err != nil {
		return err
	}
	erased := sync.OnceValues(func() (erasures, error) { return d.erasures(ctx) })
	now, left := d.Now(), checksMax
	var failure error
	for _, study := range slices.Sorted(maps.Keys(d.pending)) {
		one := d.pending[study]
		if wait := one.next.Sub(now); left == 0 || wait > 0 && wait <= takeOverAfter {
			continue
		}
		left--
		done, err := d.settle(ctx, one, erased)
		if failure = cmp.Or(failure, err); err != nil {
			continue
		}
		if one.next = now.Add(min(now.Sub(one.seen)/2, takeOverAfter)); done {
			delete(d.pending, study)
		}
	}
	return cmp.Or(failure, d.moveBookmark(ctx))
}

// moveBookmark stores the time before which every deletion has its record.
func (d *deletions) moveBookmark(ctx context.Context) error {
	at := d.readUntil
	for _, one := range d.pending {
		at = earlier(at, one.at)
	}
	if at.IsZero() || !at.Before(d.bookmark) && at.Sub(d.bookmark) < bookmarkEvery {
		return nil
	}
	if err := d.Store.Sync(ctx); err != nil {
		return err
	}
	if err := d.Store.SetBookmark(deletionsJob, at); err != nil {
		return err
	}
	d.bookmark = at
	return nil
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// follow adds the feed's new deletions to those that are pending.
func (d *deletions) follow(ctx context.Context) (more bool, err error) {
	last, err := d.Catalog.LastChange(ctx)
	if err != nil || last == d.position {
		return false, err
	}
	newest, _, err := d.Catalog.Changes(ctx, max(last, 1)-1, 1)
	if err != nil || len(newest) == 0 {
		return false, err
	}
	since := newest[0].At.Add(-lookBack)
	if d.position == 0 || d.position > last {
		if d.bookmark, err = d.Store.Bookmark(deletionsJob); err != nil {
			return false, err
		}
		if d.position, err = d.seek(ctx, cmp.Or(d.bookmark, d.began.Add(-skewMax)), last); err != nil {
			return false, err
		}
	}
	d.position, more, err = job.Follow(ctx, d.Catalog.Reader, d.position, job.Follower{
		Pages: feedPagesMax,
		Gap:   func(uint64) error { return catalog.ErrTooOld },
		Page: func(changes []catalog.ChangeEntry) error {
			for _, c := range changes {
				if uid := c.StudyInstanceUID; c.Kind == catalog.ChangeDeleted && !c.At.Before(since) {
					at := earlier(c.At, d.Now())
					d.pending[uid] = &deletion{uid, at, d.Now(), at.Add(causeDelay)}
				}
			}
			return nil
		},
	})
	if errors.Is(err, catalog.ErrTooOld) {
		d.position = 0
	}
	d.readUntil = newest[0].At.Add(time.Nanosecond)
	return more, err
}

// seek returns the position before the oldest change that the feed has from since onwards.
func (d *deletions) seek(ctx context.Context, since time.Time, last uint64) (uint64, error) {
	low, high := uint64(0), last
	for low < high {
		middle := low + (high-low)/2
		switch next, _, err := d.Catalog.Changes(ctx, middle, 1); {
		case errors.Is(err, catalog.ErrTooOld), len(next) > 0 && next[0].At.Before(since):
			low = middle + 1
		case err != nil:
			return 0, err
		default:
			high = middle
		}
	}
	return low, nil
}

func (d *deletions) erasures(ctx context.Context) (erasures, error) {
	requests, err := d.Catalog.Requests(ctx)
	all := erasures{}
	for _, r := range requests {
		for _, hash := range r.Erased {
			all[hash] = r
		}
	}
	return all, err
}

// settle writes the record if it is this node's turn. It reports whether nothing is left to do.
func (d *deletions) settle(ctx context.Context, one *deletion, erased func() (erasures, error)) (bool, error) {
	if gone, err := d.isGone(ctx, one.study); !gone || err != nil {
		return true, err
	}
	history, err := d.Store.List(ctx, audit.Filter{Study: one.study}, "", historyMax)
	if err != nil || one.isIn(history.Records) {
		return true, err
	}
	requests, err := erased()
	if err != nil {
		return false, err
	}
	r := audit.Record{
		Time: one.at, Last: one.at, Node: d.Node, Site: d.Site, Requests: 1,
		Kind: access.KindWord(catalog.PrincipalSystem), Operation: audit.StudyDeleted,
		Subjects: []audit.Subject{one.subjectIn(history.Records...)},
	}
	cause := newestOf(history.Records, access.Delete)
	if cause.Time.Before(one.at.Add(-skewMax)) {
		cause = audit.Record{} // that request deleted another part of the study
	}
	isMine := cause.Node == d.Node
	r.Action, r.Outcome, r.OnBehalfOf = string(access.Delete), "deleted", cause.User
	if e := requests[d.Catalog.UIDHash(one.study)]; e != nil && (e.Ended.IsZero() || !e.Ended.Before(one.at)) {
		cause, isMine = newestOf(history.Records, access.Erase), e.By.Node == d.Self
		r.Action, r.Outcome, r.OnBehalfOf = string(access.Erase), "erased", e.By.Name
		r.Object = fmt.Sprintf("request %x", e.ID)
	} else if cause.Kind == r.Kind { // only retention rules delete for the system
		r.Outcome, r.OnBehalfOf = "expired", ""
	}
	if !isMine && !d.takesOver(one, cause) {
		return false, nil
	}
	_, err = d.Store.Append(r)
	return true, err
}

// isGone reports whether nothing is left of a study. A deleted study keeps its row while it stores
// series that were moved to another one.
func (d *deletions) isGone(ctx context.Context, uid string) (bool, error) {
	study, err := d.Catalog.Study(ctx, uid)
	if errors.Is(err, catalog.ErrNotFound) {
		return true, nil
	} else if err != nil || study.Instances > 0 {
		return false, err
	}
	return d.Catalog.Erased(ctx, uid)
}

// takesOver reports whether this node should write the record in place of the one that took the
// request. cause is the request's record, or the zero value.
func (d *deletions) takesOver(one *deletion, cause audit.Record) bool {
	wait := takeOverAfter
	if cause.Node == "" {
		wait = takeOverBlindAfter
	}
	return d.Now().Sub(one.seen).Abs() >= wait && d.Ring.Settled() && d.Ring.Owns(deletionsJob, place.NodeID{})
}

// isIn reports whether the study's records, newest first, have this deletion. An earlier deletion
// counts unless the study came back, because the catalog accepts a repeated request.
func (one *deletion) isIn(history []audit.Record) bool {
	i := slices.IndexFunc(history, func(r audit.Record) bool { return r.Operation == audit.StudyDeleted })
	if i < 0 {
		return false
	}
	recorded := history[i].Time
	return !recorded.Before(one.at) || !slices.ContainsFunc(history[:i], func(r audit.Record) bool {
		act := access.Action(r.Action)
		// A restore brings a study back without a record. A later request then finds its patient.
		found := r.Time.Sub(recorded) > takeOverAfter && one.subjectIn(r).Patient != ""
		return !r.Failed && (act == access.Readmit || act == access.Store || found)
	})
}

// subjectIn returns the study with the first patient that the records give it. The catalog no longer
// knows that patient.
func (one *deletion) subjectIn(records ...audit.Record) audit.Subject {
	for _, r := range records {
		for _, s := range r.Subjects {
			if s.Study == one.study && s.Patient != "" && !r.Failed {
				return s
			}
		}
	}
	return audit.Subject{Study: one.study}
}

// newestOf returns the newest successful request of an action, or the zero value.
func newestOf(history []audit.Record, act access.Action) audit.Record {
	for _, r := range history {
		if r.Action == string(act) && !r.Failed && r.Operation != audit.StudyDeleted {
			return r
		}
	}
	return audit.Record{}
}
