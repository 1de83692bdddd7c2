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

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/node/config"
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
	// studySuffix and seriesSuffix make the UIDs in the files differ from the listed ones.
	studySuffix, seriesSuffix string
	// meanwhile, if not nil, runs before the files are sent.
	meanwhile func()
	// knowsNoRing makes the archive refuse the destination.
	knowsNoRing bool
}

// A movingArchive has one study at a time, and knows no C-GET.
type movingArchive struct {
	dimse.Unsupported
	to    pipes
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

func (m *movingArchive) Move(ctx context.Context, r *dimse.MoveRequest, _ *dimse.Progress) (result dimse.Result) {
	s := m.study.Load()
	result.Counters = new(dimse.Counters)
	if s.knowsNoRing {
		return dimse.Result{Status: dimse.StatusUnknownDestination}
	}
	if s.meanwhile != nil {
		s.meanwhile()
	}
	for n := range s.files {
		if m.store(ctx, *s, n, r.MessageID) != nil {
			result.Status = dimse.StatusOutOfResources
		} else {
			result.Counters.Completed++
		}
	}
	return result
}

func (m *movingArchive) store(ctx context.Context, s movedStudy, file int, moveID uint16) error {
	const syntax = dicom.ExplicitVRLittleEndian
	conn, _ := m.to.dial(ctx, "", "")
	client, err := dimse.Dial(ctx, conn, dimse.ClientConfig{Association: dul.RequestorConfig{
		CallingAE: s.title, CalledAE: "OSTEON",
		Contexts: []dul.ProposedContext{{ID: 1, AbstractSyntax: secondaryCapture, TransferSyntaxes: []string{syntax}}},
	}})
	if err != nil {
		return err
	}
	defer client.Close()
	study, series, instance := uids(s.number, file)
	instance += s.seriesSuffix
	args := dimse.StoreArgs{
		SOPClass: secondaryCapture, SOPInstance: instance, Syntax: syntax,
		Data: bytes.NewReader(s.files[file].dataSet(study+s.studySuffix, series+s.seriesSuffix, instance)),
	}
	if s.namesOriginator {
		args.MoveOriginator, args.MoveOriginatorID = "OSTEON", moveID
	}
	answer, err := client.Store(ctx, args)
	if err != nil || answer.Status != dimse.StatusSuccess {
		return fmt.Errorf("status %04XH %s, %v", answer.Status, answer.ErrorComment, err)
	}
	return client.Release(ctx)
}

type closedOnce struct {
	net.Listener
	close func() error
}

func (l closedOnce) Close() error { return l.close() }

// A moveRing fetches at its node a, and receives the files at its node c.
type moveRing struct {
	api
	ring *nodetest.Ring
	old  *movingArchive
	do   func(catalog.Command)
}

func withMoveRing(t *testing.T, test func(moveRing)) {
	synctest.Test(t, func(t *testing.T) {
		listener, old := make(pipes), &movingArchive{to: make(pipes)}
		const port = "127.0.0.1:11112"
		ring := nodetest.New(t, nodetest.Config{
			Dial:      listener.dial,
			Configure: func(_ string, cfg *config.Config) { cfg.DIMSE.Listen = port },
			Listen: func(node, address string) net.Listener {
				door := make(pipes)
				if node == "c" && address == port {
					door = old.to
				}
				return closedOnce{door, sync.OnceValue(door.Close)}
			},
		})
		defer ring.Close()
		a := api{T: t, machine: ring.Found("a", "north"), mux: http.NewServeMux()}
		ring.Join("b", "south")
		ring.Join("c", "west")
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
		test(moveRing{a, ring, old, do})
	})
}

func (a moveRing) fetch(s movedStudy, choice, answer, files string) {
	a.Helper()
	a.old.study.Store(&s)
	study, _, _ := uids(s.number, 0)
	a.expect("/ae/OLD/import", fmt.Sprintf(`{"study":%q%s}`, study, choice), answer)
	a.expectFiles(s.number, files)
}

func (a moveRing) send(title string, s movedStudy, isTaken bool) {
	a.Helper()
	s.title = title
	if err := a.old.store(a.Context(), s, 0, 1); (err == nil) != isTaken {
		a.Errorf("study %d from %s: got %v, want taken = %t", s.number, title, err, isTaken)
	}
}

func (a moveRing) setClocks(ahead time.Duration) { a.ring.SetClocks(ahead) }

func of(number int, listed person, files ...person) movedStudy {
	return movedStudy{number: number, listed: listed, files: files, title: "OLD"}
}

func newSeries(number int, p person) movedStudy {
	return movedStudy{number: number, files: []person{p}, seriesSuffix: "9"}
}

func ann(id string) person { return person{id, "Roe^Ann", "19500203"} }
func bob(id string) person { return person{id, "Kim^Bob", "19810405"} }

func TestTheFilesOfACMoveAreCheckedWhereTheyArrive(t *testing.T) {
	withMoveRing(t, func(a moveRing) {
		ring, old, do, fetch, send, setClocks := a.ring, a.old, a.do, a.fetch, a.send, a.setClocks
		const end, refused = `"end":true`, "names another patient than its study"

		first := of(0, ann("1"), person{"1", "ROW^ANN", "19500203"}, ann("1"))
		do(setting.Edition.Put(catalog.EditionRecords - 1))
		fetch(first, "", "osteon upgrade finalize", "")
		do(setting.Edition.Put(catalog.EditionRecords))
		fetch(first, "", end, "1/N 1/N")
		fetch(of(1, ann("2"), bob("2")), "", refused, "")
		fetch(of(2, ann(""), bob("5")), "", refused, "")
		fetch(of(3, bob("1"), ann("1"), bob("1"), ann("9")), `,"apart":true`, refused, "1/FROM-OLD")
		fetch(of(4, bob("4"), bob("4")), `,"patient":"1^^^N","same_person":true`, end, "1/N")

		// Some archives store under a second title.
		s := of(5, bob("1"), bob("1"))
		s.title = "SENDER"
		fetch(s, `,"apart":true`, end, "1/FROM-OLD")
		s.number, s.files, s.namesOriginator = 6, []person{ann("1")}, true
		fetch(s, `,"apart":true`, refused, "")
		s.number, s.files, s.namesOriginator = 7, []person{ann("7")}, false
		fetch(s, `,"apart":true`, refused, "")

		// A file of another study is known by its series, or by its Move Originator.
		s = of(10, bob("10"), bob("10"))
		s.title, s.studySuffix = "SENDER", "0"
		fetch(s, "", "another Study Instance UID", "")
		a.expectFiles(9100, "")
		s.number, s.seriesSuffix, s.namesOriginator = 11, "9", true
		fetch(s, "", "another Study Instance UID", "")
		a.expectFiles(9110, "")

		// A complete fetch leaves no choice behind. An incomplete one changes no other caller's files.
		send("OLD", newSeries(5, bob("1")), false)
		a.expectFiles(5, "1/FROM-OLD")
		send("CT", newSeries(6, bob("1")), true)
		a.expectFiles(6, "1/N")
		s = of(7, bob("1"), bob("1"))
		old.study.Store(&s)
		a.expect("/ae/OLD/fetch", `{"study":"2.25.1007"}`, "has not finished")
		a.expectFiles(7, "")
		fetch(s, `,"patient":"1^^^N","same_person":true`, end, "1/N")

		// A long fetch keeps its choice, and leaves other studies alone.
		s = of(12, bob("12"), bob("12"))
		s.meanwhile = func() {
			s.meanwhile = nil
			old.study.Store(&s)
			for _, ahead := range []time.Duration{40 * time.Minute, 80 * time.Minute} {
				setClocks(ahead)
				time.Sleep(21 * time.Second)
			}
			a.expect("/ae/OLD/import", `{"study":"2.25.1012","apart":true}`, "is being fetched")
			send("SENDER", newSeries(12, ann("13")), false)
			send("CT", newSeries(12, ann("1")), true)
			send("OLD", movedStudy{number: 13, files: []person{ann("1")}, namesOriginator: true}, true)
		}
		fetch(s, `,"patient":"1^^^N","same_person":true`, end, "1/N 1/N")

		ring.Net.Isolate("c")
		fetch(of(8, ann("8"), bob("8")), "", "osteon status", "")
		ring.Net.Heal()
		time.Sleep(10 * time.Second)

		late := of(14, ann("2"), bob("2"))
		fetch(late, "", refused, "")
		a.machine.Kill()
		send("OLD", late, false)
		send("SENDER", late, false)
		setClocks(3 * time.Hour)
		send("OLD", late, false)
		send("CT", newSeries(14, bob("2")), true)
	})
}
