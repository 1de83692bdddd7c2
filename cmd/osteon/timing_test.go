package main

import (
	"flag"
	"testing"
	"time"
)

// CI shares its machine with other work, so no test there judges wall-clock time or a rate. Such
// assertions depend on the constant judgesTime, which is true only with the build tag "long".

// responseMax is the longest that a single fault may delay a C-STORE response (P2).
const responseMax = 5 * time.Second

// allowed returns how long a step with the given limit may take. In CI only a hang is a failure.
func allowed(limit time.Duration) time.Duration {
	if judgesTime {
		return limit
	}
	return max(5*limit, ringPatience)
}

// parallelInCI runs a test beside others, unless its times are judged.
func parallelInCI(t *testing.T) {
	if !judgesTime {
		t.Parallel()
	}
}

var chaosLong = flag.Bool("chaos", false, "run the fault rows at full length (make chaos)")

// span returns how long a fault is kept up: short in CI, as long as the fault table says otherwise.
func span(short, long time.Duration) time.Duration {
	if *chaosLong {
		return long
	}
	return short
}
