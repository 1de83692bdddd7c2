package dicomsvc_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/notify"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// modality is an AE that gets reports and notifications on a port of its own.
type modality struct {
	dimse.Unsupported
	address string
	away    atomic.Bool // nobody answers its port
	calls   atomic.Int64

	mu       sync.Mutex
	results  []*dimse.CommitmentResult
	notices  []*dicom.Dataset
	refusing int    // so many reports
	unwanted string // study of which it takes no notice
}

func startModality(t *testing.T) *modality {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := &modality{address: l.Addr().String()}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- dimse.Serve(ctx, l, dimse.ServerConfig{Handler: m, Grace: time.Second}) }() // ends with ctx
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return m
}

func (m *modality) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	a := &dul.Acceptance{Roles: r.User.Roles}
	for _, c := range r.Contexts {
		a.Contexts = append(a.Contexts, dul.ContextResult{ID: c.ID, TransferSyntax: c.TransferSyntaxes[0]})
	}
	return dimse.Decision{Acceptance: a}
}

func (m *modality) Notify(_ context.Context, r *dimse.NRequest) dimse.NResponse {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.SOPClass == dimse.InstanceAvailability {
		if r.Dataset.String(dicom.StudyInstanceUID) == m.unwanted {
			return dimse.NResponse{Status: dimse.StatusProcessingFailure}
		}
		m.notices = append(m.notices, r.Dataset)
		return dimse.NResponse{}
	}
	if m.refusing > 0 {
		m.refusing--
		return dimse.NResponse{Status: dimse.StatusProcessingFailure}
	}
	result, err := dimse.ParseCommitmentResult(r.Dataset)
	if err != nil || r.EventType != result.Event() {
		return dimse.NResponse{Status: dimse.StatusInvalidArgument}
	}
	m.results = append(m.results, result)
	return dimse.NResponse{}
}

// call is what the archives of a test open associations with.
func (m *modality) call(ctx context.Context, c notify.Call) (*dimse.Client, error) {
	m.calls.Add(1)
	if m.away.Load() {
		return nil, errors.New("connection refused")
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", m.address)
	if err != nil {
		return nil, err
	}
	return dimse.Dial(ctx, conn, dimse.ClientConfig{Association: dul.RequestorConfig{
		CallingAE: "OSTEON", CalledAE: c.Title, Contexts: c.Contexts, Roles: c.Roles, Timers: dul.Timers{Linger: 100 * time.Millisecond},
	}})
}

// result waits for the report of a transaction and returns committed instances and the reasons of the others.
func (m *modality) result(t *testing.T, transaction string) (committed []string, failed map[string]uint16) {
	t.Helper()
	var found *dimse.CommitmentResult
	eventually(t, "report of transaction "+transaction, func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		i := slices.IndexFunc(m.results, func(r *dimse.CommitmentResult) bool { return r.TransactionUID == transaction })
		if i >= 0 {
			found = m.results[i]
		}
		return found != nil
	})
	failed = map[string]uint16{}
	for _, r := range found.Committed {
		committed = append(committed, r.SOPInstance)
	}
	for _, r := range found.Failed {
		failed[r.SOPInstance] = r.Reason
	}
	return committed, failed
}

func (m *modality) reports() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.results)
}

// jumping is a clock that can be set forward.
type jumping struct{ ahead atomic.Int64 }

func (j *jumping) now() time.Time       { return time.Now().Add(time.Duration(j.ahead.Load())) }
func (j *jumping) jump(d time.Duration) { j.ahead.Add(int64(d)) }

// committing opens a cluster whose archives report to a modality, with a clock of its own.
func committing(t *testing.T, m *modality, clock *jumping, sites ...string) *cluster {
	return newCluster(t, sites, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Now, cfg.Call, cfg.AETitle = clock.now, m.call, "OSTEON"
		cfg.Directory.All = func() []catalog.AE {
			return []catalog.AE{{Title: "CT1"}, {Title: "PACS2", Notices: catalog.NoticeIAN}}
		}
		cfg.CommitFloor = func() place.Survive { return place.SurviveSite }
	})
}

const ctClass = "1.2.840.10008.5.1.4.1.1.2"

// ask sends a request at a node as the front end does; report as for RequestCommitment.
func (m *member) ask(transaction string, report func(context.Context, *dimse.CommitmentResult) error, refs ...dimse.Reference) {
	m.t.Helper()
	answered, err := m.archive.Commitment().Accept(context.Background(), commitment.Request{
		Principal: anyone, CallingAE: "CT1", CalledAE: "OSTEON",
		CommitmentRequest: dimse.CommitmentRequest{TransactionUID: transaction, Instances: refs},
	})
	if err != nil {
		m.t.Fatalf("request at %s: %v", m.place.Name, err)
	}
	answered(report)
}

