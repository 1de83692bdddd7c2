package inquiry

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/audit"
)

func TestOneLineForEachReaderInAnyOrder(t *testing.T) {
	at := func(i int) time.Time { return time.Unix(int64(i), 0) }
	var records []audit.Record
	add := func(text string) *audit.Record {
		f, now := strings.Split(text, "|"), at(len(records))
		records = append(records, audit.Record{
			Time: now, Last: now, Kind: f[0], User: f[1], Action: f[2], Operation: f[3], Object: f[4],
			Instances: 1, Subjects: []audit.Subject{{Study: "1.2"}},
		})
		return &records[len(records)-1]
	}
	add("person|ann|retrieve|WADO-RS|view").Emergency = "coma"
	add("person|ann|share|create link|link:x")
	add("ae|WS|retrieve|C-MOVE|PRINTER").OnBehalfOf = "ann"
	link := add("person|link:x|retrieve|WADO-RS|download")
	link.Door, link.LinkNote = "share", "Dr Roe"
	add("system||retrieve|forward|AI")
	add("person|bob|curate|GET /v1/studies/{uid}/rejected|")
	add("person|bob|retrieve|WADO-RS|view").Denied = true
	add("token|ann|retrieve|WADO-RS|")
	add("token|ann|retrieve|GET /v1/batches/{id}/zip|")
	add("ae|CT|store|C-STORE|")
	add("system||delete|study deleted|")
	add("person|eve|curate|POST /v1/ae/{title}/find|OLD").Outcome = "find at OLD"
	add("person|cy|curate|preview upload|")
	add("person|cy|curate|download upload|")
	send := add("person|ann|send|queue a send|WS1")
	send.Time, send.Last = at(1), at(1)
	add("person|ann|query|QIDO-RS|")
	add("system||send|queue a send|WS2, route all")

	words, study := strings.Fields, []string{"1.2"}
	want := []Reader{
		{Kind: "person", Name: "cy", Did: words("downloaded listed"), Studies: study, First: at(13), Last: at(13)},
		{Kind: "token", Name: "ann", Did: words("downloaded retrieved"), Studies: study, First: at(7), Last: at(8)},
		{Kind: "person", Name: "bob", Did: words("listed refused"), First: at(5), Last: at(6)},
		{Kind: "destination", Name: "AI", Did: words("received"), Studies: study, First: at(4), Last: at(4)},
		{
			Kind: "link", Name: "link:x", Note: "Dr Roe", SharedBy: "ann", Did: words("downloaded"),
			Studies: study, First: at(3), Last: at(3),
		},
		{
			Kind: "person", Name: "ann", Through: words("WS"), Did: words("listed sent shared viewed"), Studies: study,
			SentTo: words("PRINTER WS1"), Sends: map[string][]string{"PRINTER": study, "WS1": study}, Emergencies: words("coma"), First: at(0), Last: at(2),
		},
	}
	for seed := range uint64(20) {
		var readers Readers
		for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(records)) {
			readers.Add(records[i])
		}
		if got := readers.Lines(); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d:\n got %+v\nwant %+v", seed, got, want)
		}
	}
}
