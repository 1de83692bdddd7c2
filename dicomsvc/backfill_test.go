package dicomsvc_test

import (
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/raft/catalog"
)

func TestBackfillCompletesOlderStudies(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) { cfg.Leads = func() bool { return true } })
	a, ctx := c.nodes[0], t.Context()
	reach := func(edition string) {
		if _, _, err := a.cat.Do(ctx, administrator, catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte(edition)}); err != nil {
			t.Fatal(err)
		}
	}
	reach("4")
	for _, study := range []string{"1.2.3", "1.2.4"} {
		a.mustPut(object(t, study, study+".1", study+".1.1", 100, "P1"))
		c.settled()
		second, err := dicom.Decode(object(t, study, study+".1", study+".1.2", 100, "P1"), dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		second.SetStrings(dicom.AccessionNumber, "ACC4711")
		second.SetStrings(dicom.SeriesDescription, "axial")
		a.mustPut(encoded(t, second, dicom.ExplicitVRLittleEndian))
		c.settled()
	}
	if err := a.archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
		t.Fatal(err)
	}
	found := func() (n int) {
		q := &catalog.Query{Level: catalog.LevelSeries, Relational: true, Keys: []catalog.Key{
			{Tag: dicom.AccessionNumber, VR: dicom.SH, Values: []string{"ACC4711"}}, {Tag: dicom.SeriesDescription, VR: dicom.LO, Values: []string{"axial"}},
		}}
		for _, err := range a.archive.Search(ctx, anyone, q) {
			if err != nil {
				t.Fatal(err)
			}
			n++
		}
		return n
	}
	if n := found(); n != 0 {
		t.Fatalf("%d series were completed at edition 4", n)
	}
	reach("5")
	eventually(t, "the review ends", func() bool {
		review, err := a.cat.Review(ctx, "", 1)
		return err == nil && review.Begun && !review.Walking && len(review.Next) == 0
	})
	if n := found(); n != 2 {
		t.Errorf("found %d series, want the sealed one and the one in the journal", n)
	}
}
