package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Trail is the audit log. It gets more than a Recorder does: each study of a read before its
// first byte leaves, the patients of a search, and the events of Guard.Audit.
type Trail interface {
	Recorder
	// Refusal returns an error while calls must be refused, because they could not be recorded.
	Refusal() error
}

// SubjectsMax is the most subjects in one record of the Trail. A call with more gets several.
const SubjectsMax = 1000

// A Request is what a front end knows about the calls that it makes for one request. Its fields
// fill in those that a call leaves empty. The front end sets them before the first call.
type Request struct {
	Operation, Object, Study string

	recorded, changed, failed atomic.Bool

	mu      sync.Mutex
	read    tally              // what the Trail has got of the study that was read last
	patient catalog.PatientKey // under whom that study was read last, if known
	held    *heldReads         // nil unless HoldReads is in force
}

type requestKey struct{}

// WithRequest returns a context whose calls belong to r. They count as one request.
func WithRequest(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// note counts a record of the request, and reports whether it had one before.
func (r *Request) note(record *Record) (again bool) {
	if !record.Action.Reads() {
		r.changed.Store(true)
	}
	if record.Failed {
		r.failed.Store(true)
	}
	return r.recorded.Swap(true)
}

// Recorded reports whether the Trail got any record of the request.
func (r *Request) Recorded() bool { return r.recorded.Load() }

// Changed reports whether the Trail got a record of an action that does more than read.
func (r *Request) Changed() bool { return r.changed.Load() }

// Failed reports whether the Trail got a record of a failure.
func (r *Request) Failed() bool { return r.failed.Load() }

type undisclosedKey struct{}

// Undisclosed returns a context for calls that show the caller nothing new: they count matches, or
// look up instances that the request has listed before. The Trail gets only their failures.
func Undisclosed(ctx context.Context) context.Context {
	return context.WithValue(ctx, undisclosedKey{}, true)
}

// Reads reports whether the action never changes anything.
func (a Action) Reads() bool {
	return a == Query || a == Retrieve || a == Worklist || a == Observe
}

// Audit is Note for events that only the Trail gets, such as a bad token.
func (g *Guard) Audit(ctx context.Context, r Record, err error) {
	c := g.call(r.Who, r.Action)
	r.Who, r.Began, r.Emergency = c.Who, c.Began, cmp.Or(r.Emergency, c.Emergency)
	r.Denied, r.Failed = errors.Is(err, status.ErrDenied), err != nil
	if r.Outcome == "" {
		r.Outcome = outcomeOf(err)
	}
	g.audit(ctx, r)
}

func outcomeOf(err error) string {
	switch {
	case errors.Is(err, status.ErrDenied):
		return "denied"
	case errors.Is(err, status.ErrBrokeOff):
		return "the transfer broke off"
	case err != nil:
		return "refused: " + status.Kind(err)
	}
	return "success"
}

func (g *Guard) audit(ctx context.Context, r Record) {
	if g.cfg.Trail == nil {
		return
	}
	if req, ok := ctx.Value(requestKey{}).(*Request); ok {
		if r.Operation == "" {
			r.Operation = req.Operation
		}
		if r.Object == "" {
			r.Object = req.Object
		}
		if r.Study == "" && len(r.Subjects) == 0 {
			r.Study = req.Study
		}
		if r.Who.Kind != catalog.PrincipalSystem { // the ring's own work does not say who asked for it
			r.Continues = req.note(&r) || r.Continues
		}
		if req.hold(ctx, g.cfg.Trail, r) {
			return
		}
	}
	for len(r.Subjects) > SubjectsMax {
		part := r
		part.Subjects, part.Instances, part.Bytes = r.Subjects[:SubjectsMax], 0, 0
		g.cfg.Trail.Record(ctx, part)
		r.Subjects, r.Continues = r.Subjects[SubjectsMax:], true
	}
	g.cfg.Trail.Record(ctx, r)
}

// recordable returns an error if the action must wait until the Trail works again. An admin can
// always look at the ring, repair it and read the audit log.
func (g *Guard) recordable(act Action) error {
	if g.cfg.Trail == nil || act == Observe || act == Operate || act == Audit {
		return nil
	}
	if why := g.cfg.Trail.Refusal(); why != nil {
		return fmt.Errorf("%w: %w", status.ErrResources, why)
	}
	return nil
}

// A tally counts the instances of one study.
type tally struct {
	study     string
	instances int
	bytes     int64
}

// raise sets t to the higher counts of to, and returns the increase.
func (t *tally) raise(to tally) tally {
	if t.study != to.study {
		*t = tally{study: to.study}
	}
	more := tally{to.study, max(0, to.instances-t.instances), max(0, to.bytes-t.bytes)}
	t.instances += more.instances
	t.bytes += more.bytes
	return more
}

// disclosure is the part of a Call that tracks what the caller has seen.
type disclosure struct {
	seen map[Subject]bool // of Record.Subjects
	// read counts the current study. The Trail has got the counts in recorded.
	read, recorded tally
	patient        catalog.PatientKey // of the instances that the Trail lacks; see ReadAs
	strays         map[Subject]bool   // the patients of stray instances that the Trail has got
	partly         bool               // the Trail has a record of this call
	onlyReads      bool
}

// OnlyReads declares that the call changes nothing, although its action could. The Trail then gets
// the subjects in parts, so that the call need not hold them all.
func (c *Call) OnlyReads() { c.shown.onlyReads = true }

// Show notes that the caller is about to see data of a study or a patient.
func (c *Call) Show(ctx context.Context, study string, patient catalog.PatientKey) {
	s := Subject{Study: study, Patient: patient}
	if c.guard.cfg.Trail == nil || s == (Subject{}) || c.shown.seen[s] {
		return
	}
	if len(c.Subjects) == SubjectsMax && (c.Action.Reads() || c.shown.onlyReads) { // a change has no outcome yet
		c.auditPart(ctx, tally{}, c.Subjects)
		c.Subjects = nil
		clear(c.shown.seen)
	}
	if c.shown.seen == nil {
		c.shown.seen = map[Subject]bool{}
	}
	c.shown.seen[s] = true
	c.Subjects = append(c.Subjects, s)
}

// ShowSet is Show for the study and the patient that a data set names. set may be nil.
func (c *Call) ShowSet(ctx context.Context, set *dicom.Dataset) {
	if set != nil {
		c.Show(ctx, set.String(dicom.StudyInstanceUID), catalog.PatientKey{Issuer: set.String(dicom.IssuerOfPatientID), ID: set.String(dicom.PatientID)})
	}
}

// Read counts an instance that the caller is about to get. The Trail gets the first instance of
// each study at once, so a read is on record even if it never ends.
func (c *Call) Read(ctx context.Context, study string, size int64) {
	c.Instances++
	c.Bytes += size
	read := &c.shown.read
	if study == read.study {
		read.instances++
		read.bytes += size
		if ctx.Value(countedSinglyKey{}) != nil {
			c.auditRead(ctx)
		}
		return
	}
	c.auditRead(ctx)
	*read = tally{study, 1, size}
	c.auditRead(ctx)
}

// ReadAs is Read for an instance that leaves under a known patient. The record names that patient
// even if a correction comes meanwhile. A stray instance counts for its study's patient, whom the
// Trail looks up. Its own patient gets one record without counts.
func (c *Call) ReadAs(ctx context.Context, study string, w catalog.Whose, size int64) {
	if w.Stray {
		c.auditStray(ctx, Subject{Study: study, Patient: w.Patient})
		w.Patient = catalog.PatientKey{}
	}
	if w.Patient != c.shown.patient {
		c.auditRead(ctx)
		c.shown.patient = w.Patient
	}
	c.Read(ctx, study, size)
}

func (c *Call) auditStray(ctx context.Context, s Subject) {
	if !countsReads(ctx) || c.shown.strays[s] {
		return
	}
	if c.shown.strays == nil {
		c.shown.strays = map[Subject]bool{}
	}
	c.shown.strays[s] = true
	r := c.Record
	r.Study, r.Patient, r.Subjects, r.Instances, r.Bytes, r.Outcome = s.Study, s.Patient, nil, 0, 0, "success"
	c.guard.audit(ctx, r)
}

// auditRead passes the Trail the counts that it lacks. A front end may list a study several times
// for one answer, so the longest listing of a request counts. If the study moves between two
// listings, its new patient gets a record too.
func (c *Call) auditRead(ctx context.Context) {
	if !countsReads(ctx) {
		return
	}
	more, moved := c.shown.recorded.raise(c.shown.read), false
	if req, ok := ctx.Value(requestKey{}).(*Request); ok && more.instances > 0 {
		req.mu.Lock()
		more = req.read.raise(c.shown.read)
		if p := c.shown.patient; p.ID != "" {
			moved, req.patient = p != req.patient, p
		}
		req.mu.Unlock()
	}
	if more.instances > 0 || moved {
		c.auditPart(ctx, more, nil)
	}
}

func (c *Call) auditPart(ctx context.Context, t tally, subjects []Subject) {
	r := c.Record
	r.Study, r.Subjects, r.Instances, r.Bytes = t.study, subjects, t.instances, t.bytes
	r.Patient = cmp.Or(c.shown.patient, r.Patient)
	r.Outcome, r.Continues = "success", c.shown.partly
	c.shown.partly = true
	if ctx.Value(undisclosedKey{}) == nil {
		c.guard.audit(ctx, r)
	}
}

// auditEnd passes the Trail what it does not have yet of the ended call r.
func (c *Call) auditEnd(ctx context.Context, r Record) {
	r.Continues = c.shown.partly
	switch {
	case !r.Failed && ctx.Value(undisclosedKey{}) != nil:
		return
	case c.shown.read.study != "":
		if c.auditRead(ctx); !r.Failed {
			return
		}
		r.Study, r.Instances, r.Bytes = c.shown.read.study, 0, 0
	case r.Outcome == OutcomeNotSent:
		r.Failed = true
	case r.Action == Retrieve && !r.Failed && r.Instances == 0:
		r.Outcome, r.Failed = "nothing found", true
	case r.Action == Query && !r.Failed && r.Instances == 0:
		r.Outcome = "nothing found"
	}
	c.guard.audit(ctx, r)
}
