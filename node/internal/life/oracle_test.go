package life

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/node/admin"
	"osteon/raft/catalog"
)

var (
	studyUID = regexp.MustCompile(`2\.25\.(\d{30,}|77\d{4})`)
	token    = regexp.MustCompile(`MARK\d{4}`)
	take     = regexp.MustCompile(`TAKE\d+`)
	traits   = regexp.MustCompile(`"traits":{.*?}`)
)

// lost is the one rule that the archive may take some time to keep. All others hold at once.
const lost = "somebody has lost sight of what is theirs"

func (w *world) eventually(check func()) {
	for pause := 100 * time.Millisecond; ; pause *= 2 {
		failed := attempt(check)
		if failed == nil {
			return
		}
		if w.observe() {
			continue
		}
		if failed.rule != lost || pause > time.Minute {
			panic(failed)
		}
		time.Sleep(pause)
	}
}

// A door is a way to read a study. The first @ in the request stands for its UID.
type door struct {
	request string
	// whole is set if the answer holds every object, and names if it holds the patient's name.
	whole, names bool
}

// webDoors are open to links too, and publicDoors to patients.
var (
	webDoors = []door{
		{"GET /dicom-web/studies/@", true, true}, {"GET /dicom-web/studies/@/metadata", false, true},
		{"GET /dicom-web/studies?StudyInstanceUID=@", false, true}, {"GET /dicom-web/studies/@/series?includefield=all", false, false},
		{"GET /dicom-web/studies/@/instances?includefield=all", false, false}, {"GET /dicom-web/studies/@?original", false, false},
	}
	publicDoors = slices.Concat(webDoors, []door{
		{"GET /fhir/ImagingStudy/@", false, false}, {"GET /fhir/ImagingStudy?_id=@&_include=*", false, false},
	})
	staffDoors = slices.Concat(publicDoors, []door{
		{"GET /api/v1/studies/@/export", true, true}, {"GET /api/v1/studies/@/files", true, true},
	})
	// sideDoors say something about a study, but need not say all.
	sideDoors = []door{
		{request: "GET /api/v1/studies/@"}, {request: "POST /api/v1/studies/@/verify"}, {request: "GET /api/v1/studies/@/rejected"},
		{request: "GET /api/v1/studies/@/held-back?profile=basic"}, {request: "GET /api/v1/studies/@/pseudonym?profile=basic"},
		{request: "GET /api/v1/import/target?study=@"}, {request: `POST /api/v1/summaries {"studies":["@"]}`},
		{request: `POST /api/v1/import/compare?study=@ [{"patient_name":"X"}]`},
		{request: `POST /api/v1/search/display {"query":"requestType=STUDY&studyUID=@"}`},
	}
)

// A reader is a caller, with what the model lets it see of one study.
type reader struct {
	who       string
	may, must bool
	strays    func(*item) bool // nil for a patient or a link
	curator   bool
	content   string // empty: all
}

func noStrays(*item) bool { return false }

