package rescue

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// inJournal returns the instance 1.2.1.n of study 1.2.
func inJournal(t *testing.T, n int, d *dicom.Dataset) *Journalled {
	data, err := d.Encode(nil, syntax)
	if err != nil {
		t.Fatal(err)
	}
	return journalled("1.2", version{uid: fmt.Sprint("1.2.1.", n), data: data, id: [32]byte{byte(n)}}, place.PackID{})
}

// keyObject returns a key object selection with a title, which names the instance 1.2.1.named.
func keyObject(t *testing.T, n int, title string, named int) *Journalled {
	d, study, series := new(dicom.Dataset), dicom.ItemWith(dicom.StudyInstanceUID, "1.2"), new(dicom.Dataset)
	dicom.SetItems(series, dicom.ReferencedSOPSequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, fmt.Sprint("1.2.1.", named)))
	dicom.SetItems(study, dicom.ReferencedSeriesSequence, series)
	dicom.SetItems(d, dicom.CurrentRequestedProcedureEvidenceSequence, study)
	dicom.SetItems(d, dicom.ConceptNameCodeSequence, dicom.ItemWith(dicom.CodeValue, title, dicom.CodingSchemeDesignator, "DCM"))
	in := inJournal(t, n, d)
	in.SOPClassUID = backlog.KeyObjectSelection
	return in
}

// withJournal returns the Config of a rescue that has no catalog.
func (b *bones) withJournal(instances ...*Journalled) Config {
	return Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Out: "out", Rejected: "apart", Journals: func(yield func(*Journalled, error) bool) {
		for i := 0; i < len(instances) && yield(instances[i], nil); i++ {
		}
	}}
}

func (b *bones) images() string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(written(b.t, b.fs, "out"))), func(name string) bool { return name == "report.json" })
	if exists(b.fs, "apart") {
		names = append(names, slices.Sorted(maps.Keys(written(b.t, b.fs, "apart")))...)
	}
	return strings.NewReplacer("1.2/1.2.1/1.2.1.", "", ".dcm", "").Replace(strings.Join(names, " "))
}

func TestWithoutACatalogTheTableAndTheNotesReject(t *testing.T) {
	t.Parallel()
	const quality, safety, ofInterest = "113001", "113037", "113000"
	for name, c := range map[string]struct {
		notes    []*Journalled
		byPerson string
		want     string
	}{
		"a person":                {byPerson: "1.2.1.1", want: "worklist/1"},
		"a note":                  {notes: []*Journalled{keyObject(t, 2, safety, 1)}, want: "safety/1 safety/2"},
		"key images":              {notes: []*Journalled{keyObject(t, 2, ofInterest, 1)}, want: "1 2"},
		"the stricter reason":     {notes: []*Journalled{keyObject(t, 2, quality, 1), keyObject(t, 3, safety, 1)}, want: "quality/2 safety/1 safety/3"},
		"a person revokes a note": {notes: []*Journalled{keyObject(t, 2, safety, 1)}, byPerson: "1.2.1.2", want: "1 worklist/2"},
		"a revocation is revoked": {notes: []*Journalled{keyObject(t, 2, safety, 1), keyObject(t, 3, safety, 2), keyObject(t, 4, safety, 3)}, want: "safety/1 safety/2 safety/3 safety/4"},
		"notes name each other":   {notes: []*Journalled{keyObject(t, 2, safety, 3), keyObject(t, 3, safety, 2)}, want: "1 safety/2 safety/3"},
	} {
		b := newBones(t)
		b.seal("1.2", newVersion("1.2.1.1", 1, 100))
		if c.byPerson != "" {
			b.decisions = []catalog.Command{catalog.Reject{Removal: catalog.Removal{Study: "1.2", Instances: []string{c.byPerson}}, Reason: catalog.RejectedForWorklist}}
		}
		r, err := Run(t.Context(), b.withJournal(c.notes...))
		if got := b.images(); got != c.want || err != nil || r.Rejected != strings.Count(c.want, "/") {
			t.Errorf("%s: got %q, %d rejected, %v; want %q", name, got, r.Rejected, err, c.want)
		}
	}
}

