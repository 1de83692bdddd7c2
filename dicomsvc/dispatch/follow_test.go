package dispatch_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dispatch"
	"osteon/raft/catalog"
)

// These tests check that a second archive follows the changes of a forwarded study.

func (d *destination) Find(_ context.Context, r *dimse.FindRequest, yield func(*dicom.Dataset, uint16) error) dimse.Result {
	var finds []*dicom.Dataset
	d.set(func() {
		if finds = d.finds; d.aborts {
			d.conn.Close()
		}
	})
	if finds == nil {
		return dimse.Result{Status: dimse.StatusNotAuthorized}
	}
	for _, found := range finds {
		if found.String(dicom.QueryRetrieveLevel) == r.Identifier.String(dicom.QueryRetrieveLevel) && yield(found, dimse.StatusPending) != nil {
			break
		}
	}
	return dimse.Result{}
}

// shows makes the destination answer C-FIND with the study under a patient.
func (d *destination) shows(id, name string) {
	d.set(func() {
		d.finds = []*dicom.Dataset{dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, study, dicom.PatientID, id, dicom.PatientName, name)}
	})
}

// holds reports whether the destination has received a text.
func (d *destination) holds(text string) (yes bool) {
	d.set(func() { yes = bytes.Contains(d.bytes, []byte(text)) })
	return yes
}

// forwarded subscribes VNA to studies, and stores a study of two images from a sender.
func (w *world) forwarded(sender string) (vna *destination, id string) {
	vna = w.subscribe("VNA", catalog.NoticeStudies)
	time.Sleep(5 * time.Second) // a subscription starts at the next tick
	w.store(sender, study, 1, 2)
	w.stabilize(study)
	time.Sleep(5 * time.Second)
	list, err := w.queue().All().List(w.Context(), officer, dispatch.Filter{Kind: "forward"})
	if err != nil || len(list.Entries) != 1 {
		w.Fatalf("the queue has %+v, %v", list, err)
	}
	return vna, list.Entries[0].ID
}

func (w *world) wantReceived(d *destination, n int) {
	w.Helper()
	if time.Sleep(15 * time.Second); len(d.got()) != n {
		w.Fatalf("the destination got %q, want %d objects", d.got(), n)
	}
}

func failsWith(text string) func(dispatch.Entry) bool {
	return func(e dispatch.Entry) bool {
		return e.State == dispatch.Failed && e.OldCopy && strings.Contains(e.Error, text)
	}
}

func TestASecondArchiveGetsACorrectionItsUndoingAndARejection(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna, id := w.forwarded("CT")
		w.wantReceived(vna, 2)
		w.giveAway(study)
		if w.wantReceived(vna, 4); !vna.holds("Other^Olga") {
			w.Error("the archive lacks the new patient")
		}
		w.ask(officer, 200, `POST /corrections/1/undo {"why":"test"}`)
		w.wantReceived(vna, 6)
		w.await(id, is(dispatch.Sent))
		w.reject(study)
		if w.wantReceived(vna, 7); !vna.holds("113001") {
			w.Error("the archive got no rejection note")
		}
	})
}

func TestARejectionNoteKeepsToTheViewOfASecondArchive(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna := w.register("VNA")
		view := []catalog.View{{Keys: []catalog.Key{{Tag: dicom.Modality, VR: dicom.CS, Values: []string{"US"}}}}}
		ae := catalog.AE{Title: "VNA", Services: catalog.ServiceStore, Notices: catalog.NoticeStudies, Addresses: []string{"vna.invalid:80"}, Views: view}
		w.must(w.ring.Nodes()[0].Node().Member().Do(w.Context(), catalog.Principal{}, catalog.PutAE{AE: ae}))
		time.Sleep(5 * time.Second)
		w.store("CT", "2.25.101", 1, 1)
		w.store("US", "2.25.102", 1, 1, dicom.Modality, "US")
		w.reject("2.25.101")
		w.reject("2.25.102")
		if w.wantReceived(vna, 1); !vna.holds("2.25.102") {
			w.Error("the archive got the wrong note")
		}

		vna.set(func() { vna.down = true })
		w.store("US", "2.25.103", 1, 1, dicom.Modality, "US")
		w.reject("2.25.103")
		w.awaitBacklog("the note waits", func(b dispatch.Backlog) bool { return b.Error != "" })
		ae.Views = []catalog.View{{Keys: []catalog.Key{{Tag: dicom.Modality, VR: dicom.CS, Values: []string{"MR"}}}}}
		w.must(w.ring.Nodes()[0].Node().Member().Do(w.Context(), catalog.Principal{}, catalog.PutAE{AE: ae}))
		time.Sleep(5 * time.Second)
		vna.set(func() { vna.down = false })
		time.Sleep(time.Minute)
		w.wantReceived(vna, 1)
	})
}

