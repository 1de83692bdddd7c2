package catalog

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"osteon/erasure/place"
)

func TestBulkGivesTheRowsOfApply(t *testing.T) {
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	plain, first, second := openTest(t), openTest(t), openTest(t)
	plain.tables.dense.level = zstd.SpeedFastest // as in the parts, so that the bytes are comparable
	for _, c := range []*Catalog{plain, first, second} {
		mustOK(t, apply(t, c, at(0), newEdition))
	}
	bulk, err := NewBulk(ctx, first)
	check(err)
	defer bulk.Close()
	h := newHospital(true)
	for part := range 3 {
		fill := func(c *Catalog) error {
			// The parts leave gaps between their work numbers.
			check(plain.db.Set(keyMeta(metaWork), appendUint(nil, bulk.workBefore(part)), nil))
			for range 2 {
				list := h.study(t)[:4]
				begin, seal := h.seal(list)
				link := PutRecord{Work: PutWork{Kind: WorkShare, Key: begin.Study, Body: []byte("link")}, Tags: []string{"tag"}}
				for _, c := range []*Catalog{plain, c} {
					mustOK(t, apply(t, c, h.now, Add{Items: list}, begin, seal, link))
				}
			}
			return nil
		}
		check(bulk.Add(ctx, BulkPart{Number: part, PacksBefore: 2 * part, Now: func() time.Time { return h.now }, Fill: fill}))
	}
	check(bulk.Install(ctx, second))

	step := CountStep{Rows: math.MaxInt32, Sites: func(context.Context) (map[place.NodeID]place.SiteID, error) { return bulk.sites, nil }}
	_, err1 := plain.CountChanges(ctx, step)
	_, err2 := plain.CountOldStudies(ctx, step)
	check(firstError(err1, err2))
	rows := func(c *Catalog) map[string]string {
		iter, err := c.db.NewIter(nil)
		check(err)
		defer iter.Close()
		all := map[string]string{}
		for valid := iter.First(); valid; valid = iter.Next() {
			if !isHistory(iter.Key()) && string(iter.Key()) != string(keyCount(countProgress)) {
				all[string(iter.Key())] = "=" + string(iter.Value())
			}
		}
		return all
	}
	want := rows(plain)
	for _, c := range []*Catalog{first, second} {
		got := rows(c)
		for key := range keySet(got, keySet(want, nil)) {
			if got[key] != want[key] {
				t.Errorf("row %q: got %q, want %q", key, got[key], want[key])
			}
		}
	}

	h.store(t, first, 1)
	_, err = first.CountChanges(ctx, step)
	check(err)
	if got, err := first.Counters(ctx, "", ""); err != nil || !got.Complete || got.Groups[Group{}].Studies != 7 {
		t.Errorf("counters after one more study: %+v, %v; want 7 studies", got, err)
	}
	if _, err := NewBulk(ctx, second); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("a second load: got %v, want ErrNotEmpty", err)
	}
}
