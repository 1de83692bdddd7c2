package dispatch_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/status"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

// A kindOfDestination is one row of TestEveryKindOfDestination.
type kindOfDestination struct {
	name, kind string
	ordered    bool
	// open registers the destination. cause makes the ring queue one entry about a stored study.
	open  func(w *world) *destination
	cause func(w *world, study string)
}

func ae(title string, notices catalog.Notices) func(*world) *destination {
	return func(w *world) *destination { return w.subscribe(title, notices) }
}

func sendTo(title string) func(*world, string) {
	return func(w *world, study string) { w.add(dispatch.Item{Study: study, To: title}) }
}

var kindsOfDestinations = []kindOfDestination{
	{"C-STORE", "send", false, ae("PACS", 0), sendTo("PACS")},
	{"STOW-RS", "send", false, ae("WEB", 0), sendTo("WEB")},
	{"route", "send", false, (*world).openRoute, (*world).stabilize},
	{"webhook", "webhook", false, (*world).openWebhook, (*world).stabilize},
	{"forward", "forward", false, ae("VNA", catalog.NoticeStudies), (*world).stabilize},
	{"HL7", "hl7", true, (*world).openHL7, (*world).stabilize},
	{"IAN", "ian", true, ae("RIS", catalog.NoticeIAN), (*world).stabilize},
	{"MPPS", "mpps", true, ae("RIS", catalog.NoticeMPPS), (*world).perform},
	{"rejection note", "rejection", true, ae("PACS", catalog.NoticeRejection), (*world).reject},
}

// calm lets virtual minutes pass with few heartbeats.
func calm(cfg *ring.Config) { cfg.Heartbeat, cfg.CommitWait = 3*time.Second, time.Second }

func TestEveryKindOfDestination(t *testing.T) {
	t.Parallel()
	for _, kind := range dispatch.Kinds() {
		if !slices.ContainsFunc(kindsOfDestinations, func(k kindOfDestination) bool { return k.kind == kind }) {
			t.Errorf("the kind %s needs a row in kindsOfDestinations", kind)
		}
	}
	for _, k := range kindsOfDestinations {
		t.Run(k.name, func(t *testing.T) {
			inWorldWith(t, 3, calm, func(w *world) {
				j := journey{world: w, kindOfDestination: k, to: k.open(w)}
				time.Sleep(5 * time.Second) // a subscription starts at the next tick
				backup := j.outageAndCancellation()
				j.refusal()
				j.deathOfItsNode()
				if j.arrival("2.25.102") >= 0 {
					w.Error("the cancelled entry arrived")
				}
				j.restore(backup)
			})
		})
	}
}

type journey struct {
	*world
	kindOfDestination
	to *destination
}

func (j journey) outageAndCancellation() (backup *bytes.Buffer) {
	j.to.set(func() { j.to.down = true })
	for _, study := range []string{"2.25.101", "2.25.102", "2.25.103"} {
		j.happen(study)
	}
	j.awaitBacklog("the outage shows", func(b dispatch.Backlog) bool {
		return b.Waiting == 3 && !b.Unreachable.IsZero() && b.Error != ""
	})
	j.wantChanged(1)(j.queue().All().Cancel(j.Context(), officer, dispatch.Filter{Kind: j.kind, Study: "2.25.102"}))
	backup = new(bytes.Buffer)
	j.must(j.ring.Nodes()[0].Node().Keys().WriteTable(j.Context(), backup))

	j.to.set(func() { j.to.down = false })
	if first, third := j.awaitSent("2.25.101"), j.awaitSent("2.25.103"); j.ordered && first > third {
		j.Error("the entries arrived out of order")
	}
	j.to.set(func() {
		if j.ordered && j.to.calls != 1 {
			j.Errorf("two waiting entries took %d connections, want 1", j.to.calls)
		}
	})
	j.awaitEntry("2.25.102", is(dispatch.Cancelled))
	return backup
}