func TestAnOldCopyStaysAQuestion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status   uint16
		isAsked  bool
		evidence string
	}{
		"duplicate":       {dimse.StatusDuplicateInstance, false, "keeps its earlier copy"},
		"another version": {dimse.StatusCoerced, false, "keeps its earlier copy"},
		"silent":          {dimse.StatusSuccess, true, "another PatientID"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				vna, id := w.forwarded("CT")
				if vna.set(func() { vna.status = c.status }); c.isAsked {
					vna.shows("ZQ-4815", "Zimmerli^Quirin")
				}
				w.giveAway(study)
				w.await(id, failsWith(c.evidence))
				w.store("CT", study, 3, 3) // a late image must not end the question
				w.stabilize(study)
				w.ring.Await("the late image arrives", func() bool { return slices.Contains(vna.got(), study+".1.3") })
				w.await(id, failsWith(c.evidence))
				vna.shows("B", "OTHER^OLGA^^")
				w.wantChanged(1)(w.queue().All().Retry(w.Context(), officer, dispatch.Filter{Kind: "forward"}))
				w.await(id, is(dispatch.Sent))
			})
		})
	}
}

func TestARejectedImageThatTheArchiveStillShowsIsAQuestion(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna, _ := w.forwarded("CT")
		vna.set(func() {
			vna.finds = []*dicom.Dataset{dicom.ItemWith(dicom.QueryRetrieveLevel, "IMAGE", dicom.SOPInstanceUID, study+".1.1")}
		})
		w.must(w.ring.Nodes()[0].Node().Archive().Reject(w.Context(), officer, curate.Removal{Study: study, Instances: []string{study + ".1.1"}}, "113037"))
		rejections := journey{world: w, kindOfDestination: kindOfDestination{kind: "rejection"}}
		rejections.awaitEntry(study, failsWith("still shows a rejected image"))
		vna.set(func() { vna.finds = []*dicom.Dataset{} })
		w.wantChanged(1)(w.queue().All().Retry(w.Context(), officer, dispatch.Filter{Kind: "rejection"}))
		rejections.awaitEntry(study, is(dispatch.Sent))
	})
}

func TestANoteAboutAFormerPatientStaysOutOfAView(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna := w.register("VNA")
		view := []catalog.View{{Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{"B"}}}}}
		ae := catalog.AE{Title: "VNA", Services: catalog.ServiceStore, Notices: catalog.NoticeStudies, Addresses: []string{"vna.invalid:80"}, Views: view}
		w.must(w.ring.Nodes()[0].Node().Member().Do(w.Context(), catalog.Principal{}, catalog.PutAE{AE: ae}))
		time.Sleep(5 * time.Second)
		w.store("CT", study, 1, 3)
		reject := func(image string) {
			w.must(w.ring.Nodes()[0].Node().Archive().Reject(w.Context(), officer, curate.Removal{Study: study, Instances: []string{study + image}}, "113037"))
			time.Sleep(15 * time.Second)
		}
		reject(".1.1")
		w.giveAway(study)
		if reject(".1.2"); !vna.holds(study+".1.2") || vna.holds(study+".1.1") {
			w.Errorf("the archive got %q; want only the note that names the present patient", vna.got())
		}
	})
}

