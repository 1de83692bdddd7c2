package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/node/admin"
	"osteon/node/health"
)

// examOf returns the one image of study n. who is "ID ISSUER NAME BIRTH SEX", where a dash is empty.
func examOf(t *testing.T, n int, who string, more ...any) instance {
	t.Helper()
	in := noiseInstance(n, 1, 1, 100, 1)
	d, err := dicom.Decode(in.data, in.syntax, dicom.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	d.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
	d.SetStrings(dicom.StudyDate, "20200202")
	for i, value := range strings.Fields(who) {
		tag := []dicom.Tag{dicom.PatientID, dicom.IssuerOfPatientID, dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex}[i]
		d.SetStrings(tag, strings.TrimPrefix(value, "-"))
	}
	for i := 0; i < len(more); i += 2 {
		if d.SetStrings(more[i].(dicom.Tag), more[i+1].(string)); more[i+1] == "" {
			d.Remove(more[i].(dicom.Tag))
		}
	}
	if in.data, err = d.Encode(nil, in.syntax); err != nil {
		t.Fatal(err)
	}
	return in
}

func (c *clinic) examine(n int, who string, more ...any) {
	c.t.Helper()
	r := &testRing{t: c.t}
	r.mustStore(c.node, examOf(c.t, n, who, more...))
	r.awaitStatus(c.node, "has indexed every instance", func(s health.Status) bool { return s.Waiting == 0 })
}

// awaitQuestions waits for a number of questions that match some filters.
func (c *clinic) awaitQuestions(count int, filters ...string) (list []admin.Question) {
	c.t.Helper()
	(&testRing{t: c.t}).eventually(fmt.Sprint(count, " questions match ", filters), func() bool {
		list = nil
		c.decode(&list, append([]string{"qc", "list", "--limit=0"}, filters...)...)
		return len(list) == count
	})
	return list
}

// answerAll previews a bulk answer, confirms it, and returns its batch.
func (c *clinic) answerAll(command string, want int) string {
	c.t.Helper()
	var preview, made bulkResult
	args := strings.Fields("qc answer " + command + " --reason checked")
	c.decode(&preview, append(args, "--dry-run")...)
	if c.decode(&made, append(args, "--confirm", preview.Confirm)...); preview.Answered != want || made.Answered != want {
		c.t.Fatalf("%s: the preview is %+v, and the answer %+v; want %d answers", command, preview, made, want)
	}
	return made.Batch
}

func TestOneQuestionShowsEachDescriptionOfAnID(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	c.examine(1, "100 - TEST^TEST 19990909 O")
	for n := 2; n <= 9; n++ {
		c.examine(n, "100 - GINKGO^GRETA 19430506 F")
	}
	c.awaitQuestions(1)
	c.says("qc list", "GINKGO^GRETA 19430506 F (8)", "TEST^TEST 19990909 O (1)")
	c.says("study move 2.25.1000001 --patient PHANTOM --new --reason test", "Changed 1 study")
	c.awaitQuestions(0)
	c.says("patient list", "100 - GINKGO^GRETA 19430506 F 8", "PHANTOM - TEST^TEST 19990909 O 1")

	for n := 10; n < 15; n++ {
		c.examine(n, "100 - HAZEL^HUGO - -")
	}
	q := c.awaitQuestions(1)[0]
	c.says("qc show "+q.ID, "HAZEL^HUGO: 5 studies, in question", "8 studies, counts as the patient")
	c.says("qc resolve " + q.ID + " keep --reason checked")
	c.awaitQuestions(0)
	c.says("patient list --patient 100", "GINKGO^GRETA 19430506 F 13")
}

func TestQuestionsAreFilteredAndAnsweredInBulk(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	for i, family := range []string{"ALDER", "BIRCH", "CEDAR"} {
		date := "20200202"
		if i == 0 {
			date = time.Now().Format("20060102")
		}
		c.examine(3*i+1, fmt.Sprint("20", i, " - ", family, "^OLIVE 1950020", i+1, " F"), dicom.StudyDate, date)
		c.examine(3*i+2, fmt.Sprint("20", i, " - ", family, "^OLIVE 1950020", i+1, " F"))
		c.examine(3*i+3, fmt.Sprint("20", i, " - ", family, " - -"))
	}
	if list := c.awaitQuestions(3); !list[0].InCare || list[0].Descriptions[0].ID != "200" || list[1].InCare {
		t.Errorf("the patient in care does not come first: %+v", list)
	}
	for filter, want := range map[string]int{"--patient=birch": 1, "--patient=20": 3, "--source=TEST": 3, "--source=CT9": 0, "--site=a": 3, "--kind=digest": 0} {
		c.awaitQuestions(want, filter)
	}
	c.failsWith(exitUsage, "qc list --kind identy", "choose one of identity")
	(&testRing{t: t}).awaitStatus(c.node, "counts the questions", func(s health.Status) bool { return s.Questions != nil && s.Questions.Open == 3 })
	if got := c.run("status"); !strings.Contains(got.out, "questions 3 open, the oldest since") {
		t.Errorf("the status is %s", got.out)
	}
	c.failsWith(exitUsage, "qc answer keep --kind identity --reason x", "needs --confirm")

	batch := c.answerAll("keep --kind identity", 3)
	c.awaitQuestions(0)
	c.says(c.confirmedUndo("--batch "+batch, 3), "Undid 3")
	c.awaitQuestions(3)

	var preview bulkResult
	c.decode(&preview, strings.Fields("qc answer keep --kind identity --reason x --dry-run")...)
	c.examine(20, "201 - HAZEL^HUGO 19800808 M")
	c.failsWith(exitUsage, "qc answer keep --kind identity --reason x --confirm "+preview.Confirm, "repeat the dry run")
}

func TestDuplicatesAreRankedAndLinkedInOneStep(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	for i, pair := range [][2]string{
		{"MÜCKE^JÖRG 19610203 M", "MUECKE^JOERG 19610203 M"}, {"LARCH^LOUISA 19620304 F", "LOUISA^LARCH 19620304 -"},
		{"ROWAN^RUTH 19630405 F", "SPRUCE^RUTH 19630405 F"}, {"OAK^OLIVE 20090506 F", "OAK^PETRA 20090506 F"},
		{"UNKNOWN^MALE 19700101 M", "UNKNOWN^MALE 19700101 M"},
	} {
		c.examine(2*i+1, fmt.Sprint("E", i, " EAST ", pair[0]))
		c.examine(2*i+2, fmt.Sprint("W", i, " WEST ", pair[1]))
	}
	list := c.awaitQuestions(3, "--kind=duplicate")
	if last := list[2].Doubt; last.Sure || last.Patients[0].ID != "E2" || !list[0].Doubt.Sure {
		t.Fatalf("want the sure pairs first, and the married name last: %+v", last)
	}
	batch := c.answerAll("link --sure", 2)
	c.says("patient show E0^^^EAST", "W0")
	c.awaitQuestions(1, "--kind=duplicate")
	c.says(c.confirmedUndo("--batch "+batch, 0), "2 links")
	c.awaitQuestions(3, "--kind=duplicate")
	c.says("patient merge E3^^^EAST W3^^^WEST --reason twins --dry-run --json", `"unlike": "The family names agree; the given names differ`)
	c.says("patient erase E0^^^EAST --reason asked", "likely duplicate W0^^^WEST")
}

func TestASendersEarlierStudiesGetItsIssuer(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	c.examine(1, "300 - GINKGO^GRETA 19430506 F")
	c.examine(2, "301 - HAZEL^HUGO 19800808 M")
	c.examine(3, "300 WEST ELM^EDNA 19550607 F")
	c.failsWith(exitUsage, "qc issuer TEST --reason x", "with an issuer")
	c.says("ae add TEST --from 127.0.0.1 --issuer EAST", "TEST")
	c.says("qc issuer TEST --reason x --dry-run", "would give 2 studies")
	var made bulkResult
	c.decode(&made, "qc", "issuer", "TEST", "--reason", "x")
	c.says("patient list", "300 EAST GINKGO^GRETA 19430506 F 1", "301 EAST HAZEL^HUGO", "300 WEST ELM^EDNA")
	c.says(c.confirmedUndo("--batch "+made.Batch, 2), "Undid 2")
	c.says("patient list", "300 - GINKGO^GRETA")
}

func TestAnIssuerIsNotGivenToADisputedOrLinkedID(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	for i, who := range []string{"3 - TEST^SCAN 20000202 M", "3 - LARCH^LENA 19610203 F", "4 - ELM^EDNA 19550607 F"} {
		c.examine(i+1, who)
	}
	c.says("patient link 4^^^ 9^^^WEST --reason one", "")
	c.says("ae add TEST --from 127.0.0.1 --issuer EAST", "TEST")
	c.says("qc issuer TEST --reason x --dry-run", "would give 0 studies", "several people under this ID", "the patient is linked")
	c.awaitQuestions(1)
	c.says("patient list --search lena", "No patient matches")
}