func (j journey) refusal() {
	j.to.set(func() { j.to.refusing = true })
	j.happen("2.25.104")
	j.awaitBacklog("the refusal shows", func(b dispatch.Backlog) bool {
		return (b.Refusal != "" || b.Failed == 1) && b.Unreachable.IsZero()
	})
	j.to.set(func() { j.to.refusing = false })
	j.wantChanged(1)(j.queue().All().Retry(j.Context(), officer, dispatch.Filter{Kind: j.kind}))
	j.awaitSent("2.25.104")
}

// deathOfItsNode kills the sending node while the destination is slow to answer.
func (j journey) deathOfItsNode() {
	j.to.set(func() { j.to.slow = 8 * time.Second })
	j.happen("2.25.105")
	j.ring.Await("the entry is on its way", func() bool { return j.arrival("2.25.105") >= 0 })
	var sender string
	j.to.set(func() { sender, j.to.banned, j.to.slow = j.to.caller, j.to.caller, 0 })
	j.ring.Node(sender).Kill()
	j.awaitSent("2.25.105")
	j.to.set(func() {
		if j.to.caller == sender {
			j.Error("no other node took the entry over")
		}
	})
}

// restore wants a restored ring to send nothing, old or new, until an admin releases the destination.
func (j journey) restore(backup io.Reader) {
	j.ring.Close()
	j.to.set(func() { j.to.bytes = nil })
	j.ring = nodetest.New(j.T, nodetest.Config{Seed: 28, Dial: j.dial})
	j.ring.FoundFrom(backup, "restored", "a")
	j.awaitBacklog("the destination is on hold", func(b dispatch.Backlog) bool { return b.OnHold && b.Waiting == 2 })
	j.store("CT", "2.25.101", 1, 1)
	if time.Sleep(20 * time.Second); j.arrival("2.25") >= 0 {
		j.Error("the restored ring sent something")
	}
	j.wantChanged(2)(j.queue().All().Retry(j.Context(), officer, dispatch.Filter{Kind: j.kind}))
	if j.kind != "rejection" { // whose note is an instance, and has not come back
		j.awaitSent("2.25.101")
	}
	if j.kind != "mpps" { // which needs no study
		j.awaitEntry("2.25.103", is(dispatch.Failed))
	}
}

// A restored ring takes a moment to put its destinations on hold. An admin can be faster.
func TestAReleaseRightAfterARestoreCounts(t *testing.T) {
	inWorldWith(t, 3, calm, func(w *world) {
		k := kindsOfDestinations[0]
		j := journey{world: w, kindOfDestination: k, to: k.open(w)}
		backup := j.outageAndCancellation()
		j.ring.Close()
		j.ring = nodetest.New(j.T, nodetest.Config{Seed: 28, Dial: j.dial})
		j.ring.FoundFrom(backup, "restored", "a")
		all, waiting := j.queue().All(), dispatch.Filter{State: dispatch.Waiting}
		list, err := all.List(j.Context(), officer, waiting)
		if err != nil || len(list.Entries) == 0 || !list.Entries[0].OnHold {
			j.Errorf("the list is %+v, %v; want entries on hold", list, err)
		}
		if r, err := all.RetryAndRelease(j.Context(), officer, dispatch.Filter{}); err != nil || r.Released != 1 {
			j.Errorf("the retry gives %+v, %v; want one released destination", r, err)
		}
		time.Sleep(5 * time.Second)
		j.awaitBacklog("the hold has ended", func(b dispatch.Backlog) bool { return !b.OnHold })
	})
}

func (j journey) happen(study string) {
	j.Helper()
	j.store("CT", study, 1, 1)
	j.cause(j.world, study)
	j.awaitEntry(study, func(dispatch.Entry) bool { return true })
}

func (j journey) awaitEntry(study string, ok func(dispatch.Entry) bool) {
	j.Helper()
	var list dispatch.Listing
	j.ring.Await("the queue lists "+study, func() bool {
		var err error
		list, err = j.queue().All().List(j.Context(), officer, dispatch.Filter{Kind: j.kind, Study: study})
		return err == nil && len(list.Entries) == 1
	})
	j.await(list.Entries[0].ID, ok)
}

