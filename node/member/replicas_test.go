package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

// A busyLog applies each proposal to all catalogs, in one batch with a later write.
type busyLog []*catalog.Catalog

func (l busyLog) Propose(_ context.Context, data []byte) (index uint64, result []byte, err error) {
	index = l[0].Applied() + 1
	later, err := settingEntry("busy", index)
	for _, c := range l {
		result = c.Apply([]ring.Entry{{Index: index, Data: data}, {Index: index + 1, Data: later}})[0]
	}
	return index, result, err
}

func settingEntry(key string, value any) ([]byte, error) {
	put := catalog.PutSetting{Key: key, Value: fmt.Append(nil, value)}
	return catalog.Encode(catalog.Batch{Commands: []catalog.Command{put}})
}

// openBusyLog returns three catalogs. The last differs in one early row.
func openBusyLog(t *testing.T) busyLog {
	log := make(busyLog, 3)
	for n := range log {
		c, err := catalog.Open(catalog.Config{
			FS: vfs.NewMem(), Dir: "c", MAC: func(string, ...[]byte) [32]byte { return [32]byte{1} },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		for i := range uint64(100) {
			data, err := settingEntry(fmt.Sprint("a", i), n == 2 && i == 1)
			if err != nil {
				t.Fatal(err)
			}
			c.Apply([]ring.Entry{{Index: i + 1, Data: data}})
		}
		c.SetProposer(log)
		log[n] = c
	}
	return log
}

func TestComparisonEndsUnderWritesAndNewLeaders(t *testing.T) {
	for name, tt := range map[string]struct {
		silent func(node, question int) bool
		nodes  int
	}{
		"one answer is lost": {func(_, question int) bool { return question == 2 }, 3},
		"one node stops":     {func(node, question int) bool { return node == 2 && question > 2 }, 2},
		"nobody answers":     {func(int, int) bool { return true }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			log, asked, term := openBusyLog(t), 0, 0
			var got Replicas
			var err error
			for ; got.Nodes == 0 && err == nil && term < 20; term++ {
				c := comparison{cat: log[term%2], name: fmt.Sprint(term % 2), now: time.Now, rangeBytes: 200}
				c.members = []string{"0", "1", "2"}
				c.leads = func() bool { return asked < 5*(term+1) }
				c.ask = func(ctx context.Context, q rangeQuestion) (all []replicaHash) {
					asked++
					for _, n := range []int{1 - term%2, 2} {
						if r, _, err := q.answer(ctx, log[n]); err == nil && !tt.silent(n, asked) {
							all = append(all, replicaHash{Name: fmt.Sprint(n), Hash: r.Hash})
						}
					}
					return all
				}
				got, err = c.run(t.Context(), 3)
			}
			if slices.Equal(got.LeftOut, []string{"2"}) != (tt.nodes == 2) {
				t.Errorf("%s: left out %v", name, got.LeftOut)
			}
			stored, _ := setting.Comparison.Get(log[0])
			if tt.nodes == 0 {
				const golden = `{"version":1,"next":{"prefix":null,"hash":null},"nodes":3}`
				if !errors.Is(err, errNoAnswer) || string(stored) != golden {
					t.Errorf("%s: %v, progress %s", name, err, stored)
				}
			} else if got.Nodes != tt.nodes || !slices.Equal(got.Differ, []string{"2"}) || term < 3 || len(stored) > 0 {
				t.Errorf("%s: %+v, %v after %d leaders, progress %s", name, got, err, term, stored)
			}
		})
	}
}

func TestOlderNodesAreComparedAsAWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, busy := openBusyLog(t), wholeTries+1
		c := comparison{cat: log[0], now: time.Now, members: []string{"0", "1", "2", "down"}}
		ask := func(ctx context.Context, index uint64) (all []replicaHash, _ error) {
			if busy--; busy >= 0 {
				return nil, errPassed
			}
			for n, cat := range log {
				r, err := (&comparer{&Member{cat: cat}}).replicaAt(ctx, index)
				if r.Name = fmt.Sprint(n); err != nil {
					return nil, err
				}
				all = append(all, r)
			}
			return all, nil
		}
		if _, err := c.runWhole(t.Context(), ask); !errors.Is(err, errPassed) {
			t.Errorf("a busy ring: got %v", err)
		}
		_, err1 := c.runWhole(t.Context(), ask)
		got, err2 := (&Member{cat: log[1]}).Replicas()
		if err := errors.Join(err1, err2); err != nil || fmt.Sprint(got.Nodes, got.Differ, got.LeftOut) != "3 [2] [down]" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}
