package life

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/erasure/place"
	"osteon/node/nodetest"
)

// An act returns the study that the oracle should look at, or nil for any.
type act struct {
	name   string
	weight int
	play   func(*world) *study
}

var acts = []act{
	{"admit", 3, (*world).admit}, {"open a second chart", 5, (*world).secondChart}, {"marry", 5, (*world).marry},
	{"order", 6, (*world).order}, {"scan", 10, (*world).scan}, {"report", 6, (*world).report}, {"import", 2, (*world).attach},
	{"migrate", 2, (*world).migrate}, {"merge", 5, (*world).merge}, {"reject", 2, (*world).reject}, {"hold", 1, (*world).hold},
	{"share", 6, (*world).share}, {"send", 4, (*world).send}, {"deliver", 2, (*world).deliver}, {"change a clinician", 1, (*world).changeClinician},
	{"fetch from another archive", 2, (*world).fetchOutside},
	{"ask for an erasure", 4, (*world).askErasure}, {"erase", 3, (*world).carryOut},
	{"mistype", 3, (*world).mistype}, {"scan under another's order", 3, (*world).wrongOrder}, {"scan into another's study", 3, (*world).wrongStudy},
	{"send a wrong message", 3, (*world).wrongMessage}, {"move wrongly", 5, (*world).wrongMove}, {"merge wrongly", 3, (*world).wrongMerge},
	{"move back", 9, (*world).moveBack}, {"unmerge", 5, (*world).unmerge}, {"take out an image", 3, (*world).takeOut},
	{"hold in a batch", 1, (*world).holdInBatch}, {"download in a batch", 3, (*world).downloadInBatch}, {"share in a batch", 4, (*world).shareInBatch},
	{"undo in bulk", 1, (*world).wrongBatch}, {"link wrongly", 1, (*world).wrongLink}, {"withdraw", 1, (*world).withdraw},
	{"replay", 1, (*world).replay}, {"label", 4, (*world).label},
	{"bring a disc", 2, (*world).bringDisc}, {"link", 6, (*world).link}, {"unlink", 1, (*world).unlink}, {"change an ID", 1, (*world).changeID},
	{"give an issuer", 1, (*world).giveIssuer}, {"use a temporary ID again", 3, (*world).reuseID}, {"annotate", 2, (*world).mark},
	{"make a disc", 2, (*world).makeDisc}, {"send again", 4, (*world).sendAgain}, {"scan two orders as one", 2, (*world).scanGrouped}, {"scan with a device's rules", 3, (*world).scanWithRules},
	{"kill or start a node", 1, (*world).killOrStart}, {"cut off a site", 1, (*world).cutOff},
}

func (w *world) somebody(test func(*person) bool) *person {
	return one(w, where(w.people, func(p *person) bool { return !p.erased && test(p) }))
}

func pid(ids any, p *person) string {
	return fmt.Sprintf("PID|1||%s||%s||%s|%s", ids, p.name(), p.born, p.sex)
}

func national(p *person) string {
	if !p.hasNumber() {
		return "~999999999^^^NATION"
	}
	return fmt.Sprint("~5550", p.n, "^^^NATION")
}

func (w *world) admit() *study {
	p := w.newPerson()
	p.home.name = p.name()
	w.tell("%s is admitted as %s.", p, p.home)
	w.message(p.home.issuer, "ADT^A04", pid(p.home.String()+national(p), p))
	return nil
}

