package life

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
)

// This file holds what scanners do on an ordinary day: they send again, group orders, and need rules.

// portable is a scanner of the first hospital. It writes its maker's issuer, and pads accession numbers.
const portable = "PORTABLE"

// addRules repairs what portable sends. The rule for research would leak a name if it applied.
func (w *world) addRules() {
	w.register(portable, hospitals[0])
	for _, r := range []object{
		{"name": "issuer", "from": portable, "when": `issuer == "MAKER"`, "edits": []object{{"action": "set", "attribute": "IssuerOfPatientID", "value": hospitals[0]}}},
		{"name": "number", "from": portable, "edits": []object{{"action": "replace", "attribute": "AccessionNumber", "pattern": "^0+"}}},
		{"name": "teaching", "from": portable, "when": `patient_id.startsWith("EDU")`, "refuse": true},
		{"name": "clinic", "to": "CLINIC", "edits": []object{{"action": "set", "attribute": "StationName", "value": "ARCHIVE"}}},
		{"name": "research", "to": "RESEARCH", "edits": []object{{"action": "copy", "attribute": "Manufacturer", "from": "PatientName"}}},
	} {
		w.do(root, "POST /device-rules", r)
	}
}

func (w *world) listing(s *study) string {
	return w.ask(root, "GET /dicom-web/studies?includefield=00100021&includefield=00081030&StudyInstanceUID="+s.uid, nil).text
}

// scanWithRules has the portable scanner send a study. Once the rules have applied, the model treats the
// study as if it had been sent right.
func (w *world) scanWithRules() *study {
	p := w.somebody(func(p *person) bool { return p.home.issuer == hospitals[0] })
	s := w.newStudy(p, p.home)
	it := w.newItem(s)
	w.tell("%s is scanned by %s as %s^^^MAKER, in %s.", p, portable, p.home.id, s)
	file := image(it, s.said, p.home)
	file.SetStrings(dicom.IssuerOfPatientID, "MAKER")
	file.SetStrings(dicom.AccessionNumber, "00"+s.accession)
	teaching := file.Clone()
	teaching.SetStrings(dicom.PatientID, "EDU1")
	if got := w.storeAs(portable, teaching); got != 0x0124 {
		fail("a rule does not apply", "the teaching case is answered with %04X", got)
	}
	if got := w.storeAs(portable, file); got != 0 {
		fail("care stops", "the store is answered with %04X", got)
	}
	w.await("the rules have applied", func() bool { return strings.Contains(w.listing(s), `"`+s.accession+`"`) })
	if !strings.Contains(w.listing(s), "MAKER") {
		return s
	}
	isUnsure := w.confused(p) || w.saysTooLittle(p.home) || p.home.isForgotten
	if faults := w.ask(root, "GET /api/v1/device-rules", nil).text; !isUnsure || !strings.Contains(faults, s.uid) {
		fail("a rule does not apply", "%s keeps its issuer: %s", s, faults)
	}
	w.tell("The rule is unsure of the person, so a curator moves the study.")
	s.typed = &chart{id: p.home.id, issuer: "MAKER", person: p}
	number := w.do(root, "POST /corrections", object{"kind": "study move", "study": s.uid, "to": p.home.now().String(), "new": true, "why": "checked"})["number"]
	s.moves, s.moved, w.mayAsk = []move{{to: p.home.now()}}, number != nil, true
	return s
}

// scanGrouped scans two orders as one study. The second number must find it, and gets a report.
func (w *world) scanGrouped() *study {
	p := w.somebody(every)
	s, second := w.orderFor(p), w.orderFor(p)
	w.studies = where(w.studies, func(other *study) bool { return other != second })
	w.tell("%s also fulfils the order %s.", s, second.accession)
	s.grouped = second.accession
	w.scanAs(s)
	w.settle(w.desk)
	w.eventually(func() {
		if found := w.ask(root, "GET /dicom-web/studies?AccessionNumber="+s.grouped, nil).text; !strings.Contains(found, s.uid) {
			fail(lost, "the number %s does not find %s", s.grouped, s)
		}
	})
	if w.triage(); w.confused(p) || !s.said.proves(p) {
		return s
	}
	it := w.newItem(s)
	it.about, it.isSecond = p, true
	w.tell("%s reports on %s: %s.", p.home.issuer, s.grouped, it.token)
	w.message(p.home.issuer, "ORU^R01", pid(p.home, p), obr(second, "F"), "OBX|1|TX|||"+it.token+"||||||F")
	w.await("the second report is filed in "+s.uid, func() bool { return strings.Contains(w.ask(root, "GET /dicom-web/studies/"+s.uid, nil).text, it.token) })
	return s
}

