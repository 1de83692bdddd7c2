package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
)

func TestAStudyKeepsWhatItsRingKnows(t *testing.T) {
	t.Parallel()
	buyer, old := newEmptyClinic(t), newEmptyClinic(t)
	if got := old.run("ae", "add", "TEST", "--from", "127.0.0.1", "--issuer", "EAST", "--character-set", "ISO_IR 144"); got.code != exitOK {
		t.Fatal(got.err)
	}
	old.examine(1, "6001 - \xb8\xd2\xd0\xdd\xde\xd2^\xbe\xdb\xd5\xd3 19500304 M", dicom.SpecificCharacterSet, "")
	old.examine(2, "6002 - GINKGO^GRETA 19430506 F")
	old.examine(3, "77 WEST GINKGO^GRETA 19430506 F")
	old.examine(4, "6002 - HAZEL^HUGO 19800808 M")
	old.examine(5, "6003 - ELM^EDNA 19550607 F")
	for _, command := range []string{
		"study hold 2.25.1000001 --reason lawsuit", "patient link 6002^^^EAST 77^^^WEST --reason one", "study reject 2.25.1000005 --for quality",
		"study move 2.25.1000004 --patient 6004^^^EAST --new --reason typed", "ae add OSTEON --alias OLD --from 127.0.0.1 --allow query,retrieve",
	} {
		old.says(command, "")
	}
	old.says("patient list", "Иванов^Олег")
	buyer.says("ae add OLD --address "+old.node.DIMSE, "OLD")
	buyer.says("ae fetch OLD 2.25.1000001 2.25.1000002 2.25.1000003 2.25.1000004", "")
	report := func() string {
		got := buyer.run("migrate", "report", "OLD")
		return oneLine(got.out + got.err)
	}
	if got := report(); !strings.Contains(got, "service links") || !strings.Contains(got, "service quality") {
		t.Errorf("the report does not say what the source keeps back: %s", got)
	}
	old.says("ae add OSTEON --alias OLD --from 127.0.0.1 --allow query,retrieve,links,quality --issuer WEST --foreign-prefix X --replace", "")
	buyer.says("ae fetch OLD 2.25.1000002 2.25.1000005", "")

	buyer.says("patient list", "6001 EAST Иванов^Олег", "6002 EAST GINKGO^GRETA 19430506 F 1", "6004 EAST HAZEL^HUGO", "77 WEST GINKGO^GRETA")
	buyer.says("patient show 6002^^^EAST", "77 WEST 1")
	buyer.says("study show 2.25.1000001", "Held in OLD")
	buyer.says("study list --patient 6003", "No study matches")
	if got := report(); strings.Contains(got, "lacking") {
		t.Errorf("the report is %s", got)
	}
	buyer.says("study restore 2.25.1000005", "")
	buyer.says("study list --patient 6003", "ELM^EDNA")
	if here, there := buyer.arrivalOf("77"), old.arrivalOf("77"); !here.Equal(there) {
		t.Errorf("the study arrived at %v, want %v", here, there)
	}

	old.says("study move 2.25.1000003 --patient 6001^^^EAST --reason later", "")
	old.examine(6, "6003 - LARCH^LENA 19610203 F")
	old.examine(7, "6002 - ROWAN^RITA 19710203 F")
	old.says("study hold 2.25.1000006 --reason lawsuit", "")
	old.says("study reject 2.25.1000006 --for safety", "")
	buyer.says("ae fetch OLD 2.25.1000007", "")
	got := report()
	for _, want := range []string{"the source lists the study under another ID", "the source has an open question", "1 wholly rejected studies have a legal hold"} {
		if !strings.Contains(got, want) {
			t.Errorf("the report lacks %q: %s", want, got)
		}
	}
}

// arrivalOf returns when the one study of a Patient ID arrived.
func (c *clinic) arrivalOf(id string) time.Time {
	c.t.Helper()
	response, err := http.Post("http://"+c.node.HTTP+"/api/v1/search/list", "application/json", strings.NewReader(`{"limit":5,"patient_id":"`+id+`"}`))
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	var page struct {
		Studies []struct{ Received time.Time }
	}
	if err := json.NewDecoder(response.Body).Decode(&page); err != nil || len(page.Studies) != 1 {
		c.t.Fatalf("got %d: %+v, %v", response.StatusCode, page, err)
	}
	return page.Studies[0].Received
}

