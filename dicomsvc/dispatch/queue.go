// Package dispatch queues studies for destinations and sends them: to AEs by C-STORE, to DICOMweb
// servers by STOW-RS, and to sinks such as webhooks.
//
// The entries lie in the ring's one outgoing queue, which sends every instance at least once. This
// package is also the door through which people list, retry and cancel entries; see [Queue.All].
package dispatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

// KindWebhook is the kind of the sink that calls webhooks.
const KindWebhook = "webhook"

// An Item asks that a study be sent.
type Item struct {
	Study string `json:"study"`
	// Kind names a Sink. If it is empty, To is the title of an AE or a DICOMweb server.
	Kind string `json:"kind,omitempty"`
	To   string `json:"to"`
	// Profile names the de-identification profile. If it is empty, the study leaves as it is.
	Profile string `json:"profile,omitempty"`
	// Route names the route that asks. It is empty if a user asks.
	Route string `json:"route,omitempty"`
	// Change is the entry of the change feed that triggered the route. A repeat is ignored.
	Change uint64 `json:"change,omitempty"`
	// Series narrows the send to one series of the study.
	Series string `json:"series,omitempty"`
	// Content is what a user's send of a whole study includes. The default is current.
	Content access.Content `json:"content,omitempty"`
}

// A Sink is a kind of destination that takes a study in one call. It must be safe for concurrent use.
type Sink interface {
	// Check returns an error unless the sink knows the destination.
	Check(ctx context.Context, to string) error
	// Deliver returns nil once the destination has accepted the job. An error that wraps ErrRefused
	// concerns this study only. Any other error pauses the destination's queue. Errors are stored
	// and logged, so they must hold no secret and no patient data.
	Deliver(ctx context.Context, job Job) error
}

// A Job is a study for a Sink.
type Job struct {
	// ID stays the same over retries. It changes when the study is queued again.
	ID        string
	Item      Item
	Queued    time.Time
	Study     catalog.Study
	Instances []*retrieve.Instance
}

// ErrRefused means that a destination answered and did not take a study. It may take others.
var ErrRefused = exchange.ErrNotTaken

// An invalid error is a fault in a request.
type invalid struct{ error }

func (invalid) Is(target error) bool { return target == status.ErrMalformed }

// Config is what New needs. All fields but Skip, Select, Objection, Copies, Web, Local and Backlog are required.
type Config struct {
	Catalog   *catalog.Catalog
	Ring      *cluster.View
	Guard     *access.Guard
	Queries   *query.Service
	Retrieval *retrieve.Service
	// Ship sends instances by C-STORE, and Dial connects to DICOMweb servers.
	Ship     func(context.Context, exchange.Shipment) error
	Dial     webclient.Dialer
	Codecs   func() pixel.Codecs
	Projects *project.Service
	// Web makes the DICOMweb clients. Default: a pool that has only Dial.
	Web *webclient.Pool
	// Skip reports whether routes must leave out an instance, such as a result that came back.
	Skip func(*retrieve.Instance) bool
	// Select returns those instances of a study that a route sends.
	Select func(ctx context.Context, route string, all []*retrieve.Instance) ([]*retrieve.Instance, error)
	// Objection says why its route no longer lets an item leave, or returns "". isBegun is set if the
	// destination has some of the study already.
	Objection func(ctx context.Context, item Item, isBegun bool) (string, error)
	// Copies checks that the destination of a route has followed a correction.
	Copies *exchange.Deliverer
	Now    func() time.Time
	Log    *slog.Logger
	// Local keeps the sends that users ask for without a quorum. Backlog knows the studies that
	// have arrived since the quorum was lost.
	Local   *local.DB
	Backlog *backlog.Queue
}

// A Queue holds the studies that wait for destinations. It is safe for concurrent use.
type Queue struct {
	cfg   Config
	queue *queue.Queue
	all   bool // see All
	sinks map[string]Sink

	seesBacklog bool             // see withBacklog
	judged      *verdict.Verdict // see Judging
	follows     bool             // see Follow
}

