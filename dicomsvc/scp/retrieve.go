package scp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/dicomsvc/verdict"
)

// selection reads the unique keys of a retrieve identifier (PS3.4 §C.4.2.1.4): one value each above the
// level, one Patient ID or a list of UIDs at it, no wild cards anywhere. At FRAME level frames is the key that names them.
func (s *Server) selection(c *caller, r *dimse.FindRequest, operation uint16) (sel query.Selection, frames *dicom.Element, err error) {
	q, err := s.parse(c, r, operation)
	if err != nil {
		return sel, nil, err
	}
	if q.level == levelFrame {
		if err = upperKeys(q.model, levelFrame, q.id); err != nil {
			return sel, nil, err
		}
		if frames, err = frameKey(q.id); err != nil {
			return sel, nil, err
		}
		q.level = dicomsvc.LevelImage
	}
	lists := map[dicomsvc.Level]*[]string{
		dicomsvc.LevelPatient: &sel.PatientIDs, dicomsvc.LevelStudy: &sel.StudyInstanceUIDs,
		dicomsvc.LevelSeries: &sel.SeriesInstanceUIDs, dicomsvc.LevelImage: &sel.SOPInstanceUIDs,
	}
	for l := q.model.top; l <= q.level; l++ {
		if *lists[l], err = uniqueValues(q.id, uniqueKey(l)); err != nil {
			return sel, nil, err
		}
	}
	switch tag := uniqueKey(q.level); {
	case operation == dimse.CGetRQ && q.level == dicomsvc.LevelImage && len(sel.StudyInstanceUIDs) == 1:
		// A viewer that names no instance gets all images of the study or series.
	case len(*lists[q.level]) == 0:
		return sel, nil, mismatch(tag, "the unique key of the level is missing")
	case tag == dicom.PatientID && len(*lists[q.level]) > 1:
		return sel, nil, mismatch(tag, "one Patient ID is needed")
	}
	sel.Issuer = c.issuerOf(q.id)
	return sel, frames, nil
}

// uniqueValues returns the values of a unique key, each once.
func uniqueValues(id *dicom.Dataset, tag dicom.Tag) ([]string, error) {
	var list []string
	seen := map[string]bool{"": true}
	for _, v := range id.Strings(tag) {
		if hasWildcard(v) {
			return nil, mismatch(tag, "a retrieve request takes no wild cards")
		}
		if !seen[v] {
			seen[v] = true
			list = append(list, v)
		}
	}
	return list, nil
}

// wanted is one instance that is to be sent. Class, syntax and study share their memory with other instances.
type wanted struct {
	instance, class, syntax, study string
	found                          *retrieve.Instance // of the first foundMax, as they were listed
}

// transfer is one C-MOVE or C-GET under way.
type transfer struct {
	server    *Server
	caller    *caller
	session   uint64
	progress  *dimse.Progress
	list      []wanted
	arriving  *query.Selection // if set, list is filled in rounds
	listed    time.Time
	verdict   verdict.Verdict
	uncopied  int  // instances that a migration did not bring, if the old archive has counted them
	bare      bool // bulk data stay here
	cut       *frameCut
	shipment  *exchange.Shipment // nil unless Ship sends the instances
	rules     query.Ruler
	to        *query.Addressee // nil if the instances leave de-identified
	isForRing bool             // another ring copies the instances
	isPush    bool             // the ring sends of its own accord
	stop      func()           // ends the pending responses on a timer, and records what was not sent
	isKept    atomic.Bool      // the receiver answered 0111 or B000
	recorded  atomic.Bool      // the audit log has counted the request

	mu sync.Mutex

	counters dimse.Counters
	failed   []string
	why      string         // of the first that failed
	heldBack bool           // an instance failed with query.ErrUnconfirmedMove
	unsent   map[string]int // counts the listed instances of each study that have not left
}