// judge holds one answer about a study against the model.
func (w *world) judge(r reader, s *study, d door, text string) {
	at := fmt.Sprintf("%s, through %s,", r.who, strings.Replace(d.request, "@", s.uid, 1))
	outsider := r.strays == nil
	sees := func(it *item) bool {
		if outsider && (it.stray() || it.about != nil && !s.sound() && it.about != s.shown()) {
			return false
		}
		return r.may && !s.erased && !it.rejected && it.leaves(r.content) && (!it.stray() || r.strays(it))
	}
	visible := where(s.items, sees)
	for part := range strings.SplitSeq(text, "DICM") { // which starts each file
		var people []*person
		if len(visible) > 0 {
			people = append(people, s.shown())
		}
		marks := token.FindAllString(part, -1)
		for _, mark := range marks {
			if it := w.items[mark]; !slices.Contains(visible, it) && !(r.may && it.alsoFits(s)) {
				fail("somebody gets what is not for them", "%s gets %s of %s", at, mark, w.items[mark].study)
			}
		}
		for _, it := range where(visible, func(it *item) bool { return it.stray() || it.asked }) {
			if d.whole && !it.asked && len(slices.Compact(marks)) == 1 && marks[0] == it.token && !strings.Contains(part, "DICOMDIR") {
				people = nil
			}
			people = append(people, it.named().person)
		}
		for _, name := range given.FindAllString(part, -1) {
			if !slices.ContainsFunc(people, func(p *person) bool { return p.isCalled(name) }) && !(r.curator && strings.Contains(d.request, "original")) {
				fail("a study has another person's name", "%s sees the name %s beside %v, and may see %v", at, name, marks, people)
			}
		}
	}
	if !r.must || s.erased {
		return
	}
	for _, it := range visible {
		isSplit := !r.curator && (it.asked || it.stray() && it.chart.issuer != it.chart.now().issuer)
		if d.whole && !isSplit && !it.mayWait && !(it.replaced && r.content != "" && r.content != "all") && !(outsider && it.about != nil && (s.moved || it.about != s.shown())) && !strings.Contains(text, it.token) {
			fail(lost, "%s does not get %s: %.200q", at, it.token, text)
		}
	}
	want := cmp.Or(s.chart().name, s.said.name)
	if s.doubted() {
		want = s.said.name
	} else if s.old { // the source lists it until it is copied
		want = s.shown().given
	}
	// Files in question keep their own name, which the loop above has checked.
	keepsOwn := d.whole && s.split && !slices.ContainsFunc(visible, func(it *item) bool { return !it.asked })
	if d.names && !keepsOwn && !strings.Contains(text, want) {
		fail(lost, "%s does not see the name %s: %.200q", at, want, text)
	}
}

// checkWhole wants a success to have every image of a study at once, as P16 promises.
func (w *world) checkWhole(s *study, request, text string) {
	for _, it := range s.items {
		if it.isImage && !it.rejected && !s.erased && !strings.Contains(text, it.token) {
			fail("a part passes for the whole", "%s succeeds without %s of %s", request, it.token, s)
		}
	}
}

// checkImage asks for a rendered image, which shows neither a name nor its token.
func (w *world) checkImage(r reader, credential, prefix string, s *study) {
	if images := where(s.items, func(it *item) bool { return it.isImage }); len(images) > 0 {
		it := anyOf(w, images)
		d := door{request: fmt.Sprintf("GET %s/dicom-web/studies/@/series/%s/instances/%[2]s.1/rendered", prefix, it.series)}
		if w.ask(credential, strings.Replace(d.request, "@", s.uid, 1), nil).code == http.StatusOK {
			w.seen["a rendered image"] = true
			w.judge(r, s, d, it.token)
		}
	}
}

// read judges a door for a reader, whom the model describes anew at each try.
func (w *world) read(who func() reader, credential, prefix string, s *study, d door) {
	w.eventually(func() {
		r := who()
		if w.dice.IntN(8) == 0 && !strings.Contains(prefix, "batches") {
			w.checkImage(r, credential, prefix, s)
		}
		words := append(strings.Fields(strings.Replace(d.request, "@", s.uid, 1)), "")
		a := w.ask(credential, words[0]+" "+prefix+words[1], words[2])
		if r.curator && d.whole && a.code == http.StatusOK && prefix == "" {
			w.checkWhole(s, d.request, a.text)
		}
		w.judge(r, s, d, a.text)
	})
}

func curator() reader { return reader{"a curator", true, true, every[*item], true, ""} }