// sendAgain has a scanner send the images of a study again, with a new description or as another person.
// The ring serves the same person's images by itself, unless they are old or have other pixels.
func (w *world) sendAgain() *study {
	s := one(w, w.stored(func(s *study) bool {
		return s.items[0].sent != nil && !s.split && !s.mixed() && !s.doubted() && !s.person.erased
	}))
	description, isStranger := fmt.Sprint("TAKE", w.next()), w.dice.IntN(4) == 0
	isRetaken := w.coin()
	w.tell("%s is sent again as %s; as a stranger: %t; with other pixels: %t.", s, description, isStranger, isRetaken)
	for _, it := range where(s.items, func(it *item) bool { return it.sent != nil && !it.rejected }) {
		file := must(dicom.Decode(it.sent, dicom.ExplicitVRLittleEndian, dicom.Limits{}))
		if file.SetStrings(dicom.StudyDescription, description); isStranger {
			file.SetStrings(dicom.PatientName, stranger.name())
			file.SetStrings(dicom.PatientBirthDate, stranger.born)
			file.SetStrings(dicom.PatientID, "S1")
		}
		if isRetaken {
			file.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: fmt.Appendf(nil, "%s x%06d", it.token, w.next())})
		}
		if got := w.storeAs(it.sender, file); got != 0xB000 {
			fail("care stops", "the resend is answered with %04X", got)
		}
	}
	w.settle(w.desk)
	asked := func() []question {
		return where(w.questions(), func(q question) bool { return q.Study == s.uid && q.Doubt == nil })
	}
	isTrusted := !isRetaken && !isStranger
	for i := 0; i < 20 && isTrusted && len(asked()) > 0; i++ {
		time.Sleep(time.Second)
	}
	open := asked()
	if len(open) == 0 && isTrusted {
		w.seen["a trusted resend"], s.description = true, description
		return s
	} else if len(open) != 1 {
		fail("a resend is not one question", "quality control asks %v", open)
	}
	if w.ask(root, "GET /dicom-web/studies/"+s.uid+"/metadata", nil).header.Get("Osteon-Warning") == "" {
		fail("a reader is not warned", "a resend of %s waits", s)
	}
	for _, g := range where(w.links, func(g *grant) bool { return g.study == s && g.cookie != "" && isStranger }) {
		if token.MatchString(w.ask(g.cookie, "GET "+g.path+"/dicom-web/studies/"+s.uid, nil).text) {
			fail("somebody gets what is not for them", "a link shows %s, which was sent again as another person", s)
		}
	}
	answer := anyOf(w, []string{"keep", "serve", "serve"})
	if isStranger {
		answer = "keep"
	}
	w.tell("A curator answers %s.", answer)
	if w.do(root, "POST /qc/"+open[0].ID, object{"answer": answer, "why": "checked"}); answer == "serve" {
		s.description = description
	}
	return s
}

// checkResends wants the served description in lists and in images. A letter or a report keeps the
// description that its study had when it was stored.
func (w *world) checkResends() {
	for _, s := range w.stored(func(s *study) bool { return s.description != "" }) {
		images := where(strings.Split(w.ask(root, "GET /dicom-web/studies/"+s.uid, nil).text, "DICM"), func(file string) bool {
			return token.MatchString(file) && w.items[token.FindString(file)].isImage
		})
		for _, text := range []string{w.listing(s), strings.Join(images, " ")} {
			if got := slices.Compact(take.FindAllString(text, -1)); !slices.Equal(got, []string{s.description}) {
				fail("queries and files disagree", "%s is described as %v, want %s", s, got, s.description)
			}
		}
	}
}
