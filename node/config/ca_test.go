package config

import (
	"strings"
	"testing"
)

func TestCovers(t *testing.T) {
	got, err := ParseCovers(" *.Imaging.example.org. ", ".imaging.example.org", "10.20.3.4/16", "10.0.0.1/32", "FD00::/8")
	if want := "imaging.example.org 10.20.0.0/16 10.0.0.1 fd00::/8"; err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %v, %v; want %s", got, err, want)
	}
	for _, bad := range []string{"", "org", "co.uk", "0.0.0.0/0", "::/0", "10.0.0.0/33", "https://example.org"} {
		if got, err := ParseCovers(bad); err == nil {
			t.Errorf("%q is taken as %v", bad, got)
		}
	}
}
