package catalog

import (
	"errors"
	"slices"
	"testing"
)

// copyIn returns the copy of an image in a study, and the command that hides it before it arrives.
func copyIn(t *testing.T, study int, original VersionID) (AddItem, Reject) {
	it := ct(study, 9, 1).item(t)
	it.SeriesInstanceUID = ImageCopySeries(original, "")
	it.SOPInstanceUID = ImageCopyUID(it.StudyInstanceUID, it.SeriesInstanceUID)
	it.Version = VersionOf(it.SOPInstanceUID, it.TransferSyntaxUID, it.Digest)
	what := Removal{it.StudyInstanceUID, it.SeriesInstanceUID, []string{it.SOPInstanceUID}}
	return it, Reject{Removal: what, Reason: RejectedForWorklist}
}

func TestWhatFollowsTheMoveOfAnImage(t *testing.T) {
	original := ct(1, 1, 2).item(t)
	copied, hide := copyIn(t, 1, original.Version)
	twin := twinOf(original)
	from, to, third := original.StudyInstanceUID, ct(2, 1, 1).studyUID(), ct(3, 1, 1).studyUID()
	series := original.SeriesInstanceUID
	image := Removal{Study: from, Instances: []string{original.SOPInstanceUID}}
	source, target, spare := Removal{Study: from}, Removal{Study: to}, Removal{Study: from, Series: hide.Series}
	undo := UndoCorrection{ID: [16]byte{1}}
	move := func(series, to string) Command {
		return decision(2, Correction{Kind: MoveSeries, Study: from, Series: series, ToUID: to})
	}
	split := decision(2, Correction{Kind: SplitVersion, Version: twin.Version, ToUID: "2.25.7"})
	expire := func(r Removal) Command { return Reject{Removal: r, Reason: RejectedAsExpired} }
	purge := func(r Removal) Command { return Delete{Removal: r} } // by the retention rules
	remove := func(r Removal) Command { return Delete{Removal: r, Shown: true} }
	hold := func(study string) Command { return Hold{Target: study, ID: [16]byte{1}, Body: []byte("x")} }
	reject := func(r Removal) Command { return Reject{Removal: r, Reason: RejectedForWorklist} }
	type intoNewRing struct {
		Command
		lost VersionID
	}
	newRing := intoNewRing{}
	lose := func(it AddItem) Command { return intoNewRing{lost: it.Version} }
	for name, tc := range map[string]struct {
		then             []Command
		last             ResultCode
		original, copied string
	}{
		"original expired":  {[]Command{undo, move(series, to), expire(target), purge(target)}, CodeOK, "gone", "gone"},
		"copy expired":      {[]Command{expire(target), purge(target)}, CodeOK, "gone", "gone"},
		"both expired":      {[]Command{expire(source), expire(target), purge(target)}, CodeOK, "gone", "gone"},
		"expired, held":     {[]Command{move(series, third), hold(third), expire(target), purge(target)}, CodeHeld, "hidden", "hidden"},
		"expired, rejected": {[]Command{reject(source), expire(target), purge(target)}, CodeRaced, "hidden", "hidden"},
		"expired, a twin":   {[]Command{Add{Items: []AddItem{twin}}, split, expire(target), purge(target)}, CodeRaced, "hidden", "hidden"},
		"a twin waits":      {[]Command{Add{Items: []AddItem{twin}}, remove(target)}, CodeRaced, "hidden", to},
		"twin discarded":    {[]Command{Add{Items: []AddItem{twin}}, Discard{Version: twin.Version}, remove(target)}, CodeOK, "gone", "gone"},
		"rejected, undone":  {[]Command{reject(source), undo}, CodeOK, "hidden", "hidden"},
		"copy rejected":     {[]Command{reject(target), newRing}, CodeOK, "hidden", "hidden"},
		"copy named":        {[]Command{undo, lose(original), Restore{hide.Removal}}, CodeRaced, "gone", "hidden"},
		"spare, new ring":   {[]Command{undo, lose(original), Restore{spare}}, CodeRaced, "gone", "hidden"},
		"moved, new ring":   {[]Command{lose(copied), Restore{image}}, CodeRaced, "hidden", "gone"},
		"undo without copy": {[]Command{lose(copied), undo}, CodeOK, from, "gone"},
		"only the copy":     {[]Command{remove(image), undo, newRing, expire(spare), Restore{spare}}, CodeOK, "gone", from},
		"restored, undone":  {[]Command{expire(source), Restore{source}, undo}, CodeOK, from, "hidden"},
		"study follows":     {[]Command{move("", to)}, CodeOK, "hidden", to},
		"series follows":    {[]Command{move(series, to)}, CodeOK, "hidden", to},
		"study, then undo":  {[]Command{move("", to), undo}, CodeOK, to, "hidden"},
		"undo, then study":  {[]Command{undo, move("", to)}, CodeOK, to, "hidden"},
		"undo, then series": {[]Command{undo, move(series, to)}, CodeOK, to, "hidden"},
		"source held":       {[]Command{hold(from), remove(target)}, CodeHeld, "hidden", to},
		"target held":       {[]Command{hold(to), remove(target)}, CodeHeld, "hidden", to},
		"spare held":        {[]Command{undo, move(series, to), hold(from), remove(target)}, CodeHeld, to, "hidden"},
		"new home held":     {[]Command{move(series, third), hold(third), remove(target)}, CodeHeld, "hidden", to},
		"a twin is shown":   {[]Command{Add{Items: []AddItem{twin}}, split, remove(target)}, CodeRaced, "hidden", to},
	} {
		t.Run(name, func(t *testing.T) {
			c := openTest(t)
			all := []AddItem{ct(1, 1, 1).item(t), original, ct(2, 1, 1).item(t), ct(3, 1, 1).item(t), copied}
			mustOK(t, apply(t, c, at(3), newEdition, hide, Add{Items: all}, decision(1, Correction{
				Kind: MoveSeries, Study: from, Series: hide.Series, ToUID: to, Image: true, Version: original.Version,
			})))
			var results []Result
			for i, command := range tc.then {
				mustOK(t, results)
				by := Principal{Kind: PrincipalPerson}
				if d, ok := command.(Delete); ok && !d.Shown {
					by.Kind = PrincipalSystem
				}
				if step, ok := command.(intoNewRing); ok {
					all = slices.DeleteFunc(all, func(it AddItem) bool { return it.Version == step.lost })
					c = ringRestoredFrom(t, c, all)
				} else {
					results = applyBy(t, c, at(4+i), by, command)
				}
			}
			a, b := studyShowing(c, original), studyShowing(c, copied)
			if results[0].Code != tc.last || a != tc.original || b != tc.copied {
				t.Errorf("got %+v, %s and %s, want %v, %s and %s", results[0], a, b, tc.last, tc.original, tc.copied)
			}
			checkCounts(t, c, name)
		})
	}
}

