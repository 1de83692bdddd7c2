package catalog

import (
	"errors"
	"strings"
	"testing"
)

func TestLongUIDsWaitForTheEdition(t *testing.T) {
	for _, length := range []int{64, 65} {
		uid := strings.Repeat("1", length)
		for _, cmd := range []Command{
			Add{Items: []AddItem{{Instance: Instance{SeriesInstanceUID: uid}}}}, Reject{Removal: Removal{Study: "1", Instances: []string{uid}}},
			Delete{Removal: Removal{Study: uid}}, Correct{Correction{ToUID: uid}}, AddPerformed{SOPInstanceUID: uid},
			CarryCorrection{Record: CorrectionRecord{Correction: Correction{ToUID: uid}}},
		} {
			for _, edition := range []int{4, 5} {
				c := &Catalog{cfg: Config{Edition: func() int { return edition }}}
				if held := errors.Is(c.Permits(cmd), ErrEdition); held != (length > 64 && edition < 5) {
					t.Errorf("%T with a UID of %d bytes in edition %d: held back %v", cmd, length, edition, held)
				}
			}
		}
	}
}
