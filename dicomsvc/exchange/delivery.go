package exchange

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// AEs whose records ask for it (--notify studies) are sent every study once it is stable, and again after a correction. What an AE is owed is an entry of the outgoing queue for each study, so another
// node goes on where one died. An AE that is to take charge of what it gets (--notify commitment) is owed a study until it has said so.

// DelivererConfig is what a Deliverer is made with.
type DelivererConfig struct {
	Catalog   *catalog.Catalog
	Ring      *cluster.View
	Directory access.Directory
	Tasks     *notify.Runner
	Queries   *query.Service
	Finder    *query.Finder
	// Call opens an association to an AE, and Send sends instances to one by C-STORE. An error of
	// Send means that the AE has not taken all of them, or is ErrKept. If either is nil, nothing is sent.
	Call notify.Dialer
	Send func(ctx context.Context, ae string, list []dimse.Reference) error
	Now  func() time.Time
	Rand io.Reader
	Log  *slog.Logger
}

// A Deliverer sends every stable study to the AEs that subscribe to studies. It is safe for
// concurrent use.
type Deliverer struct {
	cfg   DelivererConfig
	queue *queue.Queue
}

// NewDeliverer returns a Deliverer. Call Run to start it.
func NewDeliverer(cfg DelivererConfig) *Deliverer {
	return &Deliverer{cfg: cfg, queue: &queue.Queue{Catalog: cfg.Catalog, Ring: cfg.Ring, Now: cfg.Now, Log: cfg.Log}}
}

// Run queues stable studies and sends them, until ctx ends. It returns when all sends have ended.
func (s *Deliverer) Run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { s.collect(ctx) })
	if s.cfg.Send == nil || s.cfg.Call == nil {
		return
	}
	loops.Go(func() { s.deliveryLoop(ctx) })
	s.queue.Run(ctx, "forward studies", queue.Sender{
		Kind: queue.Forward, Task: deliveryErrand, Deliver: s.forward, Changed: ChangedStudies(s.cfg.Queries, s.cfg.Catalog, s.cfg.Now),
		Subscribers: func() []string { return s.cfg.Tasks.Subscribers(catalog.NoticeStudies) },
	})
}

// A Delivery is a study that is queued for an AE.
type Delivery struct {
	AE     string `json:"-"`
	Number uint64 `json:"-"`
	Study  string `json:"-"`
	// Since is when it became stable.
	Since time.Time `json:"since"`
	// Tries counts how often it was sent, whatever came of it; At is when last, and Why what was wrong then.
	Tries int       `json:"tries,omitempty"`
	At    time.Time `json:"at,omitzero"`
	Why   string    `json:"why,omitempty"`
	// Asked are the transactions in which the AE was asked for Storage Commitment and that it has not reported.
	Asked []string `json:"asked,omitempty"`
	// Named has, by transaction, the digest of the instances that the AE was asked for: its report has to name the same.
	Named map[string][]byte `json:"named,omitempty"`
	// Sent are the parts of the study as the AE has it once it reports that it took charge of what it was asked for, see delivered.
	Sent []byte `json:"sent,omitempty"`

	entry   string         // its ID in the outgoing queue; empty for a delivery of edition 5
	attempt *queue.Attempt // while the queue sends it
	rest    error          // what queue.Rest says of the study during that attempt
}

// ErrNotTaken means that an AE was reached and refused a study. It may accept other studies.
var ErrNotTaken = errors.New("the AE does not accept it")

// Deliveries returns the queue, sorted by AE title and then oldest first.
func (s *Deliverer) Deliveries(ctx context.Context) (list []Delivery, err error) {
	for d, err := range s.eachDelivery(ctx, func(*Delivery, []byte) bool { return true }) {
		if err != nil {
			return nil, err
		}
		list = append(list, d)
	}
	queued, err := s.queued(ctx)
	if err != nil {
		return nil, err
	}
	list = append(list, queued...)
	slices.SortFunc(list, func(x, y Delivery) int {
		return cmp.Or(strings.Compare(x.AE, y.AE), cmp.Compare(x.Number, y.Number))
	})
	return list, nil
}

