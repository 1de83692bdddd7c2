package verify

import (
	"testing"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/remote"
)

// Some archives answer 0 for the instances of every study.
func TestStudyIsNotEmptyIfItsSeriesHaveInstances(t *testing.T) {
	for _, state := range []ledger.State{ledger.Waiting, ledger.Failed, ledger.Copied} {
		for count, want := range map[int]Kind{0: Empty, 40: Unproven} {
			c := &comparison{
				record:   ledger.Study{State: state},
				contents: remote.Contents{SeriesCounts: map[string]int{"1.1.1": count}, Doubt: "the archive does not list instances"},
			}
			if c.settleDoubt(); len(c.differences) != 1 || c.differences[0].Kind != want {
				t.Errorf("%s, a series of %d: got %v, want %s", state, count, c.differences, want)
			}
		}
	}
}