// twoRings returns a ring that copies from another, which it knows as OLD.
func twoRings(t *testing.T, flags string) (buyer, old *clinic) {
	buyer, old = newEmptyClinic(t), newEmptyClinic(t)
	old.does("ae add OSTEON --alias OLD --from 127.0.0.1 --allow query,retrieve,links,quality " + flags)
	buyer.does("ae add OLD --address " + old.node.DIMSE)
	return buyer, old
}

// does runs commands that must succeed.
func (c *clinic) does(commands ...string) {
	c.t.Helper()
	for _, command := range commands {
		c.says(command, "")
	}
}

// wantRows checks the rows of a report on OLD. Each is "kind,blocks,study" and a part of the cause.
// The report may have no other row that blocks, apart from those about sealing.
func (c *clinic) wantRows(rows ...[2]string) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "rows.csv")
	got := c.run("migrate", "report", "OLD", "--csv", file)
	text, err := os.ReadFile(file)
	if err != nil {
		c.t.Fatal(err, got.err)
	}
	lines := strings.Split(string(text), "\r\n")
	for _, row := range rows {
		before := len(lines)
		if lines = slices.DeleteFunc(lines, func(line string) bool {
			return strings.HasPrefix(line, row[0]+",") && strings.Contains(line, row[1])
		}); len(lines) == before {
			c.t.Errorf("the report lacks %q:\n%s", row, text)
		}
	}
	for _, line := range lines {
		if strings.Contains(line, ",true,") && !strings.HasPrefix(line, "unsealed,") {
			c.t.Errorf("the report blocks: %s", line)
		}
	}
}

func TestLaterRejectionsAndRestoresBlockTheReport(t *testing.T) {
	t.Parallel()
	buyer, old := twoRings(t, "")
	old.examine(1, "1 WEST GINKGO^GRETA 19430506 F")
	old.examine(2, "2 WEST HAZEL^HUGO 19800808 M")
	old.examine(3, "3 WEST ELM^EDNA 19550607 F")
	const second = "2.25.1000003.1.2"
	image := examOf(t, 3, "3 WEST ELM^EDNA 19550607 F", dicom.SOPInstanceUID, second)
	image.uid = second
	(&testRing{t: t}).mustStore(old.node, image)
	old.does("study reject 2.25.1000002 --for quality", "study reject 2.25.1000003 --for safety --instance "+second)
	buyer.does("ae fetch OLD 2.25.1000001 2.25.1000002 2.25.1000003")
	buyer.wantRows()

	old.does("study reject 2.25.1000001 --for safety", "study restore 2.25.1000002", "study restore 2.25.1000003")
	buyer.wantRows(
		[2]string{"lacking,true,2.25.1000001", "osteon study reject"},
		[2]string{"lacking,true,2.25.1000002", "osteon study restore"},
		[2]string{"missing,true,2.25.1000003", "osteon study restore"},
	)
	buyer.does("study reject 2.25.1000001 --for safety", "study restore 2.25.1000002",
		"study restore 2.25.1000003 --instance "+second, "ae fetch OLD 2.25.1000003")
	buyer.wantRows()
}

