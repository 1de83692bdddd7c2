package reports_test

import (
	"bytes"
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/ingest"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// lose makes all that a study has now unreadable: its pack moves to nodes that do not exist.
func (h hospital) lose(study string) {
	n := h.machine.Node()
	h.must(n.Archive().Sealer().SealNow(h.Context(), study))
	journal := n.Archive().Store().Journal()
	for info := range journal.Keys {
		journal.Drop(info.Key)
	}
	sealed, err := n.Catalog().Study(h.Context(), study)
	h.must(err)
	p, err := n.Catalog().Pack(h.Context(), sealed.Packs[0])
	h.must(err)
	lost := catalog.Relocate{Pack: p.ID, Encode: p.Encode, Generation: p.Generation}
	for i, was := range p.Placement {
		to := place.Slot{Node: place.NodeID{byte(i + 1)}, Disk: place.DiskID{byte(i + 1)}, Site: was.Site}
		lost.Moves = append(lost.Moves, catalog.ShardMove{Index: i, To: to})
	}
	h.must(n.Member().Do(h.Context(), n.Member().System(), lost))
}

func TestALostReportStopsNeitherAMarkNorItsOwnImport(t *testing.T) {
	const study, class, syntax = "1.2.3", "1.2.840.10008.5.1.4.1.1.88.11", dicom.ExplicitVRLittleEndian
	withHospital(t, func(h hospital) {
		a, c := h.machine.Node().Archive(), h.machine.Node().Catalog()
		put := func(series, replaces string) []byte {
			d := dicom.ItemWith(dicom.SOPClassUID, class, dicom.SOPInstanceUID, series+".1", dicom.Modality, "SR", dicom.PatientID, "P1",
				dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, series, dicom.CompletionFlag, "COMPLETE", dicom.VerificationFlag, "VERIFIED")
			former, in := new(dicom.Dataset), new(dicom.Dataset)
			dicom.SetItems(in, dicom.ReferencedSOPSequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, replaces))
			dicom.SetItems(former, dicom.ReferencedSeriesSequence, in)
			dicom.SetItems(d, dicom.PredecessorDocumentsSequence, former)
			b, err := d.Encode(nil, syntax)
			h.must(err)
			_, err = a.Put(h.Context(), ingest.PutRequest{Principal: system, TransferSyntaxUID: syntax, Body: bytes.NewReader(b)})
			h.must(err)
			h.must(a.Backlog().AwaitStudy(h.Context(), study))
			return b
		}
		lost := put("1.2.3.1", "")
		h.lose(study)
		put("1.2.3.2", "")
		put("1.2.3.3", "1.2.3.2.1")

		if _, err := reports.NewRanker()(h.Context(), c.Reader, a.Source(), study); err == nil {
			h.Fatal("the lost report can still be read")
		}
		if got := reports.ReplacedByDevices(h.Context(), c.Reader, a.Source(), study); got["1.2.3.2.1"] != "1.2.3.3" {
			h.Errorf("the replaced reports are %v", got)
		}

		files := importer.New(importer.Config{
			Guard: a.Guard(), Catalog: c, Backlog: a.Backlog(), Query: a.Queries(), Source: a.Source(), Workflow: a.Workflow(), Put: a.Put,
			FS: vfs.NewMem(), Dir: "import", Now: time.Now, Rand: rand.Reader, Log: slog.New(slog.DiscardHandler),
		})
		file := append(dicom.AppendMeta(nil, class, "1.2.3.1.1", syntax, "1.2", "", ""), lost...)
		var result importer.Result
		h.must(files.Import(h.Context(), system, importer.Request{Name: "a", Body: bytes.NewReader(file)}, func(r importer.Result) { result = r }))
		h.must(a.Backlog().AwaitStudy(h.Context(), study))
		if _, err := reports.NewRanker()(h.Context(), c.Reader, a.Source(), study); err != nil {
			h.Errorf("the import ends with %+v, and a read with %v", result, err)
		}
	})
}