// ringRestoredFrom returns a new catalog with the decisions of old, and the items that old still has.
func ringRestoredFrom(t *testing.T, old *Catalog, all []AddItem) *Catalog {
	c := openTest(t)
	mustOK(t, apply(t, c, at(3), newEdition))
	for command, err := range old.decisions(ctxb) {
		if err != nil {
			t.Fatal(err)
		}
		mustOK(t, apply(t, c, at(3), command))
	}
	for _, it := range all {
		if studyShowing(old, it) != "gone" {
			mustOK(t, apply(t, c, at(3), Add{Items: []AddItem{it}}))
		}
	}
	return c
}

// studyShowing returns the study that shows an item, "hidden" or "gone".
func studyShowing(c *Catalog, it AddItem) string {
	if shown, err := c.ServedAs(ctxb, it.SOPInstanceUID); err == nil {
		return shown.StudyInstanceUID
	}
	if _, err := c.Find(ctxb, it.Version); errors.Is(err, ErrNotFound) {
		return "gone"
	}
	return "hidden"
}

func TestTheMarkOfADoubleIsOfEdition6AndGoesWithItsStudy(t *testing.T) {
	_, hide := copyIn(t, 1, VersionID{1})
	hide.double = true
	if editionOf(hide) != EditionIdentity {
		t.Errorf("got the edition %d", editionOf(hide))
	}
	golden(t, "reject-double.golden", hide.append(nil, nil))
	golden(t, "rejection-double.golden", causes{{reason: hide.Reason, at: at(3), double: true}}.encode())
	c := openTest(t)
	mustOK(t, apply(t, c, at(3), newEdition, items(t, ct(1, 1, 1)), hide))
	mustOK(t, apply(t, c, at(4), Delete{Removal: Removal{Study: hide.Study}, Shown: true}))
	for left, err := range c.RejectionsByPeople(ctxb) {
		t.Errorf("left: %+v, %v", left, err)
	}
}

