package transfer_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/wrap"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

func TestMovedDocumentIsNoDuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{Seed: 1})
		defer r.Close()
		r.Found("a1", "a")
		r.AwaitReady()
		ctx, n := t.Context(), r.Nodes()[0].Node()
		a, admin := n.Archive(), catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket"}
		check := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		const syntax = dicom.ExplicitVRLittleEndian
		for _, id := range []string{"1", "2"} {
			data, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.2", dicom.PatientID, id,
				dicom.StudyInstanceUID, "2.25."+id, dicom.SeriesInstanceUID, "2.25.1"+id,
				dicom.SOPInstanceUID, "2.25.2"+id).Encode(nil, syntax)
			check(err)
			_, err = a.Put(ctx, ingest.PutRequest{Principal: admin, TransferSyntaxUID: syntax, Body: bytes.NewReader(data)})
			check(err)
		}
		imports := importer.New(importer.Config{
			Guard: a.Guard(), Catalog: n.Catalog(), Backlog: a.Backlog(), Query: a.Queries(), Workflow: a.Workflow(),
			Put: a.Put, Now: time.Now, FS: vfs.NewMem(), Dir: "import", Log: n.Member().Env().Log,
		})
		for _, c := range []struct {
			name string
			move catalog.Correction
			want importer.Outcome
		}{
			{"study to another patient", catalog.Correction{Kind: catalog.MoveStudy, To: catalog.PatientKey{ID: "2"}}, importer.Failed},
			{"series to another patient", catalog.Correction{Kind: catalog.MoveSeries, ToUID: "2.25.2"}, importer.Failed},
			{"series within the patient", catalog.Correction{Kind: catalog.MoveSeries, ToUID: "2.25.1"}, importer.Duplicate},
		} {
			file := "%PDF-1.4\n" + c.name
			expect := func(want importer.Outcome) {
				var got importer.Result
				to := importer.Address{Patient: catalog.PatientKey{ID: "1"}}
				request := importer.Request{Name: "a.pdf", Body: strings.NewReader(file), To: to}
				check(imports.Import(ctx, admin, request, func(r importer.Result) { got = r }))
				if got.Outcome != want {
					t.Errorf("%s: got %s (%s), want %s", c.name, got.Outcome, got.Reason, want)
				}
			}
			expect(importer.Stored)
			expect(importer.Duplicate)
			target := wrap.Target{Patient: dicom.ItemWith(dicom.PatientID, "1")}
			o, err := wrap.New(target, "a.pdf", strings.NewReader(file), int64(len(file)))
			check(err)
			check(a.Backlog().AwaitStudy(ctx, o.StudyInstanceUID))
			if c.move.Study, c.move.Why = o.StudyInstanceUID, "misfiled"; c.move.Kind == catalog.MoveSeries {
				c.move.Series = o.SeriesInstanceUID
			}
			_, err = a.Curation().Correct(ctx, admin, curate.Decision{Correction: c.move})
			check(err)
			expect(c.want)
		}
	})
}