// New returns a Queue that sends nothing until Run is called.
func New(cfg Config) *Queue {
	if cfg.Web == nil {
		cfg.Web = &webclient.Pool{Dial: cfg.Dial}
	}
	entries := &queue.Queue{Catalog: cfg.Catalog, Ring: cfg.Ring, Now: cfg.Now, Log: cfg.Log, Spool: queue.OpenSpool(cfg.Local, cfg.awaitOwn)}
	return &Queue{cfg: cfg, queue: entries, sinks: map[string]Sink{}}
}

// Judging returns a view of the queue whose Add puts the verdict on its studies into v.
func (q *Queue) Judging(v *verdict.Verdict) *Queue {
	view := *q
	view.judged = v
	return &view
}

// Register adds a kind of destination. Call it before the Queue is used.
func (q *Queue) Register(kind string, sink Sink) { q.sinks[kind] = sink }

// Check returns an error unless the destination and the profile of an item exist.
func (q *Queue) Check(ctx context.Context, item Item) error {
	if err := q.checkDestination(ctx, item); err != nil || item.Profile == "" {
		return err
	}
	_, err := q.cfg.Projects.Profile(item.Profile)
	return err
}

func (q *Queue) checkDestination(ctx context.Context, item Item) error {
	if item.Kind != "" {
		sink, ok := q.sinks[item.Kind]
		if !ok {
			return fmt.Errorf("%w: destinations of the kind %.20q", status.ErrUnsupported, item.Kind)
		}
		return sink.Check(ctx, item.To)
	}
	if ae, known := q.cfg.Guard.Directory().Lookup(item.To); known {
		if protocol, err := q.protocolOf(ae); protocol != "" || err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: no destination with an address is registered as %.20q: register it with osteon ae add and --address or --dicomweb",
		status.ErrNotFound, item.To)
}

// protocolOf returns how studies reach an AE, or "" if it has no address.
func (q *Queue) protocolOf(ae catalog.AE) (string, error) {
	web, err := q.cfg.Web.Open(q.cfg.Catalog, ae.Title)
	switch {
	case web != nil:
		return "dicomweb", nil
	case err == nil && len(ae.Addresses) > 0:
		return "dimse", nil
	}
	return "", err
}

// Add queues studies, and returns their entries once the ring has stored them. p needs access.Send
// for every study. If one item is not valid, none is queued.
//
// A user's item sends the whole study. A route's item sends what the destination does not have yet.
// A route's item is dropped if its study is gone, and an unknown destination shows as a failure.
//
// Without a quorum, this node stores and sends a user's items by itself.
func (q *Queue) Add(ctx context.Context, p catalog.Principal, items ...Item) (entries []Entry, err error) {
	return q.add(ctx, p, nil, items)
}

// Follow queues a corrected study again for a route that has queued it before. After a rejection, it
// queues a question for a curator. It drops the item if the destination is gone, or is known to have
// nothing of the study.
func (q *Queue) Follow(ctx context.Context, item Item) error {
	if err := q.checkDestination(ctx, item); status.IsNotFound(err) {
		return nil
	}
	asked := queue.Entry{Study: item.Study, Lane: queue.Lane{To: item.To}, Route: item.Route, Change: item.Change}
	e, err := q.queue.Like(ctx, asked)
	if err != nil || e.State != "" && e.State != queue.Sending && e.Sent == 0 && !e.Held && !e.Corrected {
		return err
	}
	changes, _, err := q.cfg.Catalog.Changes(ctx, item.Change-1, 1)
	if err != nil || len(changes) == 0 || changes[0].Number != item.Change { // a later change has taken its place
		return err
	}
	if asked.Rejected = changes[0].Kind == catalog.ChangeRejected; asked.Rejected {
		isDue, err := q.missesRejection(ctx, item)
		if isDue {
			_, err = q.queue.Add(ctx, asked)
		}
		return err
	}
	if isSame, err := q.cfg.Copies.IsOnlyRedescribed(ctx, item.Study); isSame || err != nil {
		return err
	}
	view := *q
	view.follows = true
	_, err = view.Add(ctx, q.cfg.Ring.AsSystem(), item)
	return err
}