func (w *world) secondChart() *study {
	p := w.somebody(every)
	has := func(test func(*chart) bool) bool { return slices.ContainsFunc(p.charts, test) }
	isKnown, isMobile := has((*chart).isVisitor), has(func(c *chart) bool { return c.issuer == "" })
	c := p.newChart(fmt.Sprint(7100+100*len(p.charts)+p.n/2), p.home.issuer)
	switch roll := w.dice.IntN(8); {
	case !isKnown && roll < 4:
		c.id, c.issuer, c.name = "V"+c.id, hospitals[1-p.n%2], p.name()
		w.tell("%s visits the other hospital as %s.", p, c)
		if w.message(c.issuer, "ADT^A04", pid(c.String()+national(p), p)); !w.isHeldUp(p) && p.hasNumber() && (!p.home.isForgotten || w.isLinked(c)) {
			c.linked = p.home
		}
	case !isMobile && roll == 4 && c.issuer == hospitals[0]:
		c.id, c.issuer = p.home.id, ""
	case w.coin():
		c.unnamed = true
		w.tell("%s comes unconscious, and gets the ID %s.", p, c)
	default:
		w.tell("%s is registered a second time, as %s.", p, c)
	}
	return w.scanAs(w.newStudy(p, c))
}

// seconds returns the IDs that wait for a merge into their person's first one.
func (w *world) seconds() (list []*chart) {
	for _, p := range where(w.people, func(p *person) bool { return !p.erased }) {
		list = append(list, where(p.charts[1:], func(c *chart) bool { return c.into == nil && !c.isVisitor() })...)
	}
	return list
}

// saysTooLittle reports whether a message about an ID has a reason to raise a question.
func (w *world) saysTooLittle(c *chart) bool {
	return len(w.stored(func(s *study) bool { return s.typed.now() == c && !s.said.proves(c.person) })) > 0
}

// confirmMessage plays the curator who knows that a message about an ID is right.
func (w *world) confirmMessage(c *chart) {
	for _, q := range where(w.newDoubts(), func(question) bool { return w.saysTooLittle(c) }) {
		w.tell("That raises a question, and a curator applies the message.")
		w.do(root, "POST /qc/"+q.ID, object{"answer": "apply", "why": "checked"})
		w.awaitMessages()
		w.vouchFor(c)
	}
}

// vouchFor notes that only a curator's word gives the poorly described studies of an ID to its person.
func (w *world) vouchFor(c *chart) {
	for _, g := range slices.Concat(w.links, w.sends, w.downloads) {
		g.isUnproven = g.isUnproven || g.chart.now() == c && !g.study.said.proves(c.person)
	}
}

func (w *world) changeID() *study {
	c := one(w, where(w.seconds(), func(c *chart) bool { return c.issuer != "" }))
	p := c.person
	next := p.newChart(fmt.Sprint("N", w.next()), c.issuer)
	w.tell("An A47 changes %s to %s.", c, next)
	w.message(c.issuer, "ADT^A47", pid(next, p), "MRG|"+c.String())
	w.confirmMessage(c)
	w.join(c, next)
	next.name = p.name()
	return w.studyOf(p)
}

func (w *world) marry() *study {
	p := w.somebody(every)
	p.family = one(w, where(p.kin.names, func(name string) bool { return name != p.family }))
	w.tell("%s marries, and is now called %s.", p, p.family)
	w.message(p.home.issuer, "ADT^A08", pid(p.home, p))
	p.home.name = p.name()
	return w.studyOf(p)
}

// replay applies an earlier ADT message again, which must change nothing.
func (w *world) replay() *study {
	var log []struct{ ID, Type string }
	must(0, json.Unmarshal([]byte(w.ask(root, "GET /api/v1/hl7/messages?state=applied&type=ADT", nil).text), &log))
	m := one(w, log)
	w.tell("An engineer replays an earlier %s.", m.Type)
	w.do(root, "POST /hl7/messages/"+m.ID+"/replay", nil)
	w.awaitMessages()
	return nil
}

func (w *world) studyOf(p *person) *study {
	if own := w.stored(func(s *study) bool { return s.person == p || s.filed().person == p }); len(own) > 0 {
		return one(w, own)
	}
	return nil
}

func obr(s *study, status string) string {
	return fmt.Sprintf("OBR|1|%s||K^Knee%s%[1]s||||||CT|%[3]s", s.accession, strings.Repeat("|", 14), status)
}

func (w *world) order() *study {
	w.orderFor(w.somebody(every))
	return nil
}

