package life

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file holds fixed stories in which a mistake is corrected, and nothing of it may stay.

func TestNothingStaysOfAMistake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.dice = rand.New(rand.NewPCG(0, 0))
		w.setUp()
		for i, story := range []func(){
			w.rejectTheFirstImage, w.moveTheSeriesOfAnotherExam, w.correctTheSideAtTheScanner,
			w.importAnOlderStrangersStudy, w.answerWithAKnownPatientsID, w.undoWhatWasReplaced, w.scanHalfNames,
			w.resendAsAnotherPerson, w.resendAsAnotherPicture, w.resendWithAnOverlay, w.resendOverACuratorsCorrection,
			w.rejectTheImageOfARule, w.rejectAfterARulesMove, w.rejectTheImageOfAResend, w.undoWhatChangedNothing, w.rejectAnImageOfARemovedDevice, w.readTwoPeopleWithOneID,
			w.renewARulesEdits, w.moveByARuleAfterACurator,
		} {
			if failed := attempt(story); failed != nil {
				t.Errorf("story %d: %s: %s", i, failed.rule, failed.detail)
			}
		}
	})
}

// scanKneeAndHip stores a study whose first image has the values of another exam.
func (w *world) scanKneeAndHip(p *person) *study {
	s := w.newStudy(p, p.home)
	for _, exam := range []string{"KNEE", "HIP"} {
		file := image(w.newItem(s), p.exactly(), p.home)
		file.SetStrings(dicom.StudyDescription, exam)
		file.SetStrings(dicom.AccessionNumber, exam+p.home.id)
		w.storeAs(p.home.issuer, file)
		w.settle(w.desk)
	}
	return s
}

func (w *world) wantExam(uid, exam string, p *person) {
	for _, other := range []string{"KNEE", "HIP"} {
		for _, key := range []string{"AccessionNumber=" + other + p.home.id, "StudyDescription=" + other} {
			if got := w.ask(root, "GET /dicom-web/studies?"+key, nil).text; strings.Contains(got, uid+`"`) != (other == exam) {
				fail("queries and files disagree", "want %s, but %s finds %s", exam, key, got)
			}
		}
	}
}

func (w *world) wantRefusal(request string, body any, text string) {
	if a := w.ask(root, strings.Replace(request, " ", " /api/v1", 1), body); a.code != http.StatusConflict || !strings.Contains(a.text, text) {
		fail("a request that changes nothing succeeds", "%s: %d %s; want %q", request, a.code, a.text, text)
	}
}

func (w *world) rejectTheFirstImage() {
	p := w.newcomer("GINKGO", "GRETA", "19430506")
	s := w.scanKneeAndHip(p)
	first := object{"series": s.items[0].series, "code": "113038", "reason": "a wrong entry"}
	w.wantRefusal("POST /studies/"+s.uid+"/restore", first, "nothing of it is rejected")
	for range 2 { // in the journal, and sealed
		w.do(root, "POST /studies/"+s.uid+"/reject", first)
		w.wantExam(s.uid, "HIP", p)
		w.do(root, "POST /studies/"+s.uid+"/restore", first)
		w.wantExam(s.uid, "KNEE", p)
		time.Sleep(2 * time.Minute)
	}
	// As after a rejection note, no person waits for the new values.
	removal := catalog.Removal{Study: s.uid, Series: s.items[0].series}
	must(0, w.desk.Node().Member().Do(w.ctx, w.desk.Node().Member().System(), catalog.Delete{Removal: removal, Shown: true}))
	time.Sleep(3 * time.Second)
	w.wantExam(s.uid, "HIP", p)
	w.wantRefusal("POST /studies/"+s.uid+"/restore", first, "deleted")
}

// judgeFirstImage rejects or restores the first series of a study.
func (w *world) judgeFirstImage(s *study, verb string) {
	w.do(root, "POST /studies/"+s.uid+"/"+verb, object{"series": s.items[0].series, "code": "113038", "reason": "a wrong entry"})
}

// wantListed checks the list of studies and the file of the study's last image.
func (w *world) wantListed(s *study, want, gone string) {
	file := w.ask(root, "GET /dicom-web/studies/"+s.uid+"/series/"+s.items[len(s.items)-1].series+"/metadata", nil).text
	file, _, _ = strings.Cut(file, `"04000561"`) // the former values
	if got := w.listing(s); !strings.Contains(got, want) || strings.Contains(got+file, gone) {
		fail("queries and files disagree", "want %s and not %s in %s and %s", want, gone, got, file)
	}
}

