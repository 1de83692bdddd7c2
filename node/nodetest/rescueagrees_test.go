package nodetest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/rescue"
	"osteon/node"
	"osteon/node/internal/backup"
	"osteon/raft/catalog"
)

// A wreck is a ring of one node that is about to be lost. The image "1.2" is number 2 of study 1.
type wreck struct {
	*scenario
	studies []string
}

const wreckRoot = "2.25.9"

func wreckStudy(image string) string { return wreckRoot + image[:1] }

// put stores an image. The sender, not the object, has the patient's issuer.
func (w *wreck) put(image, id, issuer string, more ...dicom.Element) {
	study := wreckStudy(image)
	d := dicom.ItemWith(dicom.SOPClassUID, objectClass, dicom.SOPInstanceUID, wreckRoot+image,
		dicom.PatientID, id, dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, wreckRoot+image+".0")
	if len(more) == 0 {
		d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: make([]byte, 4000)})
	}
	for _, el := range more {
		d.Set(el)
	}
	time.Sleep(time.Second)
	sure(w.node("a1").Node().Archive().Put(w.Context(), ingest.PutRequest{
		Principal: personPrincipal, CallingAE: "CT", Issuer: issuer,
		TransferSyntaxUID: objectSyntax, Body: bytes.NewReader(sure(d.Encode(nil, objectSyntax))),
	}))
	time.Sleep(time.Second)
	if !slices.Contains(w.studies, study) {
		w.studies = append(w.studies, study)
	}
}

// note stores a note of patient A that rejects an image for patient safety.
func (w *wreck) note(image, rejected string) {
	series, study := new(dicom.Dataset), dicom.ItemWith(dicom.StudyInstanceUID, wreckStudy(rejected))
	dicom.SetItems(series, dicom.ReferencedSOPSequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, wreckRoot+rejected))
	dicom.SetItems(study, dicom.ReferencedSeriesSequence, series)
	d := dicom.ItemWith(dicom.SOPClassUID, backlog.KeyObjectSelection, dicom.Modality, "KO")
	dicom.SetItems(d, dicom.ConceptNameCodeSequence, dicom.ItemWith(dicom.CodeValue, "113037", dicom.CodingSchemeDesignator, "DCM"))
	dicom.SetItems(d, dicom.CurrentRequestedProcedureEvidenceSequence, study)
	w.put(image, "A", "N", d.Elements...)
}

func wreckRemoval(image string) curate.Removal {
	return curate.Removal{Study: wreckStudy(image), Instances: []string{wreckRoot + image}}
}

func (w *wreck) correct(d curate.Decision) {
	d.Why = "test"
	sure(w.node("a1").Node().Archive().Correct(w.Context(), personPrincipal, d))
}

// seal seals all studies, and waits for the off-ring copy and its backup.
func (w *wreck) seal() {
	for _, study := range w.studies {
		w.ring.must(w.node("a1").Node().Archive().Sealer().SealNow(w.Context(), study))
	}
	time.Sleep(3 * time.Minute)
}

func (w *wreck) stopBackups() { w.refuse("/backup/") }

func describeImage(uid, study string, patient catalog.PatientKey) string {
	return strings.ReplaceAll(fmt.Sprintf("%s in %s of %s@%s", uid, study, patient.ID, patient.Issuer), wreckRoot, "")
}

// rescued describes the files of the ordinary studies as another archive reads them.
func (w *wreck) rescued(out vfs.FS) (shown []string, apart int) {
	for _, err := range backup.Folder(out, "/").List(w.Context(), "rejected/") {
		w.ring.must(err)
		apart++
	}
	for o, err := range backup.Folder(out, "/").List(w.Context(), "out/") {
		w.ring.must(err)
		if strings.HasSuffix(o.Name, ".dcm") {
			f := sure(out.Open("/" + o.Name))
			_, syntax, body, err := dicom.ReadPart10(f)
			w.ring.must(err)
			d := sure(dicom.NewScanner(body, syntax, dicom.Limits{}).Header())
			w.ring.must(f.Close())
			patient := catalog.PatientKey{ID: d.String(dicom.PatientID), Issuer: d.String(dicom.IssuerOfPatientID)}
			shown = append(shown, describeImage(d.String(dicom.SOPInstanceUID), d.String(dicom.StudyInstanceUID), patient))
		}
	}
	slices.Sort(shown)
	return shown, apart
}

// served describes the instances that the ring serves.
func (w *wreck) served() (shown []string) {
	for _, study := range w.studies {
		for s, err := range w.node("a1").Node().Catalog().Served(w.Context(), study, "") {
			w.ring.must(err)
			shown = append(shown, describeImage(s.SOPInstanceUID, s.StudyInstanceUID, s.Whose.Patient))
		}
	}
	slices.Sort(shown)
	return shown
}

