package catalog

import "testing"

func TestAPackCountsWhatCompressionSaved(t *testing.T) {
	c := openTest(t)
	add := items(t, ct(1, 1, 1), ct(1, 1, 2), ct(1, 1, 3))
	begin, seal := sealOf(1, add.Items)
	mustOK(t, apply(t, c, at(1), newEdition, add, begin, seal))
	want := func(containers int, saved int64, compressed bool) StudyPack {
		t.Helper()
		packs, err := c.StudyPacks(ctxb, begin.Study)
		if err != nil || len(packs) != 1 {
			t.Fatalf("packs: %+v, %v", packs, err)
		}
		p := packs[0]
		if p.Containers != containers || p.ReceivedBytes() != seal.PlainBytes+saved || p.IsCompressed() != compressed {
			t.Errorf("got %+v, want %d containers that save %d bytes", p, containers, saved)
		}
		return p
	}
	plain := want(0, 0, false)
	if row, err := readKey(c.db, keyPack(1)); err != nil || row[0] != rowVersion {
		t.Errorf("the row of a pack without containers is %x (%v), want the released layout", row, err)
	}

	anew, mixed := resealOf(t, c, 2, begin.Study, plain.ID)
	mixed.Entries[0].Size += 50 // a data set that did not shrink
	mustOK(t, apply(t, c, at(2), anew, mixed))
	want(1, -50, false)

	anew, small := resealOf(t, c, 3, begin.Study, anew.Pack)
	for i := range small.Entries {
		small.Entries[i].Size -= 700
	}
	mustOK(t, apply(t, c, at(3), anew, small))
	want(3, 2100, true)
	row, err := readKey(c.db, keyPack(3))
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "row-pack-2.golden", row)

	gone := Removal{Study: begin.Study, Instances: []string{ct(1, 1, 1).uid()}}
	mustOK(t, apply(t, c, at(4), Delete{Removal: gone, Shown: true}))
	if p := want(3, 2100, true); p.Dead != (Dead{1, 1001}) {
		t.Errorf("deleted: %+v, want the size as received", p.Dead)
	}
}