func (w *world) orderFor(p *person) *study {
	s := w.newStudy(p, p.home)
	s.ordered = true
	w.tell("%s orders %s as %s for %s.", p.home.issuer, s, s.accession, p)
	w.message(p.home.issuer, "ORM^O01", pid(p.home, p), "ORC|NW|"+s.accession+"|||SC||^^^20000101090000", obr(s, ""), "ZDS|"+s.uid+"^^Application^DICOM")
	workitem := object{
		"00100010": element("PN", object{"Alphabetic": p.name()}), "00100020": element("LO", p.home.id), "00100021": element("LO", p.home.issuer),
		"00741000": element("CS", "SCHEDULED"), "00741200": element("CS", "LOW"), "00741204": element("LO", "read "+s.uid),
		"00404005": element("DT", "20000101090000"), "00404041": element("CS", "READY"),
	}
	if a := w.ask(root, fmt.Sprint("POST /dicom-web/workitems?2.25.99", w.next()), []object{workitem}); a.code != http.StatusCreated {
		fail("a proper request is refused", "the workitem: %d %s", a.code, a.text)
	}
	return s
}

func (w *world) waiting() []*study {
	return where(w.studies, func(s *study) bool { return s.ordered && len(s.items) == 0 && !s.person.erased })
}

func (w *world) scan() *study {
	if len(w.waiting()) == 0 || w.coin() {
		p := w.somebody(every)
		return w.scanAs(w.newStudy(p, p.home))
	}
	s := one(w, w.waiting())
	step := dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientID, s.typed.id, dicom.PatientName, s.person.name(), dicom.PerformedProcedureStepStatus, "IN PROGRESS")
	dicom.SetItems(step, dicom.ScheduledStepAttributesSequence, dicom.ItemWith(dicom.StudyInstanceUID, s.uid))
	w.associate(s.typed.issuer, stepClass, func(c *dimse.Client) {
		must(c.Notify(w.ctx, dimse.NRequest{Field: dimse.NCreateRQ, SOPClass: stepClass, SOPInstance: fmt.Sprint("2.25.66", w.next()), Dataset: step}))
	})
	return w.scanAs(s)
}

func (w *world) scanAs(s *study) *study {
	if s.said = s.person.describe(w.dice); s.typed.unnamed {
		if s.said = alias; s.typed.person == s.person {
			s.date = "19990301"
		}
	}
	w.tell("%s is scanned as %s, %s %s %s, in %s.", s.person, s.typed, s.said.name, s.said.born, s.said.sex, s)
	w.store(w.newItem(s), s.said, s.typed)
	return s
}

func (w *world) report() *study {
	s := one(w, where(w.studies, func(s *study) bool {
		return !s.erased && !s.person.erased && s.typed == s.person.home && s.sound() && !s.split && (len(s.items) > 0 || s.ordered)
	}))
	early, it := len(s.items) == 0, w.newItem(s)
	it.about = s.person
	kind, segments := "ORU^R01", []string{pid(s.typed, s.person), obr(s, "C")}
	if it.isDocument = w.dice.IntN(3) == 0; it.isDocument {
		kind, segments[1] = "MDM^T02", fmt.Sprintf("TXA|1|DI||||||||||D%d|||%s||AU", w.next(), s.accession)
	}
	if it.isNote = !it.isDocument && w.dice.IntN(4) == 0; it.isNote {
		it.isSecond, segments[1] = true, strings.Replace(obr(s, "P"), "K^Knee", fmt.Sprintf("D%d^Draft %[1]d", w.next()), 1)
	}
	for _, earlier := range s.items {
		if earlier != it && earlier.about != nil && !earlier.isSecond && !earlier.isDocument && !it.isDocument && !it.isSecond {
			earlier.replaced, earlier.replacedBy = true, it
		}
	}
	w.tell("%s reports by %s on %s of %s: %s.", s.typed.issuer, kind, s.accession, s.person, it.token)
	if w.message(s.typed.issuer, kind, append(segments, "OBX|1|TX|||"+it.token+"||||||"+map[bool]string{true: "P", false: "F"}[it.isNote])...); early {
		w.noteKinds() // the report waits only until the scan
		w.scanAs(s)
	}
	// Under a wrong merge, a poor description of the images may be all that is known of the person.
	it.mayWait = s.person.mistakenFor != nil && !s.said.proves(s.person) &&
		slices.ContainsFunc(w.questions(), func(q question) bool { return q.Kind == "report-of-stranger" })
	w.await("the report is filed in "+s.uid, func() bool {
		return it.mayWait || strings.Contains(w.ask(root, "GET /dicom-web/studies/"+s.uid, nil).text, it.token)
	})
	return s
}

