package catalog

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"osteon/erasure/place"
	"osteon/raft/ring"
	"osteon/raft/vault"
)

// future is a second 11 years after the tests' time.
const future = 11 * 365 * 86400

// jump applies one entry from a clock that is far ahead.
func (w *ward) jump() { apply(w, w.c, at(future), PutSetting{Key: "jump"}) }

func (w *ward) setBack() {
	w.do(PutSetting{Key: SettingEdition, Value: []byte("7")})
	w.do(setBack{at(w.second)})
}

// misdated returns the rows that hold the time of a jump.
func misdated(t *testing.T, c *Catalog) (keys [][]byte) {
	join := func(key, row []byte) ([]byte, error) { return slices.Concat(key, row), nil }
	for _, row := range all(t, eachRowIn(ctxb, c.Reader, []byte{0}, []byte{1}, join)) {
		if table(row[1]) != tableDeleted && bytes.Contains(row, appendTime(nil, at(future))[3:]) {
			keys = append(keys, row)
		}
	}
	return keys
}

func TestAGrantKnowsWhichMoveCameLater(t *testing.T) {
	for _, story := range []string{
		"7 jump grant move", "7 jump grant move back", "7 jump grant back move", "7 jump back grant move", "7 grant jump move back",
		"6 jump grant move back", "6 jump grant back move", "7 jump grant back jump back move",
		"7 move grant", "7 jump move grant", "6 move jump grant back", "6 jump move back grant",
	} {
		w := newWard(t, story[:1])
		study := w.store(ct(1, 1, 1), "A", nina)
		w.store(ct(2, 1, 1), "B", sam)
		w.store(ct(2, 2, 1), "B", sam)
		var h Holder
		var want bool
		for act := range bytes.FieldsSeq([]byte(story[1:])) {
			switch string(act) {
			case "jump":
				w.jump()
			case "back":
				w.setBack()
			case "grant":
				h, _ = w.c.Holder(ctxb, study)
				want = true
			case "move":
				w.moveSeries(1, ct(2, 2, 1), ct(1, 1, 1))
				want = false
			}
		}
		if got, err := w.c.StillHolds(ctxb, study, h); got != want || err != nil {
			t.Errorf("%s: the grant holds: %t, %v", story, got, err)
		}
	}
}

func TestAReleaseEndsNoLaterHold(t *testing.T) {
	for edition, between := range map[string]func(*ward){"7": func(*ward) {}, "6": (*ward).setBack} {
		w := newWard(t, edition)
		study := w.store(ct(1, 1, 1), "A", nina)
		w.do(Hold{Target: study, ID: [16]byte{1}, Body: []byte("earlier")})
		w.jump()
		r := Request{ID: [16]byte{1}, Kind: ReleaseHolds, Studies: []string{study}, Why: "settled"}
		w.do(PutRequest{r})
		w.do(Hold{Target: study, ID: [16]byte{2}, Body: []byte("later")})
		between(w)
		w.carryOut(r)
		if left := all(t, eachRow(ctxb, w.c.Reader, tableHold, decodeTargetRecord)); len(left) != 1 || string(left[0].Body) != "later" {
			t.Errorf("edition %s: the holds are %+v", edition, left)
		}
	}
}

// The golden files hold a sample of every command. Most of them leave a row.
func TestNoDateStaysInTheFuture(t *testing.T) {
	files, _ := filepath.Glob("testdata/batch-*.golden")
	add, other := items(t, ct(1, 1, 1), ct(1, 1, 2)), ct(1, 1, 1)
	other.content = 1
	begin, seal := sealOf(1, add.Items)
	gone, system := ct(3, 1, 1), Principal{Kind: PrincipalSystem}
	again := items(t, gone)
	again.Items[0].ReceivedAt = at(2 * future)
	stories := [][]Command{everyCommand(t), {
		items(t, gone), Reject{Removal: Removal{Study: gone.studyUID()}, Reason: RejectedAsExpired},
		Delete{Removal: Removal{Study: gone.studyUID()}}, again,
		SetDisk{Node: nodeID(1), Disk: place.DiskID{9}}, SetDuty{Node: nodeID(1), Duty: DutyCordoned},
		PauseSite{Site: "a", Until: at(99)},
		Doubt{Study: other.studyUID(), Kind: QCOrder}, PutKeyEpoch{Number: 2, Check: [32]byte{1}},
		decision(9, Correction{Kind: SplitVersion, Version: other.item(t).Version, ToUID: "1.9"}),
	}}
	for _, file := range files {
		dump, _ := os.ReadFile(file)
		var entry []byte
		for line := range bytes.Lines(dump) {
			entry, _ = hex.AppendDecode(entry, bytes.ReplaceAll(line[10:59], []byte(" "), nil))
		}
		if batch, err := decodeBatch(entry); err == nil { // some files hold only the body
			stories = append(stories, batch.Commands)
		} else if batch, err := decodeBody(entry); err == nil {
			stories = append(stories, batch.Commands)
		}
	}
	var seen [][]byte
	for _, commands := range stories {
		w := newWard(t, "6")
		w.jump()
		w.do(add, begin, seal, items(t, other))
		for _, c := range commands {
			if c.number() == numberSetBack {
				continue
			}
			applyBy(t, w.c, at(2), system, c)
			seen = append(seen, misdated(t, w.c)...)
			copied := &ward{t, loaded(t, w.c), w.second}
			copied.setBack()
			for _, row := range misdated(t, copied.c) {
				t.Fatalf("after %T, the row %x is still in the future", c, row)
			}
			sameListing(t, "after the set-back", listing(t, copied.c), listing(t, w.c))
		}
	}
	for _, table := range datedTables {
		if !slices.ContainsFunc(seen, func(row []byte) bool { return bytes.HasPrefix(row, table.prefix) }) {
			t.Errorf("no story leaves a date in table %x", table.prefix)
		}
	}
}

