package project

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

var admin = catalog.Principal{Kind: catalog.PrincipalSystem}

// A world is a real catalog without Raft.
type world struct {
	*testing.T
	*Service
	cat *catalog.Catalog

	mu      sync.Mutex
	audited []access.Record
}

func newWorld(t *testing.T) *world { return newWorldAt(t, catalog.Edition) }

// newWorldAt returns a world whose nodes have all reached an edition.
func newWorldAt(t *testing.T, reached int) *world {
	mac := func(purpose string, parts ...[]byte) [32]byte { return sha256.Sum256(fmt.Append(nil, purpose, parts)) }
	cat, err := catalog.Open(catalog.Config{
		FS: vfs.NewMem(), Dir: "catalog", MAC: mac, Now: time.Now, Edition: func() int { return reached },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cat.Close() })
	w := &world{T: t, cat: cat}
	cat.SetProposer(w)
	w.Service = New(Config{
		Catalog: cat, Rand: rand.Reader, Headers: headers, Ring: cluster.New(cluster.Config{Catalog: cat, Now: time.Now}),
		Guard: access.New(access.Config{Recorder: w, Now: time.Now, Policy: access.Policy{
			Allow: func(p catalog.Principal, _ access.Action) bool { return p.Kind == admin.Kind },
		}}),
	})
	w.must(w.cfg.Ring.Propose(t.Context(), setting.Edition.Put(edition)))
	return w
}

func (w *world) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	index := w.cat.Applied() + 1
	return index, w.cat.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}

func (w *world) Record(_ context.Context, r access.Record) { w.audited = append(w.audited, r) }

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// headers gives every study one instance, with a UID inside a sequence.
func headers(_ context.Context, study string) iter.Seq2[*retrieve.Described, error] {
	d, item := new(dicom.Dataset), new(dicom.Dataset)
	d.SetStrings(dicom.SOPInstanceUID, study+".1")
	item.SetStrings(dicom.FrameOfReferenceUID, study+".2")
	d.Set(dicom.Element{Tag: dicom.ContentSequence, VR: dicom.SQ, Items: []*dicom.Dataset{item}})
	return func(yield func(*retrieve.Described, error) bool) { yield(&retrieve.Described{Header: d}, nil) }
}

func (w *world) open(p deid.Profile) *Project {
	w.Helper()
	_, err := w.Add(w.Context(), admin, p)
	w.must(err)
	opened, err := w.Open(w.Context(), p.Name)
	w.must(err)
	return opened
}

// leave records that a study of the patient P1 left, and returns its new UID and pseudonym.
func (w *world) leave(p *Project, study string) (uid, pseudonym string) {
	uid, pseudonym = p.Cleaner.UID(study), p.Cleaner.Pseudonym(deid.PatientKey{ID: "P1", Issuer: "NORTH"})
	w.must(w.store(w.Context(), record{Profile: p.Profile.Name, Study: study, Issuer: "NORTH", Patient: "P1"}, uid, pseudonym))
	return uid, pseudonym
}

func TestKeyIsMadeOnceForEachProfile(t *testing.T) {
	w := newWorld(t)
	uids := make([]string, 8)
	var openers sync.WaitGroup
	for i := range uids {
		openers.Go(func() {
			if p, err := w.Open(t.Context(), " Basic"); err != nil {
				t.Error(err)
			} else {
				uids[i] = p.Cleaner.UID("1.2.3")
			}
		})
	}
	openers.Wait()
	trial := w.open(deid.Profile{Name: "Trial"}).Cleaner.UID("1.2.3")
	if len(slices.Compact(uids)) != 1 || trial == uids[0] {
		t.Fatalf("basic gives %q, and trial %s", uids, trial)
	}
	w.must(w.Remove(t.Context(), admin, "trial"))
	if _, err := w.Open(t.Context(), "trial"); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("a removed profile opens: %v", err)
	}
	if again := w.open(deid.Profile{Name: "trial"}).Cleaner.UID("1.2.3"); again != trial {
		t.Errorf("the profile gives %s after it was added again, want %s", again, trial)
	}
}

