package main

import "testing"

func TestAReasonAsksNobodyInARingWithoutApprovers(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	var first struct{ Hold string }
	c.decode(&first, "study", "hold", "2.25.1000001", "--reason=first")
	c.says("study hold 2.25.1000001 --reason second")
	c.says("study release 2.25.1000001 --reason one --hold "+first.Hold, "released")
	c.failsWith(exitFailed, "study delete 2.25.1000001 --force --reason x", "hold")
	c.says("study release 2.25.1000001 --reason 100%geklärt", "released")
	c.failsWith(exitNotFound, "study release 2.25.1000001 --reason again", "hold")
	c.says("study delete 2.25.1000001 --force --reason x")

	c.says("retention set all --years 50 --reason new-law", "is set")
	c.says("retention remove all --reason old-law", "removed")
	c.says("retention preset apply de --reason german-law", "rules set")
	c.says("audit list --json", "100%geklärt", "new-law", "old-law", "german-law")
	if s, err := c.node.admin().Safeguards(t.Context()); err != nil || len(s.Requests) > 0 {
		t.Errorf("got the requests %+v and the error %v, want none", s.Requests, err)
	}
}
