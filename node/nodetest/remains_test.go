package nodetest

import (
	"crypto/sha256"
	"testing"
	"testing/synctest"

	"osteon/node"
)

// The journal of a dead node gives a rescue the data set, although it holds a container.
func TestRemainsDecodeContainers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 70, 1, 1, nil)
		a1 := s.node("a1")
		s.store("a1", false)
		stored := map[[32]byte]int64{}
		for info := range a1.Node().Archive().Store().Journal().Keys {
			stored[info.Key] = info.Size
		}
		a1.PowerCut(0)
		left, err := node.OpenRemains(a1.Config().Dir, a1.Env())
		if err != nil {
			t.Fatal(err)
		}
		defer left.Close()
		read := 0
		for in, err := range left.Journalled(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			if stored[in.Version] == in.Size {
				t.Fatal("the journal has a plain copy")
			}
			o, err := in.Open()
			if err != nil {
				t.Fatal(err)
			}
			sum := sha256.New()
			if err := o.CopyRange(t.Context(), sum, 0, o.Size()); err != nil || [32]byte(sum.Sum(nil)) != in.Digest {
				t.Errorf("the data set differs from the one received: %v", err)
			}
			o.Close()
			read++
		}
		if read != 1 {
			t.Errorf("%d instances are listed, want 1", read)
		}
	})
}