// look reads a study as every kind of caller.
func (w *world) look(s *study) {
	w.eventually(func() { w.checkPatient(s.filed(), s) })
	for _, g := range where(w.links, func(g *grant) bool { return g.study == s }) {
		w.checkLink(g)
	}
	switch hospital := hospitals[w.dice.IntN(2)]; w.dice.IntN(9) {
	case 0, 7:
		retrieve := anyOf(w, []func(string, *study) (string, bool){w.get, w.moveOut})
		w.eventually(func() {
			text, isSuccess := retrieve(hospital, s)
			if isSuccess {
				w.checkWhole(s, "C-GET or C-MOVE", text)
			}
			w.judge(curator(), s, door{"C-GET or C-MOVE @", true, true}, text)
			w.checkFiling(hospital, text)
		})
	case 8:
		w.checkLimits(s)
	case 1:
		w.eventually(func() {
			found := w.find(hospital, studyFind, dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, s.uid)
			w.judge(curator(), s, door{"C-FIND @", false, true}, strings.Join(found, " "))
		})
	case 2, 3:
		c := one(w, w.clinicians[:])
		w.read(func() reader {
			within := c.issuer == s.chart().issuer
			return reader{c.name, within, within, func(it *item) bool { return it.isOf(c.issuer) }, false, ""}
		}, c.token, "", s, anyOf(w, slices.Concat(staffDoors, sideDoors)))
	case 4:
		w.checkResearch(w.ask(root, "GET /api/v1/studies/"+s.uid+"/deidentified?profile=basic", nil).text)
	default:
		d := anyOf(w, staffDoors)
		w.read(curator, root, "", s, d)
		s.read = s.read || d.whole
	}
}

// checkLimits reads a study with a token for one site, or with one for some accession numbers.
func (w *world) checkLimits(s *study) {
	at := len(where(s.items, func(it *item) bool { return it.site == "a" }))
	name, within := "view", strings.Contains(s.accession, "1")
	if w.coin() && (at == 0 || at == len(s.items)) {
		name, within = "site", at > 0
	}
	if local(s) && !s.split && !s.mixed() { // or the model would have to know what the copies say
		w.read(func() reader { return reader{"the token for one " + name, within, within, noStrays, false, ""} }, w.limited[name], "", s, anyOf(w, staffDoors))
	}
}

// checkPatient reads a study, and the list of all, with a patient's own token.
func (w *world) checkPatient(c *chart, s *study) {
	group, credential := w.group(c), patientToken(c)
	own := func(s *study) bool { return group[s.chart()] && !s.doubted() && !s.erased }
	request := one(w, []string{"GET /fhir/DiagnosticReport", "GET /changes?since=0", "GET /fhir/ImagingStudy?_count=200", "GET /dicom-web/studies"})
	list := w.ask(credential, request, nil)
	for _, other := range w.studies {
		switch listed := strings.Contains(list.text, other.uid+`"`); {
		case listed && !own(other):
			fail("a patient sees another person's study", "the token for %s finds %s through %s", c, other, request)
		case !listed && own(other) && len(other.items) > 0 && strings.Contains(request, "tud"):
			fail(lost, "the token for %s does not find %s through %s: %d %.200s", c, other, request, list.code, list.text)
		}
	}
	w.read(func() reader { return reader{"the token for " + c.String(), own(s), own(s), nil, false, ""} }, credential, "", s, anyOf(w, publicDoors))
}

func (w *world) checkLink(g *grant) {
	if g.cookie == "" {
		g.cookie, _, _ = strings.Cut(w.ask("", "POST "+g.path+"/open", object{"secret": g.secret}).header.Get("Set-Cookie"), ";")
	}
	r := func() reader {
		return reader{"the link for " + g.chart.person.given, g.may(), g.must(), nil, false, cmp.Or(g.content, "final")}
	}
	w.read(r, g.cookie, g.path, g.study, anyOf(w, append(slices.Clone(webDoors), door{"GET /zip", true, true})))
}

func (w *world) checkDeliveries() {
	var clinic, research string
	w.outside.with(func() { clinic, research = w.outside.received["CLINIC"], w.outside.received["RESEARCH"] })
	files := strings.Split(clinic, "DICM")
	for _, s := range w.studies {
		r := reader{who: "the clinic", strays: noStrays, content: "current"}
		for _, g := range where(w.sends, func(g *grant) bool { return g.study == s }) {
			r.may, r.must = r.may || g.may(), r.must || g.must()
		}
		own := where(files, func(file string) bool { return token.MatchString(file) && w.items[token.FindString(file)].study == s })
		if slices.ContainsFunc(own, func(file string) bool { return !strings.Contains(file, "ARCHIVE") }) {
			fail("a rule does not apply", "the clinic gets %s without its station", s)
		}
		w.judge(r, s, door{"a send of @", true, true}, strings.Join(own, "DICM"))
	}
	w.checkFiling(hospitals[0], clinic)
	if research != "" {
		w.seen["a routed study"] = true
	}
	w.checkResearch(research)
}

