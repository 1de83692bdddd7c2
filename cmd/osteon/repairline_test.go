package main

import (
	"strings"
	"testing"

	"osteon/dicomsvc/repair"
)

func TestRepairStatusIsNotDoneEarly(t *testing.T) {
	for _, s := range []repair.Status{{}, {Level: 2}, {Weak: 1}, {Vacant: 1}, {Outdated: true}} {
		if got := repairLine(s); strings.Contains(got, "in its place") != (s == repair.Status{}) {
			t.Errorf("%+v: got %q", s, got)
		}
	}
}
