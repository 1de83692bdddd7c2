package main

import (
	"strings"
	"testing"
)

func TestLimitsAndBulkMarks(t *testing.T) {
	t.Parallel()
	r := startRing(t, 2, 1)
	for _, c := range []struct {
		line, want string
		isRefused  bool
	}{
		{"site limit", "no limit", false},
		{"site limit b --hours 7-19", "give a rate", true},
		{"site limit b --rate 20", "such as 20Mbit", true},
		{"site limit b --rate 20kbit", "at least 1Mbit", true},
		{"site limit b --rate 20Mbit --hours 7-25", "times of day", true},
		{"site limit z --rate 20Mbit", "z", true},
		{"site limit B --rate 20Mbit --hours 7-19", "at most 20 Mbit/s", false},
		{"site limit b --rate 2.5MB/s", "07:00-19:00 by each machine's time zone", false},
		{"site limit b", "at most 20 Mbit/s", false},
		{"site limit b --rate none", "no limit", false},
		{"ae bulk RESEARCH", "osteon ae list", true},
		{"ae add RESEARCH --from 127.0.0.1", "", false},
		{"ae bulk RESEARCH", "RESEARCH", false},
		{"ae bulk RESEARCH --off", "no device or token", false},
		{"ae bulk RESEARCH", "RESEARCH", false},
		{"ae remove RESEARCH", "", false},
		{"token bulk", "no device or token", false},
	} {
		got := osteon(t, append(strings.Fields(c.line), "--dir", r.nodes[0].Dir)...)
		if !strings.Contains(got.out+got.err, c.want) || (got.code != 0) != c.isRefused {
			t.Errorf("osteon %s: exit code %d, %s%s\nwant %q", c.line, got.code, got.out, got.err, c.want)
		}
	}
}
