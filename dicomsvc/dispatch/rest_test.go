package dispatch_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/fhir"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

// These tests check that the queue and FHIR do not pass off a part of a study as the whole.

// announce completes a performed step that lists the first n images of a study.
func (w *world) announce(study string, n int) {
	w.Helper()
	w.perform(study)
	series := dicom.ItemWith(dicom.SeriesInstanceUID, study+".1")
	for i := 1; i <= n; i++ {
		dicom.AddItem(series, dicom.ReferencedImageSequence, dicom.ItemWith(dicom.ReferencedSOPClassUID, ctImage, dicom.ReferencedSOPInstanceUID, fmt.Sprint(study, ".1.", i)))
	}
	step := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "COMPLETED", dicom.PerformedProcedureStepEndDate, "20000101", dicom.PerformedProcedureStepEndTime, "1200")
	dicom.SetItems(step, dicom.PerformedSeriesSequence, series)
	w.must(w.ring.Nodes()[0].Node().Archive().SetPerformed(w.Context(), officer, study+".9", step))
	time.Sleep(10 * time.Second)
}

func waitsFor(text string) func(dispatch.Entry) bool {
	return func(e dispatch.Entry) bool { return e.Partial && strings.Contains(e.Error, text) }
}

func TestAShortStudyStaysInTheQueueUntilItsRestHasGone(t *testing.T) {
	t.Parallel()
	for _, k := range []kindOfDestination{kindsOfDestinations[0], kindsOfDestinations[2], kindsOfDestinations[4]} {
		t.Run(k.name, func(t *testing.T) {
			inWorldWith(t, 1, calm, func(w *world) {
				j := journey{world: w, kindOfDestination: k, to: k.open(w)}
				time.Sleep(5 * time.Second) // a subscription starts at the next tick
				w.announce("2.25.101", 3)
				j.happen("2.25.101")
				j.awaitEntry("2.25.101", waitsFor("2 announced images"))
				j.happen("2.25.102")
				j.awaitSent("2.25.102")
				time.Sleep(2 * time.Minute)
				j.awaitEntry("2.25.101", func(e dispatch.Entry) bool { return e.Partial && e.Tries <= 2 })
				j.awaitBacklog("the destination is not blamed", func(b dispatch.Backlog) bool {
					return b == dispatch.Backlog{Kind: b.Kind, To: b.To, Waiting: 1}
				})
				w.store("CT", "2.25.101", 2, 3)
				j.awaitSent("2.25.101")
				if got := j.to.got(); len(got) != 4 {
					w.Errorf("the destination got %q, want each image once", got)
				}
			})
		})
	}
}

func TestAUserCanSendAPartAgain(t *testing.T) {
	inWorldWith(t, 1, calm, func(w *world) {
		pacs := w.register("PACS")
		w.announce(study, 3)
		w.store("CT", study, 1, 1)
		for round := 1; round <= 2; round++ {
			w.await(w.add(dispatch.Item{Study: study, To: "PACS"}), waitsFor("2 announced images"))
			w.wantReceived(pacs, round)
		}
		w.askFHIR(w.ring.Node("n0"), "Patient?_revinclude=ImagingStudy:patient", []string{"images-missing"}, `"warning"`)
	})
}

// askFHIR wants an answer of a node with these warnings in its header, and these texts.
func (w *world) askFHIR(at *nodetest.Node, path string, warnings []string, texts ...string) {
	w.Helper()
	answer := httptest.NewRecorder()
	fhir.New(fhir.Config{
		Archive: at.Node().Archive(), Now: time.Now, Log: w.config().Log,
		Identify: func(*http.Request) (catalog.Principal, error) {
			return catalog.Principal{Kind: catalog.PrincipalAnonymous}, nil
		},
	}).ServeHTTP(answer, httptest.NewRequest("GET", "/fhir/"+path, nil))
	got, body := answer.Header().Values("Osteon-Warning"), answer.Body.String()
	lacks := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(body, text) })
	if !slices.Equal(got, warnings) || lacks || warnings == nil && strings.Contains(body, "OperationOutcome") {
		w.Errorf("%s: got %q and %s, want %q and %q", path, got, body, warnings, texts)
	}
}

func TestACutLineMarksOnlyTheStudyThatWasUnderWay(t *testing.T) {
	const open, finished = "2.25.101", "2.25.102"
	inWorldWith(t, 1, calm, func(w *world) {
		here := w.ring.Node("n0")
		w.ring.Join("b1", "b")
		far := w.ring.Join("c1", "c")
		w.ring.Join("c2", "c")
		w.ring.AwaitReady()
		pacs := w.register("PACS")
		w.store("CT", finished, 1, 1)
		w.putAt(far, open, dicom.PatientName, "Zimmerli^Quirin")
		time.Sleep(30 * time.Second)
		w.askFHIR(here, "ImagingStudy", nil, open, finished)
		w.ring.Net.Isolate("c")
		time.Sleep(time.Minute)
		w.putAt(far, open, dicom.PatientName, "Zimmerli^Quirin", dicom.SOPInstanceUID, open+".1.2")

		w.askFHIR(here, "ImagingStudy/"+finished, nil)
		w.askFHIR(here, "ImagingStudy/"+open, []string{"node-unheard"}, `"note"`)
		w.askFHIR(here, "ImagingStudy?_sort=-_id", []string{"node-unheard"}, `"warning"`, "ImagingStudy/"+open+": ")
		w.askFHIR(far, "Patient", []string{"stale"}, `"warning"`, "behind")
		w.askFHIR(far, "ImagingStudy/2.25.999", []string{"stale"}, "not-found")

		b := w.startBatch(officer, `{"action":"send","to":"PACS","studies":["`+open+`","`+finished+`"]}`)
		w.awaitBatch(b, `"done":1`, `"partial":1`)
		w.awaitBatch(b+"/problems", open, "do not answer")
		w.wantReceived(pacs, 2)
		w.ring.Net.Heal()
		w.awaitBatch(b, `"done":2`, `"partial":0`)
		w.wantReceived(pacs, 3)
	})
}
