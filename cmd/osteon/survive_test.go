package main

import (
	"bytes"
	"strings"
	"testing"

	"osteon/erasure/place"
	"osteon/node/health"
	"osteon/node/safety"
)

// What has stopped, what the next loss would stop, and what is only away are told apart, in the same words by every command.
func TestWordsForWhatIsSurvived(t *testing.T) {
	t.Parallel()
	all := func(s place.Survive) safety.Survival {
		return safety.Survival{Data: s, Stores: s, Commitment: s, Quorum: s}
	}
	for _, tc := range []struct {
		survives place.Survive
		want     map[string]string
	}{
		{place.SurviveLost, map[string]string{
			"data": "partly unreadable until nodes or disks return", "stores": "stopped: new images are refused",
			"commitment": "stopped: Storage Commitment requests are queued", "quorum": "lost: studies are not sealed and settings cannot change",
		}},
		{place.SurviveNone, everywhere("would not survive another failure")},
		{place.SurviveSite, everywhere("survives the loss of any one site")},
	} {
		s := all(tc.survives)
		var status, survive, study, change bytes.Buffer
		printStatus(&status, health.Status{Survives: s})
		printSurvive(&survive, safety.SurviveReport{Survives: s})
		printStudy(&study, health.StudyReport{Survives: s})
		printPreflight(&change, safety.Preflight{Now: all(place.SurviveNode), After: s}, "AFTER")
		for name, out := range map[string]*bytes.Buffer{"status": &status, "survive": &survive, "study show": &study, "node remove": &change} {
			for what, want := range tc.want {
				said := false
				for line := range strings.Lines(out.String()) {
					said = said || strings.Contains(line, what+" ") && strings.HasSuffix(line, " "+want+"\n")
				}
				if !said {
					t.Errorf("%s does not say of %s: %s\n%s", name, what, want, out)
				}
			}
		}
	}
}

func everywhere(text string) map[string]string {
	return map[string]string{"data": text, "stores": text, "commitment": text, "quorum": text}
}

func TestSafetyMessagesOfASingleNode(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	c.says("survive", "target new studies are stored without redundancy")
	c.refuses("node|drain|a1", "\n  - no node is left to hold new studies\nFirst add a node")
	c.refuses("site|pause|a|--for=9000h", "at most 7 days")
	c.says("site majority A", "a 1 yes yes")
	c.says("site majority --clear", "a 1 yes no")
	c.refuses("site|majority|a|--clear", "not both")
	c.says("commitment floor Normal", "floor none")
	c.refuses("commitment|floor|--for=1h", "lower level")
	c.refuses("commitment|floor|none|--for=1h", "--reason")
}
