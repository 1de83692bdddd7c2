package catalog

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"osteon/erasure/place"
)

func adoptionOf(n byte, list []AddItem, replaces ...place.PackID) AdoptPack {
	begin, seal := sealOf(n, list)
	return AdoptPack{Begin: begin, Seal: seal, Replaces: replaces}
}

func TestGoldenAdoptPack(t *testing.T) {
	for file, sealed := range map[string]time.Time{"batch-adopt-1.golden": {}, "batch-adopt-2.golden": at(1)} {
		want := adoptionOf(2, items(t, ct(1, 1, 1)).Items, place.PackID{1})
		want.FirstSealed = sealed
		entry, err := Encode(Batch{Time: at(3), Commands: []Command{want}})
		succeeds(t, err)
		golden(t, file, bodyOf(t, entry))
		if got, err := decodeBatch(entry); err != nil || !reflect.DeepEqual(got.Commands[0], want) {
			t.Errorf("got %+v, %v", got, err)
		}
	}
}

func TestOnlyARestoreBringsAReplacedPackBack(t *testing.T) {
	w, add := newWard(t, "6"), items(t, ct(1, 1, 1))
	next := adoptionOf(2, add.Items)
	old := adoptionOf(1, add.Items, next.Begin.Pack)
	w.do(add, old.Begin, old.Seal, Reseal{next.Begin, []place.PackID{old.Begin.Pack}}, next.Seal)
	again := old
	again.FirstSealed = at(1)
	results := apply(t, w.c, at(9), again, PutSetting{Key: SettingRestoring, Value: []byte{1}}, old, again, again)
	for i, want := range []error{ErrRaced, nil, ErrRaced, nil, nil} {
		if err := results[i].Err(); !errors.Is(err, want) {
			t.Errorf("command %d: got %v, want %v", i, err, want)
		}
	}
	packs, err := w.c.StudyPacks(ctxb, old.Begin.Study)
	if err != nil || len(packs) != 1 || packs[0].ID != old.Begin.Pack || !packs[0].SealedAt.Equal(at(1)) {
		t.Errorf("got the packs %+v, %v", packs, err)
	}
	if open, err := w.c.Encodes(ctxb); err != nil || len(open) != 1 || open[0].Encode != next.Seal.Encode {
		t.Errorf("the nodes would remove the shards of %+v, %v", open, err)
	}
	checkCounts(t, w.c, "after the adoption")
}

// Pack 1 has the instances 0 and 1. Instance 2 is unsealed, and 3 is unknown. Pack 2 is adopted.
func TestAdoptPack(t *testing.T) {
	list := items(t, ct(1, 1, 1), ct(1, 1, 2), ct(1, 2, 1), ct(1, 2, 2)).Items
	old := adoptionOf(1, list[:2])
	for name, test := range map[string]struct {
		command AdoptPack
		err     error
		packs   string // of each instance: 0 for unsealed, - for none
	}{
		"a subset":                       {adoptionOf(2, list[1:]), nil, "112-"},
		"replaced and unsealed versions": {adoptionOf(2, list, old.Begin.Pack, place.PackID{9}), nil, "222-"},
		"a deleted member":               {adoptionOf(2, list[1:2], old.Begin.Pack), nil, "-20-"},
		"only deleted members":           {adoptionOf(2, list[2:], old.Begin.Pack), nil, "--2-"},
		"nothing new":                    {adoptionOf(2, list[:2]), ErrRaced, "110-"},
		"a refusal deletes nothing":      {adoptionOf(2, list[3:], old.Begin.Pack), ErrRaced, "110-"},
	} {
		w := newWard(t, "6")
		w.do(Add{Items: list[:3]}, old.Begin, old.Seal)
		var hashes [2][32]byte
		for i := range hashes {
			if err := apply(t, w.c, at(9), test.command)[0].Err(); !errors.Is(err, test.err) {
				t.Errorf("%s: got %v, want %v", name, err, test.err)
			}
			hashes[i] = stateHash(t, w.c)
		}
		packs := []byte("----")
		for i, it := range list {
			if l, err := w.c.Find(ctxb, it.Version); err == nil {
				packs[i] = '0' + l.Pack[0]
			}
		}
		changes, _ := feed(t, w.c, 0)
		if string(packs) != test.packs || hashes[0] != hashes[1] || strings.Contains(fmt.Sprint(changes), "deleted") != (packs[0] == '-') {
			t.Errorf("%s: got packs %s and the feed %v, want %s; hashes of the repeat: %x", name, packs, changes, test.packs, hashes)
		}
		checkCounts(t, w.c, name)
	}
}

func TestAnAdoptedPackStaysInTheCopy(t *testing.T) {
	w, add := newWard(t, "6"), items(t, ct(1, 1, 1))
	c := adoptionOf(1, add.Items)
	left := LeftInCopy{Encode: c.Seal.Encode, Study: w.c.UIDHash(c.Begin.Study)}
	w.do(PutSetting{Key: left.setting(), Value: make([]byte, 50)}, add, c.Begin, c)
	if got, err := w.c.LeftInCopies(ctxb); len(got) > 0 || err != nil {
		t.Errorf("given up: %v, %v", got, err)
	}
}

func TestNothingIsDestroyedDuringARestore(t *testing.T) {
	w, further := newWard(t, "6"), ct(2, 1, 1)
	further.content = 1
	r := toErase(1, ct(1, 1, 1))
	w.do(items(t, ct(1, 1, 1), ct(2, 1, 1), further), PutRequest{r}, approval(w.c, 0, r), approval(w.c, 1, r), PutSetting{Key: SettingRestoring, Value: []byte{1}})
	held := []Command{Discard{further.item(t).Version}, Delete{Removal: Removal{Study: further.studyUID()}, Shown: true}, PutKeyEpoch{Number: 2}}
	for i, result := range apply(t, w.c, at(3), held...) {
		if result.Detail != restoringDetail {
			t.Errorf("%T: got %+v", held[i], result)
		}
	}
	for _, now := range []time.Time{at(0), at(0).Add(week)} {
		w.do(ReportNode{Node: nodeID(1), At: now}, ReportNode{Node: nodeID(2), At: now})
	}
	if _, err := w.c.Study(ctxb, r.Studies[0]); err != nil || !w.c.Restoring() {
		t.Errorf("the study to erase: %v; restoring: %v", err, w.c.Restoring())
	}
	w.do(PutSetting{Key: SettingRestoring})
	w.do(held...)
	w.carryOut(r)
}
