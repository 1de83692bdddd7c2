package main

import "testing"

func TestGarbageDoesNotGrowWithTheCaches(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 20 << 20: 100, 48 << 20: 100, 96 << 20: 50, 110 << 20: 30, 125 << 20: 20, 4 << 30: garbagePercentMin} {
		if got := garbagePercent(live); got != want {
			t.Errorf("%d MiB in use: GOGC %d, want %d", live>>20, got, want)
		}
	}
}
