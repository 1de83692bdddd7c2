package missing_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/status"
	"osteon/node"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

var admin = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket"}

// A world is a ring of one node.
type world struct {
	*testing.T
	node    *node.Node
	archive *dicomsvc.Archive
	curator curate.Incomplete
	steps   int
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		n := r.Found("a1", "a").Node()
		test(&world{T: t, node: n, archive: n.Archive(), curator: curate.Incomplete{Service: n.Archive().Curation()}})
	})
}

func (w *world) is(got, want error) {
	w.Helper()
	if !errors.Is(got, want) {
		w.Fatalf("got %v, want %v", got, want)
	}
}

func image(study string, n int) string { return fmt.Sprint(study, ".1.", n) }

// seriesOf puts a thousand images into each series.
func seriesOf(study string, n int) string { return fmt.Sprint(study, ".", 1+n/1000) }

// send stores the images from first to last, both included.
func (w *world) send(study string, first, last int) {
	for n := first; n <= last; n++ {
		data, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7", dicom.SOPInstanceUID, image(study, n),
			dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, seriesOf(study, n), dicom.PatientID, "P"+study,
		).Encode(nil, dicom.ExplicitVRLittleEndian)
		w.is(err, nil)
		_, err = w.archive.Put(w.Context(), ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data), CallingAE: "CT"})
		w.is(err, nil)
	}
}

// begin creates a step, and returns the function that ends it with a list of images.
func (w *world) begin(device, study string) func(state string, first, last int) {
	w.steps++
	uid, p := fmt.Sprint("2.25.99.", w.steps), catalog.Principal{Kind: catalog.PrincipalSystem, Name: device}
	set := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "IN PROGRESS")
	dicom.SetItems(set, dicom.ScheduledStepAttributesSequence, dicom.ItemWith(dicom.StudyInstanceUID, study))
	w.is(w.archive.CreatePerformed(w.Context(), p, uid, set), nil)
	return func(state string, first, last int) {
		images := map[string][]*dicom.Dataset{}
		for n := first; n <= last; n++ {
			images[seriesOf(study, n)] = append(images[seriesOf(study, n)], dicom.ItemWith(dicom.ReferencedSOPInstanceUID, image(study, n)))
		}
		var all []*dicom.Dataset
		for _, uid := range slices.Sorted(maps.Keys(images)) {
			series := dicom.ItemWith(dicom.SeriesInstanceUID, uid)
			dicom.SetItems(series, dicom.ReferencedImageSequence, images[uid]...)
			all = append(all, series)
		}
		set := dicom.ItemWith(dicom.PerformedProcedureStepStatus, state)
		dicom.SetItems(set, dicom.PerformedSeriesSequence, all...)
		w.is(w.archive.SetPerformed(w.Context(), p, uid, set), nil)
	}
}

func (w *world) announce(device, study string, first, last int) {
	w.begin(device, study)("COMPLETED", first, last)
}

// lacks checks the count as a read sees it now.
func (w *world) lacks(study string, want int) {
	w.Helper()
	if got, err := w.archive.Queries().Judge(w.Context(), study); got.Missing != want || err != nil {
		w.Fatalf("%s lacks %d, error %v; want %d", study, got.Missing, err, want)
	}
}

// rest lets the background jobs run.
func (w *world) rest() { time.Sleep(10 * time.Second) }

func (w *world) lists(device, want string) {
	w.Helper()
	list, _, err := w.curator.List(w.Context(), admin, device, "", 10)
	got := ""
	for _, s := range list {
		got += fmt.Sprint(s.Summary.Study, " ", s.Missing, " ", s.Devices, ";")
	}
	if got != want || err != nil {
		w.Fatalf("the list is %q, error %v; want %q", got, err, want)
	}
}

func TestTheCountIsExactAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.send("2.25.1", 1, 2)
		w.announce("CT", "2.25.1", 1, 40)
		w.lacks("2.25.1", 38)
		w.rest()
		w.send("2.25.1", 3, 39)
		w.lacks("2.25.1", 1)
		w.send("2.25.1", 40, 40)
		w.lacks("2.25.1", 0)

		// This step is completed before its first image, and its images come in another order.
		w.announce("CT", "2.25.2", 1, 150)
		w.send("2.25.2", 150, 150)
		w.lacks("2.25.2", 149)
		w.send("2.25.2", 1, 149)
		w.lacks("2.25.2", 0)

		w.announce("CT", "2.25.3", 1, 5000) // more than a record holds
		w.send("2.25.3", 5000, 5000)
		w.lacks("2.25.3", 4999)

		w.rest()
		var left []string
		for mark, err := range missing.Marks(w.Context(), w.node.Catalog().Reader, "") {
			w.is(err, nil)
			left = append(left, mark.Study)
		}
		if !slices.Equal(left, []string{"2.25.3"}) {
			w.Errorf("these studies have a record: %q", left)
		}
	})
}

func TestARecordOfTheFirstReleaseIsExactToo(t *testing.T) {
	inWorld(t, func(w *world) {
		w.send("2.25.1", 1, 1)
		w.announce("CT", "2.25.1", 1, 3)
		w.rest()
		was, err := w.node.Catalog().Record(w.Context(), catalog.WorkArrival, "missing 2.25.1")
		w.is(err, nil)
		w.is(w.node.Member().Do(w.Context(), admin, catalog.PutWork{Kind: was.Kind, Key: was.Key, Base: was.Number, Change: [16]byte{1},
			Index: "2", Body: []byte(`{"version":1,"of_steps":2}`)}), nil)
		w.lacks("2.25.1", 2)
		w.send("2.25.1", 2, 3)
		w.lacks("2.25.1", 0)
	})
}

func TestAnImageThatCameAgainDoesNotCount(t *testing.T) {
	inWorld(t, func(w *world) {
		w.send("2.25.1", 1, 1)
		w.is(missing.Recount(w.Context(), w.archive.Ring().Records(), admin, "2.25.1", image("2.25.1", 2)), nil)
		w.rest()
		w.lacks("2.25.1", 1)
		w.send("2.25.1", 2, 2)
		w.lacks("2.25.1", 0)
	})
}

// move shows a series in another study, or all series if series is empty.
func (w *world) move(study, series, to string) *catalog.CorrectionRecord {
	w.Helper()
	w.rest()
	made, err := w.archive.Curation().Correct(w.Context(), admin,
		curate.Decision{Correction: catalog.Correction{Kind: catalog.MoveSeries, Study: study, Series: series, ToUID: to, Why: "test"}})
	w.is(err, nil)
	return made
}

func (w *world) accepts(study string, images int) {
	w.Helper()
	if done, err := w.curator.Accept(w.Context(), admin, []string{study}); err != nil || done.Images != images {
		w.Fatalf("got %+v, error %v; want %d images", done, err, images)
	}
	w.lacks(study, 0)
}

func TestAMergedStudyBringsWhatItLacks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.send("2.25.1", 1, 2)
		w.announce("CT", "2.25.1", 1, 10)
		w.send("2.25.2", 1, 1)
		merge := w.move("2.25.1", "", "2.25.2")
		w.lacks("2.25.2", 8)
		w.lacks("2.25.1", 0)
		w.lists("CT", "2.25.2 8 [CT];")
		// The record would expire without its study.
		_, err := w.node.Catalog().Study(w.Context(), "2.25.1")
		w.is(err, nil)

		_, err = w.archive.Curation().UndoCorrection(w.Context(), admin, merge.Number, "test")
		w.is(err, nil)
		w.lacks("2.25.2", 0)
		w.lacks("2.25.1", 8)

		w.move("2.25.1", "", "2.25.2")
		w.announce("MR", "2.25.2", 1, 2)
		w.send("2.25.1", 3, 4)
		w.lacks("2.25.2", 7)
		w.rest()
		w.lists("", "2.25.2 7 [CT MR];")
		w.accepts("2.25.2", 7)
		w.send("2.25.1", 5, 5)
		w.rest()
		w.lacks("2.25.2", 0)
	})
}