func (w *world) rejectTheImageOfARule() {
	w.register("OLDCR", hospitals[0])
	w.do(root, "POST /device-rules", object{"name": "old", "from": "OLDCR", "edits": []object{
		{"action": "replace", "attribute": "AccessionNumber", "pattern": "^0+"}, {"action": "set", "attribute": "IssuerOfPatientID", "value": hospitals[0]},
		{"action": "copy", "attribute": "StudyDescription", "from": "ProtocolName"},
	}})
	time.Sleep(5 * time.Second)
	p := w.newcomer("MAPLE", "MIA", "19480708")
	s := w.newStudy(p, p.home)
	for _, exam := range [][2]string{{"KNEE", "MAPLE^MIA^WRONG"}, {"HIP", "MAPLE^MIA"}} {
		file := image(w.newItem(s), description{name: exam[1], born: p.born, sex: p.sex}, p.home)
		file.SetStrings(dicom.PatientID, "ONLY-OLDCR")
		file.SetStrings(dicom.IssuerOfPatientID, "MAKER")
		file.SetStrings(dicom.ProtocolName, exam[0])
		file.SetStrings(dicom.AccessionNumber, "00"+exam[0]+p.home.id)
		w.storeAs("OLDCR", file)
		time.Sleep(5 * time.Second)
	}
	w.wantExam(s.uid, "KNEE", p)
	w.judgeFirstImage(s, "reject")
	w.wantExam(s.uid, "HIP", p)
	w.wantListed(s, `"`+hospitals[0]+`"`, "WRONG")
	w.judgeFirstImage(s, "restore")
	w.wantExam(s.uid, "KNEE", p)

	w.do(root, "POST /corrections", object{"kind": "study correct", "study": s.uid, "values": object{"StudyDescription": "CHECKED"}, "why": "checked"})
	w.judgeFirstImage(s, "reject")
	w.wantListed(s, `"HIP`+p.home.id, `"KNEE`)
	w.wantListed(s, "CHECKED", "MAKER")

	w.do(root, "DELETE /device-rules/old", nil)
	w.judgeFirstImage(s, "restore")
	w.wantListed(s, "KNEE"+p.home.id, "MAKER")
}

// rejectAfterARulesMove rejects the first image of a study whose patient was merged, and of one whose rule was removed.
func (w *world) rejectAfterARulesMove() {
	w.register("OLDDX", hospitals[0])
	w.do(root, "POST /device-rules", object{"name": "dx", "from": "OLDDX", "edits": []object{
		{"action": "set", "attribute": "IssuerOfPatientID", "value": hospitals[0]},
	}})
	time.Sleep(5 * time.Second)
	scan := func(id, born string, names ...string) *study {
		p := w.newcomer("ROWAN", "RITA", born)
		s := w.newStudy(p, p.home)
		for _, name := range names {
			file := image(w.newItem(s), description{name: name, born: p.born, sex: p.sex}, p.home)
			file.SetStrings(dicom.PatientID, id)
			file.SetStrings(dicom.IssuerOfPatientID, "MAKER")
			w.storeAs("OLDDX", file)
			time.Sleep(5 * time.Second)
		}
		return s
	}
	merged := scan("DX-FIRST", "19510203", "ROWAN^RITA^WRONG", "ROWAN^RITA")
	scan("DX-SURVIVOR", "19510203", "ROWAN^RITA")
	merge := w.do(root, "POST /corrections", object{
		"kind": "patient merge", "patient": "DX-FIRST^^^" + hospitals[0], "to": "DX-SURVIVOR^^^" + hospitals[0], "why": "a mistake",
	})
	w.judgeFirstImage(merged, "reject")
	w.wantListed(merged, "DX-SURVIVOR", "WRONG")
	later := scan("DX-FIRST", "19510203", "ROWAN^RITA")
	w.wantListed(later, "DX-SURVIVOR", "MAKER")
	w.undo(int(merge["number"].(float64)))
	w.wantListed(merged, "DX-FIRST", "DX-SURVIVOR")
	w.wantListed(merged, "ROWAN^RITA", "WRONG")
	w.wantListed(later, "DX-FIRST", "DX-SURVIVOR")

	s := scan("DX-OTHER", "19720405", "SORREL^SUE^WRONG", "SORREL^SUE")
	w.do(root, "DELETE /device-rules/dx", nil)
	w.judgeFirstImage(s, "reject")
	w.wantListed(s, `"`+hospitals[0]+`"`, "WRONG")
}