func (w *world) checkResearch(research string) {
	for _, mark := range token.FindAllString(research, -1) {
		if it := w.items[mark]; it.stray() || it.study.doubted() || it.study.erased || given.MatchString(research) {
			fail("research gets what is in question", "it gets %s of %s", mark, it.study)
		}

	}
}

// rounds are the checks of the whole archive. One follows some of the acts, and all end a story.
var rounds = []func(*world){(*world).checkQuestions, (*world).checkIDs, (*world).checkWorklists, (*world).checkAudit, (*world).checkPatients, (*world).checkLabels, (*world).checkResends}

// checkIDs wants every study listed under its ID, in DICOMweb and in the console.
func (w *world) checkIDs() {
	var matches []map[string]struct{ Value []any }
	must(0, json.Unmarshal([]byte(w.ask(root, "GET /dicom-web/studies?includefield=00100021", nil).text), &matches))
	ids := map[any]string{}
	for _, m := range matches {
		ids[m["0020000D"].Value[0]] = fmt.Sprint(m["00100020"].Value[0], "^^^", append(m["00100021"].Value, "")[0])
	}
	for _, s := range w.stored(every) {
		if id, listed := ids[s.uid]; !listed || id != s.chart().String() && (s.mistyped() || s.old && id == s.typed.String()) {
			fail(lost, "%s is not listed under %s", s, s.chart())
		} else if id != s.chart().String() {
			fail("a study is filed under another person", "%s of %s is under %s, want %s", s, s.person, id, s.chart())
		}
	}
	c := one(w, w.clinicians[:])
	text := w.search(c.token)
	for _, s := range w.studies {
		if strings.Contains(text, s.uid+`"`) && (s.erased || s.chart().issuer != c.issuer) {
			fail("somebody gets what is not for them", "%s finds %s in the console", c.name, s)
		}
	}
}

// checkPatients wants each patient of a scanner's list to have the name of one of their studies.
func (w *world) checkPatients() {
	c := one(w, w.people).home
	own := w.stored(func(s *study) bool { return s.chart() == c })
	if accepted := where(own, func(s *study) bool { return !s.doubted() && local(s) }); len(accepted) > 0 {
		own = accepted
	}
	found := w.find(c.issuer, patientFind, dicom.QueryRetrieveLevel, "PATIENT", dicom.PatientID, c.id, dicom.IssuerOfPatientID, c.issuer)
	for _, name := range given.FindAllString(strings.Join(found, " "), -1) {
		if !slices.ContainsFunc(own, func(s *study) bool { return s.shown().isCalled(name) }) {
			fail(lost, "the patient %s has the name %s", c, name)
		}
	}
}

// search returns all that the console's searches list.
func (w *world) search(credential string) string {
	return w.ask(credential, "POST /api/v1/search/list", object{"limit": 100}).text +
		w.ask(credential, "POST /api/v1/search/studies", object{}).text + w.ask(credential, "POST /api/v1/search/patients", object{}).text +
		w.ask(credential, "POST /api/v1/search/sends", object{}).text + w.ask(credential, "POST /api/v1/queue/list", object{}).text
}

func (w *world) checkWorklists() {
	hospital := hospitals[w.dice.IntN(2)]
	entries := w.find(hospital, worklistFind, dicom.StudyInstanceUID, "", dicom.PatientID, "")
	for _, s := range w.waiting() {
		now := s.typed.now()
		own := strings.Join(where(entries, func(entry string) bool { return strings.Contains(entry, s.uid) }), " ")
		if now.issuer != hospital && own != "" && !strings.Contains(own, now.issuer) {
			fail("an ID is used without its issuer", "the scanner of %s gets %q", hospital, own)
		}
		if now.issuer == hospital && !(strings.Contains(own, now.name) && strings.Contains(own, now.id)) {
			fail(lost, "the scanner of %s gets %q for %s of %s", hospital, own, s, s.person.name())
		}
	}
}

