package main

import (
	"strings"
	"testing"
)

func TestTableEscapesCells(t *testing.T) {
	var out strings.Builder
	table := newTable(&out, "N", "TEXT")
	for i, text := range []string{"Müller^山田", "a\tb\nc", "\x1b[2J", "\u009b\u202e\u2028", "\xff", ""} {
		table.row(i, text)
	}
	table.flush()
	want := `N  TEXT
0  Müller^山田
1  a\tb\nc
2  \x1b[2J
3  \u009b\u202e\u2028
4  \xff
5  -
`
	if got := out.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