// begin lists what a request asks for. Pending responses are sent on a timer from now on until stop.
func (s *Server) begin(ctx context.Context, r *dimse.FindRequest, operation uint16, p *dimse.Progress) (*transfer, error) {
	c := callerOf(r.Session)
	sel, frames, err := s.selection(c, r, operation)
	if err == nil {
		sel, err = s.addressee(c, r.Identifier).WidenSelection(ctx, sel, r.Identifier.String(dicom.IssuerOfPatientID))
	}
	if err != nil {
		return nil, err
	}
	t := &transfer{server: s, caller: c, session: r.Session.ID, progress: p, isForRing: remote.IsMarked(r.Identifier)}
	stopReports := t.report()
	t.stop = func() {
		stopReports()
		t.recordUnsent(ctx)
	}
	if s.cfg.Archive.Queries().Awaits(ctx, c.principal, sel) {
		t.arriving = &sel
		return t, nil
	}
	err = t.collect(ctx, sel)
	if err == nil && frames != nil {
		t.cut, err = t.frames(access.CountedLater(ctx), sel, *frames)
	}
	if err != nil {
		t.stop()
		return nil, err
	}
	return t, nil
}

// addressTo names the AE that gets the instances.
func (t *transfer) addressTo(title string) {
	queries := t.server.cfg.Archive.Queries()
	t.to, t.rules = query.AddresseeOf(queries, title), query.RulerOf(queries, title)
	if t.isForRing {
		t.to = query.RingAddresseeOf(queries, title)
	}
}

func (t *transfer) collect(ctx context.Context, sel query.Selection) error {
	shared := map[string]string{}
	share := func(s string) string {
		if _, ok := shared[s]; !ok {
			shared[s] = s
		}
		return shared[s]
	}
	t.listed = t.server.cfg.Now()
	for in, err := range verdict.Into(&t.verdict, t.server.cfg.Archive.Instances(access.CountedLater(ctx), t.caller.principal, sel)) {
		if err != nil {
			return err
		}
		if len(t.list) == retrieveMax {
			return fmt.Errorf("%w: more than %d instances in one request", status.ErrResources, retrieveMax)
		}
		w := wanted{instance: in.SOPInstanceUID, class: share(in.SOPClassUID), syntax: share(in.TransferSyntaxUID), study: share(in.ShownIn())}
		if len(t.list) < foundMax {
			w.found = in
		}
		t.want(w)
		t.mu.Lock()
		t.counters.Remaining++
		t.mu.Unlock()
	}
	return nil
}

// notBegun is the final response when the instances could not even be listed (PS3.4 Table C.4-2, C.4-3).
func notBegun(err error) dimse.Result {
	r := failure(err)
	if r.Status == dimse.StatusOutOfResources {
		r.Status = dimse.StatusNoMatches // A701: unable to calculate the number of matches
	}
	return r
}

