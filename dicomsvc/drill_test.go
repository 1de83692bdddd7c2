package dicomsvc_test

import (
	"context"
	"errors"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/place"
)

// A study is read from survivors alone, journalled and sealed, by a node that is thought away itself too.
func TestReadWithoutNodes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		cfg.Survive = func() place.Survive { return place.SurviveSite } // 2+1
	})
	ctx := context.Background()
	b := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 300_000, "P1")
	c.nodes[0].mustPut(b)
	c.settled()
	l, err := c.nodes[0].located("1.2.3.1.1")
	if err != nil || len(l.Holders) != 2 {
		t.Fatalf("%v at %d holders", err, len(l.Holders))
	}
	away := func(ids ...place.NodeID) func(place.NodeID) bool {
		return func(id place.NodeID) bool {
			for _, gone := range ids {
				if id == gone {
					return true
				}
			}
			return false
		}
	}
	check := func(when string, want retrieve.Survivors, ids ...place.NodeID) {
		t.Helper()
		for _, m := range c.nodes {
			got, err := m.archive.Source().ReadWithout(ctx, "1.2.3", away(ids...))
			why := got.Why
			got.Why = nil
			if err != nil || got != want || want.Failed > 0 && !errors.Is(why, status.ErrUnavailable) {
				t.Errorf("%s, at %s: got %+v, %v, %v; want %+v", when, m.place.Name, got, why, err, want)
			}
		}
	}
	whole, lost := retrieve.Survivors{Versions: 1, Bytes: l.Instance.Size}, retrieve.Survivors{Failed: 1}
	check("without one holder", whole, l.Holders[0])
	check("without the other", whole, l.Holders[1])
	check("without both", lost, l.Holders...)
	if err := c.nodes[2].archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
		t.Fatal(err)
	}
	ids := []place.NodeID{c.nodes[0].place.ID, c.nodes[1].place.ID, c.nodes[2].place.ID}
	for _, id := range ids {
		check("sealed, without "+id.String(), whole, id)
	}
	check("sealed, without two", lost, ids[:2]...)
	if got, err := c.nodes[0].archive.Source().ReadWithout(ctx, "9.9", away()); err != nil || got.Versions != 0 {
		t.Errorf("an unknown study: got %+v, %v", got, err)
	}
}
