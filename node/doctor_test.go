package node

import (
	"strings"
	"sync"
	"testing"

	"osteon/node/config"
)

// Two consoles can ask the doctor at the same time. Their test writes must not disturb each other.
func TestDoctorsAtTheSameTime(t *testing.T) {
	t.Parallel()
	n, _ := registryNode(t, func(*config.Config) {})
	var doctors sync.WaitGroup
	for range 4 {
		doctors.Go(func() {
			for _, f := range n.Health().Doctor(t.Context()).Findings {
				if f.Check == "fsync" && !strings.HasPrefix(f.Found, "median") {
					t.Errorf("a good disk is reported as broken: %+v", f)
				}
			}
		})
	}
	doctors.Wait()
}
