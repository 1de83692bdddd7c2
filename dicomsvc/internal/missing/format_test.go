package missing

import (
	_ "embed"
	"fmt"
	"testing"

	"osteon/raft/catalog"
)

//go:embed testdata/accepted-1.golden
var golden string

//go:embed testdata/missing-1.golden
var goldenLack string

const UIDsMax = uidsMax

func TestTheStoredLackStays(t *testing.T) {
	w := lacks.Put(lack{Version: lackVersion, study: "2.25.1", OfSteps: 5000, More: []string{"0123456789abcdef"}, UIDs: []string{"2.25.1.7"}}).Record()
	if got := fmt.Sprintf("%s\n%s\n", w.Key, w.Body); got != goldenLack {
		t.Errorf("got %s, want %s", got, goldenLack)
	}
	if got, err := decode(w); err != nil || got.count() != 5000 || len(got.More) != 1 {
		t.Errorf("got %+v, error %v", got, err)
	}
}

func TestTheStoredAcceptanceStays(t *testing.T) {
	a := acceptance{Version: acceptedVersion, key: acceptedPrefix + "2.25.1", Digests: []string{digest("2.25.1.7")}}
	w := acceptances.Put(a).Record()
	if got := fmt.Sprintf("%s\n%s\n", w.Key, w.Body); got != golden {
		t.Errorf("got %s, want %s", got, golden)
	}
	if got, err := decodeAcceptance(w); err != nil || !got.has("2.25.1.7") || got.has("2.25.1.8") {
		t.Errorf("got %+v, error %v", got, err)
	}
}

func FuzzDecodeAcceptance(f *testing.F) {
	f.Add([]byte(`{"version":1,"digests":["0123456789abcdef"]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if a, err := decodeAcceptance(catalog.WorkRecord{Body: body}); err == nil && a.Version != acceptedVersion {
			t.Errorf("version %d was taken", a.Version)
		}
	})
}
