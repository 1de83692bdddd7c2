package route

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

var (
	admin    = catalog.Principal{Kind: catalog.PrincipalSystem, Name: "root"}
	operator = catalog.Principal{Kind: catalog.PrincipalToken, Name: "operator"}
	self     = place.NodeID{1}
	classes  = map[string]string{"CT": "1.2.840.10008.5.1.4.1.1.2", "MR": "1.2.840.10008.5.1.4.1.1.4", "SR": "1.2.840.10008.5.1.4.1.1.88.11"}
)

// A world is a ring of one node with a real catalog. It notes what the rules queue.
type world struct {
	*testing.T
	cat     *catalog.Catalog
	routes  *Service
	stop    func()
	objects int

	applying sync.Mutex

	mu        sync.Mutex
	queued    []string // "RULE N" for the study 1.2.N
	refuses   string   // the rule whose studies cannot be queued
	cancelled []string
	audited   []access.Record
}

func inWorld(t *testing.T, test func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		mac := func(purpose string, parts ...[]byte) [32]byte { return sha256.Sum256(fmt.Append(nil, purpose, parts)) }
		cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac, Now: time.Now})
		if err != nil {
			t.Fatal(err)
		}
		defer cat.Close()
		w := &world{T: t, cat: cat}
		cat.SetProposer(w)
		w.start()
		defer func() { w.stop() }()
		test(w)
	})
}

func (w *world) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	w.applying.Lock()
	defer w.applying.Unlock()
	index := w.cat.Applied() + 1
	return index, w.cat.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}

func (w *world) Record(_ context.Context, r access.Record) {
	w.locked(func() { w.audited = append(w.audited, r) })
}

func (w *world) locked(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// start runs a Service that remembers nothing, as on a node that takes over.
func (w *world) start() {
	w.routes = New(Config{
		Catalog: w.cat, Now: time.Now, Log: slog.New(slog.DiscardHandler), Queue: w.queue,
		Ring: cluster.New(cluster.Config{
			Self: self, Catalog: w.cat, Now: time.Now,
			Topology: func() []place.Node { return []place.Node{{ID: self, Live: true, Data: true}} },
		}),
		Guard: access.New(access.Config{Recorder: w, Now: time.Now, Policy: access.Policy{
			Allow: func(p catalog.Principal, act access.Action) bool {
				return p.Name != operator.Name || act == access.Observe
			},
		}}),
		Check: func(_ context.Context, r Rule) error {
			if r.To == "NOBODY" {
				return status.ErrNotFound
			}
			return nil
		},
		Follow: func(ctx context.Context, r Rule, c catalog.ChangeEntry) error {
			if c.Kind == catalog.ChangeRejected { // it sends no study
				return nil
			}
			return w.queue(ctx, r, []catalog.ChangeEntry{c})
		},
		Cancel:   func(_ context.Context, rule string) error { w.cancelled = append(w.cancelled, rule); return nil },
		IsResult: func(sender string) bool { return sender == "RESULT" },
		IsCopy:   func(_ context.Context, study string) (bool, error) { return study == "1.2.99", nil },
	})
	ctx, cancel := context.WithCancel(w.Context())
	var running sync.WaitGroup
	running.Go(func() { w.routes.Run(ctx) })
	w.stop = func() { cancel(); running.Wait() }
}

func (w *world) queue(_ context.Context, r Rule, changes []catalog.ChangeEntry) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.Name == w.refuses {
		return errors.New("the queue is out of reach")
	}
	for _, c := range changes {
		w.queued = append(w.queued, r.Name+" "+strings.TrimPrefix(c.StudyInstanceUID, "1.2."))
	}
	return nil
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) do(c catalog.Command) {
	w.Helper()
	results, _, err := w.cat.Do(w.Context(), admin, c)
	w.check(err)
	w.check(results[0].Err())
}

