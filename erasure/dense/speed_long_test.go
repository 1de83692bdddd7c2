//go:build full && long

package dense

import (
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"osteon/dicomsvc/dicomtest/corpus"
)

// BenchmarkBesideCharLS decodes real CT slices with both codecs. Each slice counts with its best time.
// It needs a C compiler and the Debian package libcharls-dev.
func BenchmarkBesideCharLS(b *testing.B) {
	const side, frameBytes = 512, 2 * 512 * 512
	s := newSample(b)
	for _, path := range corpus.RealCT(b) {
		file := readFile(b, path)
		s.add(file[len(file)-frameBytes:], func(r io.Reader) error {
			return s.Native(r, filepath.Dir(path), Layout{Interleaved, side, side, 1, 2, false}, 1)
		})
	}
	file, program := s.finish(), filepath.Join(b.TempDir(), "charls")
	if out, err := exec.CommandContext(b.Context(), "cc", "-O2", "-o", program, "testdata/charls.c", "-lcharls").CombinedOutput(); err != nil {
		b.Skipf("CharLS is missing: %v: %s", err, out)
	}
	run := exec.CommandContext(b.Context(), program)
	run.Stdin = bytes.NewReader(s.content)
	out, err := run.Output()
	var theirBytes, theirSeconds float64
	if _, unread := fmt.Sscan(string(out), &theirBytes, &theirSeconds); err != nil || unread != nil {
		b.Fatal(err, unread)
	}
	best := make([]time.Duration, len(s.content)/frameBytes)
	for b.Loop() {
		cache := new(Cache)
		for i := range best {
			began := time.Now()
			if err := cache.CopyRange(b.Context(), packOf(file), io.Discard, int64(i)*frameBytes, frameBytes); err != nil {
				b.Fatal(err)
			}
			if took := time.Since(began); best[i] == 0 || took < best[i] {
				best[i] = took
			}
		}
	}
	var seconds float64
	for _, took := range best {
		seconds += took.Seconds()
	}
	size := float64(len(s.content))
	b.ReportMetric(size/seconds/1e6, "MB/s")
	b.ReportMetric(size/theirSeconds/1e6, "CharLS-MB/s")
	b.ReportMetric(size/float64(len(file)), "ratio")
	b.ReportMetric(size/theirBytes, "CharLS-ratio")
}
