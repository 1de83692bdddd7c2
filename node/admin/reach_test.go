package admin

import "testing"

func TestHideUIDs(t *testing.T) {
	for text, want := range map[string]string{
		"study 1.2.826.0.1.3680043.2.1: gone": "study (hidden): gone",
		"2.25.7 and 2.25.329800735698586629.": "(hidden) and (hidden).",
		`"\u003c1.3.6.1.4.1.9\u003e"`:         `"\u003c(hidden)\u003e"`,
		`"\\u00261.3.6.1.4.1.9"`:              `"\\u(hidden)"`,
		"dial 10.1.2.3:104 with go1.26.3":     "dial 10.1.2.3:104 with go1.26.3",
		"class 1.2.840.10008.5.1.4.1.1.2":     "class 1.2.840.10008.5.1.4.1.1.2",
		`{"chance":0.25,"at":"05:06:03.5Z"}`:  `{"chance":0.25,"at":"05:06:03.5Z"}`,
	} {
		if got := hideUIDs(text); got != want {
			t.Errorf("hideUIDs(%s) = %s, want %s", text, got, want)
		}
	}
}
