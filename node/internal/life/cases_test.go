package life

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
)

// This file holds short fixed stories about the newer features.

func TestFixedStories(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.dice = rand.New(rand.NewPCG(0, 0))
		failed := attempt(func() {
			w.setUp()
			var studies []*study
			for _, p := range w.people[:3] {
				s := w.newStudy(p, p.home)
				w.store(w.newItem(s), s.said, p.home)
				studies = append(studies, s)
			}
			w.settle(w.desk)
			w.downloadInAnEmergency(studies[0], studies[1])
			w.pickAReferredPatient(w.people[3])
			w.readAReportInTheLog(studies[1])
			w.eraseOneOfTwoRecords(studies[2])
		})
		if failed != nil {
			t.Fatalf("%s: %s", failed.rule, failed.detail)
		}
	})
}

func (w *world) downloadInAnEmergency(own, foreign *study) {
	c := w.clinicians[0]
	w.do(c.token, "POST /emergency", object{"reason": "trauma"})
	if a := w.ask(c.token, "GET /dicom-web/studies/"+foreign.uid, nil); !strings.Contains(a.text, foreign.items[0].token) {
		fail(lost, "emergency access does not open %s: %d", foreign, a.code)
	}
	if a := w.ask(c.token, "POST /api/v1/sends", object{"studies": []string{own.uid, foreign.uid}, "to": "CLINIC"}); !strings.Contains(a.text, "one patient at a time") {
		fail("somebody gets what is not for them", "a send of two patients in an emergency: %d %s", a.code, a.text)
	}
	all := "/batches/" + w.do(c.token, "POST /batches", object{"action": "download", "matches": object{}})["id"].(string)
	got := w.ask(c.token, "GET /api/v1"+all+"/zip", nil).text + w.ask(c.token, "POST /api/v1/search/list/csv", object{}).text +
		w.ask(c.token, "GET /api/v1"+w.newBatch(c.token, object{"action": "download"}, own.uid, foreign.uid)+"/zip", nil).text
	if strings.Contains(got, foreign.uid) || !strings.Contains(got, own.items[0].token) {
		fail("somebody gets what is not for them", "bulk work in an emergency gives %v", studyUID.FindAllString(got, -1))
	}
}

func (w *world) pickAReferredPatient(p *person) {
	for _, text := range []string{p.family + " " + p.given, p.home.id} {
		if got := w.ask(root, "POST /api/v1/search/patients", object{"text": text, "limit": 8}).text; !strings.Contains(got, p.name()) {
			fail(lost, "the picker finds %s for %s", got, text)
		}
	}
	w.do(root, "POST /import?name=letter.pdf&patient="+url.QueryEscape(p.home.String()), "%PDF-1.4\n%%EOF\n")
}

func (w *world) readAReportInTheLog(s *study) {
	w.message(s.typed.issuer, "ORU^R01", pid(s.typed, s.person), obr(s, "F"), "OBX|1|TX|||normal||||||F")
	var id string
	fmt.Sscanf(w.ask(root, "GET /api/v1/hl7/messages?type=ORU", nil).text, `[{"id":%q`, &id)
	w.do(w.limited["engineer"], "GET /hl7/messages/"+id, nil)
	w.eventually(func() {
		readers := w.do(root, "GET /audit/report?patient="+url.QueryEscape(s.typed.String()), nil)["readers"].([]any)
		if got := fmt.Sprint(where(readers, func(r any) bool { return r.(object)["name"] == "engineer" })); !strings.Contains(got, "viewed") {
			fail(lost, "the access report says %s", got)
		}
	})
}

func (w *world) eraseOneOfTwoRecords(s *study) {
	p := s.person
	bare := w.newStudy(p, p.newChart(p.home.id, ""))
	w.store(w.newItem(bare), bare.said, bare.typed)
	w.settle(w.desk)
	w.eventually(w.checkQuestions)
	b := w.newBatch(root, object{"action": "label", "add": []string{p.given}}, s.uid)
	w.await("the batch ends", func() bool { return w.do(root, "GET "+b, nil)["state"] == "finished" })
	id := w.request(object{"kind": "erase", "patient": p.home.String(), "studies": []string{s.uid}})
	if a := w.ask(root, "GET /api/v1/requests", nil); a.code != http.StatusOK || !strings.Contains(a.text, `"duplicates":["`+p.home.id) {
		fail("a request omits a duplicate", "%s", a.text)
	}
	w.approve(id)
	if got := fmt.Sprint(w.do(root, "GET /requests/"+id+"/certificate", nil)); !strings.Contains(got, "likely the same person") {
		fail("a certificate omits an exception", "%s", got)
	}
	if got := w.ask(root, "GET /api/v1/batches", nil).text; strings.Contains(got, p.given) {
		fail("an erased person is still known", "%s", got)
	}
}
