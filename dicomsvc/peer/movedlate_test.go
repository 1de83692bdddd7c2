package peer_test

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

const fetchEnd = `"end":true`

// fetchPlain asks for a study in the way of a migration.
func (a moveRing) fetchPlain(s movedStudy, files string) {
	a.Helper()
	a.old.study.Store(&s)
	study, _, _ := uids(s.number, 0)
	a.expect("/ae/OLD/fetch", fmt.Sprintf(`{"study":%q}`, study), `"received":1`)
	a.expectFiles(s.number, files)
}

func TestACMoveBringsNoUnmarkedFileOfAnotherStudy(t *testing.T) {
	withMoveRing(t, func(a moveRing) {
		a.send("CT", newSeries(0, ann("1")), true)
		s := of(1, bob("2"), bob("2"))
		s.meanwhile = func() {
			a.send("OLD", newSeries(2, bob("2")), false)
			a.send("OLD", newSeries(3, bob("1")), false)
			a.send("OLD", newSeries(4, ann("1")), true)
			a.send("OLD", newSeries(5, bob("5")), true)
			a.send("CT", newSeries(6, bob("2")), true)
			a.fetchPlain(of(7, bob("2"), bob("2")), "2/N")
		}
		a.fetch(s, "", fetchEnd, "2/N")
		a.send("OLD", newSeries(2, bob("2")), true)

		s = of(10, bob("1"), bob("1"))
		s.studySuffix, s.seriesSuffix = "0", "9"
		a.fetch(s, `,"apart":true`, "another Study Instance UID", "")
		a.send("OLD", s, false)
		a.expectFiles(9100, "")
	})
}

func TestTheLateFilesOfACMoveAreRefused(t *testing.T) {
	withMoveRing(t, func(a moveRing) {
		a.fetch(of(0, ann("1"), ann("1")), "", fetchEnd, "1/N")
		a.send("OLD", newSeries(0, bob("1")), false)
		a.send("OLD", newSeries(0, ann("2")), false)
		a.send("OLD", newSeries(0, ann("1")), true)

		// The chosen patient is erased before the first file comes, so no tombstone covers the study.
		n, erased := a.machine.Node(), of(1, bob("PID7"), bob("PID7"))
		s := erased
		s.meanwhile = func() {
			gone := map[catalog.PatientKey]time.Time{{Issuer: "N", ID: "1"}: time.Now()}
			if err := n.Archive().Ring().Records().Erase(a.Context(), record.Erased{Patients: gone}); err != nil {
				a.Error(err)
			}
			time.Sleep(time.Second)
		}
		a.fetch(s, `,"patient":"1^^^N","same_person":true`, "an erasure", "")
		for w, err := range n.Member().Catalog().Records(a.Context(), catalog.WorkMigration, "", "") {
			text := w.Key + w.Index + string(w.Body)
			if err != nil || strings.Contains(text, "2.25.") || strings.Contains(text, "PID7") {
				a.Errorf("the erasure left %s, %v", text, err)
			}
		}
		a.send("SENDER", erased, false)
		a.send("OLD", newSeries(1, bob("PID7")), false)
		s.title, s.studySuffix, s.seriesSuffix, s.namesOriginator = "SENDER", "0", "9", true
		err := a.old.store(a.Context(), s, 0, importer.MoveID("2.25.1001"))
		if !strings.Contains(fmt.Sprint(err), "fetch the study again") {
			a.Errorf("a file with the Move Originator: got %v, want a refusal", err)
		}
		a.fetch(erased, "", fetchEnd, "PID7/N")

		for _, number := range []int{2, 3} {
			a.fetch(of(number, ann("3"), bob("3")), "", "names another patient", "")
		}
		a.setClocks(29 * 24 * time.Hour)
		a.send("OLD", newSeries(2, bob("3")), false)
		a.fetchPlain(of(3, bob("3"), bob("3")), "3/N")
		a.setClocks(31 * 24 * time.Hour)
		a.send("OLD", newSeries(2, bob("3")), true)
	})
}

func TestARefusedCMoveHoldsUpNoStore(t *testing.T) {
	withMoveRing(t, func(a moveRing) {
		asked, unasked := of(0, ann("1"), bob("1")), of(1, ann("2"), ann("2"))
		a.fetch(asked, "", "names another patient", "")
		a.setClocks(2 * time.Hour)
		for _, s := range []movedStudy{asked, unasked} {
			s.knowsNoRing = true
			a.fetch(s, "", "register the title", "")
		}
		a.send("OLD", newSeries(2, ann("2")), true)
		a.setClocks(4 * time.Hour)
		a.send("CT", unasked, true)
		a.send("OLD", asked, false) // the first C-MOVE can still bring it
	})
}

func TestAFetchBlamesNoArchiveForAnOrdinarySend(t *testing.T) {
	withMoveRing(t, func(a moveRing) {
		s := of(0, ann("1"), bob("1"))
		s.meanwhile = func() { a.send("OLD", newSeries(1, ann("1")), false) }
		a.fetch(s, "", "send it again in an hour", "")
	})
}

func TestAStoreOfNoCMoveIsCheckedLikeAScanners(t *testing.T) {
	withMoveRing(t, func(a moveRing) {
		for i, title := range []string{"CT", "OLD"} {
			a.fetch(of(i, ann(title), ann(title)), "", fetchEnd, title+"/N")
			a.send(title, newSeries(10+i, bob(title)), true)
			time.Sleep(10 * time.Second)
			w := httptest.NewRecorder()
			a.mux.ServeHTTP(w, httptest.NewRequestWithContext(a.Context(), "GET", "/v1/qc", nil))
			if study, _, _ := uids(10+i, 0); !strings.Contains(w.Body.String(), study) {
				a.Errorf("quality control does not ask about the store of %s: %s", title, w.Body)
			}
		}
	})
}

func TestAFetchThatEndsWhileItIsRecordedHoldsUpNoStore(t *testing.T) {
	withMoveRing(t, func(a moveRing) {
		n := a.machine.Node()
		for step := 0; ; step++ { // the caller goes away at each look at the clock
			ctx, cancel := context.WithCancel(a.Context())
			defer cancel()
			looks := 0
			now := func() time.Time {
				if looks++; looks == step+1 {
					cancel()
				}
				return time.Now()
			}
			files := importer.New(importer.Config{Catalog: n.Member().Catalog(), FS: vfs.NewMem(), Dir: "spool", Now: now})
			study, series, _ := uids(step, 0)
			moves := importer.NewMoves(files, n.Archive().Ring(), nil)
			e, err := moves.Expect(ctx, "OLD", study, []string{series}, importer.Choice{})
			isLast := ctx.Err() == nil
			if time.Sleep(time.Second); err == nil {
				if _, err := moves.Expect(a.Context(), "OLD", study, []string{series}, importer.Choice{}); err == nil {
					a.Error("a second fetch of the study was let in")
				}
				err = errors.Join(e.Withdraw(ctx), e.End(ctx, true))
			}
			if err != nil && !errors.Is(err, context.Canceled) {
				a.Errorf("step %d: %v", step, err)
			}
			time.Sleep(time.Second)
			if a.send("OLD", of(step, ann(fmt.Sprint(step)), ann(fmt.Sprint(step))), true); isLast {
				return
			}
		}
	})
}
