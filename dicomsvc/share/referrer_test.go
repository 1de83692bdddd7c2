package share_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/share"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

// storeReport stores a verified report as series n of a study. It refers to an instance in a sequence.
func (d *door) storeReport(study, n, patient string, sequence dicom.Tag, about string, more ...any) (instancePath string) {
	d.Helper()
	return d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, study, n, patient, func(set *dicom.Dataset) {
		set.Remove(dicom.PixelData)
		set.Remove(dicom.SeriesDescription)
		for _, el := range dicom.ItemWith(append([]any{
			dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.88.11", dicom.Modality, "SR", dicom.ValueType, "CONTAINER",
			dicom.CompletionFlag, "COMPLETE", dicom.VerificationFlag, "VERIFIED",
		}, more...)...).Elements {
			set.Set(el)
		}
		series, evidence := new(dicom.Dataset), dicom.ItemWith(dicom.StudyInstanceUID, study)
		dicom.SetItems(series, dicom.ReferencedSOPSequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, about))
		dicom.SetItems(evidence, dicom.ReferencedSeriesSequence, series)
		dicom.SetItems(set, sequence, evidence)
		dicom.SetItems(set, dicom.ReferencedPerformedProcedureStepSequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, "2.25.999"))
	})
}

func TestAReportAboutMovedImagesLeavesOnlyAfterAnAnswer(t *testing.T) {
	const exam, later, strangers = "2.25.71", "2.25.72", "2.25.73"
	const evidence, movedImage = dicom.CurrentRequestedProcedureEvidenceSequence, exam + ".2.1"
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		a := d.machine.Node().Archive()
		d.storeCT(exam, "ELM")
		d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, exam, "2", "ELM")
		d.storeReport(exam, "3", "ELM", evidence, exam+".1.1")
		d.storeReport(exam, "4", "ELM", evidence, movedImage)
		d.storeCT(later, "ELM")
		d.storeReport(later, "5", "ELM", evidence, movedImage)
		d.storeCT(strangers, "OAK")
		b := d.create(share.Request{Studies: []string{exam, later}})
		d.open(b, "")
		exports := export.New(export.Config{
			Query: a.Queries(), Retrieve: a.Retrieval(), Projects: d.projects, Now: time.Now, Linked: a.Identities().Linked,
			Codecs: func() pixel.Codecs { return pixel.Codecs{} },
		})
		// want checks which reports leave, and returns the open questions.
		want := func(when, reports string, questions int) []identity.Doubt {
			d.Helper()
			var disc strings.Builder
			d.must(exports.WriteDisc(d.Context(), sender, export.DiscRequest{Studies: []string{exam, later}}, &disc, func(string) {}))
			for door, listing := range map[string]string{"link": d.get(b, "dicom-web/instances", 200), "disc": string(d.unzip(disc.String())["DICOMDIR"])} {
				got := ""
				for _, n := range []string{"3", "4", "5", "6"} {
					if strings.Contains(listing, exam+"."+n+".1") || strings.Contains(listing, later+"."+n+".1") {
						got += n
					}
				}
				if got != reports {
					d.Errorf("%s, the %s has the reports %q, want %q", when, door, got, reports)
				}
			}
			open, err := a.Identities().Doubts(d.Context(), sender)
			d.must(err)
			if open = slices.DeleteFunc(open, func(q identity.Doubt) bool { return q.Kind != identity.MovedReport }); len(open) != questions {
				d.Fatalf("%s, the questions are %+v, want %d", when, open, questions)
			}
			return open
		}
		decision := func(series, to string) curate.Decision {
			return curate.Decision{Kind: catalog.MoveSeries, Study: exam, Series: exam + "." + series, ToUID: to, Why: "mistake"}
		}
		move := func(series, to string) *catalog.CorrectionRecord {
			made, err := a.Correct(d.Context(), sender, decision(series, to))
			d.must(err)
			return made
		}
		undo := func(made *catalog.CorrectionRecord) {
			_, err := a.Curation().UndoCorrection(d.Context(), sender, made.Number, "mistake")
			d.must(err)
			time.Sleep(5 * time.Second)
		}

		effect, err := a.Curation().PreviewCorrection(d.Context(), sender, decision("2", strangers))
		if d.must(err); strings.Count(strings.Join(effect.Consequences.Warnings, ""), "Links and discs leave it out") != 2 {
			d.Errorf("the preview says %q", effect.Consequences.Warnings)
		}
		want("after a preview", "345", 0)
		made := move("2", later)
		want("after a move within the patient", "345", 0)
		undo(made)
		made = move("2", strangers)
		want("right after the move", "3", 2)
		undo(made)
		want("after the undo", "345", 0)

		move("2", strangers)
		d.storeReport(exam, "6", "ELM", evidence, movedImage)
		time.Sleep(5 * time.Second)
		want("after a late report", "3", 3)
		made = move("4", strangers)
		time.Sleep(5 * time.Second)
		want("after the report has followed its images", "3", 2)
		undo(made)
		for _, q := range want("after it has come back", "3", 3) {
			_, err := a.Identities().Settle(d.Context(), sender, q.ID, identity.AnswerKeep, "read")
			d.must(err)
		}
		d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, exam, "7", "ELM")
		time.Sleep(5 * time.Second)
		want("after the answers", "3456", 0)
	})
}

