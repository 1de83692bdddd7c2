package life

import (
	"net/http"
	"strings"
)

// labelOf names a study, so a label shows where it has leaked from.
func labelOf(s *study) string { return "case " + s.uid }

// label has a clinician give a study its label, or take it away.
func (w *world) label() *study {
	s, c := one(w, w.stored(local)), one(w, w.clinicians[:])
	verb := "add"
	if s.labelled {
		verb = "remove"
	}
	w.tell("%s tries to %s the label of %s.", c.name, verb, s)
	w.eventually(func() {
		if c.issuer == s.chart().issuer && w.coin() {
			b := w.newBatch(c.token, object{"action": "label", verb: []string{labelOf(s)}}, s.uid)
			w.await("the batch ends", func() bool { return w.do(c.token, "GET "+b, nil)["state"] == "finished" })
			s.labelled = !s.labelled
			return
		}
		a := w.ask(c.token, "POST /api/v1/studies/"+s.uid+"/labels", object{verb: []string{labelOf(s)}})
		switch done, may := a.code == http.StatusOK, c.issuer == s.chart().issuer; {
		case done && !may:
			fail("somebody gets what is not for them", "%s labels %s", c.name, s)
		case done:
			s.labelled = !s.labelled
		case may:
			fail(lost, "%s cannot label %s: %d %s", c.name, s, a.code, a.text)
		}
	})
	w.eventually(func() {
		own := w.ask(root, "GET /api/v1/studies/"+s.uid+"/labels", nil).text
		found := w.ask(root, "POST /api/v1/search/list/csv", object{"label": labelOf(s)}).text
		if strings.Contains(own, s.uid) != s.labelled || strings.Contains(found, s.uid) != s.labelled {
			fail(lost, "%s has %s, and the filter finds %s", s, own, found)
		}
	})
	return s
}

// checkLabels wants labels and exported rows to follow their studies through all corrections.
func (w *world) checkLabels() {
	c := one(w, w.clinicians[:])
	names := w.ask(c.token, "GET /api/v1/labels", nil).text
	export := w.ask(c.token, "POST /api/v1/search/list/csv", object{}).text
	for _, s := range w.studies {
		switch may := !s.erased && s.chart().issuer == c.issuer; {
		case !may && strings.Contains(names+export, s.uid):
			fail("somebody gets what is not for them", "%s finds %s among the labels or in the export", c.name, s)
		case may && (strings.Contains(names, labelOf(s)) != s.labelled || strings.Contains(export, labelOf(s)) != s.labelled):
			fail(lost, "%s gets the labels %s, but labelled is %t for %s", c.name, names, s.labelled, s)
		}
	}
}
