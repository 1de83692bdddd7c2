package life

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
)

// This file holds fixed stories in which an image comes to the ring once more.

func TestAnImageComesAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.dice = rand.New(rand.NewPCG(0, 0))
		w.setUp()
		for i, story := range []func(){w.takeACorrectionBack, w.bringBackOurOwnDisc} {
			if failed := attempt(story); failed != nil {
				t.Errorf("story %d: %s: %s", i, failed.rule, failed.detail)
			}
		}
	})
}

func (w *world) takeACorrectionBack() {
	p := w.newcomer("ROWAN", "RUTH", "19630405")
	for _, pause := range []time.Duration{time.Millisecond, time.Second, 10 * time.Second} {
		for _, sides := range [][]string{{"LEFT", "RIGHT", "LEFT"}, {"LEFT", "RIGHT", "LEFT", "RIGHT"}} {
			s := w.newStudy(p, p.home)
			file := image(w.newItem(s), p.exactly(), p.home)
			for _, side := range sides {
				file.SetStrings(dicom.StudyDescription, "WRIST "+side)
				w.storeAs(p.home.issuer, file)
				time.Sleep(pause)
			}
			time.Sleep(15 * time.Second)
			if last := "WRIST " + sides[len(sides)-1]; !strings.Contains(w.listing(s), last) && !w.isAsked(s) {
				fail(lost, "after %q with pauses of %s, nobody asks about %s", sides, pause, w.listing(s))
			}
		}
	}
}

func (w *world) bringBackOurOwnDisc() {
	p, namesake := w.newcomer("WILLOW", "WANDA", "19580607"), w.newcomer("YEW", "YVES", "19710203")
	namesake.home = namesake.newChart(p.home.id, hospitals[1])
	s := w.scanned(p.newChart(p.home.id, hospitals[0]), p.exactly())
	w.scanned(namesake.home, namesake.exactly())
	var discs []string
	for _, description := range []string{"KNEE", "KNIE GRÖSSER", "HIP"} {
		discs = append(discs, w.ask(root, "GET /api/v1/disc?studies="+s.uid, nil).text)
		w.do(root, "POST /corrections", object{"kind": "study correct", "study": s.uid, "values": object{"StudyDescription": description}, "why": "checked"})
	}
	for i, disc := range discs {
		w.do(root, "POST /import?name=disc.iso", disc)
		if w.settle(w.desk); w.isAsked(s) || !strings.Contains(w.listing(s), "HIP") {
			fail("an import changes the study", "after disc %d: %s", i, w.listing(s))
		}
	}

	for _, edited := range []string{s.items[0].token, "KNEE"} {
		w.do(root, "POST /import?name=edited.iso", strings.ReplaceAll(discs[1], edited, strings.Repeat("X", len(edited))))
		w.settle(w.desk)
		id, _ := w.questionOn(s) // a file that was edited after it left is no duplicate
		w.do(root, "POST /qc/"+id, object{"answer": "keep", "why": "checked"})
	}
}

func TestAllFieldsAreTheSameAfterSealing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.dice = rand.New(rand.NewPCG(0, 0))
		w.setUp()
		p := w.newcomer("ROWAN", "RUTH", "19630405")
		s := w.newStudy(p, p.home)
		file := image(w.newItem(s), p.exactly(), p.home)
		file.SetStrings(dicom.SliceThickness, "1.25")
		w.storeAs(p.home.issuer, file)
		for _, when := range []string{"before", "after"} {
			if a := w.ask(root, "GET /dicom-web/studies/"+s.uid+"/instances?includefield=all", nil); !strings.Contains(a.text, `"00180050":{"vr":"DS","Value":[1.25]}`) {
				t.Errorf("%s sealing: %s", when, a.text)
			}
			w.awaitSafe()
		}
	})
}