func TestALateReportInAnotherStudyLeavesOnlyAfterAnAnswer(t *testing.T) {
	const exam, later, strangers, prior = "2.25.71", "2.25.72", "2.25.73", "2.25.74"
	const evidence = dicom.CurrentRequestedProcedureEvidenceSequence
	for name, move := range map[string]curate.Decision{
		"series": {Kind: catalog.MoveSeries, Series: exam + ".1", ToUID: strangers},
		"image":  {Kind: catalog.MoveSeries, Series: exam + ".1", Instance: exam + ".1.1", ToUID: strangers},
		"study":  {Kind: catalog.MoveStudy},
	} {
		t.Run(name, func(t *testing.T) {
			inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
				d := doors[0]
				a := d.machine.Node().Archive()
				d.storeCT(exam, "ELM")
				d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, exam, "1", "ELM", func(set *dicom.Dataset) {
					set.SetStrings(dicom.SOPInstanceUID, exam+".1.2")
				})
				d.storeCT(later, "ELM")
				d.storeCT(strangers, "OAK")
				time.Sleep(5 * time.Second)
				stranger, err := d.machine.Node().Catalog().Study(d.Context(), strangers)
				if d.must(err); move.Kind == catalog.MoveStudy {
					move.To = stranger.PatientKey
				}
				move.Study, move.Why = exam, "mistake"
				made, err := a.Correct(d.Context(), sender, move)
				d.must(err)
				d.storeReport(later, "2", "ELM", evidence, exam+".1.1")
				d.storeReport(later, "3", "ELM", evidence, later+".1.1")
				d.storeReport(later, "4", "ELM", evidence, strangers+".1.1") // no move has made that one foreign
				d.storeCT(prior, "TEMP")
				time.Sleep(5 * time.Second)
				_, err = a.Correct(d.Context(), sender, curate.Decision{Kind: catalog.MoveStudy, Study: prior, To: stranger.PatientKey, Why: "identified"})
				d.must(err)
				d.storeReport(later, "5", "ELM", evidence, prior+".1.1") // that one was never this patient's
				b := d.create(share.Request{Studies: []string{later}})
				d.open(b, "")
				want := func(when, reports string) {
					time.Sleep(5 * time.Second)
					got, listing := "", d.get(b, "dicom-web/instances", 200)
					for _, n := range []string{"2", "3", "4", "5"} {
						if strings.Contains(listing, later+"."+n+".1") {
							got += n
						}
					}
					if got != reports {
						d.Errorf("%s, the link has the reports %q, want %q", when, got, reports)
					}
				}
				want("after the move", "345")
				_, err = a.Curation().UndoCorrection(d.Context(), sender, made.Number, "mistake")
				d.must(err)
				want("after the undo", "2345")
			})
		})
	}
}

func TestAReportUnderALinkedIDCountsAsThePatientsOwn(t *testing.T) {
	const exam, linked, strangers, other = "2.25.71", "2.25.72", "2.25.73", "2.25.74"
	const evidence = dicom.CurrentRequestedProcedureEvidenceSequence
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		a := d.machine.Node().Archive()
		for _, n := range []string{"1", "2", "3"} {
			d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, exam, n, "ELM")
		}
		d.storeCT(other, "ELM")
		d.storeCT(strangers, "OAK")
		d.issuer = "WEST"
		d.storeCT(linked, "ELM")
		d.storeReport(linked, "2", "ELM", evidence, exam+".1.1")
		time.Sleep(5 * time.Second)
		patientOf := func(uid string) catalog.PatientKey {
			study, err := d.machine.Node().Catalog().Study(d.Context(), uid)
			d.must(err)
			return study.PatientKey
		}
		_, err := a.Identities().Link(d.Context(), sender, identity.Change{Patient: patientOf(exam), Other: patientOf(linked), Why: "one person"})
		d.must(err)
		for series, to := range map[string]string{".1": strangers, ".2": other} {
			_, err = a.Correct(d.Context(), sender, curate.Decision{Kind: catalog.MoveSeries, Study: exam, Series: exam + series, ToUID: to, Why: "mistake"})
			d.must(err)
		}
		d.storeReport(linked, "3", "ELM", evidence, exam+".1.1")
		d.storeReport(linked, "4", "ELM", evidence, exam+".2.1") // that one has stayed with the person
		time.Sleep(5 * time.Second)
		b := d.create(share.Request{Studies: []string{linked}})
		d.open(b, "")
		listing := d.get(b, "dicom-web/instances", 200)
		for n, isShown := range map[string]bool{"2": false, "3": false, "4": true} {
			if strings.Contains(listing, linked+"."+n+".1") != isShown {
				t.Errorf("the link shows report %s: %t", n, !isShown)
			}
		}
	})
}
