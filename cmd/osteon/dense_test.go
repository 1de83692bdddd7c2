//go:build full && long

package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicomtest/corpus"
	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/seal"
	"osteon/node/health"
)

// sealAndMakeDense seals some studies, and returns once every node has ended a pass of the dense job.
func (r *testRing) sealAndMakeDense(t testing.TB, studies []string) (report seal.DenseReport) {
	a := r.nodes[0]
	r.awaitApplied(r.nodes...)
	for _, study := range studies {
		if err := a.admin().Seal(t.Context(), study); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(2 * time.Second) // so that the studies are old
	began := time.Now()
	must(t, nil, "job", "compress", "--dense", "--older-than", "1s", "--dir", a.Dir)
	isDone := func(j cluster.JobStatus) bool { return j.Name == "make old packs dense" && j.LastSuccess.After(began) }
	for isBusy := true; isBusy; time.Sleep(200 * time.Millisecond) {
		nodes, err := a.admin().BackgroundJobs(t.Context())
		if err != nil || time.Since(began) > 20*time.Minute {
			t.Fatalf("the job does not end: %+v, %v", nodes, err)
		}
		isBusy = slices.ContainsFunc(nodes, func(n health.NodeJobs) bool { return !slices.ContainsFunc(n.Jobs, isDone) })
	}
	r.awaitApplied(r.nodes...)
	must(t, &report, "job", "compress", "--dense", "--stop", "--dir", a.Dir)
	return report
}

func TestTheCorpusComesBackFromDensePacks(t *testing.T) {
	r := startColdRing(t, 3, "--survive", "site")
	var served []instance
	var studies []string
	for _, f := range corpusFiles(t) {
		if f.outcome == "served" {
			r.mustStore(r.nodes[0], f.instance)
			served, studies = append(served, f.instance), append(studies, f.study)
		}
	}
	report := r.sealAndMakeDense(t, slices.Compact(slices.Sorted(slices.Values(studies))))
	if t.Logf("%d instances, %d bytes saved", len(served), report.SavedBytes); report.SavedBytes == 0 || report.On {
		t.Fatalf("got %+v", report)
	}
	r.kill(r.nodes[0])
	for _, in := range served {
		r.checkReadable(r.nodes[1], in)
		r.checkReadable(r.nodes[2], in)
	}
	r.stop()
	out, args := t.TempDir(), []string{"rescue", "--original"}
	for _, n := range r.nodes[1:] {
		if err := os.RemoveAll(filepath.Join(n.Dir, "journal")); err != nil {
			t.Fatal(err)
		}
		args = append(args, "--shards", n.Dir)
	}
	must(t, nil, append(args, "--out", out)...)
	for _, in := range served {
		got, err := os.ReadFile(filepath.Join(out, rescue.FileName(in.study), rescue.FileName(in.series), rescue.FileName(in.uid)+".dcm"))
		if err != nil || !bytes.HasSuffix(got, in.data) {
			t.Errorf("%s was not rescued as it was sent: %v", in.uid, err)
		}
	}
}

// TestDenseSizes prints the bytes received for each byte of shards. Its targets are 95% of what a trial
// of the method had planned, and 0.37 bytes for each byte on three sites.
func TestDenseSizes(t *testing.T) {
	for _, set := range []struct {
		files  string
		sites  int
		target float64
	}{
		{"real-mix/mr-t1-uih/*", 1, 0.95 * 4.20}, {"real-mix/mr-epi-ge/*", 1, 0.95 * 5.28},
		{"real-mix/mr-fmri-sv1/*", 1, 0.95 * 1.56}, {"real-mix/mr-fmri-j2k/*", 1, 0.95 * 1.34},
		{"real-mix/cr-sv1/*", 1, 0.95 * 1.61}, {"real-mix/cr-j2k/*", 1, 0.95},
		{"real-mix/us-rgb/*", 1, 0.95 * 6.13}, {"real-mix/us-gray-sv1/*", 1, 0.95 * 2.39},
		{"real-mix/us-rle/*", 1, 0.95 * 1.87}, {"real-ct/*/*", 3, 1 / 0.37},
	} {
		t.Run(fmt.Sprint(filepath.Dir(set.files), " on ", set.sites), func(t *testing.T) {
			t.Parallel()
			paths, err := filepath.Glob(filepath.Join(corpus.Dir(t), "..", set.files))
			if err != nil || len(paths) == 0 {
				t.Skipf("there are no files %s beside the corpus", set.files)
			}
			flags := []string{"--seal-quiet", "1h"}
			if set.sites > 1 {
				flags = append(flags, "--survive", "site")
			}
			r := startRing(t, set.sites, 1, flags...)
			var studies []string
			received := 0
			for _, path := range paths {
				name, err := filepath.Rel(corpus.Dir(t), path)
				if err != nil {
					t.Fatal(err)
				}
				in := readCorpusFile(t, name, 0).instance
				r.mustStore(r.nodes[0], in)
				studies, received = append(studies, in.study), received+len(in.data)
			}
			r.sealAndMakeDense(t, slices.Compact(slices.Sorted(slices.Values(studies))))
			ratio := func() float64 { return float64(received) / float64(r.shardFileBytes(t)) }
			time.Sleep(5 * time.Second) // the old shards go
			if t.Logf("%s: ratio %.3f, target %.3f", set.files, ratio(), set.target); ratio() < set.target {
				t.Error("the target is missed")
			}
		})
	}
}

func (r *testRing) shardFileBytes(t *testing.T) (total int64) {
	for _, n := range r.nodes {
		err := filepath.WalkDir(filepath.Join(n.Dir, "shards"), func(_ string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				if info, err := d.Info(); err == nil { // otherwise it has just been removed
					total += info.Size()
				}
			}
			return err
		})
		if err != nil || total == 0 {
			t.Fatalf("found %d bytes of shards: %v", total, err)
		}
	}
	return total
}
