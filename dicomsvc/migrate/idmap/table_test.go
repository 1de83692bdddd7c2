package idmap

import (
	"errors"
	"strings"
	"testing"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

func TestParseReadsWhatSpreadsheetsSave(t *testing.T) {
	for name, text := range map[string]string{
		"plain":          "old id,new id\n007,A1\n",
		"semicolons":     "\ufeffOld_ID;New_ID;\r\n007;A1;\r\n;;\r\n",
		"title and tabs": "Mapping, \"final\n\nNew MRN\tName\tOld MRN\nA1\tDoe, J\t007\n",
		"sep line":       "sep=;\nold;new\n\" 007 \"; A1\n",
		"Windows-1252":   "old id,name,new id\n007,M\xfcller,A1\n",
		"formula":        "old id,new id\n\"=\"\"007\"\"\",A1\n",
		"joined":         "old id,new id\n007,A1\nold id,new id\n007,A1\n",
	} {
		table, err := Parse([]byte(text), "OLD", "RING")
		if err != nil || len(table) != 1 || table[0].From != (catalog.PatientKey{Issuer: "OLD", ID: "007"}) || table[0].To != (catalog.PatientKey{Issuer: "RING", ID: "A1"}) {
			t.Errorf("%s: got %v, %v", name, table, err)
		}
	}
}

func TestParseRefusesWhatCouldMisfileAPatient(t *testing.T) {
	for _, c := range []struct{ text, issuer, want string }{
		{"007,A1\n", "OLD", "no line names the columns"},
		{"old id,new id\n", "OLD", "no row"},
		{"old id,new id,old mrn\n1,2,3\n", "OLD", "columns 1 and 3"},
		{"title\nold id,new id\n\n1,\n", "OLD", "line 4: new id: the cell is empty"},
		{"old id,new id\n1.23457E+11,A\n", "OLD", "rounded number"},
		{"old id,new id\n1,#N/A\n", "OLD", "or an error"},
		{"old id,new id\n1,234,A\n", "OLD", "more cells"},
		{"old id,new id\n1,A\n1,B\n", "OLD", "lines 2 and 3"},
		{"old id,new id\n\"1,A\n2,B\n", "OLD", "line 2"},
		{"old id,new id\nM\xfc1,A\n", "OLD", "not UTF-8"},
		{"old id,new id\n1,2\n", "", "no issuer of its own"},
		{"old id,new id\n1,2\n", "RING", "no issuer of its own"},
		{"old id,old issuer,new id\n1,RING,2\n2,RING,3\n", "", "final ID"},
		{"PK\x03\x04", "OLD", "workbook"},
	} {
		if _, err := Parse([]byte(c.text), c.issuer, "RING"); !errors.Is(err, status.ErrMalformed) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.text, err, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("title\nold id;new id;old issuer\n1;2;X\n\"3\";4;\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		table, _ := Parse(data, "OLD", "RING")
		seen := map[catalog.PatientKey]bool{}
		for _, row := range table {
			if row.From.ID == "" || row.To.ID == "" || row.From == row.To || seen[row.From] {
				t.Fatalf("row %v of %q", row, data)
			}
			seen[row.From] = true
		}
	})
}