// awaitSent returns the position of a study in what the destination has accepted.
func (j journey) awaitSent(study string) int {
	j.Helper()
	if j.awaitEntry(study, is(dispatch.Sent)); j.arrival(study) < 0 {
		j.Errorf("%s counts as sent, but has not arrived", study)
	}
	return j.arrival(study)
}

func (j journey) arrival(study string) (at int) {
	j.to.set(func() { at = bytes.Index(j.to.bytes, []byte(study)) })
	return at
}

func (w *world) awaitBacklog(what string, ok func(dispatch.Backlog) bool) {
	w.Helper()
	w.ring.Await(what, func() bool {
		list, err := w.queue().All().Backlogs(w.Context())
		return err == nil && len(list) == 1 && ok(list[0])
	})
}

// awaitBacklog leaves out the AE's other lanes. A restore puts these on hold too.
func (j journey) awaitBacklog(what string, ok func(dispatch.Backlog) bool) {
	j.Helper()
	j.ring.Await(what, func() bool {
		list, err := j.queue().All().Backlogs(j.Context())
		list = slices.DeleteFunc(list, func(b dispatch.Backlog) bool { return b.Kind != j.kind && b.OnHold && b.Waiting == 0 })
		return err == nil && len(list) == 1 && ok(list[0])
	})
}

func (w *world) wantChanged(want int) func(int, error) {
	return func(got int, err error) {
		w.Helper()
		if got != want || err != nil {
			w.Fatalf("changed %d entries, want %d: %v", got, want, err)
		}
	}
}

func TestRetryAfterIsObeyed(t *testing.T) {
	t.Parallel()
	for _, k := range []kindOfDestination{kindsOfDestinations[1], kindsOfDestinations[3]} {
		t.Run(k.name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				j := journey{world: w, kindOfDestination: k, to: k.open(w)}
				j.to.set(func() { j.to.retryAfter = "600" })
				j.happen("2.25.101")
				j.awaitBacklog("the pause shows", func(b dispatch.Backlog) bool { return strings.Contains(b.Error, "429") })
				j.to.set(func() { j.to.retryAfter = "" })
				j.happen("2.25.102")
				if time.Sleep(590 * time.Second); j.arrival("2.25") >= 0 {
					w.Error("the destination was called during its pause")
				}
				j.awaitSent("2.25.101")
			})
		})
	}
}

func (w *world) stabilize(study string) {
	cfg := w.config()
	restless, err := cfg.Catalog.Restless(w.Context())
	w.must(err)
	for _, r := range restless {
		if r.Study == study {
			w.must(cfg.Ring.Propose(w.Context(), catalog.StudyStable{Study: study, Since: r.Since}))
		}
	}
}

func (w *world) perform(study string) {
	step := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "IN PROGRESS")
	dicom.SetItems(step, dicom.ScheduledStepAttributesSequence, dicom.ItemWith(dicom.StudyInstanceUID, study, dicom.ScheduledProcedureStepID, "1"))
	w.must(w.ring.Nodes()[0].Node().Archive().CreatePerformed(w.Context(), officer, study+".9", step))
}

func (w *world) reject(study string) {
	w.must(w.ring.Nodes()[0].Node().Archive().Reject(w.Context(), officer, curate.Removal{Study: study}, "113001"))
}

// post calls the admin API of the first node.
func (w *world) post(path, body string) {
	w.Helper()
	mux, answer := http.NewServeMux(), httptest.NewRecorder()
	w.ring.Nodes()[0].Node().Admin().Mount(mux, func(*http.Request) catalog.Principal { return officer })
	mux.ServeHTTP(answer, httptest.NewRequest("POST", "/v1/"+path, strings.NewReader(body)))
	if answer.Code/100 != 2 {
		w.Fatalf("POST %s: %d %s", path, answer.Code, answer.Body)
	}
}

func (w *world) openRoute() *destination {
	d := w.register("AI")
	w.post("routes", `{"name":"ai","when":"true","to":"AI"}`)
	return d
}

func (w *world) openWebhook() *destination {
	d := w.register("WEB")
	w.post("webhook-hosts", `{"host":"http://web.invalid"}`)
	w.post("routes", `{"name":"hook","when":"true","webhook":"http://web.invalid/hook"}`)
	return d
}

