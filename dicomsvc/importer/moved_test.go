package importer

import (
	"bytes"
	"os"
	"testing"

	"osteon/raft/catalog"
)

func TestGoldenMove(t *testing.T) {
	golden, err := os.ReadFile("testdata/move-v1.json")
	if err != nil {
		t.Fatal(err)
	}
	m, err := decodeMove(catalog.WorkRecord{Body: golden})
	got := moveTable.Put(m).Record()
	if err != nil || got.Key != "fetch 2.25.1" || !bytes.Equal(got.Body, bytes.TrimSpace(golden)) {
		t.Errorf("got %q %s, %v; want %s", got.Key, got.Body, err, golden)
	}
}

func TestGoldenTrace(t *testing.T) {
	golden, err := os.ReadFile("testdata/trace-v1.json")
	if err != nil {
		t.Fatal(err)
	}
	v, err := decodeTrace(catalog.WorkRecord{Body: golden})
	if got := traceTable.Put(v).Record().Body; err != nil || !bytes.Equal(got, bytes.TrimSpace(golden)) {
		t.Errorf("got %s, %v; want %s", got, err, golden)
	}
}