func TestMergesComeAlongAndLaterUnlinksBlockTheReport(t *testing.T) {
	t.Parallel()
	buyer, old := twoRings(t, "")
	for i, who := range []string{
		"1 WEST GINKGO^GRETA 19430506 F", "2 EAST GINKGO^GRETA 19430506 F", "3 WEST ELM^EDNA 19550607 F",
		"4 WEST ELM^EDNA 19550607 F", "5 WEST HAZEL^HUGO 19800808 M", "6 WEST HAZEL^HUGO 19800808 M",
	} {
		old.examine(i+1, who)
	}
	buyer.examine(20, "6 WEST LARCH^LENA 19610203 F")
	old.does("patient link 1^^^WEST 2^^^EAST --reason one",
		"patient merge 4^^^WEST 3^^^WEST --reason one", "patient merge 6^^^WEST 5^^^WEST --reason one")
	const fetch = "ae fetch OLD 2.25.1000001 2.25.1000002 2.25.1000003 2.25.1000004 2.25.1000005 2.25.1000006"
	buyer.does(fetch)
	buyer.examine(21, "4 WEST ELM^EDNA 19550607 F")
	buyer.says("patient list", "3 WEST ELM^EDNA 19550607 F 3", "6 WEST LARCH^LENA 19610203 F 1")
	buyer.wantRows([2]string{"left,false,2.25.1000005", "former ID"})

	old.does("patient unlink 1^^^WEST 2^^^EAST --reason two", "patient unmerge 4^^^WEST --reason two")
	buyer.does(fetch)
	refiled := [2]string{"differs,true,2.25.1000004", "other content"} // its file has the old ID again
	buyer.wantRows(refiled,
		[2]string{"patient,true,2.25.1000004", "osteon patient unmerge"},
		[2]string{"patient,true,2.25.1000001", "osteon patient unlink"},
		[2]string{"patient,true,2.25.1000002", "osteon patient unlink"},
		[2]string{"patient,true,2.25.1000003", "osteon patient unmerge"},
	)
	buyer.does("patient unlink 1^^^WEST 2^^^EAST --reason two", "patient unmerge 4^^^WEST --reason two")
	buyer.wantRows(refiled, [2]string{"patient,true,2.25.1000004", "osteon study move"})
	buyer.does(fetch)
	buyer.wantRows(refiled)
}

func TestALinkThatCameAlongJoinsNoOtherPerson(t *testing.T) {
	t.Parallel()
	buyer, old := twoRings(t, "")
	old.examine(1, "1 WEST GINKGO^GRETA 19430506 F")
	old.examine(2, "2 WEST ELM^EDNA 19550607 F")
	old.does("patient link 1^^^WEST 71^^^EAST --reason one", "patient link 2^^^WEST 72^^^EAST --reason one")
	buyer.examine(11, "71 EAST GINKGO - -")
	buyer.does("ae fetch OLD 2.25.1000001 2.25.1000002")
	buyer.says("patient show 2^^^WEST", "72 EAST")
	buyer.examine(12, "72 EAST HAZEL^HUGO 19800808 M")
	buyer.awaitQuestions(2, "--kind=two-patients")
	for _, patient := range []string{"1^^^WEST", "2^^^WEST"} {
		(&testRing{t: t}).eventually(patient+" has no link", func() bool {
			return !strings.Contains(buyer.run("patient", "show", patient).out, "EAST")
		})
	}
}

func TestARingCountsOnlyHiddenStudiesWithinTheView(t *testing.T) {
	t.Parallel()
	buyer, old := twoRings(t, "--view IssuerOfPatientID=WEST")
	old.examine(1, "1 WEST GINKGO^GRETA 19430506 F")
	old.examine(2, "2 WEST ELM^EDNA 19550607 F")
	old.examine(3, "3 EAST HAZEL^HUGO 19800808 M")
	old.does("study hold 2.25.1000003 --reason lawsuit",
		"study reject 2.25.1000002 --for safety", "study reject 2.25.1000003 --for safety")
	buyer.does("ae fetch OLD 2.25.1000001")
	buyer.wantRows([2]string{"left,false", "1 wholly rejected studies stay"})
}

func TestARingWithARoundNumberOfStudiesHasNoLimit(t *testing.T) {
	t.Parallel()
	buyer, old := twoRings(t, "")
	fetch := "ae fetch OLD"
	for n := 1; n <= 15; n++ {
		old.examine(n, "1 WEST GINKGO^GRETA 19430506 F", dicom.AccessionNumber, "")
		fetch += fmt.Sprint(" 2.25.", 1000000+n)
	}
	buyer.does(fetch, "ae find OLD --date 20200202")
	buyer.wantRows()
}
