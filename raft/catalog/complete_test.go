package catalog

import (
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
)

func editionAt(n string) Command { return PutSetting{Key: SettingEdition, Value: []byte(n)} }

// sparseAndFull returns two instances of one series. The first lacks most attributes.
func sparseAndFull(t testing.TB) (sparse, full AddItem) {
	sparse, full = ct(1, 1, 1).item(t), ct(1, 1, 2).item(t)
	sparse.PatientAttributes = set(t, dicom.PatientName, "^^^^", dicom.PatientID, "P1")
	sparse.StudyAttributes = set(t, dicom.AccessionNumber, "", dicom.StudyID, "first")
	sparse.SeriesAttributes = set(t, dicom.SeriesNumber, "1")
	full.StudyAttributes = overlaid(full.StudyAttributes, set(t, dicom.StudyID, "second"))
	return sparse, full
}

// fullKeys match only the second instance of sparseAndFull.
var fullKeys = []Key{
	key(dicom.AccessionNumber, "A1"), key(dicom.StudyDescription, "Thorax"), key(dicom.StudyDate, "20260102"),
	key(dicom.PatientName, "muller1*"), key(dicom.Modality, "CT"),
}

func wantFound(t *testing.T, r *Reader, want int, keys ...Key) {
	t.Helper()
	for _, k := range keys {
		for _, level := range []Level{LevelStudy, LevelSeries} {
			if got, _ := find(t, r, Query{Level: level, Keys: []Key{k}}); len(got) != want {
				t.Errorf("%v by %s %q: got %v, want %d", level, k.Tag.Keyword(), k.Values, got, want)
			}
		}
	}
}

func completionOf(it AddItem) CompleteStudy {
	return CompleteStudy{
		Version: it.Version, SOPInstanceUID: it.SOPInstanceUID, StudyInstanceUID: it.StudyInstanceUID, SeriesInstanceUID: it.SeriesInstanceUID,
		PatientKey: it.PatientKey, PatientAttributes: it.PatientAttributes, StudyAttributes: it.StudyAttributes, SeriesAttributes: it.SeriesAttributes,
	}
}

func TestLaterObjectsCompleteAStudy(t *testing.T) {
	sparse, full := sparseAndFull(t)
	c := openTest(t)
	mustOK(t, apply(t, c, at(0), editionAt("5"), Add{Items: []AddItem{sparse}}))
	wantFound(t, c.Reader, 0, fullKeys...)
	pending, err := c.With([]AddItem{full})
	if err != nil {
		t.Fatal(err)
	}
	defer pending.Close()
	wantFound(t, pending, 1, fullKeys...)
	mustOK(t, apply(t, c, at(0), Add{Items: []AddItem{full}}))
	wantFound(t, c.Reader, 1, append(fullKeys, key(dicom.StudyID, "first"), key(dicom.StudyDate, "*"))...)
	wantFound(t, c.Reader, 0, key(dicom.StudyID, "second"))

	together := openTest(t)
	mustOK(t, apply(t, together, at(0), editionAt("5"), Add{Items: []AddItem{sparse}}, Add{Items: []AddItem{full}}))
	if stateHash(t, together) != stateHash(t, c) {
		t.Error("the state depends on how the instances were batched")
	}
	if review, err := c.Review(ctxb, "", 9); err != nil || !review.Begun || review.Walking || review.Next != nil {
		t.Errorf("a new ring has a review: %+v, %v", review, err)
	}
}

func TestCompletionKeepsPatientsApart(t *testing.T) {
	for _, tc := range []struct {
		name, firstID, firstName, secondID string
		found                              int
		patient                            string
	}{
		{"another ID", "P1", "Müller1^Anna", "P2", 0, "P1"},
		{"no IDs and another name", "", "Other^Otto", "", 0, ""},
		{"an ID and another name", "", "Other^Otto", "P1", 0, ""},
		{"an ID for the same name", "", "Müller1^Anna", "P1", 1, "P1"},
		{"no ID in the second", "P1", "Müller1^Anna", "", 1, "P1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			first, second := ct(1, 1, 1), ct(1, 1, 2)
			first.patient, first.name, first.accession, second.patient = tc.firstID, tc.firstName, "", tc.secondID
			c := openTest(t)
			mustOK(t, apply(t, c, at(0), editionAt("5"), items(t, first, second)))
			wantFound(t, c.Reader, tc.found, key(dicom.AccessionNumber, "A1"))
			if got, _ := find(t, c.Reader, Query{Level: LevelPatient}); !slices.Equal(got, []string{tc.patient}) {
				t.Errorf("patients %q, want %q", got, tc.patient)
			}
		})
	}
}