func TestAMovedSeriesTakesWhatItLacks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.send("2.25.1", 999, 1000)
		w.announce("CT", "2.25.1", 999, 1003)
		w.send("2.25.2", 1, 1)
		w.move("2.25.1", "2.25.1.2", "2.25.2")
		w.lacks("2.25.2", 3)
		w.lacks("2.25.1", 0)
		w.lists("", "2.25.2 3 [CT];")

		w.announce("CT", "2.25.1", 997, 998)
		w.lists("", "2.25.1 2 [CT];2.25.2 3 [CT];")
		w.accepts("2.25.1", 2)
		w.lacks("2.25.2", 3)

		// Nobody knows the series of an image that a commitment request has announced.
		w.is(missing.Recount(w.Context(), w.archive.Ring().Records(), admin, "2.25.1", image("2.25.1", 1004)), nil)
		w.lacks("2.25.1", 1)
		w.lacks("2.25.2", 4)
		w.send("2.25.1", 1001, 1004)
		w.lacks("2.25.1", 0)
		w.lacks("2.25.2", 0)
	})
}

func TestALongListWithoutAStepCanBeFilled(t *testing.T) {
	inWorld(t, func(w *world) {
		var uids []string
		for n := range 4100 { // more than a record holds
			uids = append(uids, image("2.25.1", n))
		}
		w.is(missing.Recount(w.Context(), w.archive.Ring().Records(), admin, "2.25.1", uids...), nil)
		w.lacks("2.25.1", 4100)
		w.send("2.25.1", 0, 4)
		w.lacks("2.25.1", 4095)
	})
}

func TestTheBeginningOfALongListIsNotForgotten(t *testing.T) {
	inWorld(t, func(w *world) {
		var uids []string
		for n := range missing.UIDsMax + 4 {
			uids = append(uids, image("2.25.1", n))
		}
		w.is(missing.Recount(w.Context(), w.archive.Ring().Records(), admin, "2.25.1", uids...), nil)
		w.send("2.25.1", 4, missing.UIDsMax+9) // the last six were not announced
		w.rest()
		w.lacks("2.25.1", 4)
		w.send("2.25.1", 0, 0)
		w.lacks("2.25.1", 3)
		w.accepts("2.25.1", 3)
		w.send("2.25.1", 1, 1)
		w.rest()
		w.lacks("2.25.1", 0)
	})
}

func TestAnIslandCountsWhatItsDevicesAnnounce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		r.Found("a1", "a")
		r.Join("a2", "a")
		r.Join("b1", "b")
		var island []*world
		for _, name := range []string{"c1", "c2"} {
			n := r.Join(name, "c").Node()
			island = append(island, &world{T: t, node: n, archive: n.Archive()})
		}
		r.AwaitReady()
		w := island[0]
		w.rest()
		r.Net.Split("c1", "c2")
		time.Sleep(time.Minute)
		w.send("2.25.1", 1, 2)
		w.announce("CT", "2.25.1", 1, 40)
		time.Sleep(2 * time.Minute)
		for _, w := range island {
			w.lacks("2.25.1", 38)
		}
		w.send("2.25.1", 3, 4)
		r.Net.Heal()
		for range 600 { // no moment between the island's count and the ring's has a success
			w.lacks("2.25.1", 36)
			time.Sleep(100 * time.Millisecond)
		}
		w.send("2.25.1", 5, 40)
		w.lacks("2.25.1", 0)
	})
}

func TestARejectedOrDeletedImageHasArrived(t *testing.T) {
	inWorld(t, func(w *world) {
		w.send("2.25.1", 1, 2)
		w.announce("CT", "2.25.1", 1, 2)
		w.rest()
		second := curate.Removal{Study: "2.25.1", Instances: []string{image("2.25.1", 2)}}
		w.is(w.archive.Curation().Reject(w.Context(), admin, second, "113001"), nil)
		w.rest()
		w.lacks("2.25.1", 0)
		w.is(w.archive.Curation().Delete(w.Context(), admin, second, "test", false), nil)
		w.rest()
		w.lacks("2.25.1", 0)
	})
}