func TestAReadmittedOriginalStaysHidden(t *testing.T) {
	other, original := ct(1, 1, 1).item(t), ct(1, 1, 2).item(t)
	from, to, third := original.StudyInstanceUID, ct(2, 1, 1).studyUID(), ct(3, 1, 1).studyUID()
	for name, tc := range map[string]struct {
		home    int  // the study that shows the original's series
		isLate  bool // the original comes after the readmission of another image
		newRing bool
		recoded bool // it comes with other bytes
	}{
		"with its study":      {home: 1},
		"with other bytes":    {home: 1, recoded: true},
		"all at once":         {home: 3, recoded: true, isLate: true, newRing: true},
		"after its study":     {home: 1, isLate: true},
		"in a new ring":       {home: 1, newRing: true},
		"from a moved series": {home: 3},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t, "6")
			copied, hide := copyIn(t, tc.home, original.Version)
			stored := []AddItem{other, original, ct(2, 1, 1).item(t), ct(3, 1, 1).item(t), copied}
			w.do(hide, Add{Items: stored})
			if hide.Study == third {
				w.do(decision(2, Correction{Kind: MoveSeries, Study: from, Series: original.SeriesInstanceUID, ToUID: third}))
			}
			w.do(moveOfImage(hide, original.Version, to))
			w.do(Delete{Removal: Removal{Study: hide.Study, Series: original.SeriesInstanceUID}, Shown: true})
			if tc.newRing {
				w.c = ringRestoredFrom(t, w.c, stored)
			}
			original := original
			if tc.recoded {
				original = twinOf(original)
			}
			again := []AddItem{other, original}
			w.second += 10
			again[0].ReceivedAt, again[1].ReceivedAt = at(w.second), at(w.second)
			w.do(Add{Items: again[:2-bit(tc.isLate)]})
			w.do(Readmit{Removal{Study: from}})
			w.do(Add{Items: again})
			a, b, c := studyShowing(w.c, other), studyShowing(w.c, original), studyShowing(w.c, copied)
			if a != hide.Study || b != "hidden" || c != to {
				t.Errorf("the other image, the original and the copy are %s, %s and %s", a, b, c)
			}
			checkCounts(t, w.c, "readmitted")
			w.undo(1)
			want := "hidden"
			if tc.recoded { // it may be another image, so the copy is no spare
				want = hide.Study
			}
			if b, c = studyShowing(w.c, original), studyShowing(w.c, copied); b != hide.Study || c != want {
				t.Errorf("after the undo, the original and the copy are %s and %s", b, c)
			}
		})
	}
}

func TestTheMarkOfADeletedOriginalLastsAsLongAsItsMove(t *testing.T) {
	original := ct(1, 1, 2).item(t)
	from, to := original.StudyInstanceUID, ct(2, 1, 1).studyUID()
	copied, hide := copyIn(t, 1, original.Version)
	stored := []AddItem{original, ct(2, 1, 1).item(t), copied}
	readmit := func(it AddItem, newRing bool) (*ward, Add) {
		w := newWard(t, "6")
		w.do(hide, Add{Items: stored}, moveOfImage(hide, original.Version, to))
		w.do(Delete{Removal: Removal{Study: from, Series: original.SeriesInstanceUID}, Shown: true})
		if newRing {
			w.c = ringRestoredFrom(t, w.c, stored)
		}
		w.second += 10
		it.ReceivedAt = at(w.second)
		again := Add{Items: []AddItem{it}}
		w.do(again)
		w.do(Readmit{Removal{Study: from}})
		return w, again
	}
	for _, newRing := range []bool{false, true} {
		w, again := readmit(original, newRing)
		w.undo(1) // before a holder has offered the original again
		if w.do(again); studyShowing(w.c, original) != from {
			t.Errorf("new ring %t: the original is %s without a move", newRing, studyShowing(w.c, original))
		}
	}

	// What came under the UID may be another image, so it does not go with the copy.
	twin := twinOf(original)
	w, again := readmit(twin, false)
	w.do(again)
	if got := apply(t, w.c, at(w.second), Delete{Removal: Removal{Study: to}, Shown: true}); got[0].Code != CodeRaced {
		t.Errorf("the deletion of the copy: got %+v", got)
	}
	w.do(Delete{Removal: Removal{Study: from, Series: twin.SeriesInstanceUID}, Shown: true})
	w.do(Delete{Removal: Removal{Study: to}, Shown: true})
	w.undo(1)
	for left, err := range w.c.RejectionsByPeople(ctxb) {
		t.Errorf("the undo has left %+v, %v", left, err)
	}

	// The other image has a series of its own, whose deletion makes the original its successor.
	twin.SeriesInstanceUID += ".9"
	w, again = readmit(original, false)
	w.do(Add{Items: []AddItem{twin}}, again)
	w.do(Delete{Removal: Removal{Study: from, Series: twin.SeriesInstanceUID}, Shown: true})
	if got := studyShowing(w.c, original); got != "hidden" {
		t.Errorf("after the deletion of the other image, the moved original is %s", got)
	}
	checkCounts(t, w.c, "succeeded")
}