// CountDeliveries returns the length of the queue, and when its oldest study became stable. The
// time is zero if the queue is empty.
func (s *Deliverer) CountDeliveries(ctx context.Context) (count int, since time.Time, err error) {
	first := uint64(math.MaxUint64)
	older := func(d *Delivery, _ []byte) bool {
		count++
		return d.Number < first
	}
	for d, err := range s.eachDelivery(ctx, older) {
		if err != nil {
			return 0, time.Time{}, err
		}
		first, since = d.Number, d.Since
	}
	lanes, err := s.lanes(ctx)
	for _, lane := range lanes {
		queued, err := s.queue.Summarize(ctx, lane, math.MaxInt)
		if err != nil {
			return 0, time.Time{}, err
		}
		if count += queued.Waiting; !queued.Oldest.Queued.IsZero() && (since.IsZero() || queued.Oldest.Queued.Before(since)) {
			since = queued.Oldest.Queued
		}
	}
	return count, since, err
}

func (s *Deliverer) saveDelivery(ctx context.Context, d *Delivery) error {
	if d.attempt != nil {
		return d.attempt.Save(ctx, d.store)
	}
	value, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return s.setDelivery(ctx, d, value)
}

func (s *Deliverer) endDelivery(ctx context.Context, d *Delivery) error {
	if d.attempt != nil {
		return nil // the queue ends the entry
	}
	return s.setDelivery(ctx, d, nil)
}

func deliveryErrand(ae string) string { return "deliveries " + ae }

// deliver sends what an AE does not have of a study, and asks for its commitment where the AE's record says so.
func (s *Deliverer) deliver(ctx context.Context, d *Delivery) error {
	ae, _ := s.cfg.Directory.Lookup(d.AE)
	if ae.Notices&catalog.NoticeStudies == 0 { // it is not wanted any more
		return s.endDelivery(ctx, d)
	}
	committed := ae.Notices&catalog.NoticeCommitment != 0
	if err := s.noteHidden(ctx, d); err != nil { // first, so that no restoration falls between the two
		return refusedBy(err)
	}
	shown, all, err := s.deliverable(ctx, d)
	if err != nil {
		return queue.Fail(queue.Refused, err) // which says nothing about the AE
	}
	o := outcome{shown: shown, all: all}
	if o.wasNoted, err = s.forgetOutdated(ctx, d, all); err != nil {
		return queue.Fail(queue.Refused, err)
	}
	if len(all) == 0 && d.attempt != nil {
		if err := s.checkCopy(ctx, d, o); err != nil {
			return err
		}
		if _, err := s.cfg.Catalog.Study(ctx, d.Study); status.IsNotFound(err) {
			return queue.Fail(queue.Gone, errors.New("the study is gone"))
		}
		return queue.Fail(queue.Skipped, errors.New("all instances of the study came from this AE or lie outside its view"))
	}
	if !o.wasNoted && d.attempt != nil && d.attempt.Entry.OnlyCorrected {
		if o.isHeld, err = s.checkOwed(ctx, d, shown); err != nil {
			return err
		}
	}
	has, err := s.delivered(d, committed)
	if err != nil {
		return queue.Fail(queue.Refused, err)
	}
	var list []dimse.Reference
	for _, in := range has.missing(all) {
		if in.Whose().Unconfirmed {
			return queue.Fail(queue.Postponed, query.ErrUnconfirmedMove)
		}
		list = append(list, dimse.Reference{SOPClass: in.SOPClassUID, SOPInstance: in.SOPInstanceUID})
	}
	if len(list) == 0 {
		if d.rest != nil && s.cfg.Now().Sub(has.At) > deliveredKept/2 { // the note must outlast the wait
			return refusedBy(s.noteDelivered(ctx, d, has.Committed, studyParts(all, true)))
		}
		return cmp.Or(s.checkCopy(ctx, d, o), s.endDelivery(ctx, d))
	}
	d.Tries, d.At, d.Why, d.Asked, d.Named, d.Sent = d.Tries+1, s.cfg.Now(), "", nil, nil, joined(studyParts(all, d.rest != nil))
	if err := s.saveDelivery(ctx, d); err != nil { // an island would send it again and again
		return err
	}
	for part := range slices.Chunk(list, deliveryPart) {
		if err = s.cfg.Send(ctx, d.AE, part); errors.Is(err, ErrKept) {
			o.isKept, err = true, nil
		} else if err != nil {
			break
		}
	}
	if o.hasSent = true; err == nil {
		err = s.checkCopy(ctx, d, o) // without a note, the next attempt sends the corrected instances again
	}
	switch {
	case err == nil && !committed:
		return errors.Join(s.noteDelivered(ctx, d, false, studyParts(all, d.rest != nil)), s.endDelivery(ctx, d))
	case err == nil:
		err = s.askCommitment(ctx, d, list)
	}
	if err == nil {
		return nil
	}
	d.Why, d.Asked, d.Named = notify.Reason(err), nil, nil
	return errors.Join(err, s.saveDelivery(ctx, d))
}