// renewARulesEdits rejects the first image of a series that has a person's edit, and all the corrections that it may have.
func (w *world) renewARulesEdits() {
	w.register("OLDMG", hospitals[0])
	w.do(root, "POST /device-rules", object{"name": "mg", "from": "OLDMG", "edits": []object{
		{"action": "set", "attribute": "ViewPosition", "value": "RULED"}, {"action": "copy", "attribute": "SeriesDescription", "from": "ProtocolName"},
	}})
	time.Sleep(5 * time.Second)
	p := w.newcomer("LIME", "LOTTE", "19570911")
	s := w.newStudy(p, p.home)
	it := w.newItem(s)
	scan := func(n, protocol string) {
		file := image(it, p.exactly(), p.home)
		file.SetStrings(dicom.SOPInstanceUID, it.series+n)
		file.SetStrings(dicom.ProtocolName, protocol)
		w.storeAs("OLDMG", file)
		time.Sleep(5 * time.Second)
	}
	correct := func(instance string, values object) {
		w.do(root, "POST /corrections", object{"kind": "series correct", "study": s.uid, "series": it.series, "instance": instance, "values": values, "why": "checked"})
	}
	scan(".1", "KNEE")
	scan(".2", "HIP")
	correct(it.series+".2", object{"ViewPosition": "CHECKED"})
	for n := range 62 {
		correct("", object{"SeriesNumber": fmt.Sprint(n)})
	}
	w.do(root, "POST /studies/"+s.uid+"/reject", object{"instances": []string{it.series + ".1"}, "code": "113038", "reason": "a wrong entry"})
	scan(".3", "HIP")
	for n, view := range map[string]string{".2": "CHECKED", ".3": "RULED"} {
		file := w.ask(root, "GET /dicom-web/studies/"+s.uid+"/series/"+it.series+"/instances/"+it.series+n+"/metadata", nil).text
		if file, _, _ = strings.Cut(file, `"04000561"`); !strings.Contains(file, view) || strings.Contains(file, "KNEE") {
			fail("a rule does not apply", "want %s and not KNEE in %s", view, file)
		}
	}
}

// moveByARuleAfterACurator proposes a rule's move that was prepared before a curator moved the study.
func (w *world) moveByARuleAfterACurator() {
	p, other := w.newcomer("OAK", "ODA", "19440102"), w.newcomer("FIR", "FEE", "19550304")
	s := w.scanned(p.home, p.exactly())
	w.scanned(other.home, other.exactly())
	was := must(w.desk.Node().Catalog().Study(w.ctx, s.uid))
	w.do(root, "POST /corrections", object{"kind": "study move", "study": s.uid, "to": other.home.String(), "why": "checked"})
	member := w.desk.Node().Member()
	err := member.Do(w.ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, catalog.Correct{Correction: catalog.Correction{
		ID: [16]byte{1}, Kind: catalog.MoveStudy, Study: s.uid, To: was.PatientKey, PatientAttributes: was.PatientAttributes, Why: catalog.RuleReason + "old",
	}})
	if err == nil || !strings.Contains(w.listing(s), "FIR^FEE") {
		fail("a study is filed under another person", "the rule's move ends with %v, and the study is %s", err, w.listing(s))
	}
}

func (w *world) rejectTheImageOfAResend() {
	p := w.newcomer("PINE", "PIA", "19590910")
	s := w.scanKneeAndHip(p)
	file := image(s.items[0], description{name: "PINE^PIA^WRONG", born: p.born, sex: p.sex}, p.home)
	file.SetStrings(dicom.StudyDescription, "ANKLE")
	file.SetStrings(dicom.AccessionNumber, "KNEE"+p.home.id)
	w.storeAs(p.home.issuer, file)
	time.Sleep(10 * time.Second)
	for range 2 {
		w.wantListed(s, "ANKLE", `"HIP"`)
		w.wantListed(s, "PINE^PIA^WRONG", `"PINE^PIA"`)
		w.judgeFirstImage(s, "reject")
		w.wantExam(s.uid, "HIP", p)
		w.wantListed(s, `"HIP"`, "ANKLE")
		w.wantListed(s, `"PINE^PIA"`, "WRONG")
		w.judgeFirstImage(s, "restore")
	}
}