// done counts one sub-operation by its status.
func (t *transfer) done(instance string, status uint16, err error) {
	if err == nil && (status == dimse.StatusDuplicateInstance || status == dimse.StatusCoerced) {
		t.isKept.Store(true)
	}
	if t.isPush && err == nil && status == dimse.StatusDuplicateInstance { // the receiver has it already
		status = dimse.StatusSuccess
		if t.shipment != nil && t.shipment.Duplicate != nil {
			t.shipment.Duplicate()
		}
	}
	if t.shipment != nil {
		t.shipment.Done(instance, failureOf(status, err))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counters.Remaining--
	switch {
	case err == nil && status == dimse.StatusSuccess:
		t.counters.Completed++
	case err == nil && dimse.IsWarning(status):
		t.counters.Warning++
	default:
		t.counters.Failed++
		t.failed = append(t.failed, instance)
		t.why = cmp.Or(t.why, whyFailed(status, err))
		t.heldBack = t.heldBack || errors.Is(err, query.ErrUnconfirmedMove)
	}
}

// whyFailed says to this node's admin why a sub-operation failed; "" when it did not.
func whyFailed(status uint16, err error) string {
	switch {
	case err != nil:
		return err.Error()
	case dimse.IsSuccess(status):
		return ""
	}
	words, _ := dimse.Meaning(status)
	return fmt.Sprintf("the receiver answered %04X, %s", status, words)
}

func (t *transfer) count() dimse.Counters {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counters
}

// report sends pending responses on a timer until stop is called, which waits for it.
func (t *transfer) report() (stop func()) {
	quit, ended := make(chan struct{}), make(chan struct{})
	go func() { // owned by the operation; stop ends it
		defer close(ended)
		tick := time.NewTicker(t.server.waits.pending)
		defer tick.Stop()
		for {
			select {
			case <-quit:
				return
			case <-tick.C:
				if t.progress.Pending(t.count()) != nil {
					return
				}
			}
		}
	}()
	return func() {
		close(quit)
		<-ended
	}
}

// result is the final response (PS3.4 Tables C.4-2 and C.4-3): success, B000 when something failed or was warned
// of, A702 when nothing could be sent, FE00 after a C-CANCEL; with the instances that failed. The images that a part
// lacks count as failed.
func (t *transfer) result(ctx context.Context) dimse.Result {
	n := t.count()
	isAnyFailed := n.Failed > 0
	if t.verdict.IsPart() {
		n.Failed += max(t.verdict.Missing+t.verdict.LeftOut, t.uncopied, 1)
	}
	r := dimse.Result{Status: dimse.StatusSuccess, Counters: &n, FailedInstances: t.failed, ErrorComment: t.server.commentOn(t.verdict)}
	switch {
	case ctx.Err() != nil && n.Remaining > 0:
		r.Status = dimse.StatusCancel
	case t.verdict.IsPart() && !isAnyFailed:
		r.Status = dimse.StatusCoerced
	case n.Failed > 0 && n.Completed+n.Warning == 0:
		r.Status, r.ErrorComment = dimse.StatusSubOperations, "no instance could be sent"
		r.Advice.Why = r.ErrorComment + ": " + t.why
		if t.why == retrieve.ErrOutOfReach.Error() {
			r.ErrorComment = "the images are on nodes that cannot be reached from here now"
		}
	case n.Failed > 0 || n.Warning > 0:
		r.Status = dimse.StatusCoerced
	}
	if t.heldBack {
		r.ErrorComment = "a curator must confirm the study's patient; see osteon qc list"
	}
	return r
}

// finishing returns a context in which the sub-operation under way when ctx is cancelled by the peer may still
// end within the grace: breaking it off would cost the association. release frees it.
func finishing(ctx context.Context, grace time.Duration) (work context.Context, release func()) {
	work, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { // ends with work at the latest
		if errors.Is(context.Cause(ctx), dimse.ErrCancelled) {
			timer := time.NewTimer(grace)
			defer timer.Stop()
			select {
			case <-timer.C:
			case <-work.Done():
			}
		}
		cancel(context.Cause(ctx))
	})
	return work, func() {
		stop()
		cancel(nil)
	}
}

// Get answers C-GET (PS3.4 §C.4.3): C-STORE sub-operations on the same association, in the contexts where the
// peer took the SCP role or proposed no role.
// Statuses: those of result; A701 when the instances cannot be listed; A900 with the
// element at fault; 0124; C000.
func (s *Server) Get(ctx context.Context, r *dimse.GetRequest, g *dimse.Getter) dimse.Result {
	ctx = access.WithRequest(ctx, &access.Request{Operation: "C-GET"})
	t, err := s.begin(ctx, &r.FindRequest, dimse.CGetRQ, &g.Progress)
	if err != nil {
		return notBegun(err)
	}
	defer t.stop()
	g.AssumeRoles()
	t.addressTo(t.caller.title)
	t.bare = r.SOPClass == dimse.WithoutBulkDataGet
	work, release := finishing(ctx, s.waits.cancel)
	defer release()
	err = t.rounds(ctx, func() error {
		_, err := t.send(ctx, work, t.list, g.Syntaxes, func(a dimse.StoreArgs) (uint16, error) {
			a.Priority = r.Priority
			return g.Store(a)
		})
		return err
	})
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.Warn("retrieval aborted", "session", t.session, "err", err)
	}
	return t.result(ctx)
}