// deliverable lists the instances of a study, and those that the AE's view covers. Nothing goes back
// to the AE that it came from, even after a correction, so two rings cannot loop.
func (s *Deliverer) deliverable(ctx context.Context, d *Delivery) (shown, list []*retrieve.Instance, err error) {
	view := s.cfg.Finder.Reach(catalog.Principal{Kind: catalog.PrincipalAE, Name: d.AE}, access.Retrieve)
	if shown, err = s.shown(ctx, d.Study); err != nil {
		return nil, nil, err
	}
	for _, in := range shown {
		if covered, err := view.CoversInstance(ctx, in); err != nil {
			return nil, nil, err
		} else if covered && in.Located().Instance.CallingAE != d.AE {
			list = append(list, in)
		}
	}
	return shown, list, nil
}

func (s *Deliverer) shown(ctx context.Context, study string) (list []*retrieve.Instance, err error) {
	for in, err := range s.cfg.Queries.Instances(access.Undisclosed(ctx), catalog.Principal{Kind: catalog.PrincipalSystem}, query.Selection{StudyInstanceUIDs: []string{study}}) {
		if err != nil {
			return nil, err
		}
		list = append(list, in)
	}
	return list, nil
}

// askCommitment asks an AE to take charge of what it was sent (PS3.4 §J.3.2). What is asked is written down first: the report may come to any node, and before the
// AE has answered the request.
func (s *Deliverer) askCommitment(ctx context.Context, d *Delivery, list []dimse.Reference) error {
	var requests []*dimse.CommitmentRequest
	d.Named = map[string][]byte{}
	for part := range slices.Chunk(list, commitmentReferences) {
		uid, err := dicom.NewUID(s.cfg.Rand)
		if err != nil {
			return err
		}
		requests = append(requests, &dimse.CommitmentRequest{TransactionUID: uid, Instances: part})
		d.Asked = append(d.Asked, uid)
		d.Named[uid] = digestOfNamed(part)
	}
	if err := s.saveDelivery(ctx, d); err != nil {
		return err
	}
	open := len(requests)
	client, err := s.cfg.Call(ctx, notify.Call{Title: d.AE, Contexts: []dul.ProposedContext{dimse.CommitmentContext(1)}, Notify: func(ctx context.Context, r *dimse.NRequest) dimse.NResponse {
		result, err := dimse.ParseCommitmentResult(r.Dataset)
		if r.Field != dimse.NEventRQ || err != nil {
			return dimse.NResponse{Status: dimse.StatusInvalidArgument}
		}
		if err := s.TakeCommitment(ctx, d.AE, result); err != nil {
			return dimse.NResponse{Status: dimse.StatusProcessingFailure}
		}
		open--
		return dimse.NResponse{}
	}})
	if err != nil {
		return err
	}
	defer client.Close()
	if !client.Accepts(dimse.StorageCommitmentClass, "") {
		return fmt.Errorf("%w: it refuses Storage Commitment requests; remove commitment from its notifications (osteon ae set --notify)", ErrNotTaken)
	}
	for _, r := range requests {
		if err := client.RequestCommitment(ctx, r); err != nil {
			return fmt.Errorf("ask for Storage Commitment: %w", err)
		}
	}
	for looks := commitmentStay / commitmentStayLook; open > 0 && looks > 0; looks-- { // some report on the same association, and at once
		arrived, err := client.Listen(ctx, commitmentStayLook)
		if err != nil || !arrived && !s.awaitsReport(ctx, d) {
			break
		}
	}
	client.Release(ctx) // what was answered is answered, however this ends
	return nil
}

