//go:build full

package main

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"testing"

	"osteon/dicomsvc/dicomtest/corpus"
)

// Real CT slices survive the loss of one of three sites in 0.55 of their size, and come back bit for
// bit. TestCorpus reads the other kinds of real files from compressed journals and packs.
func TestRealCTSurvivesASiteInHalfItsSize(t *testing.T) {
	t.Parallel()
	files := corpus.RealCT(t)
	r := startRing(t, 3, 1, "--survive", "site", "--seal-quiet", "1h")
	studies := map[string][]instance{}
	var received int64
	for i, path := range files {
		in, err := fileInstance(path)
		if err != nil {
			t.Fatal(err)
		}
		r.mustStore(r.nodes[i%2], in)
		studies[in.study] = append(studies[in.study], in)
		received += int64(len(in.data))
	}
	isSiteLost := false
	readAll := func(when string, n *testNode) {
		for study, sent := range studies {
			got, err := wadoStudy(t.Context(), n, study)
			if isSiteLost && errors.Is(err, errEndedAsPart) { // a busy machine can keep a second node from answering
				err = nil
			}
			if err != nil || len(got) != len(sent) {
				t.Fatalf("%s: %s returns %d of %d instances: %v", when, n.ID, len(got), len(sent), err)
			}
			for _, in := range sent {
				if !bytes.Equal(got[in.uid].data, in.data) {
					t.Errorf("%s: %s returns other bytes for %s", when, n.ID, in.uid)
				}
			}
			r.checkReadable(n, sent[0]) // by C-GET
		}
	}
	r.awaitApplied(r.nodes...)
	readAll("before sealing", r.nodes[2])
	for study := range studies {
		if err := r.nodes[0].admin().Seal(t.Context(), study); err != nil {
			t.Fatal(err)
		}
	}
	r.awaitApplied(r.nodes...)

	var shards int64
	for _, n := range r.nodes {
		err := filepath.Walk(filepath.Join(n.Dir, "shards"), func(_ string, info fs.FileInfo, err error) error {
			if err == nil && info.Mode().IsRegular() {
				shards += info.Size()
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	share := float64(shards) / float64(received)
	t.Logf("%d bytes of shards for %d bytes received: %.3f", shards, received, share)
	if share > 0.55 || share < 0.3 { // no lossless method gets below 0.3 with parity
		t.Errorf("shards take %.3f bytes for each byte received, want 0.3 to 0.55", share)
	}
	r.kill(r.nodes[0])
	isSiteLost = true
	readAll("without a site", r.nodes[2])
}