func TestCorrectionsOutrankCompletion(t *testing.T) {
	sparse, full := sparseAndFull(t)
	c := openTest(t)
	fix := decision(1, Correction{Kind: CorrectStudy, Study: sparse.StudyInstanceUID, Attributes: set(t, dicom.AccessionNumber, "FIXED", dicom.StudyDescription, "")})
	mustOK(t, apply(t, c, at(0), editionAt("5"), Add{Items: []AddItem{sparse}}, fix, Add{Items: []AddItem{full}}))
	wantFound(t, c.Reader, 0, fullKeys[:2]...)
	wantFound(t, c.Reader, 1, key(dicom.AccessionNumber, "FIXED"), key(dicom.StudyDate, "20260102"))
	mustOK(t, apply(t, c, at(1), UndoCorrection{ID: fix.ID}))
	wantFound(t, c.Reader, 1, fullKeys...)
}

func TestReviewOfAnOlderCatalog(t *testing.T) {
	sparse, full := sparseAndFull(t)
	hyphens := ct(2, 1, 1)
	hyphens.date, hyphens.modality = "1997-03-09", "MR"
	old, dates := hyphens.studyUID(), []Key{key(dicom.StudyDate, "19970309"), key(dicom.StudyDate, "19970101-19971231")}
	c := openTest(t)
	mustOK(t, apply(t, c, at(0), editionAt("4"), Add{Items: []AddItem{sparse, full}}, items(t, hyphens)))
	wantFound(t, c.Reader, 0, fullKeys[0]) // nodes of the older release apply the same log
	wantNext := func(walking bool, next ...string) {
		t.Helper()
		if review, err := c.Review(ctxb, "", 9); err != nil || review.Walking != walking || !slices.Equal(review.Next, next) {
			t.Fatalf("review %+v, %v; want %v, %v", review, err, walking, next)
		}
		wantFound(t, c.Reader, 1, dates...)
	}
	wantNext(false)
	mustOK(t, apply(t, c, at(1), editionAt("5")))
	wantNext(true, full.StudyInstanceUID, old)
	mustOK(t, apply(t, c, at(2), StudyReviewed{Study: full.StudyInstanceUID, Retry: true}, editionAt("5")))
	wantNext(true, old)
	mustOK(t, apply(t, c, at(3), StudyReviewed{Study: old}, StudyReviewed{}))
	wantNext(false, full.StudyInstanceUID)

	gone := completionOf(full)
	gone.Version[0]++
	mustOK(t, apply(t, c, at(4), gone))
	for _, want := range []bool{true, false} {
		if adds, err := c.Completes(ctxb, completionOf(full)); adds != want || err != nil {
			t.Errorf("completes: %v, %v; want %v", adds, err, want)
		}
		mustOK(t, apply(t, c, at(5), completionOf(full), StudyReviewed{Study: full.StudyInstanceUID}))
	}
	wantNext(false)
	wantFound(t, c.Reader, 1, fullKeys[0], fullKeys[2], fullKeys[3], fullKeys[4])
	wantFound(t, c.Reader, 2, fullKeys[1]) // both studies have this description
}

func TestGoldenComplete(t *testing.T) {
	_, full := sparseAndFull(t)
	entry, err := Encode(Batch{Time: at(3), Commands: []Command{completionOf(full), StudyReviewed{Study: "1.2", Retry: true}, StudyReviewed{}}})
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "batch-complete-1.golden", entry)
	batch, err := decodeBatch(entry)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Encode(batch); err != nil || !slices.Equal(again, entry) {
		t.Errorf("the entry does not survive decoding: %v", err)
	}
}