// store adds a series of one object to the study 1.2.N, and lets the study become stable.
func (w *world) store(n int, modality, sender string) {
	w.Helper()
	encode := func(set *dicom.Dataset) []byte {
		b, err := set.Encode(nil, dicom.ExplicitVRLittleEndian)
		w.check(err)
		return b
	}
	w.objects++
	uid := fmt.Sprint("1.2.", n)
	study := dicom.ItemWith(dicom.StudyDate, fmt.Sprintf("199912%02d", n%28+1), dicom.StudyDescription, "Thorax Übersicht", dicom.AccessionNumber, fmt.Sprint("A", n))
	dicom.SetItems(study, dicom.ProcedureCodeSequence, dicom.ItemWith(dicom.CodeValue, "CTTH"))
	w.do(catalog.Add{Items: []catalog.AddItem{{Holders: []place.NodeID{self}, Instance: catalog.Instance{
		Version: catalog.VersionID{byte(w.objects), byte(w.objects >> 8), 1}, SOPClassUID: classes[modality], TransferSyntaxUID: "1.2.840.10008.1.2.1", Size: 1,
		StudyInstanceUID: uid, SeriesInstanceUID: fmt.Sprint(uid, ".", w.objects), SOPInstanceUID: fmt.Sprint(uid, ".", w.objects, ".1"),
		PatientKey: catalog.PatientKey{Issuer: "NORTH", ID: "P1"}, CallingAE: sender, ReceivedBy: self, ReceivedAt: time.Now(),
		PatientAttributes: encode(dicom.ItemWith(dicom.PatientID, "P1", dicom.PatientBirthDate, "19701231", dicom.PatientSex, "F")),
		StudyAttributes:   encode(study),
		SeriesAttributes:  encode(dicom.ItemWith(dicom.Modality, modality, dicom.BodyPartExamined, "CHEST")),
	}}}})
	restless, err := w.cat.Restless(w.Context())
	w.check(err)
	for _, r := range restless {
		w.do(catalog.StudyStable{Study: r.Study, Since: r.Since})
	}
}

func (w *world) add(name, when string) {
	w.Helper()
	_, err := w.routes.Add(w.Context(), admin, Request{Name: name, When: &when, To: new("AI")})
	w.check(err)
}

func (w *world) set(name string, r Request) Status {
	w.Helper()
	st, err := w.routes.Set(w.Context(), admin, name, r)
	w.check(err)
	return st
}

func (w *world) list() []Status {
	w.Helper()
	list, err := w.routes.List(w.Context(), admin)
	w.check(err)
	return list
}

// expect lets a minute pass, and checks what was queued since the last call, in any order.
func (w *world) expect(want ...string) {
	w.Helper()
	time.Sleep(time.Minute)
	synctest.Wait()
	var got []string
	w.locked(func() { got, w.queued = w.queued, nil })
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		w.Fatalf("queued %q, want %q", got, want)
	}
}

func TestRulesSelectNewAndGrownStudies(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store(1, "CT", "CT1")
		w.add("ct", `"CT" in modalities`)
		w.add("Two", `series >= 2 && "MR1" in senders`)
		w.expect()
		w.store(2, "CT", "CT1")
		w.store(3, "MR", "MR1")
		w.expect("ct 2")
		w.store(2, "CT", "CT1")
		w.store(3, "MR", "MR1")
		w.expect("ct 2", "two 3")
		if list := w.list(); list[0].Matched != 2 || list[1].Matched != 1 || list[1].ChangedBy != "root" {
			w.Errorf("got %+v", list)
		}
	})
}

func TestAnOldStudyOfAnotherArchiveTriggersNoRoute(t *testing.T) {
	inWorld(t, func(w *world) {
		w.do(setting.Archives.Key("OLD").Put(true))
		w.add("ct", `"CT" in modalities`)
		w.expect()
		w.store(1, "CT", "OLD")
		w.store(2, "CT", "CT1")
		w.expect("ct 2")
		w.store(1, "SR", "RIS")
		w.expect()
		w.store(1, "CT", "CT1")
		w.expect("ct 1")
		for age, want := range map[int64]bool{-1: true, 0: false, setting.NewWorkDays: false, setting.NewWorkDays + 1: true} {
			st := &study{fields: map[string]any{"age_days": age}, parts: map[source]content{{sender: "OLD"}: {}}}
			if got, err := st.isFromOldArchive(w.cat); got != want || err != nil {
				w.Errorf("at an age of %d days: %t, %v", age, got, err)
			}
		}
	})
}

func TestResultsTriggerNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store(1, "CT", "CT1")
		w.expect()
		w.add("ai", "true")
		w.add("hook", "true")
		w.add("reports", `"SR" in modalities`)
		w.set("hook", Request{Webhook: new("https://ai.example/hook")})
		w.set("reports", Request{To: new("RIS")})
		w.store(2, "CT", "CT1")
		w.expect("ai 2", "hook 2")

		w.store(1, "SR", "RESULT") // for a study from before the rules
		w.store(2, "SR", "RESULT")
		w.store(3, "CT", "AI")
		w.store(99, "CT", "CT1") // a de-identified copy
		w.expect("hook 3")
		w.store(2, "SR", "AI") // under the true UIDs, so it is not marked
		w.expect("reports 2")

		w.store(2, "CT", "CT1") // a late image is not hidden by a result that follows it
		w.store(2, "SR", "RESULT")
		w.expect("ai 2", "hook 2", "reports 2")

		w.stop()
		time.Sleep(2 * marksKept)
		w.start()
		w.expect()
		var kept []string
		for r := range w.routes.records(w.Context(), shelfMark) {
			kept = append(kept, r.Rule+" "+strings.Join(r.To, " "))
		}
		if slices.Sort(kept); !slices.Equal(kept, []string{"ai AI", "reports RIS"}) { // corrections must find these
			w.Errorf("the marks %q were kept", kept)
		}
		w.store(2, "SR", "RESULT")
		w.expect()
	})
}

func TestAResultWithoutASenderIsNotSentBack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("ai", "true")
		w.store(1, "CT", "")
		w.store(2, "SR", "") // a study of documents alone
		w.expect("ai 1", "ai 2")
		w.store(1, "SR", "")
		w.expect()
		w.store(1, "CT", "")
		w.expect("ai 1")
	})
}

func TestNoStudyIsLostOrHeldUp(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("a", "true")
		w.add("b", "true")
		w.locked(func() { w.refuses = "a" })
		w.store(1, "CT", "CT1")
		w.expect("b 1")
		w.stop()
		want := []string{"a 1"}
		for n := 100; n < 100+256; n++ { // two pages of the feed
			w.store(n, "CT", "CT1")
			want = append(want, fmt.Sprint("a ", n), fmt.Sprint("b ", n))
		}
		w.refuses = ""
		w.start()
		w.expect(want...)
		w.stop()
		w.start()
		w.expect()
	})
}

func TestOffOnAndRemove(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("a", "true")
		if st := w.set("A", Request{On: new(false)}); st.On {
			w.Error("the rule is still on")
		}
		w.store(1, "CT", "CT1")
		w.set("a", Request{When: new(`"CT" in modalities`), Profile: new("basic")})
		w.expect()
		if st := w.set("a", Request{On: new(true), To: new("OTHER")}); !st.On || st.Profile != "basic" {
			w.Errorf("got %+v, want a rule that is on and keeps its profile", st)
		}
		w.store(2, "CT", "CT1")
		w.store(3, "MR", "MR1")
		w.expect("a 2")
		w.check(w.routes.Remove(w.Context(), admin, "a"))
		w.store(4, "CT", "CT1")
		w.expect()
		if err := w.routes.Remove(w.Context(), admin, "a"); !errors.Is(err, status.ErrNotFound) || !slices.Equal(w.cancelled, []string{"a", "a"}) {
			w.Errorf("second removal: %v; cancelled %q", err, w.cancelled)
		}
	})
}

func TestFaultsAreListedAndErased(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("a", `modalities[1] == "MR"`)
		w.store(1, "CT", "CT1")
		w.store(2, "CT", "CT1")
		w.store(3, "CT", "CT1")
		w.expect()
		w.store(2, "MR", "MR1")
		w.expect("a 2")
		if st := w.list()[0]; st.Failed != 2 || !strings.Contains(st.Faults[0].Why, "index") {
			w.Errorf("got %+v, want two faults", st)
		}
		removals, err := w.routes.Erasable(w.Context(), identity.Erased{Studies: map[string]bool{"1.2.1": true, "1.2.2": true}})
		w.check(err)
		for _, r := range removals {
			w.do(r)
		}
		for r := range w.routes.records(w.Context(), "") {
			if r.Study != "" && r.Study != "1.2.3" {
				w.Errorf("%+v survived the erasure", r)
			}
		}
		if st := w.set("a", Request{When: new("true")}); st.Failed != 0 {
			w.Errorf("a corrected condition has %d faults", st.Failed)
		}
	})
}

func TestBadRulesAreRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("taken", "true")
		when := func(text string) Request { return Request{Name: "a", When: &text, To: new("AI")} }
		for want, r := range map[string]Request{
			"fields: modalities, description": when(`modality == "CT"`),
			`"CT" in modalities`:              when(`modalities == "CT"`),
			"line 2, column 13":               when("true &&\ndescription = 'x'"),
			"must be true or false":           when("instances"),
			"matches":                         when(`description.matches("(")`),
			"is empty":                        when(" "),
			"longer than":                     when(strings.Repeat("true && ", ConditionBytesMax) + "true"),
			"no destination":                  {Name: "a", When: new("true")},
			"one destination":                 {Name: "a", When: new("true"), To: new("AI"), Webhook: new("https://ai.example")},
			"not found":                       {Name: "a", When: new("true"), To: new("NOBODY")},
			"already exists":                  {Name: "Taken", When: new("true"), To: new("AI")},
			"such as chest-ai":                {Name: "a b", When: new("true"), To: new("AI")},
		} {
			if _, err := w.routes.Add(w.Context(), admin, r); err == nil || !strings.Contains(err.Error(), want) {
				w.Errorf("got %v, want an error with %q", err, want)
			}
		}
		w.audited = nil
		_, err1 := w.routes.Add(w.Context(), operator, when("true"))
		_, err2 := w.routes.Set(w.Context(), operator, "taken", when("true"))
		_, err3 := w.routes.List(w.Context(), operator)
		_, err4 := w.routes.Test(w.Context(), operator, Trial{When: "true"})
		for i, err := range []error{err1, err2, err3, err4, w.routes.Remove(w.Context(), operator, "taken")} {
			if !errors.Is(err, status.ErrDenied) || !w.audited[i].Denied {
				w.Errorf("call %d of an operator: %v, recorded as %+v", i, err, w.audited[i])
			}
		}
		if list := w.list(); len(list) != 1 {
			w.Errorf("got %+v, want one rule", list)
		}
	})
}

func TestDryRun(t *testing.T) {
	inWorld(t, func(w *world) {
		w.do(catalog.PutNode{Node: catalog.Node{ID: self, Name: "n1", Site: "north", Address: "n1:1", Role: catalog.RoleData, State: catalog.NodeActive}})
		w.store(1, "CT", "CT1")
		w.store(2, "MR", "MR1")
		w.store(3, "CT", "CT1")
		w.add("ct", `"CT" in modalities`)
		for trial, want := range map[Trial]string{
			{Name: "ct"}:                            "3 false [1.2.3 1.2.1]",
			{Name: "ct", Limit: 2}:                  "2 true [1.2.3]",
			{Name: "ct", Date: "19991202-19991203"}: "2 false [1.2.1]",
			{When: `description.matches("(?i)übersicht") && "north" in sites && "CHEST" in body_parts && "CTTH" in procedure_codes &&
				patient_age == 28 && age_days == 29 && issuer == "NORTH" && accession == "A2" && instances == 1`}: "3 false [1.2.2]",
		} {
			r, err := w.routes.Test(w.Context(), admin, trial)
			w.check(err)
			var uids []string
			for _, s := range r.Studies {
				uids = append(uids, s.Study+s.Error)
			}
			if got := fmt.Sprint(r.Tested, r.More, uids); got != want {
				w.Errorf("%+v: got %s, want %s", trial, got, want)
			}
		}
		r, err := w.routes.Test(w.Context(), admin, Trial{When: "false", Study: "1.2.2"})
		w.check(err)
		for _, f := range Fields() { // each field has a value of its type, which reads back as CEL
			again, err := w.routes.Test(w.Context(), admin, Trial{When: f.Name + " == " + r.Fields[f.Name], Study: "1.2.2"})
			if err != nil || again.Matched != 1 {
				w.Errorf("%s == %s: %+v, %v", f.Name, r.Fields[f.Name], again, err)
			}
		}
		if _, err := w.routes.Test(w.Context(), admin, Trial{When: "true", Study: "1.2.7"}); !errors.Is(err, status.ErrNotFound) {
			w.Errorf("unknown study: %v", err)
		}
		w.expect()
	})
}

func TestCostlyConditionIsStopped(t *testing.T) {
	t.Parallel()
	c, err := compile(`senders.all(a, senders.all(b, senders.all(c, a + b + c != "x")))`)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.holds(map[string]any{"senders": make([]string, 1000)}); err == nil || !strings.Contains(err.Error(), "cost limit") {
		t.Errorf("got %v, want the cost limit", err)
	}
}

