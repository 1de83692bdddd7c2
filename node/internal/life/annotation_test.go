package life

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// This story follows a clinician's annotations through refusals, a wrong move and its undoing.

const storageClass = "1.2.840.10008.5.1.4.1.1."

func coded(value, scheme string) object {
	return element("SQ", object{"00080100": element("SH", value), "00080102": element("SH", scheme)})
}

func pointsAt(s *study) object {
	return element("SQ", object{"00081199": element("SQ", object{"00081155": element("UI", s.items[0].series+".1")})})
}

// keyImage returns a key object selection that names the patient by ID alone, with some changes.
func (w *world) keyImage(s *study, changes ...object) object {
	series := fmt.Sprint("2.25.88", w.next())
	o := object{
		"00080016": element("UI", storageClass+"88.59"), "00080018": element("UI", series+".1"), "00080060": element("CS", "KO"),
		"00100020": element("LO", s.typed.id), "0020000D": element("UI", s.uid), "0020000E": element("UI", series),
		"0040A043": coded("113000", "DCM"), "0040A730": pointsAt(s),
	}
	for _, change := range changes {
		maps.Copy(o, change)
	}
	return o
}

// annotate stores an object as the first clinician. refusal is a part of the expected reason, or "".
func (w *world) annotate(o object, refusal string) {
	a := w.ask(w.clinicians[0].token, "POST /dicom-web/studies", []object{o})
	want, warning := http.StatusOK, strings.Join(a.header.Values("Warning"), " ")
	if refusal != "" {
		want = http.StatusForbidden
	}
	if a.code != want || !strings.Contains(warning, refusal) || strings.Contains(warning, "again later") {
		fail("an annotation is misjudged", "%v: got %d %s, want %d %s", o, a.code, warning, want, refusal)
	}
}

func (w *world) annotateAndOverreach(s, neighbour, foreign *study) {
	measures := object{"00080016": element("UI", storageClass+"88.33"), "00080060": element("CS", "SR"), "0040A043": coded("126000", "DCM")}
	key := w.keyImage(s, object{"00081030": element("LO", "SMUGGLED"), "00104000": element("LT", "SMUGGLED")})
	report := w.keyImage(s, measures, object{"00100010": element("PN", object{"Alphabetic": strings.ToLower(s.person.name()) + "^^"})})
	for _, o := range []object{key, report, report, w.keyImage(s, object{"0020000E": key["0020000E"]})} {
		w.annotate(o, "")
	}
	for _, c := range []struct {
		base         object
		tag, refusal string
		value        any
	}{
		{nil, "00080016", "only measurement", element("UI", ctImage)},
		{nil, "00080060", "only measurement", element("CS", "CT")},
		{measures, "0040A043", "only measurement", coded("18748-4", "LN")},
		{measures, "0040A043", "only measurement", coded("126000", "LN")},
		{nil, "0040A043", "not reject", coded("113001", "DCM")},
		{nil, "0040A043", "not reject", coded("113039", "dcm")},
		{measures, "0040A493", "signed", element("CS", "VERIFIED")},
		{measures, "0040A496", "signed", element("CS", "FINAL")},
		{measures, "0008103E", "signed", element("LO", "Final report")},
		{nil, "0008103F", "signed", coded("F", "99OSTEON")},
		{nil, "0020000D", "does not exist", element("UI", "2.25.404")},
		{w.keyImage(foreign), "00100021", "does not exist", element("LO", s.typed.issuer)},
		{nil, "00100020", "names another", element("LO", neighbour.typed.id)},
		{nil, "00100021", "names another", element("LO", foreign.typed.issuer)},
		{nil, "00100010", "PatientName", element("PN", object{"Alphabetic": neighbour.person.name()})},
		{nil, "00080050", "AccessionNumber", element("SH", neighbour.accession)},
		{nil, "0040A730", "images of another", pointsAt(neighbour)},
		{nil, "00080018", "replace", element("UI", foreign.items[0].series+".1")},
		{key, "0008103E", "replace", element("LO", "other content")},
		{nil, "0020000E", "join", element("UI", s.items[0].series)},
		{nil, "0020000E", "join", element("UI", foreign.items[0].series)},
		{measures, "0020000E", "join", report["0020000E"]},
	} {
		w.annotate(w.keyImage(s, c.base, object{c.tag: c.value}), c.refusal)
	}
	w.settle(w.desk)
	if text := w.ask(root, "GET /dicom-web/studies?includefield=all", nil).text; strings.Contains(text, "SMUGGLED") {
		fail("an annotation changes its study", "%s", text)
	}
	if got := must(w.desk.Node().Catalog().Study(w.ctx, s.uid)).Versions; got != len(s.items)+3 {
		fail("an annotation is misjudged", "%s has %d objects, want %d", s, got, len(s.items)+3)
	}
	w.do(root, "POST /studies/"+s.uid+"/reject", object{"instances": key["00080018"].(object)["Value"], "code": "113001", "reason": "wrong image"})
	w.annotate(key, "restore")
}

