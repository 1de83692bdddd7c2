package catalog

import (
	"errors"
	"testing"
)

func TestAMovedImageHidesItsOriginal(t *testing.T) {
	original, copied := ct(1, 1, 2), ct(1, 2, 1)
	from, to := original.studyUID(), ct(2, 1, 1).studyUID()
	undo := UndoCorrection{ID: [16]byte{1}}
	move := func(n byte, series string) Command {
		return decision(n, Correction{
			Kind: MoveSeries, Study: from, Series: series, ToUID: to, Image: true, Version: original.item(t).Version,
		})
	}
	entry, err := Encode(Batch{Time: at(3), Commands: []Command{move(1, copied.seriesUID())}})
	if err != nil || editionOf(move(1, "1")) != EditionIdentity {
		t.Fatalf("want a command of edition 6: %v", err)
	}
	golden(t, "batch-correction-image.golden", entry)
	for name, tc := range map[string]struct {
		then             []Command
		last             ResultCode
		original, copied string // the study that shows it
	}{
		"undone":                  {[]Command{undo}, CodeOK, from, "hidden"},
		"restored":                {[]Command{Restore{Removal{Study: from}}}, CodeRaced, "hidden", to},
		"restored with others":    {[]Command{Reject{Removal: Removal{Study: from}, Reason: RejectedForSafety}, Restore{Removal{Study: from}}}, CodeOK, "hidden", to},
		"moved twice":             {[]Command{items(t, ct(1, 3, 1)), move(2, ct(1, 3, 1).seriesUID())}, CodeRaced, "hidden", to},
		"the target is deleted":   {[]Command{Delete{Removal: Removal{Study: to}, Shown: true}}, CodeOK, "gone", "gone"},
		"the source is deleted":   {[]Command{Delete{Removal: Removal{Study: from}, Shown: true}}, CodeOK, "gone", to},
		"undone without original": {[]Command{Delete{Removal: Removal{Study: from, Instances: []string{original.uid()}}}, undo}, CodeOK, "gone", from},
	} {
		t.Run(name, func(t *testing.T) {
			corrected(t, func(t *testing.T, c *Catalog) {
				mustOK(t, apply(t, c, at(10), PutSetting{Key: SettingEdition, Value: []byte("6")}, move(1, copied.seriesUID())))
				results := applyBy(t, c, at(11), Principal{Kind: PrincipalPerson}, tc.then...)
				if got := results[len(results)-1]; got.Code != tc.last {
					t.Errorf("got %+v, want the code %v", got, tc.last)
				}
				where := func(s shot) string {
					if shown, err := c.ServedAs(t.Context(), s.uid()); err == nil {
						return shown.StudyInstanceUID
					}
					if _, err := c.Find(t.Context(), s.item(t).Version); errors.Is(err, ErrNotFound) {
						return "gone"
					}
					return "hidden"
				}
				if a, b := where(original), where(copied); a != tc.original || b != tc.copied {
					t.Errorf("the original and the copy are %s and %s, want %s and %s", a, b, tc.original, tc.copied)
				}
				checkCounts(t, c, name)
			})
		})
	}
}

func TestASpareCopyGoesWithItsOriginal(t *testing.T) {
	original := ct(1, 1, 2).item(t)
	from, to := original.StudyInstanceUID, ct(2, 1, 1).studyUID()
	image := Removal{Study: from, Instances: []string{original.SOPInstanceUID}}
	series := ImageCopySeries(original.Version, "")
	move := decision(1, Correction{Kind: MoveSeries, Study: from, Series: series, ToUID: to, Image: true, Version: original.Version})
	moveSeries := decision(1, Correction{Kind: MoveSeries, Study: from, Series: original.SeriesInstanceUID, ToUID: to})
	undo := UndoCorrection{ID: [16]byte{1}}
	remove := func(r Removal) Command { return Delete{Removal: r, Shown: true} }
	expire := []Command{move, undo, Reject{Removal: image, Reason: RejectedAsExpired}, Delete{Removal: image}}
	for name, tc := range map[string]struct {
		study int // that stores the copy
		then  []Command
		want  string
	}{
		"interrupted":      {1, []Command{moveSeries, remove(Removal{Study: to})}, "gone"},
		"undone":           {1, []Command{move, undo, remove(image)}, "gone"},
		"whole study":      {1, []Command{move, undo, remove(Removal{Study: from})}, "gone"},
		"in a former home": {2, []Command{moveSeries, undo, remove(image)}, "gone"},
		"another image":    {1, []Command{remove(Removal{Study: from, Instances: []string{ct(1, 1, 1).uid()}})}, "hidden"},
		"move in force":    {1, []Command{move, Reject{Removal: Removal{Study: to}, Reason: RejectedForSafety}, remove(image)}, "hidden"},
		"expired":          {1, expire, "gone"},
	} {
		c := openTest(t)
		copied, hide := copyIn(t, tc.study, original.Version)
		mustOK(t, apply(t, c, at(3), newEdition, items(t, ct(1, 1, 1), ct(1, 1, 2), ct(2, 1, 1)), hide, Add{Items: []AddItem{copied}}))
		for i, command := range tc.then {
			by := Principal{Kind: PrincipalPerson}
			if d, ok := command.(Delete); ok && !d.Shown {
				by.Kind = PrincipalSystem
			}
			mustOK(t, applyBy(t, c, at(4+i), by, command))
		}
		if got := studyShowing(c, copied); got != tc.want {
			t.Errorf("%s: the copy is %s, want %s", name, got, tc.want)
		}
		checkCounts(t, c, name)
	}
}