// reportsSoFar counts the reports on earlier requests once the node has sent all that are due.
// It asks for an instance that is refused at once and waits for that report, which comes last.
func (m *member) reportsSoFar(t *testing.T, peer *modality) int {
	t.Helper()
	const transaction, worklistClass = "1.9.99", "1.2.840.10008.5.1.4.31"
	m.ask(transaction, nil, dimse.Reference{SOPClass: worklistClass, SOPInstance: "1.2.99"})
	peer.result(t, transaction)
	return peer.reports() - 1
}

// TestCommitment holds what is said of each instance against what is known of it.
func TestCommitment(t *testing.T) {
	t.Parallel()
	peer, clock := startModality(t), &jumping{}
	c := committing(t, peer, clock, "a", "b", "c")
	for i := range 3 {
		c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", fmt.Sprint("1.2.3.1.", i), 10_000, "P1"))
	}
	erased := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.5", 10_000, "P1")
	c.nodes[0].mustPut(erased)
	if err := c.nodes[0].archive.Delete(context.Background(), administrator, curate.Removal{Study: "1.2.3", Instances: []string{"1.2.3.1.5"}}, "test", true); err != nil {
		t.Fatal(err)
	}
	if r := c.nodes[0].mustPut(erased); r.Outcome != ingest.OutcomeLimbo || !r.Outcome.Warns() || r.Comment == "" {
		t.Errorf("sent again after its deletion: outcome %v %q, want limbo, and the sender told", r.Outcome, r.Comment)
	}
	ref := func(class string, i int) dimse.Reference {
		return dimse.Reference{SOPClass: class, SOPInstance: fmt.Sprint("1.2.3.1.", i)}
	}
	c.nodes[1].ask("1.9.1", nil, ref(ctClass, 0), ref("1.2.840.10008.5.1.4.1.1.4", 1), ref(ctClass, 3), ref("1.2.840.10008.5.1.4.31", 4), ref(ctClass, 5))
	eventually(t, "the study sealed for the request", func() bool {
		l, err := c.nodes[2].located("1.2.3.1.0")
		return err == nil && !l.Pack.IsZero()
	})
	if n := peer.reports(); n != 0 {
		t.Errorf("%d reports before the unknown instance had time to appear", n)
	}
	clock.jump(time.Minute)
	committed, failed := peer.result(t, "1.9.1")
	if want := []string{"1.2.3.1.0"}; !reflect.DeepEqual(committed, want) {
		t.Errorf("committed %q, want %q", committed, want)
	}
	want := map[string]uint16{
		"1.2.3.1.1": dimse.ReasonClassConflict, "1.2.3.1.3": dimse.ReasonNoSuchInstance, "1.2.3.1.4": dimse.ReasonClassNotSupported, "1.2.3.1.5": dimse.ReasonNoSuchInstance,
	}
	if !reflect.DeepEqual(failed, want) {
		t.Errorf("failed %v, want %v", failed, want)
	}

	// On the association of the request while that is there.
	direct := make(chan *dimse.CommitmentResult, 1)
	before := peer.calls.Load()
	c.nodes[2].ask("1.9.2", func(_ context.Context, r *dimse.CommitmentResult) error { direct <- r; return nil }, ref(ctClass, 0))
	if r := <-direct; r.TransactionUID != "1.9.2" || r.Event() != dimse.CommitmentSuccessEvent {
		t.Errorf("got %+v", r)
	}
	if peer.calls.Load() != before {
		t.Error("the modality was called although its association was there")
	}
	eventually(t, "every request answered", func() bool {
		open, _, err := c.nodes[0].archive.Commitment().Oldest(context.Background())
		return err == nil && open == 0
	})
	if n := peer.reports(); n != 1 {
		t.Errorf("%d reports on associations of the ring, want 1", n)
	}
}

