package health

import "testing"

func TestMask(t *testing.T) {
	for text, want := range map[string]string{
		"study 1.2.840.99.1, and 2.25.4711.":           "study [UID], and [UID].",
		"dial 10.2.25.7:104 after 1.5s with v0.65.0":   "dial 10.2.25.7:104 after 1.5s with v0.65.0",
		`Post "https://u:p@ss@host:8443/a?k=v#f": EOF`: `Post "https://host:8443": EOF`,
	} {
		if got := Mask(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
