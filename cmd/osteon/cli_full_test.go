//go:build full

package main

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// DCMTK accepts the files that osteon export writes, from the journal and from a pack.
func TestDCMTKReadsExports(t *testing.T) {
	t.Parallel()
	r, nodes := foundRing(t, t.TempDir(), "a")
	a := nodes[0]
	at := func(args ...string) ran { return osteon(t, append(args, "--dir", a.Dir)...) }
	in, sealed := noiseInstance(1, 1, 1, 60_000, 5), t.TempDir()
	r.mustStore(&a.testNode, in)
	r.awaitStudy(&a.testNode, in.study)
	must(t, nil, "study", "seal", in.study, "--dir", a.Dir)
	must(t, nil, "export", in.study, "--out", sealed, "--dir", a.Dir)
	for _, dir := range append(checkSamples(t, r, a, at), sealed) {
		for _, tool := range []string{"dcmftest", "dcmdump"} {
			if out, err := exec.Command(tool, filepath.Join(dir, "00000001.dcm")).CombinedOutput(); err != nil {
				t.Fatalf("%s (DCMTK): %v\n%s", tool, err, out)
			}
		}
	}
}
