package inquiry

import (
	"bytes"
	"encoding/csv"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"osteon/dicomsvc/audit"
	"osteon/raft/catalog"
)

var now = time.Date(2026, 3, 31, 12, 0, 0, 0, time.UTC)

func TestParseFilter(t *testing.T) {
	for query, want := range map[string]audit.Filter{
		"":                           {},
		"patient=+P1^^^NORTH":        {Patient: "P1", Issuer: "NORTH"},
		"study=urn:oid:1.2&user=ann": {Study: "1.2", User: "ann"},
		"since=7d&emergency=true":    {Since: now.AddDate(0, 0, -7), Emergency: true},
		"until=2026-03-31":           {Until: now.Add(-12 * time.Hour)},
		"since=2026-03-31T11:00:00Z": {Since: now.Add(-time.Hour)},
	} {
		values, _ := url.ParseQuery(query)
		if got, err := ParseFilter(values, now); err != nil || got != want {
			t.Errorf("%q: got %+v, %v; want %+v", query, got, err, want)
		}
	}
	for _, query := range []string{"patient=", "patient=^^^X", "user=+", "user=a&user=b", "study=1.*", "since=7", "since=-1d", "since=1d&until=2d", "emergency=no"} {
		values, _ := url.ParseQuery(query)
		if got, err := ParseFilter(values, now); err == nil {
			t.Errorf("%q was accepted as %+v", query, got)
		}
	}
}

func TestNarrowLeavesOutOtherPatients(t *testing.T) {
	r := audit.Record{Subjects: []audit.Subject{{Study: "1", Patient: "A"}, {Study: "2", Patient: "B"}, {Study: "3", Patient: "A"}}}
	Narrow(&r, audit.Filter{Patient: "A"})
	if want := []audit.Subject{{Study: "1", Patient: "A"}, {Study: "3", Patient: "A"}}; !slices.Equal(r.Subjects, want) {
		t.Errorf("got %v", r.Subjects)
	}
}

func TestInert(t *testing.T) {
	for cell, want := range map[string]string{
		"Müller-7": "Müller-7", "alice@ad": "alice@ad", "=1+1": "'=1+1", " +1": " '+1", "-2": "'-2", "@A1": "'@A1", "＝1": "'＝1",
		"\t=1": `\t=1`, "a\r\n=1": `a\r\n=1`, "a;=1": "a;'=1", `a;"=1`: `a;"'=1`, "\x1b[2J": `\x1b[2J`, "\uFEFF=1": `\ufeff=1`,
	} {
		if got := inert(cell); got != want {
			t.Errorf("%q: got %q, want %q", cell, got, want)
		}
	}
}

// Whatever a caller chose as text, the export has one row for each subject and no formula.
func FuzzCSV(f *testing.F) {
	for _, seed := range []string{"=cmd|' /C calc'!A0", "a\"\n,=1", "\xff+1", "7d"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = ParseFilter(url.Values{"since": {text}, "patient": {text}}, now)
		var b bytes.Buffer
		out := NewCSV(&b)
		r := audit.Record{User: text, Object: text, Emergency: text, Subjects: []audit.Subject{{Patient: text}, {Study: text}}}
		if err := out.Write(r); err != nil || out.Flush() != nil {
			t.Fatal(err)
		}
		rows, err := csv.NewReader(&b).ReadAll()
		if err != nil || len(rows) != 3 {
			t.Fatalf("%d rows, %v", len(rows), err)
		}
		for _, cell := range slices.Concat(rows...) {
			if strings.IndexAny(strings.TrimSpace(cell), formulaStarts) == 0 || strings.ContainsFunc(cell, unicode.IsControl) {
				t.Errorf("cell %q", cell)
			}
		}
	})
}

func TestPatientPastedFromAMessage(t *testing.T) {
	for text, want := range map[string]string{
		"N1^^^NORTH^MR": "NORTH,", "N1^7^M10^NORTH&1.2&ISO": "NORTH,1.2,", "N1^^^^MR": ",NORTH,1.2,", "N1^^^": ",",
	} {
		query := url.Values{"patient": {text}}
		f, err := ParseFilter(query, time.Time{})
		p, got := person{asked: AskedIn(query, f)}, ""
		for _, issuer := range []string{"", "NORTH", "1.2"} {
			if p.isAsked(catalog.PatientKey{ID: "N1", Issuer: issuer}) {
				got += issuer + ","
			}
		}
		if err != nil || got != want {
			t.Errorf("%s: got the issuers %q, %v; want %q", text, got, err, want)
		}
	}
}
