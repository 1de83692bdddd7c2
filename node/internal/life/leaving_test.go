package life

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
)

// checkPreview wants the sender of a link to see its patient, and which images and notes it shows.
func (w *world) checkPreview(g *grant) {
	preview := w.do(g.by.token, "POST /dry-run/batches", object{"action": "share", "studies": []string{g.study.uid}, "content": g.content})
	if !strings.Contains(fmt.Sprint(preview["named"]), "patient_id:"+g.chart.id+" ") {
		fail("a preview names another patient", "%v, want %s", preview, g.chart)
	}
	for _, series := range preview["series"].([]any) {
		for _, it := range where(g.study.items, func(it *item) bool { return it.series == series.(object)["series"] }) {
			if series.(object)["leaves"] != it.leaves(cmp.Or(g.content, "final")) {
				fail("a preview differs from its link", "%s is %v", it.token, series)
			}
		}
	}
}

// makeDisc asks for a disc of two studies. It must be refused unless both are surely one patient's.
func (w *world) makeDisc() *study {
	s := one(w, w.stored(local))
	other := one(w, w.stored(func(other *study) bool { return local(other) && (other.chart() == s.chart() || w.dice.IntN(8) == 0) }))
	w.tell("A clerk makes a disc of %s and %s.", s, other)
	w.eventually(func() {
		a := w.ask(root, "GET /api/v1/disc?studies="+s.uid+","+other.uid, nil)
		isMade := a.code == http.StatusOK || a.code == http.StatusPartialContent
		isOne := w.group(s.chart())[other.chart()] && !s.doubted() && !other.doubted()
		switch isPlain := isOne && !s.mixed() && !other.mixed() && !s.split && !other.split; {
		case isMade && !isOne:
			fail("a disc mixes patients", "it has %s and %s", s, other)
		case !isMade && isPlain && !w.confused(s.person) && !w.confused(other.person):
			fail(lost, "the disc of %s and %s: %d %s", s, other, a.code, a.text)
		}
		for _, it := range append(s.items[:len(s.items):len(s.items)], other.items...) {
			has, may := strings.Contains(a.text, it.token), it.leaves("final") && !it.rejected && !it.stray()
			if has && !may {
				fail("somebody gets what is not for them", "the disc has %s of %s", it.token, it.study)
			} else if isMade && !has && may && it.about == nil {
				fail(lost, "the disc lacks %s of %s", it.token, it.study)
			}
		}
	})
	return s
}
