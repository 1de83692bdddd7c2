package peer_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/ingest"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A movedStudy is listed under one person, and has a file for each person in files.
type movedStudy struct {
	number int
	listed person
	files  []person
	// title is the Calling AE Title of the stores.
	title           string
	namesOriginator bool
}

// A movingArchive has one study at a time, and knows no C-GET.
type movingArchive struct {
	dimse.Unsupported
	to    *nodetest.Node
	study atomic.Pointer[movedStudy]
}

func (*movingArchive) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	a := new(dul.Acceptance)
	for _, pc := range r.Contexts {
		if pc.AbstractSyntax != dimse.StudyRootGet {
			a.Contexts = append(a.Contexts, dul.ContextResult{ID: pc.ID, TransferSyntax: pc.TransferSyntaxes[0]})
		}
	}
	return dimse.Decision{Acceptance: a}
}

func (m *movingArchive) Find(_ context.Context, r *dimse.FindRequest, yield func(*dicom.Dataset, uint16) error) dimse.Result {
	s := m.study.Load()
	for n := range s.files {
		if study, series, instance := uids(s.number, n); n == 0 || r.Identifier.String(dicom.QueryRetrieveLevel) == "IMAGE" {
			yield(dicom.ItemWith(dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, series,
				dicom.SOPInstanceUID, instance, dicom.PatientID, s.listed[0],
				dicom.PatientName, s.listed[1], dicom.PatientBirthDate, s.listed[2],
				dicom.NumberOfStudyRelatedInstances, strconv.Itoa(len(s.files))), dimse.StatusPending)
		}
	}
	return dimse.Result{}
}

func (m *movingArchive) Move(ctx context.Context, _ *dimse.MoveRequest, _ *dimse.Progress) (result dimse.Result) {
	s := m.study.Load()
	for n := range s.files {
		if m.store(ctx, *s, n) != nil {
			result.Status = dimse.StatusOutOfResources
		}
	}
	return result
}

func (m *movingArchive) store(ctx context.Context, s movedStudy, file int) error {
	_, err := m.to.Node().Archive().Put(ctx, ingest.PutRequest{
		Principal:         catalog.Principal{Kind: catalog.PrincipalAE, Name: s.title, Door: access.DoorDIMSE},
		TransferSyntaxUID: dicom.ExplicitVRLittleEndian,
		Body:              bytes.NewReader(s.files[file].dataSet(uids(s.number, file))),
		Moved:             s.namesOriginator,
	})
	return err
}

type closedOnce struct {
	net.Listener
	close func() error
}

func (l closedOnce) Close() error { return l.close() }

func TestTheFilesOfACMoveAreCheckedWhereTheyArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipes)
		ring := nodetest.New(t, nodetest.Config{Dial: listener.dial})
		defer ring.Close()
		a := api{T: t, machine: ring.Found("a", "north"), mux: http.NewServeMux()}
		ring.Join("b", "south")
		old := &movingArchive{to: ring.Join("c", "west")}
		ring.AwaitReady()
		go dimse.Serve(t.Context(), closedOnce{listener, sync.OnceValue(listener.Close)}, dimse.ServerConfig{Handler: old})
		a.machine.Node().Admin().Mount(a.mux, func(*http.Request) catalog.Principal { return catalog.Principal{} })
		do := func(c catalog.Command) {
			if err := a.machine.Node().Member().Do(t.Context(), catalog.Principal{}, c); err != nil {
				t.Fatal(err)
			}
		}
		for _, title := range []string{"OLD", "SENDER", "CT"} {
			do(catalog.PutAE{AE: catalog.AE{
				Title: title, Issuer: "N", Services: catalog.ServiceStore, Addresses: []string{"127.0.0.1:104"},
			}})
		}
		fetch := func(s movedStudy, choice, answer, files string) {
			t.Helper()
			old.study.Store(&s)
			study, _, _ := uids(s.number, 0)
			a.expect("/ae/OLD/import", fmt.Sprintf(`{"study":%q%s}`, study, choice), answer)
			a.expectFiles(s.number, files)
		}
		of := func(number int, listed person, files ...person) movedStudy {
			return movedStudy{number: number, listed: listed, files: files, title: "OLD"}
		}
		ann := func(id string) person { return person{id, "Roe^Ann", "19500203"} }
		bob := func(id string) person { return person{id, "Kim^Bob", "19810405"} }
		const end, refused = `"end":true`, "names another patient than its study"

		first := of(0, ann("1"), person{"1", "ROE^ANNE", "19500203"}, ann("1"))
		do(setting.Edition.Put(catalog.EditionRecords - 1))
		fetch(first, "", "osteon upgrade finalize", "")
		do(setting.Edition.Put(catalog.EditionRecords))
		fetch(first, "", end, "1/N 1/N")
		fetch(of(1, ann("2"), bob("2")), "", refused, "")
		fetch(of(2, ann(""), bob("5")), "", refused, "")
		fetch(of(3, bob("1"), ann("1"), bob("1"), ann("9")), `,"apart":true`, refused, "1/FROM-OLD")
		fetch(of(4, bob("4"), bob("4")), `,"patient":"1^^^N"`, end, "1/N")

		// Some archives store under a second title.
		s := of(5, bob("1"), bob("1"))
		s.title = "SENDER"
		fetch(s, `,"apart":true`, end, "1/FROM-OLD")
		s.number, s.files, s.namesOriginator = 6, []person{ann("1")}, true
		fetch(s, `,"apart":true`, refused, "")
		s.number, s.files, s.namesOriginator = 7, []person{ann("7")}, false
		fetch(s, `,"apart":true`, "another patient than it listed", "7/N")

		ring.Net.Isolate("c")
		fetch(of(8, ann("8"), bob("8")), "", "osteon status", "")
		ring.Net.Heal()
		time.Sleep(10 * time.Second)

		a.machine.Kill()
		late := of(1, ann("2"), bob("2"))
		if old.store(t.Context(), late, 0) == nil {
			t.Error("a wrong file was stored after the fetching node died")
		}
		late.title = "CT"
		if err := old.store(t.Context(), late, 0); err != nil {
			t.Errorf("a scanner's store: %v", err)
		}
		old.to.Clock.Set(2 * time.Hour)
		if err := old.store(t.Context(), of(2, ann(""), bob("5")), 0); err != nil {
			t.Errorf("a store after the choice has expired: %v", err)
		}
	})
}
