package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// garbageBytes is how much garbage a node lets lie. Go would let as much lie as is in use, and so double what the caches take; but these hold
	// few pointers and cost the collector next to nothing.
	garbageBytes = 48 << 20
	// heapBytes is what the heap is to stay below by less garbage: with the program and what Go has not given back yet, a node then has under 300 MB.
	heapBytes = 150 << 20
	// garbagePercentMin keeps the collector's work in proportion when much is in use.
	garbagePercentMin = 20
	// fewCores is up to how many cores a node runs one thread more than it has.
	fewCores = 4
)

// spareThread raises GOMAXPROCS by one on a small machine, unless the environment sets it. A thread that waits for the disk keeps its place for a while, and
// with direct I/O one nearly always does: of two cores a quarter would idle.
func spareThread() {
	if n := runtime.GOMAXPROCS(0); n <= fewCores && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(n + 1)
	}
}

// garbagePercent is GOGC for so many bytes in use.
func garbagePercent(live uint64) int {
	garbage := min(live, garbageBytes, heapBytes-min(live, heapBytes))
	percent := 100 * max(garbage, 1) / max(live, 1)
	return max(int(percent)/10*10, garbagePercentMin) // in steps: each change stops the world
}

// paceCollector sets GOGC by what is in use until stop is called, unless the environment sets it.
func paceCollector() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	end := make(chan struct{})
	var pacing sync.WaitGroup
	pacing.Go(func() { // stop ends it
		live, set := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}, 100
		for tick := time.Tick(time.Second); ; {
			select {
			case <-end:
				debug.SetGCPercent(100)
				return
			case <-tick:
			}
			metrics.Read(live)
			if want := garbagePercent(live[0].Value.Uint64()); want != set {
				debug.SetGCPercent(want)
				set = want
			}
		}
	})
	return func() { close(end); pacing.Wait() }
}
