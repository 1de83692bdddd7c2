package dicomweb

import (
	"net/http"
	"strings"
	"testing"
)

// Metadata are stored as people save them, or the warning names the fault.
func TestStoreSavedMetadata(t *testing.T) {
	for _, tt := range []struct {
		kind, body string
		status     int
		warning    string
	}{
		{mediaDICOMJSON, "\ufeff[" + imageJSON("1.1") + "]", 200, ""},
		{mediaDICOMJSON, "[\n" + imageJSON("1.1") + ",\n]", 202, "not valid JSON at line 2"},
		{mediaDICOMJSON, "[" + imageJSON("1.1") + "][" + imageJSON("1.2") + "]", 202, "from there on were not read"},
		{mediaDICOMJSON, imageJSON("1.1", "\"00081030\":{\"Value\":[\"Sch\xe4del\"]}"), 400, "(0008,1030): DICOM JSON: the text is not UTF-8"},
		{mediaDICOMXML, `<?xml version="1.0" encoding="EBCDIC-X"?><NativeDicomModel/>`, 400, "unknown encoding EBCDIC-X"},
	} {
		r := newService(t, nil).do(t, http.MethodPost, "/studies", strings.NewReader(tt.body), "Content-Type", tt.kind)
		got := strings.Join(r.Header.Values("Warning"), "\n")
		if r.StatusCode != tt.status || !strings.Contains(got, tt.warning) || tt.status < 400 && strings.Contains(got, "not stored") {
			t.Errorf("%.40q: status %d and warning %q; want %d and %q", tt.body, r.StatusCode, got, tt.status, tt.warning)
		}
	}
}