// Each story begins with the images 1.1 and 1.2 of patient A of the issuer N, in a pack.
var wreckStories = map[string]struct {
	story func(w *wreck)
	want  string
	apart int
}{
	"two hospitals have one ID": {want: "1.1 in 1 of A@N, 1.2 in 1 of A@N, 2.1 in 2 of A@S, 3.1 in 3 of A@", story: func(w *wreck) {
		w.put("2.1", "A", "S")
		w.put("3.1", "A", "")
		w.seal()
	}},
	"only some senders of a study have an issuer": {want: "1.1 in 1 of A@N, 1.2 in 1 of A@N, 1.3 in 1 of A@N, 2.1 in 2 of B@, 2.2 in 2 of B@", story: func(w *wreck) {
		w.put("1.3", "A", "")
		w.put("2.1", "B", "")
		w.put("2.2", "B", "S")
	}},
	"newer packs and journals": {want: "1.1 in 1 of A@N, 1.2 in 1 of A@N, 1.3 in 1 of A@N, 2.1 in 2 of A@S, 3.1 in 3 of B@S", story: func(w *wreck) {
		w.stopBackups()
		w.put("1.3", "A", "N")
		w.put("2.1", "A", "S")
		w.seal()
		w.put("3.1", "B", "S")
	}},
	"a newer pack leaves out a deleted image": {want: "1.2 in 1 of A@N, 1.3 in 1 of A@N, 1.4 in 1 of A@N, 1.5 in 1 of A@N", story: func(w *wreck) {
		for _, image := range []string{"1.3", "1.4", "1.5"} {
			w.put(image, "A", "N")
			w.seal()
		}
		w.ring.must(w.node("a1").Node().Archive().Delete(w.Context(), personPrincipal, wreckRemoval("1.1"), "test", true))
		w.seal()
		w.stopBackups()
		w.ring.Await("the packs are joined", func() bool {
			n, _ := w.node("a1").Node().Archive().Sealer().Reseal(w.Context(), wreckStudy("1"))
			return n > 0
		})
		w.seal()
	}},
	"a merge and a move": {want: "1.1 in 1 of B@S, 1.2 in 2 of B@S, 2.1 in 2 of B@S", story: func(w *wreck) {
		w.put("2.1", "B", "S")
		w.seal()
		w.correct(curate.Decision{Correction: catalog.Correction{Kind: catalog.MoveSeries, Study: wreckStudy("1"), Series: wreckRoot + "1.2.0", ToUID: wreckStudy("2")}})
		w.correct(curate.Decision{Correction: catalog.Correction{
			Kind: catalog.MergePatient, Patient: catalog.PatientKey{ID: "A", Issuer: "N"}, To: catalog.PatientKey{ID: "B", Issuer: "S"},
		}})
	}},
	"a curator rejects": {want: "1.2 in 1 of A@N", apart: 1, story: func(w *wreck) {
		w.ring.must(w.node("a1").Node().Archive().Reject(w.Context(), personPrincipal, wreckRemoval("1.1"), "113037"))
	}},
	"a curator ends the rejection of a note": {want: "1.1 in 1 of A@N, 1.2 in 1 of A@N", apart: 1, story: func(w *wreck) {
		w.note("1.9", "1.1")
		w.ring.must(w.node("a1").Node().Archive().Restore(w.Context(), personPrincipal, wreckRemoval("1.1")))
		w.seal()
	}},
	"notes are newer than the backup": {want: "1.3 in 1 of A@N", apart: 4, story: func(w *wreck) {
		w.stopBackups()
		w.put("1.3", "A", "N")
		w.note("1.8", "1.1")
		w.seal()
		w.note("1.9", "1.2")
	}},
	"a newer note revokes an older one": {want: "1.1 in 1 of A@N, 1.2 in 1 of A@N", apart: 2, story: func(w *wreck) {
		w.note("1.8", "1.1")
		w.seal()
		w.stopBackups()
		w.note("1.9", "1.8")
	}},
	"a note comes before its image": {want: "1.1 in 1 of A@N, 1.2 in 1 of A@N", apart: 2, story: func(w *wreck) {
		w.note("1.9", "1.3")
		w.seal()
		w.stopBackups()
		w.put("1.3", "A", "N")
	}},
}

func TestARescueAndARestoreYieldTheSameInstances(t *testing.T) {
	t.Parallel()
	for name, c := range wreckStories {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := &wreck{scenario: newDenseRing(t, 721, 1, withCopy)}
				a := w.node("a1")
				key := a.BeginBackups()
				w.put("1.1", "A", "N")
				w.put("1.2", "A", "N")
				w.seal()
				c.story(w)

				r, out := w.rescueFromTheCopy(key, rescue.Config{Shards: []string{"/osteon"}, WithIssuer: true})
				rescued, apart := w.rescued(out)
				if got := strings.Join(rescued, ", "); got != c.want || apart != c.apart || !r.Whole() {
					t.Errorf("the rescue gives %q and sets %d apart, want %q and %d: %+v", got, apart, c.want, c.apart, r)
				}
				w.refuse()
				a.Ransack("journal")
				w.ring.must(a.Disk.Mount().RemoveAll("/osteon/backup")) // the off-ring copy has one
				a.RestoreInPlace(node.RestoreRequest{Identity: key})
				w.finishWithAllShards()
				if got := strings.Join(w.served(), ", "); got != c.want {
					t.Errorf("the restore gives %q, want %q", got, c.want)
				}
			})
		})
	}
}

// A dense pack has missed the off-ring copy, so both must find the pack that it replaced.
func TestARescueAndARestoreFindTheSameEarlierPack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &wreck{scenario: newDenseRing(t, 722, 1, withCopy)}
		key, objects := w.node("a1").BeginBackups(), w.sealImages()
		w.studies = []string{objects[0].study}
		w.awaitCopied(1)
		time.Sleep(time.Minute)
		w.stopCopying()
		w.awaitDense(objects[0].study)
		want := w.served()

		r, out := w.rescueFromTheCopy(key, rescue.Config{WithIssuer: true})
		if got, _ := w.rescued(out); !slices.Equal(got, want) || len(got) != len(objects) || r.Earlier != 1 {
			t.Errorf("the rescue gives %q, want %q: %+v", got, want, r)
		}
		w.restoreFromTheCopy(node.RestoreRequest{Identity: key})
		w.finishWithAllShards()
		if got := w.served(); !slices.Equal(got, want) {
			t.Errorf("the restore gives %q, want %q", got, want)
		}
	})
}
