package nodetest

import (
	"testing"
	"testing/synctest"
	"time"
)

// The node that takes the second copy must not pass it on to a third site, and that one to the first.
func TestAFurtherVersionThatIsSentAgainComesToRest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 69, 3, 1, nil)
		s.store("a1", false)
		further := s.load.furtherVersion()
		for _, at := range []string{"a1", "b1", "c1"} {
			time.Sleep(10 * time.Second)
			if !s.load.put(s.node(at), further) {
				t.Fatalf("%s refuses the version", at)
			}
		}
		time.Sleep(time.Minute)
		for range 10 {
			time.Sleep(300 * time.Millisecond)
			for _, n := range s.ring.Nodes() {
				if waiting := n.Node().Archive().Backlog().Waiting(); waiting > 0 {
					t.Fatalf("%d instances still wait at %s", waiting, n.Name)
				}
			}
		}
	})
}
