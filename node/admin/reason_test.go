package admin

import (
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"osteon/dicomsvc/access"
)

func TestBadReasonStopsTheRequest(t *testing.T) {
	served := 0
	api, _ := apiOf(Route{"POST", "/v1/change", access.Admin, "Change.", answer(func(call) (none, error) { served++; return none{}, nil })})
	for header, status := range map[string]int{
		url.PathEscape(strings.Repeat("ä", reasonRunesMax)): 200,
		strings.Repeat("a", reasonRunesMax+1):               400,
		"100%":                                              400, "%ff": 400, "%1b[2J": 400,
	} {
		if w := askAPI(api, "POST", "/api/v1/change", "good", "", reasonHeader, header); w.Code != status {
			t.Errorf("%.20q: status %d, want %d: %s", header, w.Code, status, w.Body)
		}
	}
	if served != 1 {
		t.Errorf("%d requests were carried out, want 1", served)
	}
}

func FuzzReason(f *testing.F) {
	for _, seed := range []string{"a+b%20c", "%0A%C3%A4", "%", "%c2%85"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, header string) {
		reason, _ := parseReason(header)
		again, err := parseReason(url.PathEscape(reason))
		if err != nil || again != reason || utf8.RuneCountInString(reason) > reasonRunesMax || strings.ContainsAny(reason, "\r\n\x1b") {
			t.Errorf("got %q, and then %q, %v", reason, again, err)
		}
	})
}
