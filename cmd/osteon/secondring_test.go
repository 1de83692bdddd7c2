package main

import (
	"strings"
	"testing"

	"osteon/raft/catalog"
)

func TestTwoRingsThatForwardToEachOther(t *testing.T) {
	t.Parallel()
	const study, image = "2.25.1", "2.25.1.1"
	a, b := startLoneRing(t, t.TempDir(), "first", "a", "init"), startLoneRing(t, t.TempDir(), "second", "b", "init")
	a.run("ae", "add", "OSTEON", "--address", b.at.DIMSE, "--notify", "studies")
	b.run("ae", "add", "OSTEON", "--address", a.at.DIMSE, "--notify", "studies")
	says := func(r *loneRing, text string, args ...string) func() bool {
		return func() bool { return strings.Contains(osteon(t, append(args, "--dir", r.at.Dir)...).out, text) }
	}
	a.await("the subscriptions have begun", func() bool {
		studies, err1 := a.Catalog().Errand(t.Context(), "studies OSTEON")
		notes, err2 := a.Catalog().Errand(t.Context(), "rejections OSTEON")
		a.check(err1, err2)
		return studies.Turn > 0 && notes.Turn > 0
	})
	a.put(image, "CT", "", "A", "ALPHA^ANNA")
	a.put("2.25.3.1", "CT", "", "C", "GAMMA^CARL")
	a.await("the study is stable", func() bool {
		restless, err := a.Catalog().Restless(t.Context())
		for _, r := range restless {
			a.decide(catalog.StudyStable{Study: r.Study, Since: r.Since})
		}
		return err == nil && says(a, "sent", "queue", "list", "--study", study)()
	})

	a.run("study", "move", study, "--patient", "C", "--reason", "test")
	a.await("the second ring keeps its copy", says(a, "old copy", "queue", "list", "--study", study))
	a.run("queue", "retry", "--study", study) // which ends the time that it has to follow
	a.await("a curator is asked", says(a, "keeps its old copy of 1 corrected study", "qc", "list"))

	// The corrected image waits for a curator at the second ring, so that ring has only a part.
	if got := osteon(t, "study", "send", study, "--to", "OSTEON", "--dir", b.at.Dir); got.code != 5 || !strings.Contains(got.out, "waits for a curator") {
		t.Errorf("the send of a part: %+v", got)
	}

	a.run("study", "reject", "2.25.3", "--for", "safety")
	b.awaitHidden("2.25.3.1")
	if versions, err := a.Catalog().Locate(t.Context(), image); len(versions) != 1 || err != nil {
		t.Errorf("the first ring has %d versions of its image: %v", len(versions), err)
	}
}
