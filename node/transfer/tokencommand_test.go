package transfer

import (
	"fmt"
	"strings"
	"testing"
)

func TestATokenCommandServesOnlyItsOwnNameAndURL(t *testing.T) {
	const base = "https://127.0.0.1/ours"
	list := tokenCommands{
		{Name: "good", URL: base + "/", Command: []string{"echo", "t0ken"}},
		{Name: "bad", URL: base, Command: []string{"sh", "-c", "echo hush; echo hush >&2; exit 3"}},
	}
	for _, c := range [][3]string{
		{"good", base, "t0ken"}, {"good", base + "/../theirs", "no entry"},
		{"echo", base, "no entry"}, {"bad", base, "exit status 3"},
	} {
		out, err := list.run(t.Context(), c[0], c[1])
		if got := fmt.Sprint(string(out), err); !strings.Contains(got, c[2]) || strings.Contains(got, "hush") {
			t.Errorf("%q: got %q", c, got)
		}
	}
}
