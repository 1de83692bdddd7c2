package main

import (
	"encoding/json"
	"net/http"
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
