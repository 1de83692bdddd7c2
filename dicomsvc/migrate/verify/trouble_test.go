package verify

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/catalog"
)

func TestPassesFindTheSamePatients(t *testing.T) {
	mac := func(string, ...[]byte) [32]byte { return [32]byte{} }
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac})
	if err != nil {
		t.Fatal(err)
	}
	defer cat.Close()
	c := &checker{Service: New(Config{Catalog: cat}), named: catalog.NewTape(cat)}
	defer c.named.Close()
	for i := range 130 { // the last 30 studies are of other people
		study := listed{patient: catalog.PatientKey{ID: fmt.Sprint("P", i%50)}}
		if err := c.named.Add(append(study.fields(), "Roe^Ann", fmt.Sprint(19500304+i/100*210101), "F")...); err != nil {
			t.Fatal(err)
		}
	}
	for _, size := range []int{20, passStudies} {
		shared := &Trouble{Examples: make([]string, examplesMax)}
		c.found = map[string]*Trouble{"shared-id": shared}
		var last Progress
		n, err := c.checkPatients(t.Context(), size, func(p Progress) { last = p })
		if last.Done != 130 || last.Total != 130 {
			t.Errorf("passes of %d: the progress ends at %+v", size, last)
		}
		if n != 50 || shared.Count != 30 || err != nil {
			t.Errorf("passes of %d: %d patients and %d shared IDs, %v; want 50 and 30", size, n, shared.Count, err)
		}
	}
}