func (w *world) annotateWhileMisfiled(s *study, to *chart) {
	moved := w.correct(object{"kind": "study move", "study": s.uid, "to": to.String()}, every)
	w.annotate(w.keyImage(s), "names another")
	w.annotate(w.keyImage(s, object{"00100020": element("LO", to.id), "00100010": element("PN", object{"Alphabetic": to.person.name()})}), "")
	w.settle(w.desk)
	w.undo(moved)
	if text := w.ask(root, "GET /dicom-web/studies/"+s.uid+"/metadata", nil).text; strings.Contains(text, to.person.given) {
		fail("a study has another person's name", "%s", text)
	}
}

func (w *world) wantNotAtWard(t *testing.T, s *study) {
	for _, tag := range []dicom.Tag{dicom.StationName, dicom.ProtocolName, dicom.SeriesDescription, dicom.Modality} {
		view := []catalog.Key{{Tag: tag, VR: dicom.VROf(tag), Values: []string{"WARD", "Lesion", "KO"}}}
		if must(w.desk.Node().Catalog().Covers(w.ctx, s.uid, view)) {
			t.Errorf("an annotation has brought %s into a view by %s", s, tag.Keyword())
		}
	}
}

func (w *world) annotateAtWard(t *testing.T, s, other *study) {
	first := w.keyImage(s, object{"00081010": element("SH", "WARD"), "0008103E": element("LO", "Lesion")})
	w.annotate(first, "")
	w.annotate(w.keyImage(s, object{"0020000E": first["0020000E"], "00181030": element("LO", "WARD")}), "")
	w.settle(w.desk)
	w.wantNotAtWard(t, s)
	series := first["0020000E"].(object)["Value"].([]any)[0].(string)
	w.do(root, "POST /corrections", object{
		"kind": "series move", "study": s.uid, "series": series, "instance": series + ".1",
		"toStudy": other.uid, "why": "wrong patient",
	})
	w.settle(w.desk)
	w.wantNotAtWard(t, s)
	w.wantNotAtWard(t, other)
	imported := w.keyImage(s)
	w.ask(root, "POST /dicom-web/studies", []object{imported})
	w.annotate(w.keyImage(s, object{"0020000E": imported["0020000E"]}), "join")
	if text := w.ask(root, "GET /dicom-web/studies/"+s.uid+"/series", nil).text; !strings.Contains(text, "Lesion") {
		t.Errorf("the annotation is listed without its name: %s", text)
	}
}

func (w *world) moveAnnotated(t *testing.T, s, into *study) {
	later := w.scanAs(w.newStudy(s.person, s.typed))
	third := w.scanAs(w.newStudy(into.person, into.typed))
	w.settle(w.desk)
	named := func(name string, shows *study) object {
		return object{"0008103E": element("LO", name), "0040A730": pointsAt(shows)}
	}
	w.annotate(w.keyImage(s, named("Nodule", s)), "")
	w.annotate(w.keyImage(s, named("Unrelated", later)), "")
	w.annotate(w.keyImage(later, named("Compared", s)), "")
	w.settle(w.desk)
	for _, whole := range []object{
		{"kind": "study move", "to": into.typed.String()}, {"kind": "series move", "toStudy": third.uid},
	} {
		whole["study"], whole["why"] = s.uid, "wrong patient"
		got := fmt.Sprint(w.do(root, "POST /dry-run/corrections", whole))
		if !strings.Contains(got, "Compared") || strings.Contains(got, "Nodule") {
			t.Errorf("%v: want only the annotation that stays behind, got %s", whole, got)
		}
	}
	series := s.items[0].series
	for _, c := range []struct{ path, instance string }{
		{"/dry-run/corrections", series + ".1"}, {"/dry-run/corrections", ""}, {"/corrections", ""},
	} {
		got := fmt.Sprint(w.do(root, "POST "+c.path, object{
			"kind": "series move", "study": s.uid, "series": series, "instance": c.instance,
			"toStudy": into.uid, "why": "wrong patient",
		}))
		for name, want := range map[string]int{"Nodule": 1, "Compared": 1, "Lesion": 1, "Unrelated": 0} {
			if n := strings.Count(got, name); n != want {
				t.Errorf("%v names %s %d times, want %d: %s", c, name, n, want, got)
			}
		}
	}
}

func TestAnnotations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.dice = rand.New(rand.NewPCG(0, 0))
		failed := attempt(func() {
			w.setUp()
			at := map[string][]*study{}
			for _, p := range w.people {
				at[p.home.issuer] = append(at[p.home.issuer], w.scanAs(w.newStudy(p, p.home)))
			}
			w.settle(w.desk)
			w.triage()
			asked := len(w.questions())
			own, foreign := at[hospitals[0]], at[hospitals[1]]
			w.annotateAndOverreach(own[0], own[1], foreign[0])
			w.annotateWhileMisfiled(own[1], own[0].typed)
			w.do(w.clinicians[0].token, "POST /emergency", object{"reason": "trauma"})
			w.annotate(w.keyImage(foreign[0]), "does not cover")
			w.annotate(w.keyImage(own[0]), "")
			if open := w.questions(); len(open) > asked {
				fail("an annotation raises a question", "%v", open)
			}
			w.annotateAtWard(t, own[0], own[1])
			w.moveAnnotated(t, own[0], own[1])
		})
		if failed != nil {
			t.Fatalf("%s: %s", failed.rule, failed.detail)
		}
	})
}