func TestChangesAreCheckedAndAudited(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	w.open(deid.Profile{Name: "used"})
	if r := w.audited[0]; r.Object != "used" || r.Failed {
		t.Errorf("audit record: %+v", r)
	}
	w.AddUser(func(context.Context, string) (string, error) { return "the route ai", nil })
	add := func(by catalog.Principal, p deid.Profile) error { _, err := w.Add(ctx, by, p); return err }
	_, replaced := w.Replace(ctx, admin, "absent", deid.Profile{})
	for i, c := range [][2]error{
		{add(catalog.Principal{Kind: catalog.PrincipalAE}, deid.Profile{Name: "new"}), status.ErrDenied},
		{add(admin, deid.Profile{Name: "USED"}), status.ErrConflict},
		{add(admin, deid.Profile{Name: Basic}), status.ErrConflict},
		{add(admin, deid.Profile{Name: "a/b"}), status.ErrMalformed},
		{add(admin, deid.Profile{Name: "new", Options: []deid.Option{"retain-names"}}), status.ErrMalformed},
		{replaced, status.ErrNotFound},
		{w.Remove(ctx, admin, "used"), status.ErrConflict},
	} {
		if !errors.Is(c[0], c[1]) {
			t.Errorf("case %d: %v, want %v", i, c[0], c[1])
		}
	}
	if list, err := w.Profiles(ctx); err != nil || len(list) != 2 {
		t.Errorf("profiles: %v, %v", list, err)
	}
}

func TestReverseUntilErased(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	trial, kept := w.open(deid.Profile{Name: "trial"}), w.open(deid.Profile{Name: "kept", Options: []deid.Option{deid.RetainUIDs}})
	uid, pseudonym := w.leave(trial, "1.2.3")
	w.leave(trial, "1.2.4")
	_, keptPseudonym := w.leave(kept, "1.2.3")
	applied := w.cat.Applied()
	if w.leave(trial, "1.2.3"); w.cat.Applied() != applied {
		t.Error("a study that left again was recorded again")
	}
	w.must(w.Remove(ctx, admin, "trial"))

	patient, both := catalog.PatientKey{Issuer: "NORTH", ID: "P1"}, []string{"1.2.3", "1.2.4"}
	for _, c := range []struct {
		study, id string
		want      *Origin
	}{
		{uid, "", &Origin{"trial", "1.2.3", patient, both}},
		{"9.9", pseudonym, &Origin{"trial", "", patient, both}},
		{"1.2.3", keptPseudonym, &Origin{"kept", "1.2.3", patient, both[:1]}},
		{"1.2.3", "P1", nil}, // another image of the original study
		{"9.9", pseudonym[:6], nil},
		{"9.9", "", nil},
	} {
		got, err := w.Reverse(ctx, c.study, c.id)
		if got != nil {
			slices.Sort(got.Studies)
		}
		if err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("Reverse(%q, %q) = %+v, %v; want %+v", c.study, c.id, got, err, c.want)
		}
	}
	originals, err := w.OriginalUIDs(ctx, "trial", "1.2.3")
	for _, want := range []string{"1.2.3", "1.2.3.1", "1.2.3.2"} {
		if got := originals[trial.Cleaner.UID(want)]; got != want {
			t.Errorf("%s comes back as %q, %v", want, got, err)
		}
	}

	for want, erased := range map[int]identity.Erased{
		1: {Studies: map[string]bool{"1.2.4": true}},
		3: {Patients: map[catalog.PatientKey]time.Time{patient: {}}},
	} {
		if removals, err := w.Erasable(ctx, erased); err != nil || len(removals) != want {
			t.Errorf("%v removes %d records, want %d: %v", erased, len(removals), want, err)
		}
	}
}

