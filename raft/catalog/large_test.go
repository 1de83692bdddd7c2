package catalog

import (
	"encoding/binary"
	"errors"
	"flag"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

var largeInstances = flag.Int("large.instances", 1_000_000, "sealed instances in the catalog of BenchmarkStoreInALargeCatalog")

// fillHashes writes the hash rows of so many sealed instances, which lead nowhere, and brings them to the last level. They are all that a new instance
// meets of the old ones.
func fillHashes(t testing.TB, c *Catalog, instances int) {
	t.Helper()
	random, step := rand.New(rand.NewPCG(1, 2)), math.MaxUint64/uint64(instances)
	for _, hashes := range []table{tableHashUID, tableHashVersion} {
		for first := 0; first < instances; first += 10_000 {
			batch := c.db.NewBatch()
			for i := first; i < min(first+10_000, instances); i++ {
				key := binary.BigEndian.AppendUint64(keyOf(hashes), uint64(i)*step+random.Uint64N(step))
				row := encodeHashRow([]hashPlace{{random.Uint32N(uint32(instances/200 + 1)), random.Uint32N(200)}})
				if err := batch.Set(key, row, nil); err != nil {
					t.Fatal(err)
				}
			}
			if err := errors.Join(batch.Commit(pebble.NoSync), batch.Close()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := c.Rewrite(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// storeNew asks the catalog what stores of new instances ask, and applies them.
func storeNew(t testing.TB, c *Catalog, add Add) {
	for _, it := range add.Items {
		_, located := c.Locate(t.Context(), it.SOPInstanceUID)
		_, found := c.Find(t.Context(), it.Version)
		if !errors.Is(located, ErrNotFound) || !errors.Is(found, ErrNotFound) {
			t.Fatal(located, found)
		}
	}
	mustOK(t, apply(t, c, at(0), add))
}

func newSeries(t testing.TB, study, instances int) (add Add) {
	for i := range instances {
		add.Items = append(add.Items, ct(study, 1, i).item(t))
	}
	return add
}

// BenchmarkStoreInALargeCatalog is the catalog's share of a store, with the cache that a node has by default.
func BenchmarkStoreInALargeCatalog(b *testing.B) {
	cfg := Config{FS: vfs.Default, Dir: b.TempDir(), MAC: testMAC}
	c, err := Open(cfg)
	if err != nil {
		b.Fatal(err)
	}
	fillHashes(b, c, *largeInstances)
	if err := c.Close(); err != nil {
		b.Fatal(err)
	}
	if c, err = Open(cfg); err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	const each = 50
	study := 0
	for b.Loop() {
		b.StopTimer()
		study++
		add := newSeries(b, study, each)
		b.StartTimer()
		storeNew(b, c, add)
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(study*each), "µs/instance")
}