// mark has a clinician store a key image.
func (w *world) mark() *study {
	s := one(w, w.stored(func(s *study) bool {
		return local(s) && s.chart().issuer == w.clinicians[0].issuer && !s.doubted() && s.items[0].isImage && !s.split
	}))
	it := w.newItem(s)
	it.isNote = true
	w.tell("%s marks a key image in %s: %s.", w.clinicians[0].name, s, it.token)
	w.annotate(w.keyImage(s, object{
		"00080018": element("UI", it.series+".1"), "0020000E": element("UI", it.series),
		"0008103E": element("LO", it.token), "00100020": element("LO", s.chart().id),
	}), "")
	return s
}

// local selects the studies that no migration brings.
func local(s *study) bool { return !s.old }

func (w *world) attach() *study {
	s := one(w, w.stored(func(s *study) bool { return local(s) && !s.mistyped() }))
	it := w.newItem(s)
	w.tell("A letter, %s, is imported into %s.", it.token, s)
	w.do(root, "POST /import?name=letter.pdf&study="+s.uid, "%PDF-1.4\n"+it.token+"\n%%EOF\n")
	return s
}

func (w *world) migrate() *study {
	// The archive refuses a table whose new ID is merged into another person.
	people := where(w.people, func(p *person) bool { return !p.erased && p.mistakenFor == nil })
	need(len(people) > 1 && !slices.ContainsFunc(w.studies, func(s *study) bool { return s.old }))
	w.eventually(w.checkQuestions)
	const header = "old id,new id,new issuer\n"
	right, wrong := header, header
	for _, p := range people[:min(len(people), 4)] {
		c := p.newChart(fmt.Sprint(7100+p.n), "OLD")
		s := w.newStudy(p, c)
		w.join(c, p.home)
		s.old, s.accession = true, "OLD"+s.accession
		w.outside.with(func() { w.outside.old = append(w.outside.old, image(w.newItem(s), s.said, c)) })
		right, wrong = right+c.id+","+p.home.id+","+p.home.issuer+"\n", wrong+c.id+",NULL,NORTH\n"
	}
	// Outside its hours, a migration copies only what somebody opens.
	start := object{"source": "OLD", "issuer": "OLD", "hours": "11:00-12:00", "mapping": []byte(wrong)}
	w.tell("A migration is started with an ID table whose new IDs are all NULL.")
	if w.ask(root, "POST /api/v1/migrations", start).code >= 300 {
		w.tell("That is refused, so it is started with the right table.")
		start["mapping"] = []byte(right)
		w.do(root, "POST /migrations", start)
	}
	w.await("the old studies are listed", func() bool {
		return strings.Count(w.ask(root, "GET /dicom-web/studies?AccessionNumber=OLD*", nil).text, "OLDACC") == min(len(people), 4) &&
			!strings.Contains(w.ask(root, "GET /api/v1/migrations", nil).text, `"listing"`)
	})
	w.eventually(w.checkIDs)
	return nil
}

