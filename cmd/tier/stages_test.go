package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

const stagesMakefile = `
good unable unsure: ; echo $@ has run
bad: ; exit 3
lacks-unable: ; echo root; echo a tape drive
lacks-unsure: ; exit 1
lacks-%: ; :
`

func TestEveryStageGetsItsOwnResult(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("Makefile", []byte(stagesMakefile), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MAKEFLAGS", "--debug=b")
	for _, c := range []struct {
		targets        string
		noSkips, fails bool
		want           string
	}{
		{"good", true, false, `good has run\n(.*\n)+good +\d+ s .* passed\ntotal`},
		{"bad good", false, true, `bad +\d+ s .* FAILED\ngood +\d+ s .* passed`},
		{"good+bad+good", false, true, `passed\nbad .* FAILED +beside good\ngood .* passed +beside good`},
		{"unable", false, false, `== unable\n== stages\n.* not run  needs root, a tape drive\n.*\n.*incomplete.*unable`},
		{"unable", true, true, `not run`},
		{"unsure", false, true, `FAILED +make lacks-unsure`},
		{"misspelt", false, true, `misspelt +\d+ s .* FAILED`},
		{"", false, true, `^$`},
	} {
		var out strings.Builder
		err := runStages(&out, strings.Fields(c.targets), c.noSkips)
		if (err != nil) != c.fails || !regexp.MustCompile(c.want).MatchString(out.String()) {
			t.Errorf("%+v: got the error %v and:\n%s", c, err, &out)
		}
	}
}
