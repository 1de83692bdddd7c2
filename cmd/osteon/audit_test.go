package main

import (
	"bytes"
	"strings"
	"testing"
)

func TestAuditListRefusesBadFlags(t *testing.T) {
	for want, args := range map[string][]string{
		"--user is empty":        {"--user", ""},
		"--patient is empty":     {"--patient", ""},
		"is not a time":          {"--since", "soon"},
		"either --csv or --json": {"--csv", "--json"},
	} {
		var out bytes.Buffer
		code := run(append([]string{"--dir", t.TempDir(), "audit", "list"}, args...), &out, &out)
		if code != exitUsage || !strings.Contains(out.String(), want) {
			t.Errorf("%q: exit code %d: %s", args, code, &out)
		}
	}
}
