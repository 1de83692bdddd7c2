package bench

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

func TestBareGivesBackWhatItTook(t *testing.T) { givesBack(t, false) }

func TestCheckedGivesBackWhatItTook(t *testing.T) { givesBack(t, true) }

// givesBack stores and retrieves. What is checked has no plain text on the disk, and is not sent once a byte there is another.
func givesBack(t *testing.T, checked bool) {
	dir := t.TempDir()
	ports, err := freePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	at := &Archive{Target: Target{Name: "bare", DIMSE: fmt.Sprintf("127.0.0.1:%d", ports[0]), AET: "BARE"}}
	var served sync.WaitGroup
	served.Go(func() {
		if err := ServeBare(ctx, dir, at.DIMSE, checked); err != nil {
			t.Error(err)
		}
	})
	defer served.Wait()
	defer stop()
	if err := at.awaitPort(ctx, at.DIMSE); err != nil {
		t.Fatal(err)
	}
	for profile, count := range map[string]int{"ct": 30, "dx": 3} { // less than a piece each, and more
		source := NewSource(Profiles[profile], 1)
		for i, load := range []Load{{Workers: 4, Count: count}, {Workers: 1, Window: windowOffered, Count: count}} {
			if result, err := Store(ctx, at.Target, source, i*count, load); err != nil || result.Errors > 0 {
				t.Fatalf("%+v: %+v, %v", load, result, err)
			}
		}
		for _, wanted := range []Wanted{{Verify: true}, {Verify: true, Series: true}} {
			if result, err := Get(ctx, at.Target, source, 2*count, wanted, Load{Workers: 1, Count: 2}); err != nil || result.Errors > 0 {
				t.Errorf("%s by %v: %+v, %v", profile, wanted, result, err)
			}
		}
	}

	name := filepath.Join(dir, "bare")
	stored, err := os.ReadFile(name)
	if plain := bytes.Contains(stored, []byte("Osteon bench")); err != nil || plain == checked {
		t.Fatalf("plain text on the disk: %v, %v", plain, err)
	}
	for i := 100_000; i < len(stored); i += 100_000 {
		stored[i]++
	}
	if err := os.WriteFile(name, stored, 0o600); err != nil {
		t.Fatal(err)
	}
	result, err := Get(ctx, at.Target, NewSource(Profiles["dx"], 1), 6, Wanted{}, Load{Workers: 1, Count: 1})
	if failed := err != nil || result.Errors > 0; failed != checked {
		t.Errorf("damaged data sets: %+v, %v", result, err)
	}
}