// TestCommitmentWaitsForQualityControl: nothing is said of an instance while it is open which of two data sets is served under its UID, for a
// day at most.
func TestCommitmentWaitsForQualityControl(t *testing.T) {
	t.Parallel()
	peer, clock := startModality(t), &jumping{}
	c := committing(t, peer, clock, "a", "b", "c")
	ctx, archive := context.Background(), c.nodes[0].archive
	for _, o := range []struct {
		sop  string
		size int
	}{{"1.2.3.1.1", 10_000}, {"1.2.3.1.2", 10_000}, {"1.2.3.1.2", 10_002}, {"1.2.3.1.3", 10_000}, {"1.2.3.1.3", 10_002}} {
		c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", o.sop, o.size, "P1"))
		c.settled()
	}
	if err := archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
		t.Fatal(err)
	}
	refs := func(last ...string) (list []dimse.Reference) {
		for _, n := range last {
			list = append(list, dimse.Reference{SOPClass: ctClass, SOPInstance: "1.2.3.1." + n})
		}
		return list
	}
	c.nodes[0].ask("1.9.7", nil, refs("1", "2")...)
	c.nodes[1].ask("1.9.8", nil, refs("1", "3")...)
	waiting := func(n int) func() bool {
		return func() bool {
			list, err := archive.Commitment().List(ctx)
			if err != nil || len(list) != n {
				return false
			}
			for _, r := range list {
				if !strings.Contains(r.Why, "osteon qc list") {
					return false
				}
			}
			return true
		}
	}
	eventually(t, "both requests wait", waiting(2))
	clock.jump(2 * time.Hour)
	if open, oldest, err := archive.Commitment().Oldest(ctx); err != nil || open != 2 || clock.now().Sub(oldest) < 2*time.Hour {
		t.Errorf("%d requests, the oldest of %v, %v", open, oldest, err)
	}
	questions, err := archive.Questions(ctx, adminPerson)
	if err != nil || len(questions) != 2 {
		t.Fatalf("%d questions, %v", len(questions), err)
	}
	answered := 0
	for _, q := range questions {
		if q.SOPInstanceUID != "1.2.3.1.2" {
			continue
		}
		answered++
		if _, err := archive.Settle(ctx, adminPerson, q, curate.AnswerKeep, "test"); err != nil {
			t.Fatal(err)
		}
	}
	if answered != 1 {
		t.Fatalf("%d questions about the instance, want 1", answered)
	}
	if committed, failed := peer.result(t, "1.9.7"); len(committed) != 2 || len(failed) != 0 {
		t.Errorf("decided: committed %v, failed %v", committed, failed)
	}
	eventually(t, "the other request waits on", waiting(1))
	if n := peer.reports(); n != 1 {
		t.Errorf("%d reports, want 1", n)
	}
	clock.jump(24 * time.Hour)
	if committed, failed := peer.result(t, "1.9.8"); len(committed) != 1 || failed["1.2.3.1.3"] != dimse.ReasonProcessingFailure {
		t.Errorf("not decided in a day: committed %v, failed %v", committed, failed)
	}
}

// TestCommitmentWaitsForWhatIsLive: a pack that would not survive the next loss is not committed until its nodes are back.
func TestCommitmentWaitsForWhatIsLive(t *testing.T) {
	t.Parallel()
	peer, clock := startModality(t), &jumping{}
	c := committing(t, peer, clock, "a", "b", "c", "a")
	c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 10_000, "P1"))
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	c.nodes[1].shut()
	c.nodes[2].shut()
	c.nodes[0].ask("1.9.3", nil, dimse.Reference{SOPClass: ctClass, SOPInstance: "1.2.3.1.1"})
	eventually(t, "the request waits for nodes", func() bool {
		list, err := c.nodes[0].archive.Commitment().List(context.Background())
		return err == nil && len(list) == 1 && list[0].State == "sealing" && list[0].Why != ""
	})
	clock.jump(time.Minute)
	if n := c.nodes[0].reportsSoFar(t, peer); n != 0 {
		t.Errorf("%d reports while one site holds all that is left", n)
	}
	c.nodes[1].start()
	c.nodes[2].start()
	clock.jump(time.Minute)
	if committed, failed := peer.result(t, "1.9.3"); len(committed) != 1 || len(failed) != 0 {
		t.Errorf("committed %v, failed %v", committed, failed)
	}
}

// TestCommitmentWaitsForLostDisks: nodes that are up and have lost their disks hold nothing.
func TestCommitmentWaitsForLostDisks(t *testing.T) {
	t.Parallel()
	peer, clock := startModality(t), &jumping{}
	c := committing(t, peer, clock, "a", "b", "c")
	c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 10_000, "P1"))
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	c.nodes[1].diskLost.Store(true)
	c.nodes[2].diskLost.Store(true)
	c.nodes[0].ask("1.9.6", nil, dimse.Reference{SOPClass: ctClass, SOPInstance: "1.2.3.1.1"})
	eventually(t, "the request waits", func() bool {
		list, err := c.nodes[0].archive.Commitment().List(context.Background())
		return err == nil && len(list) == 1 && list[0].State == "sealing" && list[0].Why != ""
	})
}