func TestANoteThatIsReadTooLateStopsTheRescueUntilItIsRepeated(t *testing.T) {
	t.Parallel()
	b, note, sound := newBones(t), keyObject(t, 2, "113037", 1), 0
	b.seal("1.2", newVersion("1.2.1.1", 1, 100))
	open := note.Open
	note.Open = func() (erasure.Object, error) {
		o, err := open()
		return stumbling{o, &sound}, err
	}
	if _, err := Run(t.Context(), b.withJournal(note)); !errors.Is(err, errLateNote) {
		t.Errorf("got %v, want %v", err, errLateNote)
	}
	if _, err := Run(t.Context(), b.withJournal(note)); err != nil || b.images() != "safety/1 safety/2" {
		t.Errorf("the second run: got %q, %v", b.images(), err)
	}
}

func TestWhatTheRingDidNotShowStaysOutOfTheOutput(t *testing.T) {
	t.Parallel()
	b, further := newBones(t), newVersion("1.2.1.2", 3, 300)
	b.seal("1.2", newVersion("1.2.1.1", 1, 100), newVersion("1.2.1.2", 2, 200), further)
	b.decisions = []catalog.Command{catalog.Reject{Removal: catalog.Removal{Study: "1.2", Instances: []string{"1.2.1.1"}}, Reason: catalog.RejectedForWorklist}}
	run := func(rejected string) (*Report, error) {
		cfg := b.withJournal()
		cfg.Rejected = rejected
		return Run(t.Context(), cfg)
	}
	if r, err := run(""); err != nil || b.images() != "2" || r.NotWritten != 2 || r.NotWrittenInDoubt != 2 || r.Rejected != 1 || r.Further != 1 {
		t.Fatalf("without a second place: got %q, %+v, %v", b.images(), r, err)
	}
	hashed := fmt.Sprintf("2-%.8x", sha256.Sum256(further.data))
	want := "2 versions/" + hashed + " worklist/1"
	if r, err := run("apart"); err != nil || b.images() != want || r.NotWritten != 0 {
		t.Fatalf("got %q, %+v, %v; want %q", b.images(), r, err, want)
	}
	// Earlier releases wrote these files into the output.
	for to, from := range map[string]string{
		"out/rejected/worklist/1.2/1.2.1/1.2.1.1.dcm": "apart/worklist/1.2/1.2.1/1.2.1.1.dcm",
		"out/1.2/1.2.1/1.2.1.1.dcm":                   "apart/worklist/1.2/1.2.1/1.2.1.1.dcm",
		"out/1.2/1.2.1/1.2.1." + hashed + ".dcm":      "apart/versions/1.2/1.2.1/1.2.1." + hashed + ".dcm",
	} {
		if err := errors.Join(b.fs.MkdirAll(b.fs.PathDir(to), 0o700), b.fs.Rename(from, to)); err != nil {
			t.Fatal(err)
		}
		if _, err := run(""); !errors.Is(err, ErrNoPlace) || !exists(b.fs, to) {
			t.Errorf("%s without a second place: got %v, want %v", to, err, ErrNoPlace)
		}
		if _, err := run("apart"); err != nil || b.images() != want || exists(b.fs, "out/rejected") {
			t.Errorf("%s: got %q, %v; want %q", to, b.images(), err, want)
		}
	}
}

func TestADecisionSaysWhichVersionsLeave(t *testing.T) {
	t.Parallel()
	b, dropped, chosen, both := newBones(t), newVersion("1.2.1.1", 1, 100), newVersion("1.2.1.1", 2, 200), newVersion("1.2.1.1", 3, 300)
	b.seal("1.2", dropped, chosen, both)
	b.amended = []catalog.Amended{{Version: chosen.id, ServedAs: "1.2.1.1"}, {Version: both.id, ServedAs: "1.2.1.9"}}
	cfg := b.withJournal()
	cfg.Original, cfg.Rejected = true, ""
	if r, err := Run(t.Context(), cfg); err != nil || b.images() != "1 9" || r.NotWritten != 1 {
		t.Errorf("the originals are %q, %+v, %v; want the two that the ring showed", b.images(), r, err)
	}
	var sent []int64
	cfg = b.withJournal()
	cfg.Original, cfg.Store = true, func(_ context.Context, g *Given) error {
		if g.MustWithhold() {
			return ErrWithheld
		}
		sent = append(sent, g.out.size)
		return nil
	}
	if r, err := Run(t.Context(), cfg); err != nil || len(sent) != 2 || slices.Contains(sent, int64(len(dropped.data))) || r.Withheld["1.2"] != 1 {
		t.Errorf("another archive gets the sizes %v, %+v, %v; want the two that the ring showed", sent, r, err)
	}
}
