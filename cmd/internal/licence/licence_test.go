package licence

import (
	"strings"
	"testing"
)

const grant = "Permission is hereby granted, free of charge, to any person\nobtaining a copy."

func TestCheckText(t *testing.T) {
	for text, want := range map[string]bool{
		grant:                                    true,
		"":                                       false,
		"All rights reserved.":                   false,
		"GNU GENERAL PUBLIC LICENSE":             false,
		grant + " Parts are under the LGPL-2.1.": false,
		grant + ` Subject to the "Commons Clause".`:                      false,
		"Business Source License 1.1, later Apache License, Version 2.0": false,
	} {
		if err := CheckText(text); (err == nil) != want {
			t.Errorf("%q: got %v, want allowed = %v", text, err, want)
		}
	}
}

func TestCheckName(t *testing.T) {
	for name, want := range map[string]bool{
		"MIT": true, "(MIT AND Zlib)": true, "(GPL-2.0 OR MIT)": true,
		"": false, "LGPL-2.1+": false, "MIT AND GPL-2.0": false,
		"(MIT OR ISC) AND GPL-2.0": false, "GPL-2.0 AND (MIT OR ISC)": false,
	} {
		if err := CheckName(name); (err == nil) != want {
			t.Errorf("%q: got %v, want allowed = %v", name, err, want)
		}
	}
}

func TestFormatSharesOnlyEqualTerms(t *testing.T) {
	got := Format([]Text{
		{"a 1", "LICENSE", "Copyright Ann\r\n\r\n" + grant},
		{"b 1", "LICENSE", "Copyright Bob\n" + grant + " One more condition."},
		{"c 1", "COPYING", "Copyright Cy\n" + strings.ReplaceAll(grant, "\n", " ")},
	})
	want := Rule + "\n== a 1 (LICENSE)\nCopyright Ann\n== c 1 (COPYING)\nCopyright Cy\n\n" + grant +
		"\n" + Rule + "\n== b 1 (LICENSE)\nCopyright Bob\n\n" + grant + " One more condition.\n"
	if got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
