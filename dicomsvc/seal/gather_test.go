package seal

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/raft/catalog"
)

func TestSealsShareEntriesButNotFaults(t *testing.T) {
	for name, test := range map[string]struct {
		studies []string
		entries []int
	}{
		"a refusal":                 {[]string{"1", "2", "raced", "4"}, []int{1, 3}},
		"an invalid command":        {[]string{"1", "2", "invalid", "4"}, []int{1, 3, 1, 1, 1}},
		"the first caller gives up": {[]string{"1", "impatient", "3"}, []int{1, 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var entries []int
			g := newGatherer(func(_ context.Context, commands ...catalog.Command) (results []catalog.Result, _ error) {
				mu.Lock()
				entries = append(entries, len(commands))
				mu.Unlock()
				time.Sleep(time.Second)
				for _, c := range commands {
					results = append(results, catalog.Result{})
					switch c.(catalog.SealBegin).Study {
					case "invalid":
						return nil, catalog.ErrInvalid
					case "raced":
						results[len(results)-1].Code = catalog.CodeRaced
					}
				}
				return results, nil
			})
			var seals sync.WaitGroup
			for _, study := range test.studies {
				seals.Go(func() {
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					if study == "impatient" {
						time.AfterFunc(time.Millisecond, cancel)
					}
					want := map[string]error{"raced": catalog.ErrRaced, "invalid": catalog.ErrInvalid, "impatient": context.Canceled}[study]
					if err := g.propose(ctx, catalog.SealBegin{Study: study}); !errors.Is(err, want) {
						t.Errorf("%s: study %s: got %v, want %v", name, study, err, want)
					}
				})
				synctest.Wait()
			}
			if seals.Wait(); !slices.Equal(entries, test.entries) {
				t.Errorf("%s: entries of %v commands, want %v", name, entries, test.entries)
			}
		})
	}
}
