package releasetest

import (
	"strings"
	"testing"
)

func TestOnlyRemovalsAndNewDemandsBreak(t *testing.T) {
	released := decode(Surface{"a": {"text", "!needs x"}, "b": nil}.encode())
	for _, c := range []struct {
		now  Surface
		want string
	}{
		{Surface{"a": {"text", "!needs x"}, "b": nil}, ""},
		{Surface{"a": {"text", "list"}, "b": nil, "c": {"!needs y"}}, ""},
		{Surface{"a": {"text"}}, "b is gone"},
		{Surface{"a": {"number"}, "b": nil}, `a has lost "text"`},
		{Surface{"a": {"text"}, "b": {"!needs x"}}, "b now needs x"},
	} {
		if got := strings.Join(c.now.breaks(released), "; "); got != c.want {
			t.Errorf("%v: got %q, want %q", c.now, got, c.want)
		}
	}
}