// missesRejection reports whether a study has images that nobody may use, and the destination gets no
// rejection notes. An image that was rejected for its quality or its age may stay there.
func (q *Queue) missesRejection(ctx context.Context, item Item) (bool, error) {
	if ae, _ := q.cfg.Guard.Directory().Lookup(item.To); ae.Notices&catalog.NoticeRejection != 0 || ae.Notices&catalog.NoticeStudies != 0 && len(ae.Views) == 0 {
		return false, nil
	}
	sources, err := catalog.SourcesOf(ctx, q.cfg.Catalog.Reader, item.Study) // a moved series is stored in its former study
	for _, study := range sources {
		for l, err := range q.cfg.Catalog.Versions(ctx, study, "") {
			if err != nil && !status.IsNotFound(err) {
				return false, err
			} else if l.Rejected == 0 || l.Rejected == catalog.RejectedForQuality || l.Rejected == catalog.RejectedAsExpired {
				continue
			}
			if shown, err := q.cfg.Catalog.Shown(ctx, l.Instance.Version); err != nil || shown.StudyInstanceUID == item.Study {
				return true, err
			}
		}
	}
	return false, err
}

// A Grant is the study's patient and the user's mandate at the time when the user chose the study.
type Grant struct {
	Holder  catalog.Holder
	Mandate string
}

// AddGranted is Add for a study that a user chose earlier. p is that user's delegate.
func (q *Queue) AddGranted(ctx context.Context, p catalog.Principal, item Item, g Grant) (Entry, error) {
	entries, err := q.add(ctx, p, &g, []Item{item})
	if len(entries) == 0 {
		return Entry{}, err
	}
	return entries[0], err
}

func (q *Queue) add(ctx context.Context, p catalog.Principal, g *Grant, items []Item) (entries []Entry, err error) {
	c, err := q.cfg.Guard.Begin(p, access.Send)
	c.Operation = "queue a send"
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return nil, err
	}
	if len(items) == 0 || len(items) > ItemsMax {
		return nil, invalid{fmt.Errorf("name from 1 to %d studies in one request", ItemsMax)}
	}
	c.Object = items[0].label()
	var noQuorum error
	if items[0].Route == "" {
		if noQuorum, err = q.catchUp(ctx); err != nil {
			return nil, err
		} else if noQuorum != nil && g != nil { // other nodes must be able to follow the entry
			return nil, noQuorum
		} else if noQuorum != nil {
			q = q.withBacklog()
		}
	}
	owner, err := q.cfg.Ring.Records().Source(ctx).Owner(c.Who)
	if err != nil {
		return nil, err
	}
	var admitted []queue.Entry
	patients := map[catalog.PatientKey]bool{}
	for _, item := range items {
		named := item.Profile != ""
		if item.Profile = project.Name(item.Profile); named && item.Profile == "" {
			return nil, invalid{errors.New("the profile's name is blank; name a profile, or leave it out to send the patient's identity")}
		}
		if item.Content, err = item.Content.Clean(access.ContentCurrent); err != nil {
			return nil, err
		}
		study, err := q.admit(ctx, c.Who, item)
		if item.Route != "" && status.IsNotFound(err) {
			continue
		}
		c.Show(ctx, item.Study, study.PatientKey)
		if patients[study.PatientKey] = true; err == nil && c.Emergency != "" && len(patients) > 1 {
			err = invalid{errors.New("emergency access serves one patient at a time; send each patient's studies separately")}
		}
		if err == nil && noQuorum != nil {
			err = q.admitAlone(ctx, c.Who, item, noQuorum)
		}
		if err != nil {
			return nil, err
		}
		e := queue.Entry{Study: item.Study, Series: item.Series, Content: string(item.Content), Lane: queue.Lane{Kind: item.Kind, To: item.To}, Profile: item.Profile, Route: item.Route, Instances: study.Instances}
		if e.Change, e.Corrected = item.Change, q.follows; item.Route == "" {
			e.By, e.Owner, e.Mandate = nameOf(c.Who), owner, q.cfg.Guard.Mandate(c.Who)
		}
		holder, err := q.holder(ctx, item.Study)
		if e.Holder = &holder; err != nil {
			return nil, err
		}
		if doubted, _, err := q.cfg.Queries.Questioned(ctx, item.Study); err != nil {
			return nil, err
		} else if doubted && item.Route != "" { // the answer may give it the name that belongs to its ID
			holder.Traits = catalog.Traits{}
		}
		if g != nil {
			e.Holder, e.Mandate = &g.Holder, g.Mandate
		}
		admitted = append(admitted, e)
	}
	add := q.queue.Add
	if noQuorum != nil {
		add = q.queue.AddHere
	}
	stored, err := add(ctx, admitted...)
	for i := 0; i < len(stored) && err == nil; i++ {
		if entries = append(entries, shown(stored[i])); stored[i].Route == "" && noQuorum == nil {
			err = q.queue.Wake(ctx, stored[i].Lane)
		}
	}
	return entries, err
}