// correct previews a correction, makes it, and returns its number. The archive may refuse a destination
// that is merged away, or that it knows no name of after an erasure. The curator then leaves it.
func (w *world) correct(c object, touched func(*study) bool) int {
	c["why"] = "a curator says so"
	id, issuer, _ := strings.Cut(fmt.Sprint(c["to"]), "^^^")
	for _, to := range where(w.chartsWith(id, issuer), func(c *chart) bool { return c.into != nil || c.isForgotten && !w.hasStudy(c) }) {
		a := w.ask(root, "POST /api/v1/dry-run/corrections", c)
		if a.code/100 == 4 && (to.into != nil && strings.Contains(a.text, "merged") || to.isForgotten && strings.Contains(a.text, "--new")) {
			w.tell("That is refused.")
			panic(notNow)
		}
	}
	preview := fmt.Sprint(w.do(root, "POST /dry-run/corrections", c))
	for _, g := range w.links {
		if g.must() && touched(g.study) && !strings.Contains(preview, path.Base(g.path)) {
			fail("a preview omits a link", "%s is not in %s", g.path, preview)
		}
	}
	return int(w.do(root, "POST /corrections", c)["number"].(float64))
}

func (w *world) mergeByHand(from, to *chart) {
	from.merge = w.correct(object{"kind": "patient merge", "patient": from.String(), "to": to.String()}, func(s *study) bool { return s.chart() == from && !s.doubted() })
	w.join(from, to)
}

func (w *world) hasStudy(c *chart) bool {
	return len(w.stored(func(s *study) bool { return s.chart() == c && !s.mistyped() && local(s) })) > 0
}

func (w *world) merge() *study {
	c := one(w, where(w.seconds(), func(c *chart) bool { return c.issuer != "" || w.hasStudy(c) }))
	p := c.person
	if (w.coin() || c.issuer == "") && w.hasStudy(c) {
		w.tell("A curator merges %s into %s.", c, p.home)
		w.vouchFor(c)
		w.mergeByHand(c, p.home)
		return w.studyOf(p)
	}
	event := one(w, []string{"A18", "A34", "A36", "A40"})
	w.tell("An %s merges %s into %s.", event, c, p.home)
	if w.message(c.issuer, "ADT^"+event, pid(p.home, p), "MRG|"+c.String()); !w.isHeldUp(p) {
		w.confirmMessage(c)
		w.join(c, p.home)
		p.home.name = p.name()
	}
	return w.studyOf(p)
}

func (w *world) reject() *study {
	s := one(w, w.stored(func(s *study) bool {
		// The model has not kept the ID that the portable scanner sent. After a move, another ID raises a question.
		isIDLost := len(s.moves) > 0 && len(s.items) > 0 && s.items[0].sent == nil
		return s.typed.person == s.person && local(s) && !s.split && !s.person.erased && !isIDLost
	}))
	it := w.newItem(s)
	w.tell("A blurred image, %s, is added to %s and rejected.", it.token, s)
	w.store(it, s.said, s.typed)
	a := w.ask(root, "POST /api/v1/studies/"+s.uid+"/reject", object{"series": it.series, "code": "113037", "reason": "blurred"})
	// A dead node and a stolen one may both hold more of the series.
	isInDoubt := a.code == http.StatusServiceUnavailable && strings.Contains(a.text, "only the images that are here") &&
		len(where(w.desk.Node().Topology(), func(n place.Node) bool { return n.Data && !n.Live })) > 1
	if a.code >= 300 && !isInDoubt {
		fail("a proper request is refused", "the rejection: %d %s", a.code, a.text)
	}
	it.rejected = true
	return s
}

func (w *world) hold() *study {
	s := one(w, w.stored(every))
	w.tell("A lawyer holds %s.", s)
	w.do(root, "POST /studies/"+s.uid+"/hold", object{"reason": "lawsuit"})
	s.held = true
	return s
}

func (w *world) grant() *grant {
	by := one(w, w.clinicians[:])
	s := one(w, w.stored(func(s *study) bool {
		return s.chart().issuer == by.issuer && !s.doubted() && local(s) && !s.chart().unnamed
	}))
	return &grant{study: s, chart: s.chart(), by: by}
}