func (w *world) undoWhatChangedNothing() {
	p := w.newcomer("YEW", "YARA", "19660708")
	s := w.scanKneeAndHip(p)
	correct := func(request object) int {
		request["why"] = "a mistake"
		return int(w.do(root, "POST /corrections", request)["number"].(float64))
	}
	ofStudy := func(values object) object { return object{"kind": "study correct", "study": s.uid, "values": values} }
	refuse := func(number int) {
		w.wantRefusal(fmt.Sprint("POST /corrections/", number, "/undo"), object{"why": "a mistake"}, "would change nothing")
	}
	w.undo(correct(ofStudy(object{"StudyDescription": "KNEE"}))) // the second file goes back to HIP
	correct(ofStudy(object{"StudyDescription": "TWICE"}))
	w.undo(correct(ofStudy(object{"StudyDescription": "TWICE"})))
	w.wantExam(s.uid, "KNEE", p)
	both := correct(ofStudy(object{"StudyID": "1", "StudyDescription": "X"}))
	one := correct(ofStudy(object{"StudyID": "1"}))
	refuse(one)
	w.undo(both)
	w.undo(one)
	refuse(correct(ofStudy(object{"StudyDate": s.date})))
	refuse(correct(object{"kind": "series correct", "study": s.uid, "series": s.items[0].series, "values": object{"SeriesDescription": s.items[0].token}}))
	refuse(correct(object{"kind": "patient correct", "patient": p.home.String(), "values": object{"PatientName": p.name()}}))
	refuse(correct(object{"kind": "study move", "study": s.uid, "to": p.home.String()}))
}

func (w *world) rejectAnImageOfARemovedDevice() {
	w.do(root, "POST /ae", object{"title": "KIEV", "issuer": hospitals[0], "from": []string{"127.0.0.1"}, "character_set": "ISO_IR 144"})
	var studies []*study
	for _, name := range []string{"Иванова^Ольга", "BIRCH^BERTA"} {
		p := w.newcomer("BIRCH", "BERTA", "19470809")
		s := w.newStudy(p, p.home)
		for _, exam := range []string{"Колено", "Таз"} {
			file := image(w.newItem(s), description{name: name, born: p.born, sex: p.sex}, p.home)
			file.SetStrings(dicom.PatientID, "KIEV"+p.home.id)
			file.SetStrings(dicom.StudyDescription, exam)
			must(0, file.SetCharset("ISO_IR 144"))
			file.Remove(dicom.SpecificCharacterSet)
			w.storeAs("KIEV", file)
			w.settle(w.desk)
		}
		studies = append(studies, s)
	}
	w.do(root, "DELETE /ae/KIEV", nil)
	if got := w.ask(root, "GET /dicom-web/studies/"+studies[0].uid+"/metadata", nil).text; !strings.Contains(got, "Иванова^Ольга") {
		fail(lost, "the files of a removed device read as %s", got)
	}
	for i, s := range studies {
		for _, step := range [][2]string{{"reject", "Таз"}, {"restore", "Колено"}} {
			w.judgeFirstImage(s, step[0])
			if got := w.listing(s); !strings.Contains(got, step[1]) || i == 0 && !strings.Contains(got, "Иванова^Ольга") {
				fail(lost, "after the %s, the study is %s", step[0], got)
			}
		}
	}
}

