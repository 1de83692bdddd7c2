package dicom

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"unicode"
)

// The catalog's keys hold folded names. The digest comes from the releases' code, built with Go 1.26.
func TestEveryCharacterFoldsAsInTheReleases(t *testing.T) {
	const released = "5fccb983f9eaa2a7bc43a3f63baf99ca1b5933420d78638aa3ec6d60b3fa5f4e"
	h := sha256.New()
	for r := range unicode.MaxRune + 1 {
		fmt.Fprintln(h, FoldName(fmt.Sprintf("É%c\u05b0%[1]c%[1]c ^", r)))
	}
	if got := fmt.Sprintf("%x", h.Sum(nil)); got != released {
		t.Errorf("the folded characters have the digest %s, want %s: stored names would not be found", got, released)
	}
}