func (w *world) share() *study {
	g := w.grant()
	g.content = anyOf(w, []string{"", "", "images", "all"})
	w.tell("%s shares %s with %s, with the content %q.", g.by.name, g.study, g.chart.person, g.content)
	w.checkPreview(g)
	link := must(url.Parse(w.do(g.by.token, "POST /shares", object{"studies": []string{g.study.uid}, "download": true, "content": g.content})["url"].(string)))
	g.path, w.links = strings.TrimSuffix(link.Path, "/"), append(w.links, g)
	g.secret = link.Fragment
	return g.study
}

func (w *world) send() *study {
	g := w.grant()
	w.tell("%s sends %s to the clinic of %s, which is down.", g.by.name, g.study, g.chart.person)
	if w.coin() {
		w.do(g.by.token, "POST /sends", object{"studies": []string{g.study.uid}, "to": "CLINIC"})
	} else {
		b := w.newBatch(g.by.token, object{"action": "send", "to": "CLINIC"}, g.study.uid)
		w.await("the batch has queued its send", func() bool { return w.do(g.by.token, "GET "+b, nil)["waiting"] == 0.0 })
	}
	w.sends = append(where(w.sends, func(old *grant) bool { return old.study != g.study || old.by.name != g.by.name }), g)
	return g.study
}

func (w *world) withdraw() *study {
	g := one(w, where(w.links, (*grant).must))
	w.tell("%s revokes a link to %s.", g.by.name, g.study)
	w.do(g.by.token, "DELETE /shares/"+path.Base(g.path), nil)
	g.by = &clinician{removed: true}
	return g.study
}

func (w *world) deliver() *study {
	w.tell("The clinic and the research archive take studies for a while.")
	w.outside.with(func() { w.outside.open, w.outside.received = true, map[string]string{} })
	w.eventually(func() {
		for _, to := range []string{"CLINIC", "RESEARCH"} {
			w.do(root, "POST /queue/retry", object{"to": to})
		}
		time.Sleep(1500 * time.Millisecond)
		w.checkDeliveries()
	})
	w.outside.with(func() { w.outside.open = false })
	for _, g := range w.sends {
		g.delivered = g.delivered || g.may()
	}
	return nil
}

// hire makes the first clinician a local user, and the second a token.
func (w *world) hire(i int, issuer string) {
	c := &clinician{name: fmt.Sprint("doctor", i), issuer: issuer}
	if w.clinicians[i] = c; i == 1 {
		c.token = w.do(root, "POST /http-tokens", object{"name": c.name, "roles": []string{"clinician"}, "issuers": []string{issuer}})["token"].(string)
		return
	}

	w.do(root, "POST /users", object{"name": c.name, "password": password, "grants": grants(issuer)})
	w.signIn(c)
}

const password = "a long passphrase"

func (w *world) signIn(c *clinician) {
	c.token = w.do("", "POST /login", object{"user": c.name, "password": password})["token"].(string)
}

func grants(issuer string) []object {
	return []object{{"role": "clinician", "issuers": []string{issuer}}}
}

func (w *world) changeClinician() *study {
	i, issuer := w.dice.IntN(2), hospitals[w.dice.IntN(2)]
	if c := w.clinicians[i]; i == 0 && issuer != c.issuer {
		w.tell("%s now works at %s.", c.name, issuer)
		w.do(root, "POST /users/"+c.name, object{"grants": grants(issuer)})
		c.issuer = issuer
	} else {
		w.tell("%s leaves during an emergency access, and a namesake starts at %s.", c.name, issuer)
		w.do(c.token, "POST /emergency", object{"reason": "a patient from the other hospital is unconscious"})
		w.do(root, "DELETE /"+[]string{"users", "http-tokens"}[i]+"/"+c.name, nil)
		c.removed = true
		w.hire(i, issuer)
	}
	for _, g := range w.links {
		w.eventually(func() { w.checkLink(g) })
	}
	return nil
}