func (w *world) readTwoPeopleWithOneID() {
	var tags []string
	var first *study
	for i, name := range []string{"ELDER^RALF", "ASPEN^ROSA"} {
		p := w.newcomer("ELDER", "RALF", fmt.Sprint(19400102+i*300000))
		s, issuer := w.newStudy(p, p.home), fmt.Sprint("FAR", i)
		file := image(w.newItem(s), description{name: name, born: p.born}, p.home)
		file.SetStrings(dicom.PatientID, "6002")
		w.register("VISITOR", issuer)
		w.storeAs("VISITOR", file)
		w.settle(w.desk)
		first = cmp.Or(first, s)
		for _, path := range []string{"", "/metadata"} {
			tags = append(tags, w.ask(root, "GET /dicom-web/studies/"+first.uid+path, nil).header.Get("ETag"))
		}
	}
	if tags[0] == tags[2] || tags[1] == tags[3] {
		fail("a study is filed under another person", "a cache keeps the answers without an issuer: %q", tags)
	}
	series := first.items[0].series
	for _, path := range []string{
		"/studies/" + first.uid, "/studies/" + first.uid + "/metadata", "/series?SeriesInstanceUID=" + series,
		"/wado?requestType=WADO&contentType=application/dicom&studyUID=" + first.uid + "&seriesUID=" + series + "&objectUID=" + series + ".1",
	} {
		if a := w.ask(root, "GET /dicom-web"+path, nil); !strings.Contains(a.text, "FAR0") {
			fail("a study is filed under another person", "%s names no issuer: %d %q", path, a.code, a.text)
		}
	}
	w.register("VISITOR", "")
	for id, want := range map[string][]string{"6002": {"XFAR0-6002", "XFAR1-6002"}, "XFAR1-6002": {"XFAR1-6002"}} {
		got := w.find("VISITOR", patientFind, dicom.QueryRetrieveLevel, "PATIENT", dicom.PatientID, id)
		if !slices.EqualFunc(got, want, strings.Contains) {
			fail("a study is filed under another person", "a query for %s gets %q", id, got)
		}
	}
	if got, _ := w.get("VISITOR", first); !strings.Contains(got, "XFAR0-6002") {
		fail("a study is filed under another person", "a retrieval gets %q", got)
	}
}

func (w *world) moveTheSeriesOfAnotherExam() {
	for i, exams := range [][2]string{{"HIP", "KNEE"}, {"KNEE", "HIP"}} {
		p := w.newcomer("LARCH", "LENA", fmt.Sprint(19610203+i*200000))
		s := w.scanKneeAndHip(p)
		made := w.do(root, "POST /corrections", object{"kind": "series move", "study": s.uid, "series": s.items[i].series, "new": true, "why": "two exams"})
		w.wantExam(s.uid, exams[0], p)
		w.wantExam(made["toUID"].(string), exams[1], p)
		w.undo(int(made["number"].(float64)))
		w.wantExam(s.uid, "KNEE", p)
	}
}

func (w *world) correctTheSideAtTheScanner() {
	p := w.newcomer("ROWAN", "RUTH", "19630405")
	s := w.newStudy(p, p.home)
	file := image(w.newItem(s), p.exactly(), p.home)
	for _, side := range []string{"WRIST LEFT", "WRIST RIGHT"} {
		file.SetStrings(dicom.StudyDescription, side)
		w.storeAs(p.home.issuer, file)
		time.Sleep(10 * time.Second)
	}
	if got, _ := w.get(p.home.issuer, s); w.isAsked(s) || !strings.Contains(got, "WRIST RIGHT") || !strings.Contains(w.listing(s), "WRIST RIGHT") {
		fail("queries and files disagree", "the scanner's correction waits: %s", w.listing(s))
	}
	file.SetStrings(dicom.PatientName, "ROWAN^RUTH^MARY")
	w.storeAs(p.home.issuer, file)
	if time.Sleep(10 * time.Second); w.isAsked(s) || !strings.Contains(w.listing(s), "RUTH^MARY") {
		fail("queries and files disagree", "the same person's full name waits: %s", w.listing(s))
	}
}

// Each version is the same person as the one before it, but the last is not the study's patient.
func (w *world) resendAsAnotherPerson() {
	for _, names := range [][]string{
		{"OSPREY^ISABELLA", "", "HAZEL^HEIDI"},
		{"OSPREY", "OSPREY^OLIVE"},
		{"HAZEL^HEIDI", "HAZEL^HEIDI^H"}, // a curator gives the first to the known patient
	} {
		p := w.newcomer("OSPREY", "ISABELLA", "19530306")
		if names[1] != "" {
			w.scanned(p.home, p.exactly())
		}
		s := w.scanned(p.home, description{name: names[0], born: p.born, sex: p.sex})
		if names[0] == "HAZEL^HEIDI" {
			w.answer(s, "keep")
		}
		for _, name := range names[1:] {
			w.storeAs(p.home.issuer, image(s.items[0], description{name: name, born: p.born, sex: p.sex}, p.home))
			time.Sleep(10 * time.Second)
		}
		if got := w.listing(s); strings.Contains(got, names[len(names)-1]) || !w.isAsked(s) {
			fail("a study is filed under another person", "after %q, the study is %s", names, got)
		}
	}
}

