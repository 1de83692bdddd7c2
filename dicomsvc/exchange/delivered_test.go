package exchange

import (
	"os"
	"testing"
)

func TestANoteKeepsItsHiddenInstances(t *testing.T) {
	golden, err := os.ReadFile("testdata/note-edition8.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, committed := range []bool{false, true} {
		if has, err := decodeDelivered(golden, committed); err != nil || !separated(has.Hidden)[partOfUID("1.2.3")] {
			t.Errorf("with commitment %t: got %+v, %v", committed, has, err)
		}
	}
}
