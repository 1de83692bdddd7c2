package life

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"
)

// newBatch starts a batch, and returns its path.
func (w *world) newBatch(credential string, task object, studies ...string) string {
	task["studies"] = studies
	return "/batches/" + w.do(credential, "POST /batches", task)["id"].(string)
}

func (w *world) holdInBatch() *study {
	s := one(w, w.stored(local))
	w.tell("A lawyer holds %s and an unknown study in a batch.", s)
	b := w.newBatch(root, object{"action": "hold", "reason": "class action"}, "2.25.404", s.uid)
	w.do(root, "POST "+b+"/retry", nil)
	w.await("the batch ends", func() bool { return w.do(root, "GET "+b, nil)["state"] == "finished" })
	problems := w.do(root, "GET "+b+"/problems", nil)["problems"].([]any)
	if len(problems) != 1 || !strings.Contains(w.ask(root, "GET /api/v1/studies/"+s.uid, nil).text, "class action") {
		fail("a batch misreports its work", "%s should be held, and the problems are %v", s, problems)
	}
	w.do(root, "POST "+b+"/cancel", nil)
	s.held = true
	return s
}

// downloadInBatch also fetches the earlier downloads again, whose studies may have changed since.
func (w *world) downloadInBatch() *study {
	g := w.grant()
	w.tell("%s downloads %s in a batch.", g.by.name, g.study)
	g.path = "/api/v1" + w.newBatch(g.by.token, object{"action": "download"}, g.study.uid)
	w.downloads = append(w.downloads, g)
	for _, d := range w.downloads {
		// As in the download of one study, a clinician gets the stray images of their own hospital.
		strays := func(it *item) bool { return it.isOf(d.by.issuer) }
		r := func() reader {
			return reader{who: d.by.name, may: d.may(), must: d == g && g.must(), strays: strays, content: "current"}
		}
		w.read(r, d.by.token, d.path, d.study, door{"GET /zip", true, true})
	}
	return g.study
}

func (w *world) shareInBatch() *study {
	a, b := w.grant(), w.grant()
	need(a.by == b.by && a.chart.person != b.chart.person)
	w.tell("%s shares %s and %s in a batch.", a.by.name, a.study, b.study)
	path := w.newBatch(a.by.token, object{"action": "share"}, a.study.uid, b.study.uid)
	var made []struct {
		Link struct {
			URL     string
			Studies []string
		}
	}
	must(0, json.Unmarshal([]byte(w.ask(a.by.token, "POST /api/v1"+path+"/links", object{"download": true}).text), &made))
	for i, g := range []*grant{a, b} {
		if len(made) != 2 || !slices.Equal(made[i].Link.Studies, []string{g.study.uid}) {
			fail("a batch mixes patients", "its links are %v", made)
		}
		link := must(url.Parse(made[i].Link.URL))
		g.path, g.secret, w.links = strings.TrimSuffix(link.Path, "/"), link.Fragment, append(w.links, g)
	}
	return a.study
}
