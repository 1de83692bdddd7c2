package catalog

import (
	"strings"
	"testing"
)

func TestPlaceholderIDs(t *testing.T) {
	for want, ids := range map[bool]string{true: `NULL #NV #DIV/0! 0 000-00-0000 999999999 N/A - ? \N XXXX`, false: "1 100 9 999 #123 N1 X NA7 007"} {
		for id := range strings.FieldsSeq(ids) {
			if PlaceholderID(id) != want {
				t.Errorf("PlaceholderID(%q) = %t", id, !want)
			}
		}
	}
}