// serveOther answers a webhook, or asks for a pause. It leaves other requests alone.
func (d *destination) serveOther(w http.ResponseWriter, r *http.Request) bool {
	var after string
	var handle http.HandlerFunc
	d.set(func() { after, handle = d.retryAfter, d.handle })
	switch {
	case handle != nil:
		handle(w, r)
	case after != "":
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Retry-After", after)
		w.WriteHeader(http.StatusTooManyRequests)
	case r.URL.Path != "/hook":
		return false
	case !d.take("2.25", r.Body):
		w.WriteHeader(http.StatusInternalServerError)
	}
	return true
}

func (d *destination) Notify(_ context.Context, r *dimse.NRequest) dimse.NResponse {
	data, err := r.Dataset.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil || !d.take("2.25", bytes.NewReader(data)) {
		return dimse.NResponse{Status: dimse.StatusProcessingFailure}
	}
	return dimse.NResponse{}
}

func (w *world) openHL7() *destination {
	d := &destination{conns: make(chan net.Conn, 16)}
	w.peers.Store("ris.invalid:2575", d)
	w.stop = append(w.stop, func() { d.Close() })
	go func() {
		for conn := range d.conns {
			go d.serveHL7(conn)
		}
	}()
	sender := `{"version":1,"name":"RIS","application":"RIS","address":"ris.invalid:2575","notify":["images"]}`
	w.must(w.config().Ring.Propose(w.Context(), setting.HL7Sender.Key("ris").Put([]byte(sender))))
	return d
}

func (d *destination) serveHL7(conn net.Conn) {
	defer conn.Close()
	for in := bufio.NewReader(conn); ; {
		frame, err := hl7.ReadFrame(in, 1<<20)
		if err != nil {
			return
		}
		code := map[bool]string{true: "AA", false: "AR"}[d.take("2.25", bytes.NewReader(frame))]
		hl7.WriteFrame(conn, fmt.Appendf(nil, "MSH|^~\\&|RIS||OSTEON||20000101||ACK|1|P|2.5.1\rMSA|%s|%s\r", code, bytes.Split(frame, []byte("|"))[9]))
	}
}

func TestAClockThatWasAheadDoesNotStopALane(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		k := kindsOfDestinations[0]
		j := journey{world: w, kindOfDestination: k, to: k.open(w)}
		j.to.set(func() { j.to.down = true })
		j.happen("2.25.101")
		w.ring.Nodes()[0].Clock.Set(48 * time.Hour)
		time.Sleep(3 * time.Second)
		w.ring.Nodes()[0].Clock.Set(0)
		j.to.set(func() { j.to.down = false })
		j.awaitSent("2.25.101")
	})
}

func TestARetryDoesNotReviveWhatEndedMeanwhile(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.register("PACS")
		w.store("CT", "2.25.1", 1, 1)
		id, cfg := w.add(dispatch.Item{Study: "2.25.1", To: "PACS"}), w.config()
		w.await(id, is(dispatch.Sent))
		q := queue.Queue{Catalog: cfg.Catalog, Ring: cfg.Ring, Now: cfg.Now, Log: cfg.Log}
		w.wantChanged(0)(q.Retry(w.Context(), []string{id}, "", false))
		for _, was := range []string{queue.Waiting, queue.Awaiting, queue.Failed} {
			w.wantChanged(0)(q.Retry(w.Context(), []string{id}, was, true))
		}
		w.wantChanged(1)(q.Retry(w.Context(), []string{id}, queue.Sent, true))
	})
}

func TestACancellationDuringTheMoveSaysThatItIsIncomplete(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.subscribe("VNA", catalog.NoticeStudies)
		asked := `{"since":"2000-01-01T00:00:00Z","at":"2000-01-01T00:00:00Z","tries":1,"asked":["1.9"]}`
		w.must(w.config().Ring.Propose(w.Context(), setting.Owed.Key("VNA/1/2.25.1").Put([]byte(asked))))
		all, vna := w.queue().All(), dispatch.Filter{To: "VNA"}
		if n, err := all.Cancel(w.Context(), officer, vna); n == 0 && !errors.Is(err, status.ErrConflict) {
			w.Errorf("the cancellation missed the study, and returned %v", err)
		} else if n == 0 {
			w.awaitBacklog("the study has moved", func(b dispatch.Backlog) bool { return b.Waiting == 1 })
			w.wantChanged(0)(all.Retry(w.Context(), officer, vna)) // its report may still come
			w.wantChanged(1)(all.Cancel(w.Context(), officer, dispatch.Filter{To: "VNA", State: dispatch.Committing}))
		}
	})
}

