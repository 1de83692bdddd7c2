//go:build full

package dense

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"testing"
)

// The second decoder follows docs/dense-format.md, and shares no code with this package.
func TestTheSecondDecoderReadsTheGoldenFile(t *testing.T) {
	content, err := exec.CommandContext(t.Context(), "python3", "testdata/decode.py", goldenPath).Output()
	if err != nil || sumOf(content) != string(readFile(t, goldenSumPath)) {
		t.Errorf("the content differs: %v", err)
	}
}

// This one follows docs/pack-format.md too. It lacks a data shard, and its key table is older than the pack.
func TestTheSecondDecoderReadsShardFiles(t *testing.T) {
	shards, err := filepath.Glob("testdata/shards-v1/*.shard")
	if err != nil {
		t.Fatal(err)
	}
	args := append([]string{"testdata/unpack.py", "testdata/shards-v1/keys.table"}, shards...)
	got, err := exec.CommandContext(t.Context(), "/usr/bin/python3", args...).Output()
	if err != nil || !bytes.Equal(got, readFile(t, "testdata/shards-v1/instances.sha256")) {
		t.Errorf("got %s, %v", got, err)
	}
}

// These tables lack the pack. The decoder says so only after it has read each record and the checksum.
func TestTheSecondDecoderReadsKeyTablesOfVersion3(t *testing.T) {
	const script = `import sys, unpack; table = open(sys.argv[1], "rb").read(); unpack.find_key(table, b"", table[8:24], b"none")`
	for _, name := range []string{"table-3.golden", "table-3-deleted.golden"} {
		cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-B", "-c", script, "../../../dicomsvc/rescue/testdata/"+name)
		cmd.Dir = "testdata"
		if got, _ := cmd.CombinedOutput(); !bytes.Contains(got, []byte("does not lead to the pack's key")) {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