// admit checks an item, and returns its study.
func (q *Queue) admit(ctx context.Context, p catalog.Principal, item Item) (study catalog.Study, err error) {
	if item.Study == "" || len(item.Study) > uidBytesMax {
		return study, invalid{fmt.Errorf("a Study Instance UID has from 1 to %d characters", uidBytesMax)}
	}
	var v verdict.Verdict
	isLate := false
	if item.Route == "" {
		if err := q.Check(ctx, item); err != nil {
			return study, err
		}
		if v, err = q.cfg.Queries.Judge(ctx, item.Study); err != nil {
			return study, err
		}
		soon, cancel := context.WithTimeout(ctx, cluster.CatchUpTimeout)
		defer cancel()
		isLate = v.InDoubt || !q.seesBacklog && q.cfg.awaitOwn(soon, item.Study) != nil
	}
	for _, action := range []access.Action{access.Send, access.Retrieve} {
		if covered, err := q.cfg.Queries.Reach(p, action).Covers(ctx, item.Study); err != nil {
			return study, err
		} else if !covered || !q.cfg.Guard.Permits(p, action) {
			return study, access.ErrBeyondLimit
		}
	}
	study, err = q.study(ctx, item.Study)
	if study.Instances == 0 && err == nil && isLate {
		err = fmt.Errorf("%w: this node has no image of study %q yet, but other nodes may; send it again later", status.ErrUnavailable, item.Study)
	} else if study.Instances == 0 && err == nil {
		err = fmt.Errorf("%w: the archive shows no study %q; osteon study list finds its UID", status.ErrNotFound, item.Study)
	}
	if item.Series != "" && err == nil {
		err = q.admitSeries(ctx, item)
	}
	if item.Content != "" && err == nil {
		err = q.admitContent(ctx, item)
	}
	if q.judged != nil && err == nil {
		q.judged.Add(v)
	}
	return study, err
}

// study returns a study, or the zero value if the catalog does not have it.
func (q *Queue) study(ctx context.Context, uid string) (catalog.Study, error) {
	r, done, err := q.reader(ctx, uid)
	if err != nil {
		return catalog.Study{}, err
	}
	defer done()
	study, err := r.Study(ctx, uid)
	switch {
	case status.IsNotFound(err):
		return catalog.Study{}, nil
	case err != nil:
		return catalog.Study{}, err
	}
	return *study, nil
}

// label describes the destination of an item for the audit log.
func (i Item) label() string {
	label := strings.TrimSpace(fmt.Sprintf("%.20s %.64s", i.Kind, i.To))
	if i.Series != "" {
		label += ", one series"
	}
	if i.Profile != "" {
		label += fmt.Sprintf(", de-identified by %.64s", i.Profile)
	}
	if i.Route != "" {
		label += fmt.Sprintf(", route %.64s", i.Route)
	}
	return label
}
