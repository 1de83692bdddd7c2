package config

import (
	"slices"
	"strings"
	"testing"
)

func TestParseHosts(t *testing.T) {
	for text, want := range map[string]string{
		" PACS1.Example.org.\r": "pacs1.example.org", "pacs": "pacs", "localhost": "localhost",
		"bücher.example": "xn--bcher-kva.example", "[FD00::1]": "fd00::1", "::ffff:10.0.0.1": "10.0.0.1",
		"": "", "0.0.0.0": "", "fe80::1%eth0": "", "10.0.0.256": "", "pacs:8443": "", "https://pacs": "",
		"*.example.org": "", ".example.org": "", "a;reboot": "", "-a": "", "dev": "", "co.uk": "",
		strings.Repeat("a", 64): "",
	} {
		if got, err := ParseHosts(text, text); strings.Join(got, ",") != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func FuzzParseHosts(f *testing.F) {
	f.Add("Bücher.example.")
	f.Add("[fd00::1]")
	f.Fuzz(func(t *testing.T, text string) {
		hosts, err := ParseHosts(text)
		if err != nil {
			return
		}
		// The line for the next machine passes a host to a shell.
		if strings.Trim(hosts[0], "abcdefghijklmnopqrstuvwxyz0123456789.:-") != "" {
			t.Errorf("%q became %q", text, hosts)
		}
		if again, err := ParseHosts(hosts...); err == nil && !slices.Equal(again, hosts) {
			t.Errorf("%q became %q, and then %q", text, hosts, again)
		}
	})
}
