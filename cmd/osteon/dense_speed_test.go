//go:build full && long

package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"osteon/node/config"
)

// startColdRing returns a ring that keeps no hot copies, so that its reads come from packs.
func startColdRing(t testing.TB, sites int, flags ...string) *testRing {
	dir := t.TempDir()
	for _, id := range []string{"a1", "b1", "c1"}[:sites] {
		writeDevConfig(t, dir, id, func(c *config.Config) { c.Journal.HotBytes, c.Journal.SegmentBytes = 1, 1<<20 })
	}
	return startRingIn(t, dir, sites, 1, append(flags, "--seal-quiet", "1h")...)
}

// storeCT stores and seals some real CT studies of 200 slices, and returns the first slice of each.
func (r *testRing) storeCT(b *testing.B, studies int) (firsts []instance) {
	source := realSlices(b)
	source.send(b, r.nodes[0], 9, studies*speedStudy)
	r.awaitApplied(r.nodes...)
	for i := range studies {
		firsts = append(firsts, source(9, i*speedStudy))
		if err := r.nodes[0].admin().Seal(b.Context(), firsts[i].study); err != nil {
			b.Fatal(err)
		}
	}
	return firsts
}

// BenchmarkDenseFirstFrame reports the median time for the first frame of a study, which a restarted
// node has in no cache.
func BenchmarkDenseFirstFrame(b *testing.B) {
	r := startColdRing(b, 1)
	firsts := r.storeCT(b, 5)
	median := func() float64 {
		r.kill(r.nodes[0])
		r.start(r.nodes[0])
		r.awaitReady(r.nodes[0])
		var times []time.Duration
		for _, in := range firsts {
			began := time.Now()
			url := fmt.Sprintf("http://%s/dicom-web/studies/%s/series/%s/instances/%s/frames/1", r.nodes[0].HTTP, in.study, in.series, in.uid)
			parts, closeBody, err := getMultipart(b.Context(), url, `multipart/related; type="application/octet-stream"; transfer-syntax=*`)
			if err != nil {
				b.Fatal(err)
			}
			part, err := parts.NextRawPart()
			if err == nil {
				_, err = io.Copy(io.Discard, part)
			}
			if times = append(times, time.Since(began)); err != nil || closeBody() != nil {
				b.Fatal(err)
			}
		}
		slices.Sort(times)
		return times[len(times)/2].Seconds() * 1000
	}
	b.ReportMetric(median(), "ms-before")
	if report := r.sealAndMakeDense(b, nil); report.SavedBytes == 0 {
		b.Fatalf("got %+v", report)
	}
	b.ReportMetric(median(), "ms-dense")
}

// BenchmarkDenseStores stores over four associations, with the job off and on in turn. The job has
// more work than it can do meanwhile.
func BenchmarkDenseStores(b *testing.B) {
	const senders, each, turns = 4, 1000, 3
	r := startRing(b, 1, 1, "--seal-quiet", "500ms")
	r.storeCT(b, 12)
	source, dir := realSlices(b), r.nodes[0].Dir
	var took [2]time.Duration
	for turn := range 2 * turns {
		r.drain(time.Minute)
		if turn%2 == 1 {
			must(b, nil, "job", "compress", "--dense", "--older-than", "1s", "--dir", dir)
			time.Sleep(2 * time.Second) // it is in its first encode
		}
		began := time.Now()
		var all sync.WaitGroup
		for sender := range senders {
			renumbered := func(sender, number int) instance { return source(sender, turn*each+number) }
			all.Go(func() { slicesOf(renumbered).send(b, r.nodes[0], sender, each) })
		}
		all.Wait()
		took[turn%2] += time.Since(began)
		must(b, nil, "job", "compress", "--dense", "--stop", "--dir", dir)
		time.Sleep(10 * time.Second) // its last encode ends
	}
	b.ReportMetric(senders*each*turns/took[0].Seconds(), "stores/s-off")
	b.ReportMetric(senders*each*turns/took[1].Seconds(), "stores/s-on")
}

func TestAHugeObjectComesBackFromDensePacks(t *testing.T) {
	r := startColdRing(t, 1)
	n, big, random := r.nodes[0], newBigInstance(1, 4e9), rand.New(rand.NewPCG(1, 2))
	for i := 0; i < len(big.noise); i += 2 { // a slope with little noise
		v := i/2%1024 + i/2048 + random.IntN(8)
		big.noise[i], big.noise[i+1] = byte(v), byte(v>>8)
	}
	for _, step := range []struct {
		what string
		run  func() error
	}{
		{"C-STORE", func() error { return storeBig(t.Context(), n, big) }},
		{"the job", func() error {
			if report := r.sealAndMakeDense(t, []string{big.study}); report.SavedBytes == 0 {
				return fmt.Errorf("got %+v", report)
			}
			return nil
		}},
		{"the last frame", func() error { return wadoFrame(t.Context(), n, big, big.frames-1) }},
		{"WADO-RS", func() error { return wadoBig(t.Context(), n, big) }},
	} {
		resetRSS(t, n.PID)
		began := time.Now()
		err := step.run()
		peak := peakRSS(t, n.PID)
		if t.Logf("%s: %v, %d MB", step.what, time.Since(began), peak>>20); err != nil || peak > nodeRSSMax {
			t.Fatalf("%s: %v; want at most %d MB", step.what, err, nodeRSSMax>>20)
		}
	}
}
