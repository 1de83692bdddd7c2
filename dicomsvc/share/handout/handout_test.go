package handout

import (
	"strings"
	"testing"
	"time"
)

// The console's browser tests read the printed code back with a scanner program.
func TestQRIsASquareWithFinderPatterns(t *testing.T) {
	rows, err := QR("https://images.example.org/share/#abc")
	if err != nil {
		t.Fatal(err)
	}
	n := len(rows)
	for y, want := range []string{"1111111", "1000001", "1011101", "1011101", "1011101", "1000001", "1111111"} {
		if len(rows[y]) != n || rows[y][:7] != want || rows[y][n-7:] != want || rows[n-7+y][:7] != want {
			t.Fatalf("row %d lacks a finder pattern:\n%s", y, strings.Join(rows, "\n"))
		}
	}
}

func TestALongLinkIsRefusedWithoutItsSecret(t *testing.T) {
	if _, err := QR(strings.Repeat("s", 2331)); err != nil {
		t.Error(err)
	}
	if _, err := QR(strings.Repeat("s", 2332)); err == nil || strings.Contains(err.Error(), "sss") {
		t.Errorf("got %v, want an error that does not quote the link", err)
	}
}

func TestPage(t *testing.T) {
	for _, pin := range []bool{false, true} {
		var b strings.Builder
		link := Link{URL: "https://example.org/<b>/#a&b", Expires: time.Date(2030, 3, 4, 5, 6, 0, 0, time.UTC), PIN: pin}
		if err := Write(&b, link); err != nil {
			t.Fatal(err)
		}
		for text, want := range map[string]bool{
			"/&lt;b&gt;/#a&amp;b": true, "4 March 2030, 05:06 UTC": true, `d="M4 4h1`: true, "PIN": pin, "%!": false,
		} {
			if got := strings.Contains(b.String(), text); got != want {
				t.Errorf("PIN %v: the page contains %q: got %v, want %v", pin, text, got, want)
			}
		}
	}
}
