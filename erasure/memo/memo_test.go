package memo

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheLeastRecentlyUsedValuesGo(t *testing.T) {
	var c Cache[rune, int]
	limits := Limits{Bytes: 10, Entries: 3, Largest: 20}
	for _, step := range []struct {
		key   rune
		bytes int
		want  string
	}{
		{'a', 1, "a"}, {'b', 1, "ab"}, {'c', 1, "abc"}, {'a', 1, "abc"},
		{'d', 1, "acd"}, {'e', 9, "de"}, {'f', 21, "de"}, {'g', 20, "g"},
	} {
		c.Add(limits, step.key, 0, step.bytes)
		got := ""
		for _, key := range "abcdefg" {
			if c.entries[key] != nil {
				got += string(key)
			}
		}
		if got != step.want {
			t.Errorf("after %c: got %s, want %s", step.key, got, step.want)
		}
	}
}

func TestLoadsShareAReadThatSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache[int, int]
		var all sync.WaitGroup
		reads, failure := 0, errors.New("the first read fails")
		read := func() (int, int, error) {
			time.Sleep(time.Second)
			if reads++; reads == 1 {
				return 0, 0, failure
			}
			return 7, 1, nil
		}
		for range 5 {
			all.Go(func() {
				if got, err := c.Load(t.Context(), Limits{Bytes: 1}, 1, read); got != 7 && err != failure {
					t.Errorf("got %d, %v", got, err)
				}
			})
		}
		synctest.Wait()
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := c.Load(ended, Limits{Bytes: 1}, 1, read); !errors.Is(err, context.Canceled) {
			t.Errorf("a caller that has left: %v", err)
		}
		if all.Wait(); reads != 2 {
			t.Errorf("got %d reads, want 2", reads)
		}
	})
}