func TestReplicasSetTheTimeBackAlike(t *testing.T) {
	w := newWard(t, "7")
	w.jump()
	var entries []ring.Entry
	log := func(commands ...Command) {
		data, err := Encode(Batch{Time: at(10 + len(entries)), Commands: commands})
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, ring.Entry{Index: w.c.Applied() + 1 + uint64(len(entries)), Term: 1, Data: data})
	}
	add := items(t, ct(1, 1, 1), ct(1, 1, 2))
	begin, seal := sealOf(1, add.Items)
	log(add, begin, seal, SparePack{Pack: begin.Pack, Gain: 1})
	for part := range 3 {
		var many []Command
		for i := range redatedAtOnce / 2 {
			many = append(many, PutOverlay{Target: fmt.Sprint(part, ".", i), Body: []byte("b")})
		}
		log(many...)
	}
	log(PutOverlay{Target: "0.5"}, setBack{at(10)})
	log(items(t, ct(2, 1, 1)), PutOverlay{Target: "2.7"})
	log(setBack{})
	log(SparePack{Pack: begin.Pack, Gain: 2})
	single := loaded(t, w.c)
	for n := range entries {
		single.Apply(entries[n : n+1])
		for cut := range n {
			together := loaded(t, w.c)
			together.Apply(entries[:cut])
			if together.Apply(entries[cut : n+1]); stateHash(t, together) != stateHash(t, single) {
				t.Fatalf("the replicas differ after entry %d, with a commit before entry %d", n, cut)
			}
		}
	}
	if left := misdated(t, single); len(left) > 0 || single.Fault() != nil {
		t.Errorf("%d rows are in the future, %v", len(left), single.Fault())
	}
}

func TestARewindToBeforeASetBack(t *testing.T) {
	w := newWard(t, "6")
	w.jump()
	study := w.store(ct(1, 1, 1), "A", nina)
	earlier := loaded(t, w.c)
	w.setBack()
	w.rename(1, "A", "Berg^Nina")
	w.rewind(earlier)
	if w.want(study, "A", nina.Name, 0); len(misdated(t, w.c)) > 0 {
		t.Errorf("the rows %x are in the future", misdated(t, w.c))
	}
}

func TestASetBackBringsNoDeletedCopyBack(t *testing.T) {
	w, s := newWard(t, "6"), ct(1, 1, 1)
	w.jump()
	add, whole := items(t, s), Removal{Study: s.studyUID()}
	add.Items[0].ReceivedAt = at(future)
	mustOK(t, applyBy(t, w.c, at(2), Principal{Kind: PrincipalSystem}, add, Reject{Removal: whole, Reason: RejectedAsExpired}, Delete{Removal: whole}))
	before := apply(t, w.c, at(3), add)
	w.setBack()
	if got := apply(t, w.c, at(9), add); !reflect.DeepEqual(got, before) {
		t.Errorf("the old copy gets %+v, and got %+v before", got, before)
	}
}

func TestAReportWithoutATimeBeginsNoDelay(t *testing.T) {
	w, r := newWard(t, "7"), toErase(1, ct(1, 1, 1))
	w.store(ct(1, 1, 1), "A", nina)
	w.do(PutRequest{r}, approval(w.c, 0, r), approval(w.c, 1, r))
	for n := range byte(2) {
		w.do(ReportNode{Node: nodeID(1 + n), Epochs: vault.Epochs{Oldest: 1, Newest: 1, Using: 1}}, ReportNode{Node: nodeID(1 + n), At: at(9)})
	}
	if got, err := w.c.Request(ctxb, r.ID); err != nil || got.State != RequestApproved || editionOf(ReportNode{}) != 7 {
		t.Errorf("the request is %+v, %v", got, err)
	}
}

func TestGoldenSetBack(t *testing.T) {
	batch := Batch{Time: at(3), Commands: []Command{setBack{at(1)}}}
	entry, err := Encode(batch)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeBatch(golden(t, "batch-set-back-1.golden", entry)); err != nil || !reflect.DeepEqual(got, batch) || editionOf(setBack{}) != 7 {
		t.Errorf("got %+v, %v", got, err)
	}
	want := setBacks{left: 3, next: keyStudy("1.2")}
	want.to = append(want.to, at(1), at(2))
	row := golden(t, "row-set-back-1.golden", want.encode())
	if got, err := getter(func([]byte) ([]byte, error) { return row, nil }).setBacks(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}
