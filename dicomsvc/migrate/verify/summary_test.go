package verify

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"testing"
)

//go:embed testdata/summary-1.json
var summaryVersion1 []byte

func TestSummaryGolden(t *testing.T) {
	var s Summary
	if err := json.Unmarshal(summaryVersion1, &s); err != nil {
		t.Fatal(err)
	}
	if got, err := json.Marshal(s); err != nil || !bytes.Equal(got, bytes.TrimSpace(summaryVersion1)) {
		t.Errorf("got %s, %v; want %s", got, err, summaryVersion1)
	}
}
