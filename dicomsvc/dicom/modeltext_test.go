package dicom

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"unicode/utf16"
)

func savedAsUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func savedJSON(name string) string {
	return `{"00100010":{"vr":"PN","Value":[{"Alphabetic":"` + name + `"}]},"00100020":{"vr":"LO","Value":["P1"]}}`
}

func savedXML(encoding, name string) string {
	return `<?xml version="1.0" encoding="` + encoding + `"?><NativeDicomModel><DicomAttribute tag="00100010" vr="PN">` +
		`<PersonName number="1"><Alphabetic><FamilyName>` + name + `</FamilyName></Alphabetic></PersonName></DicomAttribute></NativeDicomModel>`
}

var savedModels = []struct{ text, name, fault string }{
	{"\ufeff" + savedJSON("Müller"), "Müller", ""},
	{savedAsUTF16(binary.LittleEndian, "\ufeff"+savedJSON("Müller")), "Müller", ""},
	{savedAsUTF16(binary.BigEndian, "\r\n"+savedJSON("Müller")), "Müller", ""},
	{savedJSON(`\ud842\udfb7\u00fc`), "𠮷ü", ""},
	{savedJSON("M\xfcller"), "", "(0010,0010): DICOM JSON: the text is not UTF-8"},
	{savedJSON(`M\udcfcller`), "", "(0010,0010): DICOM JSON: the text is not UTF-8"},
	{`{"00400100":{"vr":"SQ","Value":[` + savedJSON("M\xfcller") + `]}}`, "", "(0010,0010): DICOM JSON: the text is not UTF-8"},
	{"{\n\"00100020\":{},\n}", "", "line 2, column 14: remove the comma"},
	{"\ufeff" + savedXML("UTF-8", "Müller"), "Müller", ""},
	{savedAsUTF16(binary.LittleEndian, "\ufeff"+savedXML("UTF-16", "Müller")), "Müller", ""},
	{savedAsUTF16(binary.BigEndian, "\ufeff"+savedXML("UTF-8", "Müller")), "Müller", ""},
	{savedXML("utf-16", "Müller"), "Müller", ""},
	{savedXML("ISO-8859-1", "M\xfcller"), "Müller", ""},
	{savedXML("windows-1250", "Dvo\xf8\xe1k"), "Dvořák", ""},
	{savedXML("Shift_JIS", "\x8e\x52\x93\x63"), "山田", ""},
	{savedXML("ISO-8859-1", "Müller"), "", "ISO-8859-1 but is written in UTF-8"},
	{savedXML("EBCDIC-X", "Miller"), "", "unknown encoding EBCDIC-X"},
	{savedXML("UTF-8", "M\xfcller"), "", "(0010,0010): Native DICOM Model: the text is not UTF-8"},
}

func parseSaved(text []byte) (*Dataset, error) {
	if TextForm(text) == "xml" {
		return ParseXML(text, Limits{})
	}
	return ParseJSON(text, Limits{})
}

func TestSavedModels(t *testing.T) {
	for _, tt := range savedModels {
		d, err := parseSaved([]byte(tt.text))
		switch {
		case TextForm([]byte(tt.text)) == "":
			t.Errorf("%q is not recognised as text", tt.text)
		case tt.fault == "" && (err != nil || d.String(PatientName) != tt.name):
			t.Errorf("%q: got %v, %v; want %s", tt.text, d, err, tt.name)
		case tt.fault != "" && (!errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), tt.fault) || strings.Contains(err.Error(), "ller")):
			t.Errorf("%q: got %v; want %s", tt.text, err, tt.fault)
		}
	}
}

func TestSplitJSON(t *testing.T) {
	for _, tt := range []struct {
		text    string
		objects int
		fault   JSONSyntaxError
	}{
		{"{}", 1, JSONSyntaxError{}},
		{" [ ] ", 0, JSONSyntaxError{}},
		{"\ufeff[{}, {}]\r\n", 2, JSONSyntaxError{}},
		{"[{},\n {},\n]", 2, JSONSyntaxError{2, 4, true, true}},
		{`[{},{"a":1,}]`, 1, JSONSyntaxError{1, 11, true, false}},
		{"[{}]\n[{}]", 1, JSONSyntaxError{2, 1, false, false}},
		{"[{} {}]", 1, JSONSyntaxError{1, 5, false, false}},
		{"[{}", 1, JSONSyntaxError{1, 3, false, false}},
	} {
		objects, fault := 0, &JSONSyntaxError{}
		err := SplitJSON([]byte(tt.text), func([]byte) { objects++ })
		if err != nil && !errors.As(err, &fault) || objects != tt.objects || *fault != tt.fault {
			t.Errorf("%q: %d objects, %#v; want %d, %#v", tt.text, objects, err, tt.objects, tt.fault)
		}
	}
}

func FuzzSavedModel(f *testing.F) {
	for _, tt := range savedModels {
		f.Add([]byte(tt.text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		_, err := parseSaved(text)
		for _, err := range []error{err, SplitJSON(text, func([]byte) {})} {
			if err != nil && !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrLimit) {
				t.Errorf("an error of no known kind: %v", err)
			}
		}
	})
}
