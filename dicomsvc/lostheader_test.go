package dicomsvc_test

import (
	"bytes"
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/importer"
	"osteon/erasure"
)

func TestALostReportStopsNeitherAMarkNorItsOwnImport(t *testing.T) {
	t.Parallel()
	const study, class, syntax = "1.2.3", "1.2.840.10008.5.1.4.1.1.88.11", dicom.ExplicitVRLittleEndian
	c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		withoutRepair(cfg, e)
	})
	put := func(series, replaces string) []byte {
		d := dicom.ItemWith(dicom.SOPClassUID, class, dicom.SOPInstanceUID, series+".1", dicom.Modality, "SR", dicom.PatientID, "P1",
			dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, series, dicom.CompletionFlag, "COMPLETE", dicom.VerificationFlag, "VERIFIED")
		former, in := new(dicom.Dataset), new(dicom.Dataset)
		dicom.SetItems(in, dicom.ReferencedSOPSequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, replaces))
		dicom.SetItems(former, dicom.ReferencedSeriesSequence, in)
		dicom.SetItems(d, dicom.PredecessorDocumentsSequence, former)
		b, err := d.Encode(nil, syntax)
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[0].mustPut(b)
		c.settled()
		return b
	}
	lost := put("1.2.3.1", "")
	if err := c.nodes[0].archive.Sealer().SealNow(t.Context(), study); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.nodes {
		dropJournal(m)
	}
	c.losePack(study)
	put("1.2.3.2", "")
	put("1.2.3.3", "1.2.3.2.1")

	m := c.nodes[1]
	a := m.archive
	if _, err := reports.Rank(t.Context(), m.cat.Reader, a.Source(), study); err == nil {
		t.Fatal("the lost report can still be read")
	}
	if got := reports.ReplacedByDevices(t.Context(), m.cat.Reader, a.Source(), study); got["1.2.3.2.1"] != "1.2.3.3" {
		t.Errorf("the replaced reports are %v", got)
	}

	files := importer.New(importer.Config{
		Guard: a.Guard(), Catalog: m.cat, Backlog: a.Backlog(), Query: a.Queries(), Source: a.Source(), Workflow: a.Workflow(), Put: a.Put,
		FS: vfs.NewMem(), Dir: "import", Now: time.Now, Rand: rand.Reader, Log: slog.New(slog.DiscardHandler),
	})
	file := append(dicom.AppendMeta(nil, class, "1.2.3.1.1", syntax, "1.2", "", ""), lost...)
	var result importer.Result
	err := files.Import(t.Context(), administrator, importer.Request{Name: "a", Body: bytes.NewReader(file)}, func(r importer.Result) { result = r })
	if got, unread := m.fetch("1.2.3.1.1"); err != nil || unread != nil || !bytes.Equal(got, lost) {
		t.Errorf("the import ends with %+v, %v, and a read with %v", result, err, unread)
	}
}