func TestAnAcceptanceCoversWhatIsMissingNow(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, study := range []string{"2.25.1", "2.25.2"} {
			w.send(study, 1, 2)
			w.announce("CT", study, 1, 10)
		}
		w.announce("CT", "2.25.3", 1, 10) // none of its images has arrived
		w.rest()
		w.lists("", "2.25.1 8 [CT];2.25.2 8 [CT];")

		_, err := w.curator.Accept(w.Context(), admin, []string{"2.25.1", "2.25.404"})
		w.is(err, status.ErrNotFound)
		_, err = w.curator.Accept(w.Context(), catalog.Principal{Kind: catalog.PrincipalToken, Name: "nobody"}, []string{"2.25.1"})
		w.is(err, status.ErrDenied)
		w.lacks("2.25.1", 8)

		done, err := w.curator.Accept(w.Context(), admin, []string{"2.25.1", "2.25.2", "2.25.1"})
		if err != nil || done != (curate.Accepted{Studies: 2, Images: 16}) {
			w.Fatalf("got %+v, error %v", done, err)
		}
		w.lacks("2.25.1", 0)
		w.send("2.25.1", 3, 3)
		w.rest()
		w.lacks("2.25.1", 0)
		w.lists("", "")

		w.announce("CT", "2.25.1", 9, 12)
		w.lacks("2.25.1", 2)
	})
}

func TestAnExcuseCoversOneDevice(t *testing.T) {
	inWorld(t, func(w *world) {
		w.send("2.25.1", 1, 1)
		w.send("2.25.2", 1, 1)
		w.announce("CT", "2.25.1", 1, 4)
		w.announce("CT", "2.25.2", 1, 4)
		w.announce("MR", "2.25.2", 5, 6)
		w.rest()
		w.lists("MR", "2.25.2 5 [CT MR];")

		done, err := w.curator.Excuse(w.Context(), admin, "CT", true)
		if err != nil || done != (curate.Accepted{Studies: 2, Images: 6}) {
			w.Fatalf("got %+v, error %v", done, err)
		}
		w.send("2.25.3", 1, 1)
		w.announce("CT", "2.25.3", 1, 4)
		w.rest()
		w.lists("", "2.25.2 2 [MR];")

		_, err = w.curator.Excuse(w.Context(), admin, "CT", false)
		w.is(err, nil)
		w.announce("CT", "2.25.1", 5, 5)
		w.lacks("2.25.1", 1)
	})
}

func TestDecisionsWaitForTheUpgrade(t *testing.T) {
	inWorld(t, func(w *world) {
		w.send("2.25.1", 1, 1)
		w.is(w.node.Member().Do(w.Context(), admin, setting.Edition.Put(7)), nil)
		_, err := w.curator.Accept(w.Context(), admin, []string{"2.25.1"})
		w.is(err, catalog.ErrEdition)
		_, err = w.curator.Excuse(w.Context(), admin, "CT", true)
		w.is(err, catalog.ErrEdition)
	})
}

func TestIsClosed(t *testing.T) {
	inWorld(t, func(w *world) {
		want := func(closed bool) {
			t.Helper()
			for range 2 { // before and after the steps are indexed
				if got, err := missing.IsClosed(w.Context(), w.node.Catalog().Reader, "2.25.1"); got != closed || err != nil {
					t.Fatalf("got %t, error %v; want %t", got, err, closed)
				}
				time.Sleep(time.Minute)
			}
		}
		w.announce("CT", "2.25.2", 1, 1)
		want(false)
		first, second := w.begin("CT", "2.25.1"), w.begin("MR", "2.25.1")
		want(false)
		second("COMPLETED", 1, 0)
		want(false)
		first("COMPLETED", 1, 0)
		want(true)
		w.begin("US", "2.25.1")("DISCONTINUED", 1, 0)
		want(false)
	})
}