// send sends the instances in list one after another in a syntax that the peer takes for their class, until ctx
// ends or the association is lost. It returns how many it has counted. While one is under way the next is made ready.
func (t *transfer) send(ctx, work context.Context, list []wanted, takes func(class string) []string, store func(dimse.StoreArgs) (uint16, error)) (n int, err error) {
	ready := func(ctx context.Context, in *retrieve.Instance) *parcel {
		p := t.pack(ctx, in, takes)
		p.instance = in
		return p
	}
	for p := range retrieve.Ahead(work, t.resolved(work, list), ready, (*parcel).release) {
		if ctx.Err() != nil {
			p.release()
			return n, context.Cause(ctx)
		}
		if listed := list[n]; t.shipment == nil {
			p.args.From = recordedBody{p.args.From, func() { t.recordRead(ctx, listed, p.instance) }}
		}
		status, sent, err := p.deliver(store)
		if errors.Is(err, dimse.ErrCancelled) && ctx.Err() != nil {
			return n, err // before it began
		}
		if why := whyFailed(status, err); why != "" && ctx.Err() == nil && t.shipment == nil {
			t.server.cfg.Log.Warn("sub-operation failed", "session", t.session, "err", why)
		}
		t.done(list[n].instance, status, err)
		n++
		if sent && err != nil && !errors.Is(err, dul.ErrContext) {
			return n, err // the association is gone
		}
		if err := t.progress.Pending(t.count()); err != nil {
			return n, err
		}
	}
	if n < len(list) {
		return n, context.Cause(work)
	}
	return n, nil
}

// resolved yields the instances in list until ctx ends, looked up again where that was resolveAfter ago; nil for one that is gone.
func (t *transfer) resolved(ctx context.Context, list []wanted) iter.Seq[*retrieve.Instance] {
	return func(yield func(*retrieve.Instance) bool) {
		for batch := range slices.Chunk(list, resolveBatch) {
			find := func(w wanted) *retrieve.Instance { return w.found }
			if t.server.cfg.Now().Sub(t.listed) > resolveAfter || slices.ContainsFunc(batch, func(w wanted) bool { return w.found == nil }) {
				again := t.resolve(ctx, batch)
				find = func(w wanted) *retrieve.Instance { return again[w.instance] }
			}
			for _, w := range batch {
				if ctx.Err() != nil || !yield(find(w)) {
					return
				}
			}
		}
	}
}

// resolve looks up what is to be sent next: where it is may have changed since it was listed.
func (t *transfer) resolve(ctx context.Context, batch []wanted) map[string]*retrieve.Instance {
	sel := query.Selection{Judged: new(verdict.Verdict)} // an instance that is gone fails by itself
	for _, w := range batch {
		sel.SOPInstanceUIDs = append(sel.SOPInstanceUIDs, w.instance)
	}
	found := make(map[string]*retrieve.Instance, len(batch))
	for in, err := range t.server.cfg.Archive.Instances(access.Undisclosed(ctx), t.caller.principal, sel) {
		if err != nil {
			t.server.cfg.Log.Warn("second lookup of instances failed", "session", t.session, "err", err)
			break
		}
		found[in.SOPInstanceUID] = in
	}
	return found
}

// parcel is one instance that is ready to be sent, or why it is not.
type parcel struct {
	instance *retrieve.Instance
	args     dimse.StoreArgs
	object   *retrieve.Object
	err      error
}