func (w *world) resendAsAnotherPicture() {
	p := w.newcomer("ROWAN", "RUTH", "19630405")
	s := w.scanned(p.home, p.exactly())
	file := image(s.items[0], p.exactly(), p.home)
	file.SetInt(dicom.Rows, 4)
	file.SetInt(dicom.Columns, 2)
	w.storeAs(p.home.issuer, file)
	if time.Sleep(10 * time.Second); !w.isAsked(s) {
		fail(lost, "the same bytes have replaced the picture of %s without a question", s)
	}
}

func (w *world) resendWithAnOverlay() {
	p := w.newcomer("ROWAN", "RITA", "19710809")
	s := w.scanned(p.home, p.exactly())
	file := image(s.items[0], p.exactly(), p.home)
	file.Set(dicom.Element{Tag: 0x60003000, VR: dicom.OW, Value: []byte{1, 0}})
	w.storeAs(p.home.issuer, file)
	if time.Sleep(10 * time.Second); !w.isAsked(s) {
		fail(lost, "an overlay has changed the picture of %s without a question", s)
	}
}

func (w *world) resendOverACuratorsCorrection() {
	p := w.newcomer("ALDER", "ANNA", "19520304")
	s := w.scanned(p.home, p.exactly())
	w.do(root, "POST /corrections", object{"kind": "study correct", "study": s.uid, "values": object{"StudyDescription": "WRIST RIGHT"}, "why": "checked"})
	file := image(s.items[0], p.exactly(), p.home)
	file.SetStrings(dicom.StudyDescription, "WRIST LEFT")
	w.storeAs(p.home.issuer, file)
	if time.Sleep(10 * time.Second); !w.isAsked(s) || !strings.Contains(w.listing(s), "WRIST RIGHT") {
		fail(lost, "a resend has replaced a curator's correction without a question: %s", w.listing(s))
	}
}

func (w *world) questionOn(s *study) (id string, answers string) {
	open := where(w.questions(), func(q question) bool { return q.Study == s.uid })
	if len(open) == 0 {
		fail(lost, "nobody asks about %s", s)
	}
	return open[0].ID, fmt.Sprint(w.do(root, "GET /qc/"+open[0].ID, nil))
}

func (w *world) importAnOlderStrangersStudy() {
	for _, answer := range []string{"keep", "serve"} {
		p := w.newcomer("Rossi", "Carla", "19700102")
		own, older := w.scanned(p.home, p.exactly()), w.newStudy(p, p.home)
		older.date = "19990101"
		w.store(w.newItem(older), description{name: "Larsen^Lars", born: "19550607", sex: "M"}, p.home)
		w.await("the ID is contested", func() bool { return w.isAsked(own) })
		id, shown := w.questionOn(older)
		for _, want := range []string{"Other:Rossi^Carla", "text:" + p.home.id + " is Carla Rossi] map[answer:serve", "text:" + p.home.id + " is Lars Larsen"} {
			if !strings.Contains(shown, want) {
				fail("an answer does not name its person", "want %q in %s", want, shown)
			}
		}
		w.do(root, "POST /qc/"+id, object{"answer": answer, "why": "checked"})
		want := map[string]string{"keep": "Rossi^Carla", "serve": "Larsen^Lars"}[answer]
		patient := strings.Join(w.find(p.home.issuer, patientFind, dicom.QueryRetrieveLevel, "PATIENT", dicom.PatientID, p.home.id), "")
		if !strings.Contains(patient, want) || !strings.Contains(w.listing(older), want) || w.isAsked(own) != (answer == "serve") {
			fail("a study is filed under another person", "after %s, the patient is %q", answer, patient)
		}
	}
}