// TestCommitmentReportIsFresh: what was deleted while the modality was away is not committed any more.
func TestCommitmentReportIsFresh(t *testing.T) {
	t.Parallel()
	peer, clock := startModality(t), &jumping{}
	peer.away.Store(true)
	c := committing(t, peer, clock, "a", "b", "c")
	c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 10_000, "P1"))
	c.settled()
	c.nodes[0].ask("1.9.5", nil, dimse.Reference{SOPClass: ctClass, SOPInstance: "1.2.3.1.1"})
	eventually(t, "the modality is called", func() bool { return peer.calls.Load() > 0 })
	if err := c.nodes[0].archive.Delete(context.Background(), administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
		t.Fatal(err)
	}
	clock.jump(time.Minute)
	peer.away.Store(false)
	if committed, failed := peer.result(t, "1.9.5"); len(committed) != 0 || len(failed) != 1 {
		t.Errorf("committed %v, failed %v", committed, failed)
	}
}

// TestF09CommitmentOutlivesItsNode: the node that took a request dies before it reported, the ring could not decide anything
// when the request came, and the modality is away for a while: the report comes, once.
func TestF09CommitmentOutlivesItsNode(t *testing.T) {
	t.Parallel()
	peer, clock := startModality(t), &jumping{}
	peer.away.Store(true)
	c := committing(t, peer, clock, "a", "b", "c", "d")
	c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 10_000, "P1"))
	c.settled()
	c.setQuorum(false)
	c.nodes[0].ask("1.9.4", nil, dimse.Reference{SOPClass: ctClass, SOPInstance: "1.2.3.1.1"})
	c.nodes[0].shut()
	c.setQuorum(true)
	eventually(t, "another node calls the modality", func() bool { return peer.calls.Load() > 0 })
	eventually(t, "the failure is known at every node", func() bool {
		for _, m := range c.nodes[1:] {
			list, err := m.archive.Commitment().List(context.Background())
			if err != nil || len(list) != 1 || list[0].State != "failing" {
				return false
			}
		}
		return true
	})
	peer.away.Store(false)
	clock.jump(time.Minute)
	if committed, failed := peer.result(t, "1.9.4"); len(committed) != 1 || len(failed) != 0 {
		t.Errorf("committed %v, failed %v", committed, failed)
	}
	c.nodes[0].start() // its journal still has the request
	clock.jump(time.Minute)
	eventually(t, "the request was offered again", func() bool { return c.nodes[0].archive.Probe().MessagesWaiting() == 0 })
	if n := c.nodes[0].reportsSoFar(t, peer); n != 1 {
		t.Errorf("%d reports, want 1", n)
	}
}

// TestAvailabilityIsNotified: an AE that wants it hears of each study once it is stable, from whichever node, also behind one of which it
// refuses to hear.
func TestAvailabilityIsNotified(t *testing.T) {
	t.Parallel()
	peer, clock := startModality(t), &jumping{}
	peer.unwanted = "1.2.2"
	c := committing(t, peer, clock, "a", "b")
	notified := func() int {
		peer.mu.Lock()
		defer peer.mu.Unlock()
		return len(peer.notices)
	}
	eventually(t, "the AE's place in the feed", func() bool {
		e, err := c.nodes[0].cat.Errand(context.Background(), "availability PACS2")
		return err == nil && e.Turn > 0
	})
	c.nodes[0].mustPut(object(t, "1.2.2", "1.2.2.1", "1.2.2.1.1", 1000, "P1"))
	c.settled()
	for i := range 3 {
		c.nodes[0].mustPut(object(t, "1.2.3", fmt.Sprint("1.2.3.", i%2), fmt.Sprint("1.2.3.1.", i), 1000, "P1"))
	}
	c.settled()
	if n := notified(); n != 0 {
		t.Errorf("%d notifications before the study was stable", n)
	}
	peer.away.Store(true)
	clock.jump(2 * time.Hour)
	eventually(t, "a call", func() bool { return peer.calls.Load() > 0 })
	peer.away.Store(false)
	clock.jump(time.Minute)
	eventually(t, "the notification", func() bool { return notified() == 1 })
	peer.mu.Lock()
	defer peer.mu.Unlock()
	ds, instances := peer.notices[0], 0
	if ds.String(dicom.StudyInstanceUID) != "1.2.3" || len(ds.Get(dicom.ReferencedSeriesSequence).Items) != 2 {
		t.Errorf("got %v", ds)
	}
	for _, series := range ds.Get(dicom.ReferencedSeriesSequence).Items {
		for _, in := range series.Get(dicom.ReferencedSOPSequence).Items {
			instances++
			if in.String(dicom.InstanceAvailability) != "ONLINE" || in.String(dicom.RetrieveAETitle) != "OSTEON" || in.String(dicom.ReferencedSOPClassUID) != ctClass {
				t.Errorf("got %v", in)
			}
		}
	}
	if instances != 3 {
		t.Errorf("%d instances, want 3", instances)
	}
}