func TestAnotherNodesSubscriberKeepsItsEntries(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		cfg := w.config()
		q := queue.Queue{Catalog: cfg.Catalog, Ring: cfg.Ring, Now: cfg.Now, Log: cfg.Log}
		added, err := q.Add(w.Context(),
			queue.Entry{Lane: queue.Lane{Kind: queue.IAN, To: "REMOVED"}, Study: "2.25.1"},
			queue.Entry{Lane: queue.Lane{Kind: queue.IAN, To: "IN-A-FILE"}, Study: "2.25.1", Local: true})
		w.must(err)
		w.await(added[0].ID, is(dispatch.Cancelled))
		w.awaitBacklog("the other lane waits", func(b dispatch.Backlog) bool { return b.Waiting == 1 && strings.Contains(b.Error, "osteon ae add") })
	})
}

func TestAnotherNodesSubscriberKeepsItsForwardsAtTheUpgrade(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.register("UNSUBSCRIBED")
		for _, key := range []string{"IN-A-FILE/1/2.25.1", "UNSUBSCRIBED/1/2.25.1"} {
			w.must(w.config().Ring.Propose(w.Context(), setting.Owed.Key(key).Put([]byte(`{"since":"2000-01-01T00:00:00Z"}`))))
		}
		time.Sleep(10 * time.Second)
		for to, want := range map[string]dispatch.State{"IN-A-FILE": dispatch.Waiting, "UNSUBSCRIBED": dispatch.Cancelled} {
			list, err := w.queue().All().List(w.Context(), officer, dispatch.Filter{To: to})
			if err != nil || len(list.Entries) != 1 || list.Entries[0].State != want {
				w.Errorf("%s has %+v, %v; want one entry that is %s", to, list.Entries, err, want)
			}
		}
	})
}

// The AE moves from the ring's register to the file of another node.
func TestAnAbandonedLaneKeepsItsLocalEntries(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		cfg, lane := w.config(), queue.Lane{Kind: queue.Forward, To: "VNA"}
		q := queue.Queue{Catalog: cfg.Catalog, Ring: cfg.Ring, Now: cfg.Now, Log: cfg.Log}
		_, err := q.Add(w.Context(), queue.Entry{Lane: lane, Study: "2.25.3", State: queue.Sent, Ended: cfg.Now()})
		w.must(err)
		added, err := q.Add(w.Context(),
			queue.Entry{Lane: lane, Study: "2.25.1", Queued: cfg.Now().Add(-time.Hour)},
			queue.Entry{Lane: lane, Study: "2.25.2", Local: true},
			queue.Entry{Lane: lane, Study: "2.25.3", Local: true})
		w.must(err)
		w.await(added[0].ID, is(dispatch.Cancelled))
		for _, local := range added[1:] {
			if e, err := q.Get(w.Context(), local.ID); err != nil || e.State != queue.Waiting {
				w.Errorf("%s is %s, %v; want it to wait", e.Study, e.State, err)
			}
		}
	})
}

func TestAGapIsListedAsOne(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		cfg := w.config()
		q := queue.Queue{Catalog: cfg.Catalog, Ring: cfg.Ring, Now: cfg.Now, Log: cfg.Log}
		_, err := q.Add(w.Context(), queue.Gap(queue.Lane{Kind: queue.IAN, To: "RIS"}, 7, cfg.Now()))
		w.must(err)
		if list, err := w.queue().All().List(w.Context(), officer, dispatch.Filter{}); err != nil || len(list.Entries) != 1 || !list.Entries[0].Gap {
			w.Errorf("listed %+v, %v; want one gap", list.Entries, err)
		}
	})
}
