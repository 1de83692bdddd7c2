package exchange

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// However much an AE is owed, a look takes the first few of it, and nothing of AEs that are not served now.
func TestMuchIsOwed(t *testing.T) {
	t.Parallel()
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: func(string, ...[]byte) [32]byte { return [32]byte{} }, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	defer cat.Close()
	cat.SetProposer(appliesAtOnce{cat})
	view := cluster.New(cluster.Config{Self: place.NodeID{1}, Catalog: cat, Now: time.Now})
	s, ctx := NewDeliverer(DelivererConfig{Catalog: cat, Ring: view, Now: time.Now}), t.Context()
	began := time.Now().Add(-time.Hour).Truncate(time.Second)
	for number := range uint64(40) { // their names are in another order
		d := Delivery{AE: []string{"VNA", "VNA/1"}[number%2], Number: number + 8, Study: fmt.Sprint("1.2.", number), Since: began.Add(time.Duration(number) * time.Second)}
		switch number {
		case 0: // failed long ago
			d.Tries, d.At = 1, began
		case 2: // is not due
			d.Tries, d.At, d.Asked = 1, began, []string{"1.9"}
		}
		if err := s.saveDelivery(ctx, &d); err != nil {
			t.Fatal(err)
		}
	}
	for most, want := range map[int][]uint64{3: {12, 14, 16}, 30: {12, 14, 16, 18, 20, 22, 24, 26, 28, 30, 32, 34, 36, 38, 40, 42, 44, 46, 8}} {
		due, err := s.dueDeliveries(ctx, most, func(ae string) bool { return ae == "VNA" })
		var got []uint64
		for _, d := range due["VNA"] {
			got = append(got, d.Number)
		}
		if err != nil || len(due) != 1 || !slices.Equal(got, want) {
			t.Errorf("%d at most: %v of %d AEs, %v; want %v of one", most, got, len(due), err, want)
		}
	}
	if count, since, err := s.CountDeliveries(ctx); err != nil || count != 40 || !since.Equal(began) {
		t.Errorf("%d are owed since %v, %v; want 40 since %v", count, since, err, began)
	}
}

// appliesAtOnce is a ring of one node without a log.
type appliesAtOnce struct{ *catalog.Catalog }

func (c appliesAtOnce) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	index := c.Applied() + 1
	return index, c.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}
