package dicomweb

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func TestWarningsAndProblemsCarryCodes(t *testing.T) {
	var archive *fakeArchive
	s := newService(t, func(_ *Config, a *fakeArchive) { archive = a })
	study := "/studies/" + s.load(t, fileCT1)[0].StudyInstanceUID
	for want, lag := range map[string]time.Duration{"": 0, "stale": time.Minute} {
		archive.standing.Behind = lag
		for _, path := range []string{"/studies", "/studies/count", study, study + "/metadata"} {
			if got := s.get(t, path).want(t, 200).Header.Get("Osteon-Warning"); got != want {
				t.Errorf("%s: code %q, want %q", path, got, want)
			}
		}
	}
	archive.standing.Behind = 0
	for field, want := range map[string]string{"StudyDescription": "", "SliceThickness": "attributes-left-out"} {
		got := s.get(t, "/studies?includefield="+field).want(t, 200).Header
		if got.Get("Osteon-Warning") != want || strings.Contains(got.Get("Warning"), field) != (want != "") {
			t.Errorf("includefield=%s: got %v, want the code %q", field, got, want)
		}
	}
	for path, want := range map[string]string{"/studies/1.2.3.4": "not-found", "/studies?limit=x": "invalid"} {
		if body := s.get(t, path).body; !bytes.Contains(body, []byte(`"cause":"`+want+`"`)) {
			t.Errorf("%s: got %s, want the cause %s", path, body, want)
		}
	}
}
