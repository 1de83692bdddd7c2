package safety

import (
	"errors"
	"fmt"
	"strings"

	"osteon/erasure/place"
)

// refuse returns an error with a heading, one line for each consequence, and the remedy.
func refuse(heading string, consequences []string, remedy string) error {
	return errors.New(heading + ":\n  - " + strings.Join(consequences, "\n  - ") + "\n" + remedy)
}

// protection completes a sentence whose subject is "studies" or "images".
func protection(level place.Survive) string {
	switch level {
	case place.SurviveLost:
		return "cannot be sealed"
	case place.SurviveNone:
		return "have no redundancy"
	}
	return "survive only " + level.Phrase()
}

// belowTarget says that new studies get less protection than they should.
func belowTarget(level, target place.Survive) string {
	if level == place.SurviveLost {
		return "no node is left to hold new studies"
	}
	return fmt.Sprintf("new studies %s, but should survive %s", protection(level), target.Phrase())
}

func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
