package catalog

import (
	"testing"

	"osteon/dicomsvc/dicom"
)

func TestAMovedSeriesDoesNotCompleteTheStudyItLeft(t *testing.T) {
	unknown, stray, own := ct(1, 1, 1), ct(1, 2, 1), ct(2, 1, 1)
	unknown.patient, unknown.name, unknown.accession = "", "", ""
	stray.patient, stray.name, stray.accession = own.patient, own.name, own.accession
	late := stray
	late.instance++
	move := decision(1, Correction{
		Kind: MoveSeries, Study: stray.studyUID(), Series: stray.seriesUID(), ToUID: own.studyUID(),
	})
	for name, cmd := range map[string]Command{
		"backfill": completionOf(stray.item(t)), "late instance": items(t, late),
	} {
		t.Run(name, func(t *testing.T) {
			c := openTest(t)
			mustOK(t, apply(t, c, at(0), editionAt("4"), items(t, unknown, stray, own), move))
			mustOK(t, apply(t, c, at(1), editionAt("5"), cmd))
			for _, k := range []Key{key(dicom.PatientID, "P2"), key(dicom.AccessionNumber, "A2")} {
				got, _ := find(t, c.Reader, Query{Level: LevelStudy, Keys: []Key{k}})
				if len(got) != 1 {
					t.Errorf("studies by %s: got %v, want one", k.Tag.Keyword(), got)
				}
			}
		})
	}
}
