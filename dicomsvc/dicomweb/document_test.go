package dicomweb

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/srtext"
)

// ours is the markup of reports.
var ours = regexp.MustCompile(`^<(!DOCTYPE html|meta charset="utf-8"|br|/?(html|head|title|body|h1|p|b|ul|li|a)|a href="[^"<>]*")>`)

// wantPage wants a page that is whole and has no markup but ours.
func wantPage(t *testing.T, name string, page []byte) {
	t.Helper()
	var open []string
	for i, c := range page {
		if c != '<' {
			continue
		}
		tag := ours.FindSubmatch(page[i:])
		if tag == nil {
			t.Fatalf("%s: foreign markup: %s", name, clip(page[i:]))
		}
		switch word := string(tag[2]); {
		case bytes.HasPrefix(tag[0], []byte("</")):
			if len(open) == 0 || open[len(open)-1] != word {
				t.Fatalf("%s: %s closes %q", name, tag[0], open)
			}
			open = open[:len(open)-1]
		case word != "":
			open = append(open, word)
		case bytes.HasPrefix(tag[0], []byte("<a ")):
			open = append(open, "a")
		}
	}
	if len(open) > 0 {
		t.Errorf("%s: %q stay open", name, open)
	}
}

// TestRenderedDocuments: reports are shown as pages, plain text and XML that say what they say, without a word of theirs taken for markup; encapsulated documents as
// the files that they are.
// Behaviour 65.
func TestRenderedDocuments(t *testing.T) { checkRenderedDocuments(t) }

// reportCase names a report, and a part of its page and of its plain text.
type reportCase struct{ file, html, text string }

func checkRenderedDocuments(t *testing.T, more ...reportCase) {
	s := newService(t, nil)
	evil := new(dicom.Dataset)
	for tag, v := range map[dicom.Tag]string{
		dicom.SOPClassUID: "1.2.840.10008.5.1.4.1.1.88.11", dicom.SOPInstanceUID: "1.2.3.4", dicom.StudyInstanceUID: "1.2", dicom.SeriesInstanceUID: "1.2.3",
		dicom.SpecificCharacterSet: "ISO_IR 100", dicom.ValueType: "CONTAINER", dicom.PatientName: "<b>^\"x",
	} {
		evil.SetStrings(tag, v)
	}
	text, deep := new(dicom.Dataset), new(dicom.Dataset)
	text.SetStrings(dicom.ValueType, "TEXT")
	text.Set(dicom.Element{Tag: dicom.TextValue, VR: dicom.UT, Value: []byte("<script>alert('\xfc')</script>\r\n&amp;\x00\x1b")})
	deep.Set(dicom.Element{Tag: dicom.ContentSequence, VR: dicom.SQ, Items: []*dicom.Dataset{text}}) // says nothing itself
	evil.Set(dicom.Element{Tag: dicom.ContentSequence, VR: dicom.SQ, Items: []*dicom.Dataset{deep, text.Clone()}})
	body, err := evil.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err == nil {
		_, err = s.archive.Put(t.Context(), ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body)})
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range append([]reportCase{
		{"", "&lt;script&gt;alert(&#39;ü&#39;)&lt;/script&gt;<br>&amp;amp;", "<script>alert('ü')</script>\n"},
		{fileReport, "", ""},
		{fileMeasurements, "<b>Tracking Identifier</b>", "Imaging Measurement Report\n"},
		{fileOtherReport, "", ""},
	}, more...) {
		if tt.file != "" {
			s.archive.items = nil
			s.load(t, tt.file)
		}
		path := urlOf(s.archive.items[0].in) + "/rendered"
		browser := s.get(t, path, "Accept", "text/html,application/xhtml+xml,application/xml;q=0.9,image/webp,*/*;q=0.8").want(t, 200)
		if kind := browser.Header.Get("Content-Type"); kind != "text/html; charset=utf-8" || !strings.Contains(browser.Header.Get("Content-Security-Policy"), "sandbox") {
			t.Errorf("%s: %v", tt.file, browser.Header)
		}
		wantPage(t, tt.file, browser.body)
		plain := s.get(t, path, "Accept", "text/plain").want(t, 200)
		if !bytes.Contains(browser.body, []byte(tt.html)) || !bytes.Contains(plain.body, []byte(tt.text)) {
			t.Errorf("%s: %s\n%s", tt.file, browser.body, plain.body)
		}
		if !bytes.Contains(s.get(t, path, "Accept", "text/xml").want(t, 200).body, []byte("<NativeDicomModel")) {
			t.Errorf("%s: no XML", tt.file)
		}
		// Every text in the tree is there.
		walkReport(s.archive.items[0].set, func(d *dicom.Dataset) {
			if words := strings.Fields(srtext.Legible(d.String(dicom.TextValue))); !slices.Equal(words, intersect(words, string(plain.body))) {
				t.Errorf("%s: words are missing of %q", tt.file, words)
			}
		})
	}

	s.archive.items = nil
	pdf := s.load(t, filePDF)[0]
	r := s.get(t, urlOf(pdf)+"/rendered").want(t, 200)
	if r.Header.Get("Content-Type") != mediaPDF || strings.Contains(r.Header.Get("Content-Security-Policy"), "sandbox") || !bytes.HasPrefix(r.body, []byte("%PDF")) ||
		!bytes.Equal(r.body, s.get(t, urlOf(pdf)+"/bulkdata/00420011").want(t, 200).body) {
		t.Errorf("PDF: %v, %d bytes", r.Header, len(r.body))
	}
}

func walkReport(d *dicom.Dataset, visit func(*dicom.Dataset)) {
	visit(d)
	for _, item := range dicom.ItemsOf(d, dicom.ContentSequence) {
		walkReport(item, visit)
	}
}

// intersect returns the words that are in text.
func intersect(words []string, text string) (found []string) {
	for _, w := range words {
		if strings.Contains(text, w) {
			found = append(found, w)
		}
	}
	return found
}
