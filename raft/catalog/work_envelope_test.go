package catalog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func envelopeCommands() []Command {
	return []Command{
		PutRecord{Work: PutWork{Kind: WorkShare, Key: "a", Change: [16]byte{1}, Index: "i", Body: []byte("{}")}, Tags: []string{"s1.2"}, UnlessKind: WorkHL7Seen, UnlessKey: "t"},
		WrapRecord{Kind: WorkShare, Key: "a", Base: 1, Tags: []string{"o4/1/anna", "s1.3"}},
		CarryRecord{WorkRecord{Kind: WorkLink, Key: "b", Number: 7, At: at(1), Index: "j", Body: []byte("{}")}},
		EraseStep{SOPInstanceUID: "1.9"},
		Uncover{Request: [16]byte{9}},
	}
}

func TestGoldenEnvelopes(t *testing.T) {
	batch := Batch{Time: at(3), Commands: envelopeCommands()}
	entry, err := Encode(batch)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeBatch(golden(t, "batch-envelopes-1.golden", entry)); err != nil || !reflect.DeepEqual(got, batch) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, c := range batch.Commands {
		if editionOf(c) != 6 {
			t.Errorf("%T has the edition %d", c, editionOf(c))
		}
	}
	c := guardedTest(t)
	mustOK(t, apply(t, c, at(2), PutSetting{Key: SettingEdition, Value: []byte("6")}, AddPerformed{SOPInstanceUID: "1.9", At: at(2)}))
	mustOK(t, apply(t, c, at(3), batch.Commands...))
	golden(t, "rows-envelopes-1.golden", envelopeRows(t, c))
}

func envelopeRows(t *testing.T, c *Catalog) []byte {
	return slices.Concat(all(t, eachRowIn(ctxb, c.Reader, keyOf(tableEnvelope), keyOf(tableErasedStep+1), func(key, value []byte) ([]byte, error) {
		return appendBytes(appendBytes(nil, key), value), nil
	}))...)
}

// Nodes of release 5f0cbb5 apply the same log, and must end with the same rows.
func TestEdition5HasNoEnvelopes(t *testing.T) {
	c := guardedTest(t)
	mustOK(t, apply(t, c, at(2), PutSetting{Key: SettingEdition, Value: []byte("5")}, AddPerformed{SOPInstanceUID: "1.9", At: at(2)},
		PutWork{Kind: WorkShare, Key: "a", Body: []byte("{}")}, PutSetting{Key: "owed/A/1/1.2", Value: []byte("{}")}))
	if rows := envelopeRows(t, c); len(rows) > 0 {
		t.Errorf("got the rows %q", rows)
	}
}

func TestTagsFollowTheirRecords(t *testing.T) {
	c, random := guardedTest(t), rand.New(rand.NewPCG(37, 1))
	mustOK(t, apply(t, c, at(2), PutSetting{Key: SettingEdition, Value: []byte("6")}))
	want := map[string][]string{}
	for step := range 1000 {
		was, err := c.Record(ctxb, WorkShare, fmt.Sprint(random.IntN(4)))
		if err != nil {
			t.Fatal(err)
		}
		stale := random.IntN(4) == 0
		put := PutWork{Kind: WorkShare, Key: was.Key, Base: was.Number + uint64(bit(stale)), Change: [16]byte{1, byte(step), byte(step >> 8)}, Body: []byte("x")}
		tags := []string{"a", "a\x00", "ab", "b"}[random.IntN(3):][:random.IntN(3)]
		var command Command = PutRecord{Work: put, Tags: tags}
		switch n := random.IntN(4); {
		case n == 0:
			command, tags = put, []string{TagUnwrapped}
		case n == 1:
			put.Body = nil
			command, tags = PutRecord{Work: put, Tags: tags}, nil
		case n == 2 && was.Number != 0:
			command = WrapRecord{Kind: WorkShare, Key: was.Key, Base: put.Base, Tags: tags}
		}
		if apply(t, c, at(3), command); !stale {
			want[was.Key] = tags
		}
		got := map[string][]string{}
		for _, tag := range []string{TagUnwrapped, "a", "a\x00", "ab", "b"} {
			for _, w := range all(t, c.Tagged(ctxb, WorkShare, tag, tag)) {
				got[w.Key] = append(got[w.Key], tag)
			}
		}
		maps.DeleteFunc(want, func(_ string, tags []string) bool { return len(tags) == 0 })
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d, %+v: got %q, want %q", step, command, got, want)
		}
	}
}