func (w *world) checkAudit() {
	if read := w.stored(func(s *study) bool { return s.read }); len(read) > 0 {
		s := one(w, read)
		w.eventually(func() {
			if a := w.ask(root, "GET /api/v1/audit/csv?user=root&patient="+url.QueryEscape(s.chart().String()), nil); !slices.ContainsFunc(strings.Split(a.text, "\n"), func(line string) bool {
				return strings.Contains(line, s.uid) && strings.Contains(line, "retrieve") && strings.Contains(line, "success")
			}) {
				fail(lost, "the audit log of %s lacks the reads of %s: %d %.200s", s.chart(), s, a.code, a.text)
			}
		})
	}
}

// checkErasure wants the studies of others kept, and the person unknown to every list but the audit log.
func (w *world) checkErasure(p *person, r *request, whole bool) {
	certificate := w.do(root, "GET /requests/"+r.id+"/certificate", nil)["certificate"].(object)
	exceptions, _ := certificate["exceptions"].([]any)
	exceptions = where(exceptions, func(text any) bool { return !strings.HasPrefix(text.(string), "The migration") })
	kept := where(r.studies, func(s *study) bool { return !s.erased })
	for _, s := range r.studies {
		if text := w.ask(root, "GET /dicom-web/studies/"+s.uid, nil).text; !s.erased && !token.MatchString(text) && local(s) {
			fail("an erasure destroys what it must keep", "%s is gone, which is under %s", s, s.chart())
		}
		w.read(curator, root, "", s, webDoors[0])
	}
	if (len(kept) > 0 || !whole) && len(exceptions) == 0 {
		fail("a certificate omits an exception", "%v stay, but it says %v", kept, certificate)
	}
	if len(kept) == 0 && strings.Contains(fmt.Sprint(exceptions), "A study was kept") {
		fail("a certificate invents an exception", "%v", exceptions)
	}
	// What lies under another ID was not asked for.
	if !whole || slices.ContainsFunc(p.charts, func(c *chart) bool { return c.now() != p.home }) || len(w.stored(func(s *study) bool { return s.shown() == p })) > 0 {
		return
	}
	w.seen["a whole erasure"] = true
	shown := map[string]string{"the searches": w.search(root)}
	for _, path := range append(w.lists(), "/dicom-web/mwlitems", "/dicom-web/workitems", "/dicom-web/studies", "/fhir/Patient") {
		if path == "/api/v1/patient" {
			path += "?id=" + url.QueryEscape(p.home.String())
		}
		shown[path] = w.ask(root, "GET "+path, nil).text
	}
	for _, kind := range catalog.KindsOfWork() {
		for record, err := range w.desk.Node().Catalog().Records(w.ctx, kind.Kind, "", "") {
			text := string(must(record.Body, err))
			if strings.Contains(fmt.Sprint(exceptions), "Links and sends of that time") {
				text = traits.ReplaceAllString(text, "")
			}
			shown[fmt.Sprint("the record ", record.Key, " of the kind ", kind.Kind)] = text
		}
	}
	for place, text := range shown {
		at := strings.Index(text, p.home.String())
		for _, mark := range given.FindAllStringIndex(text, -1) {
			if p.isCalled(text[mark[0]:mark[1]]) && !p.hasNamesake() {
				at = mark[0]
			}
		}
		if at >= 0 {
			fail("an erased person is still known", "%s has %q", place, text[max(0, at-300):min(len(text), at+100)])
		}
	}
}

// showsPatients reports whether a route of the admin API may answer with patient data.
func showsPatients(r admin.Route) bool {
	return slices.Contains([]access.Action{access.Query, access.Retrieve, access.Curate, access.Worklist, access.MPPS, access.Share, access.Send, access.Annotate}, r.Action)
}

// lists returns the paths of all lists in the admin API, so a new one is read without a change here.
func (w *world) lists() []string {
	paths := []string{"/api/v1/requests"}
	for _, r := range where(w.desk.Node().Admin().Routes(), showsPatients) {
		if r.Method == http.MethodGet && !strings.Contains(r.Path, "{") {
			paths = append(paths, "/api"+r.Path)
		}
	}
	return paths
}
