package batch

import (
	"os"
	"strings"
	"testing"

	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

func TestRecordsWithAContentKeepEveryField(t *testing.T) {
	for file, w := range map[string]catalog.WorkRecord{
		"testdata/records-2.golden":         {Kind: catalog.WorkBatch, Key: "b2"},
		"../queue/testdata/record-v3.json":  {Kind: catalog.WorkSend, Key: "0123456789abcdef0123"},
		"../../share/testdata/link-v2.json": {Kind: catalog.WorkShare, Key: "goldengoldengold"},
	} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		w.Body = []byte(strings.TrimSpace(strings.TrimPrefix(string(text), w.Key)))
		v, err := record.KindOf(w).Decode(w)
		if err != nil {
			t.Fatal(err)
		}
		if row, err := record.KindOf(w).Encode(v); string(row.Body) != string(w.Body) {
			t.Errorf("got %s (%v), want %s", row.Body, err, w.Body)
		}
	}
}
