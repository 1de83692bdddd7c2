package orders_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/workflow"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

func TestQueryPassesOverPerformedEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Seed: 43})
		defer ring.Close()
		ring.Found("a1", "a")
		ring.AwaitReady()
		n, ctx := ring.Node("a1"), t.Context()
		work := n.Node().Archive().Workflow()
		begin := func(uid, study string) error {
			set := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "IN PROGRESS")
			dicom.SetItems(set, dicom.ScheduledStepAttributesSequence, dicom.ItemWith(dicom.StudyInstanceUID, study, dicom.ScheduledProcedureStepID, "S"))
			return work.CreatePerformed(ctx, operator, uid, set)
		}
		var rows []int64
		for i := range 8 {
			study := fmt.Sprint("1.", i)
			entry := dicom.ItemWith(dicom.StudyInstanceUID, study, dicom.PatientID, "P", dicom.PatientName, "Roe", dicom.AccessionNumber, study)
			dicom.SetItems(entry, dicom.ScheduledProcedureStepSequence, dicom.ItemWith(
				dicom.ScheduledProcedureStepID, "S", dicom.Modality, "CT", dicom.ScheduledStationAETitle, "CT1",
				dicom.ScheduledProcedureStepStartDate, "20000101", dicom.ScheduledProcedureStepStartTime, "08"))
			_, _, err := work.PutWorklistItem(ctx, operator, entry)
			done := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "COMPLETED")
			if err := errors.Join(err, begin(study+".1", study), work.SetPerformed(ctx, operator, study+".1", done)); err != nil {
				t.Fatal(err)
			}
			if i%7 == 0 {
				time.Sleep(30 * time.Second)
				synctest.Wait()
				before := catalog.RowsRead(n.Node().Catalog())
				if open, err := work.ExpectedPatients(ctx); len(open) > 0 || err != nil {
					t.Fatal(open, err)
				}
				rows = append(rows, catalog.RowsRead(n.Node().Catalog())-before)
			}
		}
		if rows[1] > rows[0] {
			t.Errorf("rows with 1 and with 8 performed entries: %v", rows)
		}
		if err := begin("2.1", "1.3"); err != nil || worklist(t, n) != "1.3:P" {
			t.Errorf("after a further performed step: got %q, %v; want its entry", worklist(t, n), err)
		}
	})
}

func TestAnOrderThatFollowsItsImagesLeavesTheWorklist(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Seed: 44})
		defer ring.Close()
		ring.Found("a1", "a")
		ring.AwaitReady()
		n := ring.Node("a1")
		archive := n.Node().Archive()
		image, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.2", dicom.SOPInstanceUID, "2.1.1.1", dicom.AccessionNumber, "A1", dicom.Modality, "CT",
			dicom.PatientName, "Roe^Rita", dicom.PatientID, "P", dicom.StudyInstanceUID, "2.1", dicom.SeriesInstanceUID, "2.1.1").Encode(nil, dicom.ExplicitVRLittleEndian)
		if err == nil {
			_, err = archive.Put(t.Context(), ingest.PutRequest{Principal: operator, CallingAE: "CT1", TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(image)})
		}
		time.Sleep(10 * time.Minute)
		order := func(study, number string) {
			entry := dicom.ItemWith(dicom.StudyInstanceUID, study, dicom.PatientID, "P", dicom.PatientName, "Roe^Rita", dicom.AccessionNumber, number)
			dicom.SetItems(entry, dicom.ScheduledProcedureStepSequence, dicom.ItemWith(
				dicom.ScheduledProcedureStepID, "S", dicom.Modality, "CT", dicom.ScheduledStationAETitle, "CT1",
				dicom.ScheduledProcedureStepStartDate, time.Now().Format("20060102"), dicom.ScheduledProcedureStepStartTime, "00"))
			_, _, failed := archive.Workflow().PutWorklistItem(t.Context(), operator, entry)
			err = errors.Join(err, failed)
		}
		order("1.1", "A1")
		order("1.2", "A2")
		if time.Sleep(2 * time.Minute); err != nil || worklist(t, n) != "A2:P" {
			t.Errorf("got %q, %v; want only the order without images", worklist(t, n), err)
		}
		err = archive.Workflow().RemoveWorklistItem(t.Context(), operator, workflow.WorklistItem{StudyInstanceUID: "1.1", ScheduledProcedureStepID: "S"})
		order("1.3", "A1")
		if time.Sleep(2 * time.Minute); err != nil || !strings.Contains(worklist(t, n), "A1:P") {
			t.Errorf("got %q, %v; want the repetition too", worklist(t, n), err)
		}
	})
}