func TestAMovedOriginalIsNotSplitOff(t *testing.T) {
	w, original := newWard(t, "6"), ct(1, 1, 2).item(t)
	copied, hide := copyIn(t, 1, original.Version)
	twin := twinOf(original)
	w.do(hide, Add{Items: []AddItem{original, ct(2, 1, 1).item(t), copied}}, moveOfImage(hide, original.Version, ct(2, 1, 1).studyUID()))
	w.do(Add{Items: []AddItem{twin}}, decision(2, Correction{Kind: ServeVersion, Version: twin.Version}))
	split := decision(3, Correction{Kind: SplitVersion, Version: original.Version, ToUID: "2.25.7"})
	if got := apply(t, w.c, at(w.second), split); got[0].Code != CodeRaced {
		t.Errorf("got %+v, want a refusal", got)
	}
	w.undo(2) // the original is served again, under its mark
	if got := studyShowing(w.c, original); got != "hidden" {
		t.Errorf("the original is %s", got)
	}
}

// moveOfImage returns the correction 1, which moves the copy that hide names.
func moveOfImage(hide Reject, original VersionID, to string) Command {
	return decision(1, Correction{Kind: MoveSeries, Study: hide.Study, Series: hide.Series, ToUID: to, Image: true, Version: original})
}

// twinOf returns an item with the same UIDs and other bytes.
func twinOf(it AddItem) AddItem {
	it.Digest[0]++
	it.Version = VersionOf(it.SOPInstanceUID, it.TransferSyntaxUID, it.Digest)
	return it
}

func TestTheMarkOfADeletedOriginalKeepsNoStudyFromExpiring(t *testing.T) {
	w, original, to := newWard(t, "6"), ct(1, 1, 2).item(t), ct(2, 1, 1).studyUID()
	copied, hide := copyIn(t, 1, original.Version)
	w.do(items(t, ct(1, 1, 1), ct(2, 1, 1)), hide, Add{Items: []AddItem{original, copied}})
	w.do(moveOfImage(hide, original.Version, to))
	move, err := w.c.Correction(ctxb, [16]byte{1})
	succeeds(t, err)
	golden(t, "correction-image.golden", move.encode())
	w.do(Delete{Removal: Removal{Study: to}, Shown: true})
	w.do(Reject{Removal: Removal{Study: hide.Study}, Reason: RejectedAsExpired})
	if due, err := w.c.ExpiredBefore(ctxb, at(w.second+1), "", 9); !slices.Equal(due, []string{hide.Study}) {
		t.Errorf("due: %v, %v", due, err)
	}
}

func TestANewRingKnowsAnOriginalWhoseSeriesWentBack(t *testing.T) {
	w, original, to := newWard(t, "6"), ct(1, 1, 2).item(t), ct(2, 1, 1).studyUID()
	copied, hide := copyIn(t, 3, original.Version)
	stored := []AddItem{ct(1, 1, 1).item(t), original, ct(2, 1, 1).item(t), ct(3, 1, 1).item(t), copied}
	w.do(hide, Add{Items: stored}, decision(2, Correction{
		Kind: MoveSeries, Study: original.StudyInstanceUID, Series: original.SeriesInstanceUID, ToUID: hide.Study,
	}))
	w.do(moveOfImage(hide, original.Version, to))
	w.undo(2)
	w.c = ringRestoredFrom(t, w.c, stored)
	if w.do(Delete{Removal: Removal{Study: to}, Shown: true}); studyShowing(w.c, original) != "gone" {
		t.Error("the original has outlived its copy")
	}
}