func TestStoredFormats(t *testing.T) {
	w := newWorld(t)
	p, err := Edit{
		Retain: []string{"modified-dates"}, Allow: []string{"documents"}, Keep: []string{"0019100C@ACME"},
		Replace: []string{"StudyID=T=1"}, Masks: []string{"manufacturer=Acme, Inc.,size=800x600,region=800x60+0+10"},
	}.Apply(deid.Profile{Name: "trial"})
	w.must(err)
	uid, _ := w.leave(w.open(p), "1.2.3")
	profile, err := setting.DeidProfile.Key("trial").Get(w.cat)
	w.must(err)
	left, err := w.cat.Work(t.Context(), catalog.WorkPseudonym, uid)
	w.must(err)
	want, err := os.ReadFile("testdata/v1.jsonl")
	w.must(err)
	if got := fmt.Appendf(nil, "%s\n%s\n", profile, left.Body); !bytes.Equal(got, want) {
		t.Errorf("stored:\n%swant:\n%s", got, want)
	}
	if _, err := decodeProfile([]byte(`{"version":2}`)); err == nil {
		t.Error("a profile of a later version was read")
	}
}

func TestEdit(t *testing.T) {
	const first, second = "model=A,size=8x8,region=1x1+0+0", "model=B,size=8x8,region=1x1+0+0"
	was, _ := Edit{Retain: []string{"uids"}, Keep: []string{"SeriesDescription", "StudyID"}, Masks: []string{first, second}}.Apply(deid.Profile{})
	got, err := Edit{
		Retain: []string{"none"}, Empty: []string{"0008103E"}, Reset: []string{"(0020,0010)"},
		RemoveMasks: []int{1}, Masks: []string{"Model=b, size=8X8, region=2x3+4+5"},
	}.Apply(was)
	want := deid.Profile{
		Exceptions: []deid.Exception{{Attribute: "0008103E", Action: deid.Empty}},
		Masks:      []deid.Mask{{Model: "b", Columns: 8, Rows: 8, Regions: []deid.Region{{X: 4, Y: 5, Width: 2, Height: 3}}}},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for _, bad := range []Edit{
		{Reset: []string{"PatientAge"}}, {RemoveMasks: []int{3}}, {Masks: []string{"colour=red"}},
		{Masks: []string{"model=A,size=8"}}, {Masks: []string{"model=A,size=8x8,region=1x1+0+0,2x2+0+0"}},
	} {
		if _, err := bad.Apply(was); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
}

func FuzzMask(f *testing.F) {
	f.Add("manufacturer=Acme, Inc.,model=X,size=800x600,region=800x60+0+0,region=1x2+3+4")
	f.Fuzz(func(t *testing.T, text string) {
		m, err := parseMask(text)
		if err != nil || strings.ContainsFunc(text, func(r rune) bool { return r > '~' }) {
			return
		}
		if again, err := parseMask(MaskText(m)); err != nil || !reflect.DeepEqual(again, m) {
			t.Errorf("%+v comes back as %+v, %v", m, again, err)
		}
	})
}

func TestOlderNodesCanUseEveryStoredProfile(t *testing.T) {
	old := newWorldAt(t, edition)
	typed := Edit{Keep: []string{"0008,103e", "studyid", "0019,100c@ACME"}}
	p, err := typed.Apply(deid.Profile{Name: "p"})
	old.must(err)
	p, err = old.Add(t.Context(), admin, p)
	old.must(err)
	for i, want := range []string{"SeriesDescription", "StudyID", "0019100C"} {
		if got := p.Exceptions[i].Attribute; got != want {
			t.Errorf("%q was stored as %q, want %q", typed.Keep[i], got, want)
		}
	}
	p, err = Edit{Replace: []string{"seriesdescription=Zürich"}}.Apply(p)
	old.must(err)
	if _, err := old.Replace(t.Context(), admin, "p", p); !errors.Is(err, catalog.ErrEdition) {
		t.Errorf("an accent before the upgrade is finalized: %v", err)
	}
	if _, err := newWorld(t).Add(t.Context(), admin, p); err != nil {
		t.Errorf("an accent after the upgrade: %v", err)
	}
}