func TestPatientAge(t *testing.T) {
	for in, want := range map[[3]string]int64{
		{"20000301", "20180228", ""}: 17, {"20000301", "20180301", "099Y"}: 18, {"", "20180301", "045Y"}: 45,
		{"", "", "018M"}: 1, {"", "", "003D"}: 0, {"20200101", "20180301", "-45Y"}: -1, {"", "", ""}: -1,
	} {
		if got := patientAge(in[0], in[1], in[2]); got != want {
			t.Errorf("%q: got %d, want %d", in, got, want)
		}
	}
}

// The golden file holds a rule, a cursor, a mark and a fault of version 1, one on each line.
func TestStoredFormat(t *testing.T) {
	inWorld(t, func(w *world) {
		golden, err := os.ReadFile("testdata/version1.jsonl")
		w.check(err)
		lines := strings.Split(strings.TrimSpace(string(golden)), "\n")
		rule, err := decodeRule("ai", []byte(lines[0]))
		if got := rule.put().(catalog.PutSetting); err != nil || string(got.Value) != lines[0] || got.Key != "route/rule/ai" {
			w.Errorf("got %s, %v, want %s", got, err, lines[0])
		}
		for _, line := range lines[1:] {
			r, err := decodeRecord(catalog.WorkRecord{Body: []byte(line)})
			if got := string(table.Put(r).Record().Body); err != nil || got != line {
				w.Errorf("got %s, %v, want %s", got, err, line)
			}
		}

		w.do(setting.Route.Key("ai").Put([]byte(lines[0]))) // as a restore does
		w.store(1, "CT", "CT1")
		w.expect()
		if st := w.list()[0]; st.On || st.Profile != "basic" {
			w.Errorf("got %+v, want a restored rule that is off", st)
		}
	})
}

func TestChangedConditionLeavesPastStudiesAlone(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("a", `"CT" in modalities`)
		w.store(1, "MR", "MR1")
		w.expect()
		w.set("a", Request{When: new("true")})
		w.expect()

		w.stop()
		w.store(2, "CT", "CT1") // is due under the old condition
		w.set("a", Request{When: new(`"MR" in modalities`)})
		w.store(3, "CT", "CT1")
		w.start()
		w.expect("a 2")
	})
}

func TestAnAnnotationTriggersNoRoute(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store(1, "MR", "MR1")
		time.Sleep(time.Minute)
		w.add("later", `"MR" in modalities`)
		w.add("reported", `"SR" in modalities || instances > 1 || series > 1`)
		w.store(2, "CT", "CT1")
		w.store(1, "SR", catalog.AnnotationMark)
		w.store(2, "SR", catalog.AnnotationMark)
		w.expect()
		w.store(2, "SR", "CT1")
		w.expect("reported 2")
	})
}

func TestAMarkWithADestinationEndsWithItsStudy(t *testing.T) {
	inWorld(t, func(w *world) {
		golden, err := os.ReadFile("testdata/mark-edition8.json")
		w.check(err)
		mark, err := decodeRecord(catalog.WorkRecord{Key: shelfMark, Body: golden})
		if got := string(table.Put(mark).Record().Body); err != nil || got != strings.TrimSpace(string(golden)) {
			w.Errorf("got %s, %v, want %s", got, err, golden)
		}
		w.add("ai", "true")
		w.store(1, "CT", "CT1")
		w.expect("ai 1")
		w.do(catalog.Delete{Removal: catalog.Removal{Study: "1.2.1"}, Why: "test", Shown: true})
		w.expect()
		for r := range w.routes.records(w.Context(), shelfMark) {
			w.Errorf("the mark %+v was kept", r)
		}
	})
}

func TestARestoredImageIsRouted(t *testing.T) {
	inWorld(t, func(w *world) {
		w.store(3, "CT", "CT1") // older than the rule
		w.expect()
		w.add("ai", "true")
		w.stop()
		w.store(1, "CT", "CT1")
		w.store(1, "CT", "CT1")
		w.store(2, "CT", "CT1")
		hidden := []catalog.Removal{{Study: "1.2.1", Series: "1.2.1.2"}, {Study: "1.2.2"}, {Study: "1.2.3"}}
		reject := func() {
			for _, r := range hidden {
				w.do(catalog.Reject{Removal: r, Reason: catalog.RejectedForQuality})
			}
		}
		reject()
		w.start()
		w.expect("ai 1")
		for _, r := range hidden {
			w.do(catalog.Restore{Removal: r})
		}
		w.expect("ai 1", "ai 2")
		reject()
		w.expect()
	})
}
