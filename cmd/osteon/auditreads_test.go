package main

import (
	"encoding/csv"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
)

// wantReads checks the study, patient, outcome and instances of an operation's audit records.
func wantReads(t *testing.T, dir, operation string, want ...string) {
	t.Helper()
	listed := strings.TrimPrefix(osteon(t, "audit", "list", "--csv", "--dir", dir).out, "\ufeff")
	records, err := csv.NewReader(strings.NewReader(listed)).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, row := range records {
		cell := func(name string) string { return row[slices.Index(records[0], name)] }
		if strings.HasSuffix(cell("operation"), operation) && cell("study") != "" {
			got = append(got, strings.Join([]string{cell("study"), cell("patient"), cell("outcome"), cell("instances")}, ","))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", operation, got, want)
	}
}

func TestTheAuditLogCountsOnlyTheImagesThatLeft(t *testing.T) {
	t.Parallel()
	r, _ := unconfirmedMove(t)
	r.put("2.25.3.2", "CT", "", "D", "DELTA^DORA") // a stray image
	r.put("2.25.4.1", "CT", "", "E", "EPSILON^EVA")
	moveListed := sync.OnceFunc(func() { r.run("study", "move", "2.25.4", "--patient", "C", "--reason", "test") })
	r.retrieve(`2.25.3\2.25.1\2.25.4`, "", moveListed) // the image leaves as it was listed
	r.retrieve("2.25.404", "")
	wantReads(t, r.at.Dir, "C-GET",
		"2.25.1,C,instances not sent,0", "2.25.3,C,success,2", "2.25.3,D,success,0", "2.25.4,E,success,1", "2.25.404,,nothing found,0")

	r.getStudy("2.25.1", `multipart/related; type="application/dicom"; transfer-syntax=1.2.3`)
	head, err := http.NewRequestWithContext(t.Context(), "HEAD", "http://"+r.at.HTTP+"/dicom-web/studies/2.25.4", nil)
	r.check(err)
	head.Close, head.Header["Accept"] = true, []string{"*/*"}
	got, err := http.DefaultClient.Do(head)
	r.check(err)
	r.check(got.Body.Close())
	wantReads(t, r.at.Dir, "WADO-RS",
		"2.25.1,C,instances not sent,0", "2.25.1,C,refused: 406 Not Acceptable,0", "2.25.4,C,instances not sent,0")
}