// pack makes a parcel of one instance, nil for one that is gone. The caller delivers or releases it.
func (t *transfer) pack(ctx context.Context, in *retrieve.Instance, takes func(class string) []string) *parcel {
	if in == nil {
		return &parcel{err: fmt.Errorf("instance: %w", status.ErrNotFound)}
	}
	if in.Whose().Unconfirmed { // refused here, so that the other studies of the request still go
		return &parcel{err: query.ErrUnconfirmedMove}
	}
	var err error
	if t.isForRing { // a ring knows issuers, and must get the originals
		in = retrieve.WithCharset(t.server.cfg.Archive.Retrieval(), in)
	} else if in, err = t.to.For(ctx, in); err != nil {
		return &parcel{err: err}
	}
	if in, err = t.rules.For(ctx, in); err != nil {
		return &parcel{err: err}
	}
	syntaxes := takes(in.SOPClassUID)
	if len(syntaxes) == 0 {
		return &parcel{err: fmt.Errorf("%w: the receiver does not accept objects of SOP class %s", status.ErrUnsupported, in.SOPClassUID)}
	}
	if t.bare {
		return t.packBare(ctx, in, syntaxes)
	}
	stored := in.TransferSyntaxUID
	if t.cut != nil && !dicom.SyntaxOf(stored).Encapsulated {
		stored = dicom.ExplicitVRLittleEndian // native frames are cut out in Little Endian, and not deflated
	}
	syntax := choose(t.server.cfg.Codecs, stored, syntaxes)
	if syntax == "" {
		return &parcel{err: fmt.Errorf("%w: the receiver accepts neither the stored transfer syntax nor one that Osteon can convert it to", status.ErrUnsupported)}
	}
	if t.cut != nil {
		o, uid, cut, err := t.server.cfg.Archive.OpenFrames(ctx, t.caller.principal, t.server.cfg.Codecs, in, t.cut.frames, t.cut.key, syntax)
		return &parcel{object: o, err: err, args: dimse.StoreArgs{SOPClass: in.SOPClassUID, SOPInstance: uid, Syntax: syntax, From: cut}}
	}
	o, err := t.server.cfg.Archive.Open(ctx, t.caller.principal, in)
	if err != nil {
		return &parcel{err: err}
	}
	p := &parcel{object: o, args: dimse.StoreArgs{SOPClass: in.SOPClassUID, SOPInstance: in.SOPInstanceUID, Syntax: syntax, From: o}}
	if t.shipment != nil {
		p.err = t.prepare(ctx, in, p, syntaxes)
	} else if syntax != in.TransferSyntaxUID {
		p.args.From, p.err = transform.Rewrite(ctx, t.server.cfg.Codecs, o, in.TransferSyntaxUID, syntax)
	} else {
		p.err = o.Fetch() // one that cannot be read costs a sub-operation and not the association
	}
	return p
}

// packBare makes a parcel of an instance without its bulk data: in the syntax in which it is stored, or else in any that the peer takes,
// since there are no pixels to encode.
func (t *transfer) packBare(ctx context.Context, in *retrieve.Instance, takes []string) *parcel {
	choices := slices.Concat([]string{in.TransferSyntaxUID, dicom.ExplicitVRLittleEndian}, takes)
	i := slices.IndexFunc(choices, func(uid string) bool {
		s := dicom.SyntaxOf(uid)
		return slices.Contains(takes, uid) && !s.Deflated && (!s.BigEndian || uid == in.TransferSyntaxUID)
	})
	if i < 0 {
		return &parcel{err: fmt.Errorf("%w: the peer accepts no transfer syntax in which headers can be sent", status.ErrUnsupported)}
	}
	syntax := choices[i]
	o, bare, err := t.server.cfg.Archive.OpenWithoutBulkData(ctx, t.caller.principal, in, syntax)
	return &parcel{object: o, err: err, args: dimse.StoreArgs{SOPClass: in.SOPClassUID, SOPInstance: in.SOPInstanceUID, Syntax: syntax, From: bare}}
}

// deliver sends the instance and releases the parcel. sent is false when it failed before the peer heard of it. The
// status is that of the peer's response.
func (p *parcel) deliver(store func(dimse.StoreArgs) (uint16, error)) (status uint16, sent bool, err error) {
	defer p.release()
	if p.err != nil {
		return 0, false, p.err
	}
	status, err = store(p.args)
	return status, true, err
}

func (p *parcel) release() {
	if p.object != nil {
		p.object.Close()
	}
}

// choose returns the stored syntax when the peer takes it, else one that the object can be rewritten in without
// loss: explicit before implicit VR, compressed frames for a peer that takes nothing else; "" when there is none.
func choose(codecs pixel.Codecs, stored string, takes []string) string {
	for _, syntax := range slices.Concat([]string{stored, dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian}, codecs.Encodings()) {
		if slices.Contains(takes, syntax) && (syntax == stored || transform.Convertible(codecs, stored, syntax)) {
			return syntax
		}
	}
	return ""
}
