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
	"iter"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// AEs whose records ask for it (--notify studies) are sent every study once it is stable. What an AE is owed is a setting of the ring for each study, so another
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
	// Send means that the AE has not taken all of them. If either is nil, nothing is sent.
	Call notify.Dialer
	Send func(ctx context.Context, ae string, list []dimse.Reference) error
	Now  func() time.Time
	Rand io.Reader
	Log  *slog.Logger
}

// A Deliverer sends every stable study to the AEs that subscribe to studies. It is safe for
// concurrent use.
type Deliverer struct{ cfg DelivererConfig }

// NewDeliverer returns a Deliverer. Call Run to start it.
func NewDeliverer(cfg DelivererConfig) *Deliverer { return &Deliverer{cfg: cfg} }

// Run queues stable studies and sends them, until ctx ends. It returns when all sends have ended.
func (s *Deliverer) Run(ctx context.Context) {
	var queuing sync.WaitGroup
	defer queuing.Wait()
	queuing.Go(func() { s.oweLoop(ctx) })
	s.deliveryLoop(ctx)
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
}

// ErrNotTaken means that an AE was reached and refused a study. It may accept other studies.
var ErrNotTaken = errors.New("the AE does not take it")

func (d *Delivery) setting() setting.Key[json.RawMessage] {
	return setting.Owed.Key(fmt.Sprintf("%s/%d/%s", d.AE, d.Number, d.Study))
}

// namedDelivery reads the name of such a setting. Titles may have slashes.
func namedDelivery(key string) (d Delivery, err error) {
	parts := strings.Split(key[len(setting.Owed.Prefix()):], "/")
	n := len(parts)
	if n < 3 {
		return d, fmt.Errorf("%w: what an AE is owed: not three parts in its name", status.ErrCorrupt)
	}
	d.AE, d.Study = strings.Join(parts[:n-2], "/"), parts[n-1]
	if d.Number, err = strconv.ParseUint(parts[n-2], 10, 64); err != nil {
		return d, fmt.Errorf("%w: what an AE is owed: %w", status.ErrCorrupt, err)
	}
	return d, nil
}

// newDelivery reads its name and its value.
func newDelivery(key string, value []byte) (Delivery, error) {
	d, err := namedDelivery(key)
	if err != nil {
		return d, err
	}
	if err := json.Unmarshal(value, &d); err != nil {
		return d, fmt.Errorf("%w: what an AE is owed: %w", status.ErrCorrupt, err)
	}
	return d, nil
}

// due reports whether the study is to be sent now.
func (d *Delivery) due(now time.Time) bool {
	switch {
	case d.Tries == 0:
		return true
	case len(d.Asked) > 0, d.Tries >= deliveryTriesMax:
		return now.Sub(d.At) >= deliveryPatience
	}
	return now.Sub(d.At) >= notify.Backoff(d.Tries)
}

// eachDelivery yields what AEs are owed, as far as wanted takes it by its name and its encoded value. One that has been away for a year is owed a million
// studies, and decoding is most of what these cost.
func (s *Deliverer) eachDelivery(ctx context.Context, wanted func(named *Delivery, value []byte) bool) iter.Seq2[Delivery, error] {
	return func(yield func(Delivery, error) bool) {
		var d Delivery
		for e, err := range setting.Owed.Each(ctx, s.cfg.Catalog) {
			if err == nil {
				d, err = namedDelivery(e.Name())
			}
			if err == nil && !wanted(&d, e.Stored) {
				continue
			}
			if err == nil {
				d, err = newDelivery(e.Name(), e.Stored)
			}
			if !yield(d, err) || err != nil {
				return
			}
		}
	}
}

// Deliveries returns the queue, sorted by AE title and then oldest first.
func (s *Deliverer) Deliveries(ctx context.Context) (list []Delivery, err error) {
	for d, err := range s.eachDelivery(ctx, func(*Delivery, []byte) bool { return true }) {
		if err != nil {
			return nil, err
		}
		list = append(list, d)
	}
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
	return count, since, nil
}