func TestASeriesThatStaysInItsFormerStudyIsAQuestion(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna, id := w.forwarded("CT")
		vna.set(func() {
			vna.finds = []*dicom.Dataset{dicom.ItemWith(dicom.QueryRetrieveLevel, "SERIES", dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, study+".1")}
		})
		w.store("CT", "2.25.102", 1, 1)
		w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"`+study+`","series":"`+study+`.1","toStudy":"2.25.102","why":"test"}`)
		w.await(id, failsWith("moved to another study"))
	})
}

func TestASeriesThatTheArchiveDropsInItsNewStudyIsAQuestion(t *testing.T) {
	t.Parallel()
	for name, finds := range map[string][]*dicom.Dataset{"no C-FIND": nil, "no match": {}} {
		t.Run(name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				w.store("CT", "2.25.102", 1, 1)
				w.stabilize("2.25.102")
				vna, _ := w.forwarded("CT")
				vna.set(func() { vna.status, vna.finds = dimse.StatusDuplicateInstance, finds })
				w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"`+study+`","series":"`+study+`.1","toStudy":"2.25.102","why":"test"}`)
				journey{world: w, kindOfDestination: kindOfDestination{kind: "forward"}}.awaitEntry("2.25.102", failsWith("keeps its earlier copy"))
			})
		})
	}
}

func TestNewValuesAfterARejectionSendNoStudyAgain(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		w.store("CT", study, 1, 1, dicom.AccessionNumber, "WRONG")
		time.Sleep(time.Second)
		w.store("CT", study, 2, 2, dicom.AccessionNumber, "RIGHT")
		w.stabilize(study)
		vna := w.subscribe("VNA", catalog.NoticeStudies)
		time.Sleep(5 * time.Second)
		w.must(w.ring.Nodes()[0].Node().Archive().Reject(w.Context(), officer, curate.Removal{Study: study, Instances: []string{study + ".1.1"}}, "113038"))
		w.ring.Await("the study has new values", func() bool {
			has, _ := catalog.HasChange(w.Context(), w.config().Catalog.Reader, study, catalog.ChangeCorrected)
			return has
		})
		w.wantReceived(vna, 1) // the note
		vna.shows("ZQ-4815", "Zimmerli^Quirin")
		w.giveAway(study)
		w.ring.Await("a correction still sends it", func() bool { return slices.Contains(vna.got(), study+".1.2") })
	})
}

// Two rings that forward to each other would loop if a correction went back.
func TestACorrectionDoesNotGoBackToItsSource(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna, id := w.forwarded("VNA")
		w.giveAway(study)
		w.await(id, failsWith("nothing is sent back"))
		w.wantReceived(vna, 0)
	})
}

func TestAMovedImageIsAQuestionAboutTheArchiveThatHasIt(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		vna, id := w.forwarded("CT")
		w.store("CT", "2.25.102", 1, 1)
		w.stabilize("2.25.102")
		w.wantReceived(vna, 3)
		vna.set(func() {
			vna.finds = []*dicom.Dataset{dicom.ItemWith(dicom.QueryRetrieveLevel, "IMAGE", dicom.SOPInstanceUID, study+".1.2")}
		})
		w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"`+study+`","instance":"`+study+`.1.2","toStudy":"2.25.102","why":"test"}`)
		time.Sleep(5 * time.Minute)
		w.await(id, failsWith("an image that was moved"))

		vna.set(func() { vna.finds = nil })
		w.ask(officer, 200, `POST /corrections/1/undo {"why":"test"}`)
		time.Sleep(5 * time.Minute)
		list, err := w.queue().All().List(w.Context(), officer, dispatch.Filter{Kind: "forward", Study: "2.25.102"})
		if err != nil || len(list.Entries) != 1 || !failsWith("an image that was moved")(list.Entries[0].Entry) {
			w.Errorf("after the undo, the study of the copy has %+v, %v", list, err)
		}
	})
}
