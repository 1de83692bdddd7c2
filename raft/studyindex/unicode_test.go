package studyindex

import (
	"testing"
	"unicode"
)

// The stored words depend on which characters are letters. All nodes must agree on that.
func TestTheIndexKeepsItsVersionOfUnicode(t *testing.T) {
	if unicode.Version != "17.0.0" {
		t.Errorf("this Go has Unicode %s, but stored rows follow 17.0.0: keep later letters out of text.go, "+
			"or build the index again in a new edition", unicode.Version)
	}
}