func (s *Deliverer) saveDelivery(ctx context.Context, d *Delivery) error {
	value, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return s.setDelivery(ctx, d, value)
}

func (s *Deliverer) endDelivery(ctx context.Context, d *Delivery) error {
	return s.setDelivery(ctx, d, nil)
}

func (s *Deliverer) setDelivery(ctx context.Context, d *Delivery, value []byte) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	return s.cfg.Ring.Propose(ctx, d.setting().Put(value))
}

// oweLoop notes what AEs are to be sent.
func (s *Deliverer) oweLoop(ctx context.Context) {
	s.cfg.Tasks.Follow(ctx, &notify.Feed{Notices: catalog.NoticeStudies, Task: "studies", Page: s.cfg.Tasks.Studies(catalog.ChangeStable, s.owe)})
}

// owe notes a study that an AE's view covers, unless a node has that died before it could say so: the AE may have been sent it since.
func (s *Deliverer) owe(ctx context.Context, _ *dimse.Client, ae string, c catalog.ChangeEntry) error {
	covered, err := s.cfg.Finder.Covers(ctx, catalog.Principal{Kind: catalog.PrincipalAE, Name: ae}, c.StudyInstanceUID)
	if err != nil || !covered {
		return err
	}
	d := &Delivery{AE: ae, Number: c.Number, Study: c.StudyInstanceUID, Since: c.At}
	return s.updateSetting(ctx, d.setting().Name(), func(was []byte) ([]byte, error) {
		if len(was) > 0 {
			return nil, catalog.ErrUnchanged
		}
		return json.Marshal(d)
	})
}

// deliveryLoop sends AEs what they are owed, those that this node looks after.
func (s *Deliverer) deliveryLoop(ctx context.Context) {
	if s.cfg.Send == nil || s.cfg.Call == nil {
		return
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	var rests aeRests
	looked, rest := s.cfg.Now(), 0
	for range s.cfg.Ring.SettledTicks(ctx, deliveryTick) {
		if now := s.cfg.Now(); now.Sub(looked) >= deliveredLook {
			looked = now
			if err := s.forgetDelivered(ctx); err != nil && ctx.Err() == nil {
				s.cfg.Log.Warn("what AEs were sent long ago is still noted", "err", err)
			}
		}
		if rest--; rest >= 0 {
			continue
		}
		began := s.cfg.Now()
		due, err := s.dueDeliveries(ctx, deliveriesAtOnce, func(ae string) bool {
			return !rests.until(ae).After(began) && s.cfg.Ring.Owns(deliveryErrand(ae), place.NodeID{}) && !s.cfg.Tasks.IsRunning(deliveryErrand(ae))
		})
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Error("not known what AEs are owed", "err", err)
		}
		rest = int(min(deliveryLookShare*s.cfg.Now().Sub(began), deliveryLookMax) / deliveryTick)
		for ae, list := range due {
			name := deliveryErrand(ae)
			if !s.cfg.Tasks.Enter(name) {
				continue
			}
			sending.Add(1)
			go func() { // ends with its list or ctx; the loop waits for it
				defer sending.Done()
				defer s.cfg.Tasks.Leave(name)
				rests.note(ae, s.cfg.Now, s.deliverAll(ctx, list))
			}()
		}
	}
}

func deliveryErrand(ae string) string { return "deliveries " + ae }

