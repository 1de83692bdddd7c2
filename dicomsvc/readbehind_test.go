package dicomsvc_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/journal"
)

// A node that has not heard of a seal yet, while the holders have, and have freed their records, waits for its catalog and reads
// from the pack, whether it opened the instance before or opens it now.
func TestReadAtANodeThatIsBehindTheSeal(t *testing.T) {
	t.Parallel()
	for _, before := range []bool{true, false} {
		t.Run(fmt.Sprintf("opened before %t", before), func(t *testing.T) {
			t.Parallel()
			var reader atomic.Pointer[member]
			var waits atomic.Int32
			c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
				e.Journal = erasure.JournalLimits{SegmentBytes: 64 << 10, HotBytes: 1}
				cfg.CatchUp = func(context.Context) error {
					if m := reader.Load(); m != nil { // a background job may call before the reader is chosen
						waits.Add(1)
						m.catchUp()
					}
					return nil
				}
			})
			const uid = "1.2.3.1.1"
			b := object(t, "1.2.3", "1.2.3.1", uid, 100_000, "P1")
			c.nodes[0].mustPut(b)
			c.settled()
			l, err := c.nodes[0].located(uid)
			if err != nil {
				t.Fatal(err)
			}
			at := slices.IndexFunc(c.nodes, func(m *member) bool { return !slices.Contains(l.Holders, m.place.ID) })
			reader.Store(c.nodes[at])
			open := func() *retrieve.Object {
				for in, err := range c.nodes[at].archive.Instances(t.Context(), anyone, query.Selection{SOPInstanceUIDs: []string{uid}}) {
					if err != nil {
						t.Fatal(err)
					}
					o, err := c.nodes[at].archive.Open(t.Context(), anyone, in)
					if err != nil {
						t.Fatalf("open: %v", err)
					}
					return o
				}
				t.Fatal("not found")
				return nil
			}
			var o *retrieve.Object
			if before {
				o = open()
			}
			c.nodes[at].lag(true)
			if err := c.nodes[0].archive.Sealer().SealNow(t.Context(), "1.2.3"); err != nil {
				t.Fatal(err)
			}
			filler := 0
			eventually(t, "the holders have freed their records", func() bool {
				filler++ // another object ends the segment of the first
				study := fmt.Sprintf("1.2.4.%d", filler)
				c.nodes[filler%3].mustPut(object(t, study, study+".1", study+".1.1", 70_000, "P1"))
				return !slices.ContainsFunc(c.nodes, func(m *member) bool {
					_, held := m.archive.Store().Journal().Stat(journal.Key(l.Instance.Version))
					return held
				})
			})
			if !before {
				o = open()
			}
			defer o.Close()
			var got bytes.Buffer
			if _, err := o.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), b) {
				t.Errorf("read %d of %d bytes: %v", got.Len(), len(b), err)
			}
			if waits.Load() == 0 {
				t.Error("the node was not behind")
			}
		})
	}
}
