package main

import (
	"os"
	"path/filepath"
	"testing"

	"osteon/node/config"
)

func TestReadWorkEntries(t *testing.T) {
	for text, want := range map[string]int{"\ufeff[{}, {}]": 2, "{}": 1, "<a/>": 1, "[]": 0, "[{},]": 0} {
		path := filepath.Join(t.TempDir(), "entries")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if entries, err := readWorkEntries(path); (err != nil) != (want == 0) || err == nil && len(entries) != want {
			t.Errorf("%q: %d entries, %v; want %d", text, len(entries), err, want)
		}
	}
}

func TestListUpTo(t *testing.T) {
	for _, tt := range []struct {
		have, limit int
		more        bool
	}{{2, 3, false}, {3, 3, false}, {4, 3, true}, {20, 10, true}} {
		got, more, err := listUpTo(tt.limit, func(limit int) ([]int, error) {
			if limit > 10 {
				return nil, config.ErrUsage
			}
			return make([]int, min(limit, tt.have)), nil
		})
		if len(got) != min(tt.have, tt.limit) || more != tt.more || err != nil {
			t.Errorf("%+v: %d entries, more %t, %v", tt, len(got), more, err)
		}
	}
}