// dueDeliveries returns what is to be sent now to the AEs that are served, so many to each at most: the oldest first, but behind them those that failed
// before, since one on which the AE breaks down would keep all others from it.
func (s *Deliverer) dueDeliveries(ctx context.Context, most int, served func(ae string) bool) (map[string][]Delivery, error) {
	first := func(list []Delivery) []Delivery {
		slices.SortFunc(list, func(x, y Delivery) int { return cmp.Or(cmp.Compare(x.Tries, y.Tries), cmp.Compare(x.Number, y.Number)) })
		return list[:min(most, len(list))]
	}
	asked := map[string]bool{}
	wanted := func(d *Delivery, _ []byte) bool {
		if _, known := asked[d.AE]; !known {
			asked[d.AE] = served(d.AE)
		}
		return asked[d.AE]
	}
	due, now := map[string][]Delivery{}, s.cfg.Now()
	for d, err := range s.eachDelivery(ctx, wanted) {
		if err != nil {
			return nil, err
		}
		if !d.due(now) {
			continue
		}
		if due[d.AE] = append(due[d.AE], d); len(due[d.AE]) == 2*most {
			due[d.AE] = first(due[d.AE])
		}
	}
	for ae, list := range due {
		due[ae] = first(list)
	}
	return due, nil
}

// deliverAll sends an AE studies, one after the other. It returns an error when the AE cannot be reached.
func (s *Deliverer) deliverAll(ctx context.Context, list []Delivery) error {
	latest := map[string]uint64{}
	for _, d := range list {
		latest[d.Study] = max(latest[d.Study], d.Number)
	}
	for i := range list {
		d := &list[i]
		if d.Number < latest[d.Study] { // it is sent with what came later
			_ = s.endDelivery(ctx, d) // or else sent twice
			continue
		}
		err := s.deliver(ctx, d)
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("study not delivered, will be tried again", "ae", d.AE, "tries", d.Tries, "err", err)
		}
		var refused *dimse.StatusError
		if err != nil && !errors.Is(err, ErrNotTaken) && !errors.As(err, &refused) {
			return err
		}
	}
	return nil
}

// aeRests are the pauses of AEs that could not be reached, however many studies wait for each.
type aeRests struct {
	mu sync.Mutex

	of map[string]aeRest
}

type aeRest struct {
	failures int
	until    time.Time
}

func (r *aeRests) until(ae string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of[ae].until
}

func (r *aeRests) note(ae string, now func() time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.of, ae)
		return
	}
	if r.of == nil {
		r.of = map[string]aeRest{}
	}
	failures := r.of[ae].failures + 1
	r.of[ae] = aeRest{failures, now().Add(notify.Backoff(failures))}
}

// deliver sends what an AE does not have of a study, and asks for its commitment where the AE's record says so.
func (s *Deliverer) deliver(ctx context.Context, d *Delivery) error {
	ae, _ := s.cfg.Directory.Lookup(d.AE)
	if ae.Notices&catalog.NoticeStudies == 0 { // it is not wanted any more
		return s.endDelivery(ctx, d)
	}
	committed := ae.Notices&catalog.NoticeCommitment != 0
	all, err := s.deliverable(ctx, d)
	if err != nil {
		return err
	}
	has, err := s.delivered(d, committed)
	if err != nil {
		return err
	}
	var list []dimse.Reference
	for _, in := range has.missing(all) {
		list = append(list, dimse.Reference{SOPClass: in.SOPClassUID, SOPInstance: in.SOPInstanceUID})
	}
	if len(list) == 0 {
		return s.endDelivery(ctx, d)
	}
	d.Tries, d.At, d.Why, d.Asked, d.Named, d.Sent = d.Tries+1, s.cfg.Now(), "", nil, nil, joined(studyParts(all))
	if err := s.saveDelivery(ctx, d); err != nil { // an island would send it again and again
		return err
	}
	for part := range slices.Chunk(list, deliveryPart) {
		if err = s.cfg.Send(ctx, d.AE, part); err != nil {
			break
		}
	}
	switch {
	case err == nil && !committed:
		return errors.Join(s.noteDelivered(ctx, d, false, studyParts(all)), s.endDelivery(ctx, d))
	case err == nil:
		err = s.askCommitment(ctx, d, list)
	}
	if err == nil {
		return nil
	}
	if d.Tries == deliveryTriesMax {
		s.cfg.Log.Error("an AE does not take a study that it is owed; tried once a day from now on", "ae", d.AE, "err", err)
	}
	d.Why, d.Asked, d.Named = notify.Reason(err), nil, nil
	return errors.Join(err, s.saveDelivery(ctx, d))
}