// An image has a stranger's name with the ID of a known patient, whose study came later.
func (w *world) answerWithAKnownPatientsID() {
	p, known := w.newcomer("SPRUCE", "SONJA", "19720304"), w.newcomer("ELM", "EDNA", "19550607")
	s := w.scanned(p.home, p.exactly())
	w.scanned(known.home, known.exactly())
	w.store(w.newItem(s), description{name: "HAZEL^HUGO", born: "19990909", sex: "M"}, known.home)
	w.settle(w.desk)
	id, shown := w.questionOn(s)
	if strings.Contains(shown, "answer:serve") || !strings.Contains(shown, p.home.id+" is SONJA SPRUCE") {
		fail("an answer does not name its person", "%s", shown)
	}
	w.wantRefusal("POST /qc/"+id, object{"answer": "serve", "why": "checked"}, "another person has")
}

func (w *world) undoWhatWasReplaced() {
	a, b, c := w.newcomer("ASH", "AMY", "19510102"), w.newcomer("BAY", "BETH", "19620304"), w.newcomer("CORK", "CLEO", "19730506")
	s := w.scanned(a.home, a.exactly())
	for _, p := range []*person{a, b, c} {
		w.scanned(p.home, p.exactly())
	}
	correct := func(request object) int {
		request["why"] = "a mistake"
		return int(w.do(root, "POST /corrections", request)["number"].(float64))
	}
	refuse := func(number int, text string) {
		w.wantRefusal(fmt.Sprint("GET /corrections/", number, "/consequences"), nil, text)
		w.wantRefusal(fmt.Sprint("POST /corrections/", number, "/undo"), object{"why": "a mistake"}, text)
	}
	move := func(to *person) object { return object{"kind": "study move", "study": s.uid, "to": to.home.String()} }
	ofStudy := func(values object) object { return object{"kind": "study correct", "study": s.uid, "values": values} }
	ofSeries := func(text string) object {
		return object{"kind": "series correct", "study": s.uid, "series": s.items[0].series, "values": object{"SeriesDescription": text}}
	}
	rename := func(name string) object {
		return object{"kind": "patient correct", "patient": a.home.String(), "values": object{"PatientName": name}}
	}
	for _, pair := range [][2]object{
		{move(b), move(c)}, {ofStudy(object{"StudyID": "1"}), ofStudy(object{"StudyID": "2", "StudyDescription": "X"})},
		{ofSeries("1"), ofSeries("2")}, {rename("ASH^AMY^A"), rename("ASH^AMY^B")},
		{rename("ASH^AMY^A"), {"kind": "patient merge", "patient": a.home.String(), "to": b.home.String()}},
	} {
		first, second := correct(pair[0]), correct(pair[1])
		refuse(first, fmt.Sprint("the later correction ", second))
		w.undo(second)
		w.undo(first)
		refuse(first, "it was undone")
	}
	both := correct(ofStudy(object{"StudyID": "1", "StudyDescription": "X"}))
	last := correct(ofStudy(object{"StudyID": "2"}))
	w.undo(both) // the description goes back
	must(0, w.desk.Node().Member().Do(w.ctx, w.desk.Node().Member().System(), catalog.Delete{Removal: catalog.Removal{Study: s.uid}, Shown: true}))
	time.Sleep(time.Second)
	refuse(last, "deleted")
}

func (w *world) scanHalfNames() {
	for _, pair := range [][2]description{
		{{name: "OSPREY", born: "19530106"}, {name: "^ISABELLA", born: "19530106"}},
		{{name: "OSPREY^ISABELLA", born: "19530306"}, {name: "^ISABELLA", born: "19530106"}},
	} {
		p := w.newcomer("OSPREY", "ISABELLA", "19530306")
		w.scanned(p.home, pair[0])
		if !w.isAsked(w.scanned(p.home, pair[1])) {
			fail("a study is filed under another person", "%v passes as %v", pair[1], pair[0])
		}
	}
	// A ring whose studies an earlier rule has judged checks them again.
	member := w.desk.Node().Member()
	must(0, member.Do(w.ctx, member.System(), setting.IdentityRule.Put(1)))
	w.await("the check has begun", func() bool { return must(setting.IdentityRule.Get(w.desk.Node().Catalog())) == 2 })
}