// awaitsReport reports whether an AE that was asked to take charge of a study has not answered yet, at any node.
func (s *Deliverer) awaitsReport(ctx context.Context, d *Delivery) bool {
	if d.entry != "" {
		e, err := s.queue.Get(ctx, d.entry)
		return err == nil && len(e.Awaits) > 0
	}
	value, err := d.setting().Get(s.cfg.Catalog)
	now, derr := newDelivery(d.setting().Name(), value)
	return err == nil && derr == nil && len(now.Asked) > 0
}

// digestOfNamed is one for the same instances in any order.
func digestOfNamed(list []dimse.Reference) []byte {
	var uids []string
	for _, r := range list {
		uids = append(uids, r.SOPInstance)
	}
	slices.Sort(uids)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(uids), "\n")))
	return sum[:]
}

// TakeCommitment records the Storage Commitment report of the AE with the title from. Instances
// that the AE did not commit are sent again, and the whole study if the report names other
// instances than the request. A report of an unknown transaction is ignored, because it may be a
// repeat. The error wraps status.ErrDenied if another AE was asked. Without a quorum the report
// cannot be recorded, which is also an error.
func (s *Deliverer) TakeCommitment(ctx context.Context, from string, r *dimse.CommitmentResult) error {
	if err := s.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil { // the request may not be known here yet
		return err
	}
	d, err := s.askedIn(ctx, r.TransactionUID)
	if d == nil {
		return err
	}
	if d.AE != from {
		return fmt.Errorf("%w: another AE was asked for this Storage Commitment", status.ErrDenied)
	}
	why := ""
	switch {
	case len(r.Failed) > 0:
		why = fmt.Sprintf("it did not commit %d instances (%04XH)", len(r.Failed), r.Failed[0].Reason)
		s.cfg.Log.Warn("AE did not commit some instances; sending them again", "ae", d.AE, "tries", d.Tries, "instances", len(r.Failed), "reason", fmt.Sprintf("%04X", r.Failed[0].Reason))
	case !bytes.Equal(digestOfNamed(r.Committed), d.Named[r.TransactionUID]):
		s.cfg.Log.Warn("AE reported Storage Commitment of other instances than it was asked for, the study is sent again", "ae", d.AE, "tries", d.Tries, "instances", len(r.Committed))
		return s.answer(ctx, d, r.TransactionUID, "its Storage Commitment report does not name the instances that it was asked for")
	}
	if err := s.noteCommitted(ctx, d, r.Committed); err != nil {
		return err
	}
	return s.answer(ctx, d, r.TransactionUID, why)
}

// askedIn returns the delivery that waits for the report of a transaction, nil when none does.
func (s *Deliverer) askedIn(ctx context.Context, transaction string) (*Delivery, error) {
	for d, err := range s.eachDelivery(ctx, func(_ *Delivery, value []byte) bool { return bytes.Contains(value, []byte(transaction)) }) {
		if err != nil {
			return nil, err
		}
		if slices.Contains(d.Asked, transaction) {
			return &d, nil
		}
	}
	e, err := s.queue.Awaiter(ctx, transaction)
	if err != nil || e.State == "" {
		return nil, err
	}
	return deliveryOf(e)
}

// updateSetting is catalog.UpdateSetting within proposeTimeout.
func (s *Deliverer) updateSetting(ctx context.Context, key string, change func(was []byte) ([]byte, error)) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	return s.cfg.Catalog.UpdateSetting(ctx, s.cfg.Ring.AsNode(), key, change)
}