// deliverable lists what is shown of a study, but for what came from the AE itself.
func (s *Deliverer) deliverable(ctx context.Context, d *Delivery) (list []*retrieve.Instance, err error) {
	for in, err := range s.cfg.Queries.Instances(access.Undisclosed(ctx), catalog.Principal{Kind: catalog.PrincipalSystem}, query.Selection{StudyInstanceUIDs: []string{d.Study}}) {
		if err != nil {
			return nil, err
		}
		if in.Located().Instance.CallingAE != d.AE {
			list = append(list, in)
		}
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
		return fmt.Errorf("%w: it takes no Storage Commitment requests; take commitment out of what it is sent (osteon ae add --replace --notify)", ErrNotTaken)
	}
	for _, r := range requests {
		if err := client.RequestCommitment(ctx, r); err != nil {
			return fmt.Errorf("ask for Storage Commitment: %w", err)
		}
	}
	for looks := commitmentStay / commitmentStayLook; open > 0 && looks > 0; looks-- { // some report on the same association, and at once
		arrived, err := client.Listen(ctx, commitmentStayLook)
		if err != nil || !arrived && !s.awaitsReport(d) {
			break
		}
	}
	client.Release(ctx) // what was answered is answered, however this ends
	return nil
}

// awaitsReport reports whether an AE that was asked to take charge of a study has not answered yet, at any node.
func (s *Deliverer) awaitsReport(d *Delivery) bool {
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
		why = fmt.Sprintf("it did not take charge of %d instances (%04XH)", len(r.Failed), r.Failed[0].Reason)
		s.cfg.Log.Warn("AE did not take charge of some instances, they are sent again", "ae", d.AE, "tries", d.Tries, "instances", len(r.Failed), "reason", fmt.Sprintf("%04X", r.Failed[0].Reason))
	case !bytes.Equal(digestOfNamed(r.Committed), d.Named[r.TransactionUID]):
		s.cfg.Log.Warn("AE reported Storage Commitment of other instances than it was asked for, the study is sent again", "ae", d.AE, "tries", d.Tries, "instances", len(r.Committed))
		return s.noteReport(ctx, d, r.TransactionUID, "its Storage Commitment report does not name the instances that it was asked for")
	}
	if err := s.noteCommitted(ctx, d, r.Committed); err != nil {
		return err
	}
	return s.noteReport(ctx, d, r.TransactionUID, why)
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
	return nil, nil
}

// noteReport notes that an AE has reported a transaction, and why a study is to be sent again; "": it is not for that. With the last one the AE is owed nothing.
// Reports of the others may come to other nodes at the same time.
func (s *Deliverer) noteReport(ctx context.Context, d *Delivery, transaction, why string) error {
	return s.updateSetting(ctx, d.setting().Name(), func(was []byte) ([]byte, error) {
		if len(was) == 0 {
			return nil, catalog.ErrUnchanged
		}
		now, err := newDelivery(d.setting().Name(), was)
		switch {
		case err != nil:
			return nil, err
		case !slices.Contains(now.Asked, transaction):
			return nil, catalog.ErrUnchanged
		case why != "":
			now.Asked, now.Named, now.At, now.Why = nil, nil, s.cfg.Now(), why
			return json.Marshal(now)
		}
		now.Asked = slices.DeleteFunc(now.Asked, func(uid string) bool { return uid == transaction })
		if delete(now.Named, transaction); len(now.Asked) == 0 {
			return nil, nil
		}
		return json.Marshal(now)
	})
}

// updateSetting is catalog.UpdateSetting within proposeTimeout.
func (s *Deliverer) updateSetting(ctx context.Context, key string, change func(was []byte) ([]byte, error)) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	return s.cfg.Catalog.UpdateSetting(ctx, s.cfg.Ring.AsNode(), key, change)
}
