package main

import (
	"strings"
	"testing"
)

func TestPastedPatientsAndTimes(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	const study = "2.25.1000004"
	c.says("study move "+study+" --patient N1^^^1.2.3 --new --set PatientName=Alder^Ada --why x", "N1")
	for _, pasted := range []string{"N1^^^1.2.3^MR", "N1^^^NORTH&1.2.3&ISO", "N1^7^M10^&1.2.3&ISO^MR"} {
		c.says("patient show "+pasted, "Alder")
		c.says("study list --patient "+pasted, study)
	}
	c.failsWith(exitUsage, "patient show N1^^^A~N2^^^B", "several IDs")
	c.failsWith(exitUsage, "hl7 log --since 2026-01-01 --until 2026-01-01", "the next day")
	c.failsWith(exitUsage, "ae log --since 2999-01-01", "not in the past")
	for _, command := range []string{"ae log --since 1y", "hl7 log --since today", "study list --date yesterday..today"} {
		if got := c.run(strings.Fields(command)...); got.code != 0 {
			t.Errorf("%s: %s", command, got.err)
		}
	}
	got := c.run("study", "correct", study, "--set", "Colour=red", "--why", "x")
	if !strings.Contains(got.err, "Colour") || strings.Contains(got.err, "object cannot") {
		t.Errorf("a wrong request is reported as: %s", got.err)
	}
}
