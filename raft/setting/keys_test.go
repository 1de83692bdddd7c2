package setting

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

func stores[T any](t *testing.T, k Key[T], value T, name, stored string) {
	t.Helper()
	if put := k.Put(value); put.Key != name || string(put.Value) != stored {
		t.Errorf("%v is stored as %s = %q, want %s = %q", value, put.Key, put.Value, name, stored)
	}
	if got, err := k.Decode([]byte(stored)); err != nil || !reflect.DeepEqual(got, value) {
		t.Errorf("%s: %q is read as %v (%v), want %v", name, stored, got, err, value)
	}
}

// The names and bytes are those of release 33c290f.
func TestStoredBytes(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 5e8, time.UTC)
	stores(t, RingName, "north", "ring/name", "north")
	stores(t, Edition, 4, "ring/edition", "4")
	stores(t, Comparison, json.RawMessage(`{}`), "ring/comparison", "{}")
	stores(t, Replicas, json.RawMessage(`{}`), "ring/replicas", "{}")
	stores(t, Timezone.Key("a"), "Europe/Berlin", "site/timezone/a", "Europe/Berlin")
	stores(t, CA, []byte{0x30, 0}, "ring/ca", "0\x00")
	stores(t, CAKey, []byte{1}, "ring/ca-key", "\x01")
	stores(t, Escrow, []string{"age1a", "age1b"}, "ring/escrow", "age1a\nage1b")
	stores(t, KeyExports, []time.Time{noon, noon.Add(5e8)}, "ring/key-exports", "2026-03-01T12:00:00.5Z\n2026-03-01T12:00:01Z")
	stores(t, Unlinked, []time.Time{noon}, "ring/resealed-unlinked", "2026-03-01T12:00:00.5Z")
	stores(t, Survive, place.SurviveSite, "ring/survive", "site")
	stores(t, SurviveRules.Key(`CT\\`), SurviveRule{Modality: "CT", Survive: place.SurviveNode}, `ring/survive/CT\\`, `{"modality":"CT","survive":"node"}`)
	stores(t, RepairPaused, true, "repair/paused", "\x01")
	stores(t, Retention.Key("all"), catalog.RetentionRule{Name: "all", Years: 10}, "ring/retention/all", `{"name":"all","years":10}`)
	stores(t, Hidden.Key("1.2"), "rule", "retention/hidden/1.2", "rule")
	stores(t, Undone.Key("ab/7"), true, "correction/undone/ab/7", "\x01")
	stores(t, CopyPlace.Key("ab"), "ring 01", "copy/place/ab", "ring 01")
	stores(t, CopyListed.Key("ab"), true, "copy/listed/ab", "\x01")
	stores(t, CopyLeft.Key("ab/cd"), []byte{2}, "copy/left/ab/cd", "\x02")
	stores(t, Owed.Key("PACS/7/1.2"), json.RawMessage(`{}`), "owed/PACS/7/1.2", "{}")
	stores(t, Delivered.Key("PACS/1.2"), json.RawMessage(`{}`), "delivered/PACS/1.2", "{}")
	stores(t, WorklistFrom.Key("RIS"), 90*time.Second, "worklist/from/RIS", "1m30s")
	if put := RepairPaused.Put(false); len(put.Value) > 0 {
		t.Errorf("a flag that is off is stored as %q, want it removed", put.Value)
	}
}

func TestAFaultyValueNamesItsSetting(t *testing.T) {
	_, err := Retention.Key("all").Decode([]byte("{"))
	if want := "setting ring/retention/all: unexpected end of JSON input"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestStoredBytesOfTheCompressionJob(t *testing.T) {
	job := CompressionJob{Since: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), Bytes: 7, Problems: map[string]string{"ab": "why"}}
	stores(t, Compression, job, "compress/job", `{"since":"2026-03-01T12:00:00Z","bytes":7,"problems":{"ab":"why"}}`)
}

func TestStoredBytesOfAnAEsHistory(t *testing.T) {
	stores(t, Archives.Key("OLD"), true, "ae/archive/OLD", "\x01")
	stores(t, FormerCharsets.Key("KIEV"), []FormerCharset{{"ISO_IR 144", time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}},
		"ae/charsets/KIEV", `[{"charset":"ISO_IR 144","until":"2026-03-01T12:00:00Z"}]`)
}

func TestStoredBytesOfAWebPeer(t *testing.T) {
	stores(t, WebPeers.Key("OLD"), WebPeer{URL: "https://old/dw", Token: "t", User: "u", Password: "p", CA: "c"},
		"ae/dicomweb/OLD", `{"url":"https://old/dw","token":"t","user":"u","password":"p","ca":"c"}`)
	stores(t, WebPeers.Key("OLD"), WebPeer{URL: "u", TokenURL: "t", ClientID: "i", ClientSecret: "s", Scope: "a b", TokenCommand: "c"},
		"ae/dicomweb/OLD", `{"url":"u","token_url":"t","client_id":"i","client_secret":"s","scope":"a b","token_command":"c"}`)
}
