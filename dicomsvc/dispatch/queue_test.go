package dispatch_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const study = "1.2.3.4.77"

func distinct(uids []string) int { return len(slices.Compact(slices.Sorted(slices.Values(uids)))) }

func TestBothProtocolsSendPlainAndDeidentified(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", study, 1, 40)
		w.store("CT", study, 41, 41, dicom.BurnedInAnnotation, "YES")
		w.store("CT", "1.2.3.5", 1, 1, dicom.BurnedInAnnotation, "YES")
		for _, title := range []string{"AE", "WEB"} {
			d := w.register(title)
			d.set(func() { d.syntax = dicom.ImplicitVRLittleEndian })
			e := w.await(w.add(dispatch.Item{Study: study, To: title, Profile: "Basic"}), is(dispatch.Sent))
			if e.Sent != 40 || e.HeldBack != 1 || len(e.Problems) != 1 || e.Problems[0].Instance != study+".1.41" || distinct(d.got()) != 40 {
				w.Errorf("%s got %d objects; the entry is %+v", title, len(d.got()), e)
			}
			for _, secret := range []string{"Zimmerli", "ZQ-4815", study} {
				if bytes.Contains(d.bytes, []byte(secret)) {
					w.Errorf("%s got %q", title, secret)
				}
			}
			e = w.await(w.add(dispatch.Item{Study: "1.2.3.5", To: title, Profile: "basic"}), is(dispatch.Failed))
			if !strings.Contains(e.Error, "held back every object") {
				w.Errorf("%s: %+v", title, e)
			}
			for round := 1; round <= 2; round++ { // a user's second request sends everything again
				e = w.await(w.add(dispatch.Item{Study: study, To: title}), is(dispatch.Sent))
				if e.Sent != 41 || len(d.got()) != 40+41*round || !bytes.Contains(d.bytes, []byte("Zimmerli")) {
					w.Errorf("%s got %d objects; the entry is %+v", title, len(d.got()), e)
				}
			}
		}
	})
}

func TestARefusedObjectFailsItsStudyAndARetrySendsOnlyThat(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", study, 1, 3)
		w.store("CT", "1.2.3.5", 1, 1)
		for _, title := range []string{"AE", "WEB"} {
			d := w.register(title)
			d.set(func() { d.refuses = study + ".1.2" })
			id := w.add(dispatch.Item{Study: study, To: title})
			w.await(w.add(dispatch.Item{Study: "1.2.3.5", To: title}), is(dispatch.Sent))
			w.await(id, is(dispatch.Waiting))
			if e := w.await(id, is(dispatch.Failed)); e.Sent != 2 || e.Failed != 1 || e.Tries != 5 || e.Problems[0].Instance != study+".1.2" {
				w.Errorf("%s: %+v", title, e)
			}
			findings := w.ring.Nodes()[0].Node().Health().Doctor(w.Context()).Findings
			warns := false
			for _, f := range findings {
				warns = warns || f.Check == "send queue" && f.Health == "warning"
			}
			if !warns {
				w.Errorf("doctor does not warn: %+v", findings)
			}
			d.set(func() { d.refuses, d.received = "", nil })
			if n, err := w.queue().Retry(w.Context(), officer, dispatch.Filter{To: title}); n != 1 || err != nil {
				w.Fatalf("retried %d: %v", n, err)
			}
			if e := w.await(id, is(dispatch.Sent)); e.Sent != 3 || e.Failed != 0 || !slices.Equal(d.got(), []string{study + ".1.2"}) {
				w.Errorf("%s got %v; the entry is %+v", title, d.got(), e)
			}
		}
	})
}

func TestADeadDestinationHoldsUpNoOtherAndIsServedLater(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", study, 1, 2)
		dead, live := w.register("DEAD"), w.register("WEB")
		dead.set(func() { dead.down = true })
		id := w.add(dispatch.Item{Study: study, To: "DEAD"})
		w.await(w.add(dispatch.Item{Study: study, To: "WEB"}), is(dispatch.Sent))
		e := w.await(id, func(e dispatch.Entry) bool { return e.Tries == 3 })
		backlogs, err := w.queue().Backlogs(w.Context())
		w.must(err)
		if len(backlogs) != 1 || backlogs[0].Waiting != 1 || backlogs[0].Unreachable.IsZero() || !strings.Contains(e.Error, "connection refused") || e.Failed != 0 {
			w.Errorf("the backlogs are %+v, and the entry is %+v", backlogs, e)
		}
		dead.set(func() { dead.down = false })
		w.await(id, is(dispatch.Sent))
		if backlogs, _ = w.queue().Backlogs(w.Context()); len(dead.got()) != 2 || len(live.got()) != 2 || len(backlogs) != 0 {
			w.Errorf("got %v and %v; the backlogs are %+v", dead.got(), live.got(), backlogs)
		}
	})
}

