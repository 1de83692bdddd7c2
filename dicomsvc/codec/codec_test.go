package codec_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"osteon/dicomsvc/codec"
)

// fake writes a program that says it is osteon-codec and then does what script says.
func fake(t *testing.T, script string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "osteon-codec")
	text := "#!/bin/sh\n[ \"$1\" = --version ] && { echo osteon-codec 1 encode-htj2k; exit; }\n" + script + "\n"
	syscall.ForkLock.RLock() // a process that another test starts meanwhile would have the file open for a moment: nobody can run it then
	err := os.WriteFile(path, []byte(text), 0o700)
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// TestWorkersThatFail: whatever a worker does, its frame fails with a reason, at the latest after the time given.
func TestWorkersThatFail(t *testing.T) {
	shape := codec.Shape{Columns: 8, Rows: 8, Components: 1}
	for name, tt := range map[string]struct{ script, says string }{
		"crashes":             {"kill -SEGV $$", "segmentation fault"},
		"ends":                {"exit 3", "exit status 3"},
		"hangs":               {"exec /bin/sleep 1000", "no reply within"},
		"talks for ever":      {"while :; do echo nonsense nonsense nonsense; done", "invalid reply from the codec"},
		"closes and hangs":    {"exec >&-; exec /bin/sleep 1000", "signal"},
		"says half a header":  {"printf OCW1", "exit status 0"},
		"reads nothing, ends": {"exec <&-; exit 1", "exit status 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := codec.Config{Path: fake(t, tt.script)}
			if name == "hangs" {
				cfg.Timeout = 200 * time.Millisecond // a busy machine may take longer to start the others
			}
			w, err := codec.Open(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			_, err = w.Decode(t.Context(), shape, make([]byte, 1<<20))
			if !errors.Is(err, codec.ErrMalformed) || !strings.Contains(err.Error(), tt.says) {
				t.Errorf("got %v, want %q", err, tt.says)
			}
			if n := w.Stats().Failed.Load(); n != 1 {
				t.Errorf("%d failed workers counted, want 1", n)
			}
		})
	}
}

// TestOpenRefuses: programs that are not there, do not run, or are something else.
func TestOpenRefuses(t *testing.T) {
	other := filepath.Join(t.TempDir(), "other")
	if err := os.WriteFile(other, []byte("#!/bin/sh\necho osteon-codec 99\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/nowhere/osteon-codec", "/etc/passwd", "/bin/true", other} {
		if _, err := codec.Open(t.Context(), codec.Config{Path: path}); !errors.Is(err, codec.ErrNoWorker) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// TestDecodeEndsWithContext: who goes away does not leave a process behind.
func TestDecodeEndsWithContext(t *testing.T) {
	w, err := codec.Open(t.Context(), codec.Config{Path: fake(t, "exec /bin/sleep 1000"), AtOnce: 1})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	for range 2 { // one runs, the other waits for its place
		if _, err := w.Decode(ctx, codec.Shape{Columns: 1, Rows: 1, Components: 1}, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	}
	if n := w.Stats().Failed.Load(); n != 0 {
		t.Errorf("%d failed workers counted", n)
	}
}
