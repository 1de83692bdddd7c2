package transfer_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

func TestImportsAndExportsTellTwoPeopleUnderOneIDApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{Seed: 1})
		defer r.Close()
		r.Found("a1", "a")
		r.AwaitReady()
		ctx, n := t.Context(), r.Nodes()[0].Node()
		a, admin := n.Archive(), catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket"}
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		id := "7"
		store := func(study, series, name, born string) {
			time.Sleep(time.Second)
			data, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.2", dicom.SOPInstanceUID, study+series+".1",
				dicom.PatientID, id, dicom.IssuerOfPatientID, "NORTH", dicom.PatientName, name, dicom.PatientBirthDate, born,
				dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, study+series).Encode(nil, dicom.ExplicitVRLittleEndian)
			check(err)
			_, err = a.Put(ctx, ingest.PutRequest{Principal: admin, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)})
			check(err)
		}
		imports := importer.New(importer.Config{
			Guard: a.Guard(), Catalog: n.Catalog(), Backlog: a.Backlog(), Query: a.Queries(), Workflow: a.Workflow(),
			FS: vfs.NewMem(), Dir: "import", Log: n.Member().Env().Log,
		})
		exports := export.New(export.Config{Query: a.Queries(), Retrieve: a.Retrieval(), Now: time.Now})

		store("2.25.5", ".1", "NORD^NINA", "19400202")
		store("2.25.6", ".1", "NORD^NINA", "19400202") // with fewer studies than Sam, hers would be in question too
		store("2.25.9", ".1", "SUED^SAM", "19600303")
		store("2.25.1", ".1", "SUED^SAM", "19600303")
		nina := catalog.PatientKey{ID: "7", Issuer: "NORTH"}
		for _, when := range []string{"at once", "after the background check"} {
			err := exports.Write(ctx, admin, export.Request{Study: "2.25.1", Format: export.Files, WithIssuer: true}, io.Discard, nil)
			if !errors.Is(err, status.ErrMalformed) {
				t.Errorf("%s: export of the stranger with the issuer: %v, want a refusal", when, err)
			}
			target, err := imports.Resolve(ctx, admin, importer.Address{Patient: nina})
			if check(err); target.PatientName != "NORD^NINA" {
				t.Errorf("%s: an import for Nina gets the name %s", when, target.PatientName)
			}
			if _, err := imports.Resolve(ctx, admin, importer.Address{Patient: nina, Study: "2.25.1"}); !errors.Is(err, status.ErrMalformed) {
				t.Errorf("%s: import for Nina into the stranger's study: %v, want a refusal", when, err)
			}
			_, err = imports.Resolve(ctx, admin, importer.Address{Study: "2.25.1"})
			check(err)
			time.Sleep(time.Minute)
		}

		store("2.25.5", ".2", "WEST^WIM", "19800404")
		check(a.Backlog().AwaitStudy(ctx, "2.25.5"))
		var disc bytes.Buffer
		check(exports.Write(ctx, admin, export.Request{Study: "2.25.5", Format: export.ZIP}, &disc, nil))
		if got := bytes.Count(disc.Bytes(), []byte("PATIENT ")); got != 2 {
			t.Errorf("the DICOMDIR of a study with a stray instance has %d patients, want 2", got)
		}

		id = "8" // of a patient who is admitted, and whose ID only a stranger's study has
		a.Identities().UseRegistry(func(context.Context, *catalog.Reader, catalog.PatientKey) (catalog.Traits, error) {
			return catalog.Traits{Name: "NORD^NINA", BirthDate: "19400202"}, nil
		})
		store("2.25.8", ".1", "SUED^SAM", "19600303")
		if target, err := imports.Resolve(ctx, admin, importer.Address{Patient: catalog.PatientKey{ID: id}}); !errors.Is(err, status.ErrMalformed) {
			t.Errorf("import for a patient with only a stranger's study: %+v, %v, want a refusal", target, err)
		}
	})
}