func TestAnotherNodeResumesWhenTheSenderIsKilled(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.store("CT", study, 1, 20)
		d := w.register("AE")
		d.set(func() { d.slow = time.Second })
		id := w.add(dispatch.Item{Study: study, To: "AE"})
		w.await(id, func(e dispatch.Entry) bool { return e.Sent >= 8 })
		d.set(func() {
			w.ring.Node(d.caller).Kill()
			d.banned = d.caller
			d.conn.Close()
		})
		w.await(id, is(dispatch.Sent))
		if got := d.got(); distinct(got) != 20 || len(got) > 24 || d.caller == d.banned {
			w.Errorf("got %v, last from %s", got, d.caller)
		}
	})
}

func TestARouteSendsOnlyNewObjectsAndNoneOfTheDestinationsOwn(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		d := w.register("AE")
		d.set(func() { d.slow = time.Second })
		w.post("routes", `{"name":"lungs","when":"true","to":"AE"}`)
		w.store("CT", study, 1, 4)
		item := dispatch.Item{Study: study, To: "AE", Route: "lungs", Change: 5}
		id := w.add(item)
		w.await(id, func(e dispatch.Entry) bool { return e.Sent > 0 })
		w.store("CT", study, 5, 6) // the study grows while it is sent
		w.store("AE", study, 7, 7)
		item.Change++
		w.add(item)
		w.await(id, is(dispatch.Sent))
		entries, err := w.queue().Add(w.Context(), officer, item, dispatch.Item{Study: "1.2.9", To: "AE", Route: "lungs"})
		w.must(err)
		if got := d.got(); len(got) != 6 || distinct(got) != 6 || len(entries) != 1 || entries[0].State != dispatch.Sent {
			w.Errorf("got %v; a repeat gives %+v", got, entries)
		}
		if e := w.await(w.add(dispatch.Item{Study: study, To: "GONE", Route: "lungs"}), is(dispatch.Failed)); !strings.Contains(e.Error, "osteon ae add") {
			w.Errorf("an unknown destination: %+v", e)
		}
	})
}

type noTrail struct{}

func (noTrail) Record(context.Context, access.Record) {}

func TestCancellationPermissionsAndErasure(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		d, ctx := w.register("AE"), w.Context()
		d.set(func() { d.slow = time.Second })
		w.store("CT", study, 1, 20)
		cfg := w.config()
		cfg.Guard = access.New(access.Config{Directory: cfg.Guard.Directory(), Recorder: noTrail{}, Now: time.Now, Policy: access.Policy{
			Allow: func(p catalog.Principal, act access.Action) bool { return p.Name != "operator" && act != access.Curate },
		}})
		q := dispatch.New(cfg)
		person := func(name string) catalog.Principal {
			return catalog.Principal{Kind: catalog.PrincipalPerson, Name: name}
		}
		good := dispatch.Item{Study: study, To: "AE"}
		if _, err := q.Add(ctx, person("operator"), good); !errors.Is(err, status.ErrDenied) {
			w.Errorf("an operator: %v", err)
		}
		if _, err := q.Add(ctx, person("ann"), dispatch.Item{Study: study, To: "AE", Profile: " "}); !errors.Is(err, status.ErrMalformed) {
			w.Errorf("a blank profile: %v", err)
		}
		for _, bad := range []dispatch.Item{{Study: "1.2.9", To: "AE"}, {Study: study, To: "NOBODY"}, {Study: study, To: "AE", Profile: "none"}} {
			if _, err := q.Add(ctx, person("ann"), good, bad); !errors.Is(err, status.ErrNotFound) {
				w.Errorf("%+v: %v", bad, err)
			}
		}
		if list, err := q.List(ctx, person("ann"), dispatch.Filter{}); err != nil || len(list.Entries) != 0 {
			w.Errorf("refused requests left %+v: %v", list, err)
		}
		entries, err := q.Add(ctx, person("ann"), good)
		w.must(err)
		named := dispatch.Filter{IDs: []string{entries[0].ID}}
		w.await(entries[0].ID, func(e dispatch.Entry) bool { return e.Sent > 0 })
		if list, err := q.List(ctx, person("bob"), dispatch.Filter{}); err != nil || len(list.Entries) != 0 {
			w.Errorf("another clinician sees %+v: %v", list, err)
		}
		if _, err := q.Cancel(ctx, person("bob"), named); !errors.Is(err, status.ErrNotFound) {
			w.Errorf("another clinician cancels: %v", err)
		}
		if n, err := q.Cancel(ctx, person("ann"), named); n != 1 || err != nil {
			w.Fatalf("cancelled %d: %v", n, err)
		}
		time.Sleep(30 * time.Second)
		if w.await(entries[0].ID, is(dispatch.Cancelled)); len(d.got()) > 6 {
			w.Errorf("%d objects left despite the cancellation", len(d.got()))
		}

		if kept, err := q.Erasable(ctx, identity.Erased{Studies: map[string]bool{"1.2.9": true}}); len(kept) != 0 || err != nil {
			w.Errorf("the erasure of another study removes %v: %v", kept, err)
		}
		removals, err := q.Erasable(ctx, identity.Erased{Studies: map[string]bool{study: true}})
		w.must(err)
		for _, removal := range removals {
			w.must(cfg.Ring.Propose(ctx, removal))
		}
		if _, err := q.List(ctx, person("ann"), named); !errors.Is(err, status.ErrNotFound) {
			w.Errorf("after the erasure: %v", err)
		}
	})
}