func (w *world) askErasure() *study {
	p := w.somebody(func(p *person) bool { return p.request == nil })
	w.tell("%s asks for the erasure of %s.", p, p.home)
	answer := w.ask(root, "GET /api/v1/patient/studies?id="+url.QueryEscape(p.home.String()), nil).text
	listed := studyUID.FindAllString(answer, -1)
	if p.mistakenFor != nil {
		if !strings.Contains(answer, "undo the merge first") && len(listed) != len(w.stored(func(s *study) bool { return s.chart() == p.home })) {
			fail("an erasure names the wrong studies", "the ID is merged away, and the answer is %s", answer)
		}
		return nil
	}
	r := &request{at: w.next(), studies: w.stored(func(s *study) bool { return s.chart() == p.home })}
	r.doubted = where(r.studies, (*study).doubted)
	r.strays = where(slices.Collect(maps.Values(w.items)), func(it *item) bool { return it.chart != nil && it.chart.now() == p.home })
	if len(listed) != len(r.studies) {
		fail("an erasure names the wrong studies", "it names %v, want %v", listed, r.studies)
	}
	w.discardDiscs(p, listed)
	r.id, p.request = w.request(object{"kind": "erase", "patient": p.home.String(), "studies": listed}), r
	return nil
}

func (w *world) carryOut() *study {
	p := w.somebody(func(p *person) bool { return p.request != nil })
	r := p.request
	w.discardDiscs(p, nil)
	w.tell("The erasure of %s is carried out.", p.home)
	w.approve(r.id)
	for _, s := range r.studies { // under a wrong merge, the archive may follow the curator or wait for its answer
		if slices.ContainsFunc(s.items, func(it *item) bool { return it.asked }) && w.ask(root, "GET /api/v1/studies/"+s.uid, nil).code == http.StatusOK {
			r.doubted = append(r.doubted, s)
		}
		// A merge after the request may have ended the doubt about a poor description.
		if !s.said.isWhole && w.isRegrouped(p) && w.ask(root, "GET /api/v1/studies/"+s.uid, nil).code == http.StatusOK {
			r.doubted = append(r.doubted, s)
		}
		// After a merge or an unmerge, nothing may say whose a migrated study was at the request.
		if !s.old || !r.isUnmerged && !w.isRegrouped(p) {
			continue
		}
		listed := w.ask(root, "GET /dicom-web/studies?includefield=00100021&StudyInstanceUID="+s.uid, nil).text
		if strings.Contains(listed, s.uid) {
			r.doubted = append(r.doubted, s)
		}
		// The erasure has taken the line of the ID table. A torn study shows that ID because it is in question.
		if strings.Contains(listed, `["OLD"]`) && !s.torn() {
			s.typed.into = nil
		}
	}
	open := w.questions()
	r.strays = where(r.strays, func(it *item) bool {
		return !it.isVague || !slices.ContainsFunc(open, func(q question) bool { return q.SOPInstanceUID == it.series+".1" })
	})
	w.checkErasure(p, r, w.erase(p))
	return nil
}

func (w *world) killOrStart() *study {
	if n := w.away; n != nil {
		w.tell("%s starts again, and everybody works there.", n.Name)
		n.Start()
		w.away = nil
		w.workAt(n)
		return nil
	}
	w.away = one(w, w.nodes())
	w.tell("%s dies.", w.away.Name)
	for _, s := range w.studies { // its last audit records are away with it
		s.read = false
	}
	w.away.Kill()
	w.workAt(one(w, where(w.nodes(), func(n *nodetest.Node) bool { return n != w.away })))
	return nil
}

func (w *world) cutOff() *study {
	need(w.away == nil)
	p, other := w.two()
	if len(w.nodes()) == 3 { // a site stores alone only if it can keep two copies
		w.ring.Join("a2", "a")
		w.ring.AwaitReady()
	}
	w.workAt(w.ring.Node("a1"))
	w.tell("The site of %s is cut off.", w.desk.Name)
	w.ring.Net.Isolate("a")
	s := w.scanAs(w.newStudy(p, one(w, []*chart{p.home, other.home})))
	if !s.torn() { // the model learns from the ring's questions what becomes of a torn study
		w.eventually(func() { w.checkPatient(s.typed, s) })
	}
	w.tell("The site is back.")
	w.ring.Net.Heal()
	w.workAt(w.desk)
	return s
}
