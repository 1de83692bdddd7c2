package catalog

import (
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
)

// wantUpdated checks the time of a study, and that the index has the study under that time.
func wantUpdated(t *testing.T, c *Catalog, uid string, want time.Time) {
	t.Helper()
	got, err := UpdatedAt(ctxb, c.Reader, uid)
	listed := all(t, studiesByUpdate(ctxb, c.Reader, want, ""))
	if !got.Equal(want) || err != nil || !slices.ContainsFunc(listed, func(u StudyUpdate) bool { return u.UID == uid && u.At.Equal(want) }) {
		t.Fatalf("the study changed at %v (%v), and the index has %v; want %v", got, err, listed, want)
	}
}

func TestAStudyIsDatedByItsLastChange(t *testing.T) {
	c, study := openTest(t), ct(1, 1, 1).studyUID()
	count := func() { countAll(t, c, countStep(1000, nodeSites)) }
	mustOK(t, apply(t, c, at(0), PutSetting{Key: SettingEdition, Value: []byte("8")}, items(t, ct(1, 1, 1), ct(2, 1, 1))))
	count()
	edit := Correction{ID: [16]byte{1}, Kind: CorrectStudy, Study: study, Attributes: set(t, dicom.AccessionNumber, "NEW")}
	for i, change := range []Command{Correct{edit}, UndoCorrection{ID: edit.ID}, Reject{Removal: Removal{Study: study}, Reason: RejectedForQuality}} {
		mustOK(t, apply(t, c, at(1+i), change))
		wantUpdated(t, c, study, at(1+i))
		count()
		wantUpdated(t, c, study, at(1+i))
	}

	// An older program has indexed the study by its arrival. The next start mends that.
	old := StudyUpdate{At: at(0), UID: study}
	err := firstError(c.db.DeleteRange(keyCount(listUpdate), keyCount(listEmptied+1), nil),
		c.db.Set(keyCountOf(listUpdate, study), old.key()[2:10], nil), c.db.Set(old.key(), []byte{rowVersion}, nil))
	if err != nil {
		t.Fatal(err)
	}
	c.retimeFrom = nil
	count()
	wantUpdated(t, c, study, at(3))

	last, err := c.LastChange(ctxb)
	if err = firstError(err, c.db.Set(keyMeta(metaChanges), appendUint(nil, changesKept), nil)); err != nil {
		t.Fatal(err)
	}
	for i := range int(last) {
		mustOK(t, apply(t, c, at(10+i), items(t, ct(2, 1, 2+i))))
	}
	if has, err := HasChange(ctxb, c.Reader, study, ChangeRejected); has || err != nil {
		t.Fatalf("the feed still has the rejection: %v", err)
	}
	wantUpdated(t, c, study, at(3))
	for since, want := range map[int][]string{3: {study}, 4: nil} {
		count()
		if got, err := EmptiedSince(ctxb, c.Reader, at(since)); !slices.Equal(got, want) || err != nil {
			t.Errorf("emptied since %d: got %q, %v, want %q", since, got, err, want)
		}
	}
}

func TestTheFeedTellsOfAVersionThatIsServedBesides(t *testing.T) {
	for edition, want := range map[string]bool{"7": false, "8": true} {
		c, first := openTest(t), ct(1, 1, 1)
		second := first.item(t)
		second.Version[0]++
		second.Digest[0]++
		mustOK(t, apply(t, c, at(0), PutSetting{Key: SettingEdition, Value: []byte(edition)}, items(t, first), Add{Items: []AddItem{second}}))
		mustOK(t, apply(t, c, at(1), Correct{Correction{ID: [16]byte{1}, Kind: SplitVersion, Version: second.Version, ToUID: "1.2.3.99"}}))
		if got, err := HasChange(ctxb, c.Reader, first.studyUID(), ChangeCorrected); got != want || err != nil {
			t.Errorf("edition %s: the feed has the decision: %t, %v", edition, got, err)
		}
	}
}
