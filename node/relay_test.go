package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"osteon/node/admin"
	"osteon/node/disks"
	"osteon/node/health"
)

func TestOneNodeManagesTheDisksOfAnother(t *testing.T) {
	t.Parallel()
	a, b, client := twoSiteRing(t)
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "ops", Roles: []string{"operator"}})
	ask := func(method, path, body string, want int, into any) string {
		t.Helper()
		code, text := askWith(t, a, token, method, "/api/v1/nodes/"+path, body)
		if code != want {
			t.Fatalf("%s %s: %d %s, want %d", method, path, code, text, want)
		}
		if into != nil {
			if err := json.Unmarshal([]byte(text), into); err != nil {
				t.Fatalf("%s %s: %v", method, path, err)
			}
		}
		return text
	}
	await(t, "a sees b", func() bool { return a.Member().Topology().Live(b.Member().Self().Node) })

	path := t.TempDir()
	var added disks.AddedDisk
	ask("POST", "b1/disks/add", fmt.Sprintf(`{"path": %q, "same_file_system": true}`, path), http.StatusOK, &added)
	if !added.Done || len(b.Member().Disks()) != 1 || len(a.Member().Disks()) != 0 {
		t.Fatalf("added %+v; a has %v, b has %v", added, a.Member().Disks(), b.Member().Disks())
	}
	for name, want := range map[string]string{"a1": a.Member().Dir(), "b1": path} {
		var list []disks.DiskReport
		if ask("GET", name+"/disks", "", http.StatusOK, &list); list[len(list)-1].Path != want {
			t.Errorf("the disks of %s are %+v, want %s last", name, list, want)
		}
	}
	ask("POST", "b1/disks/blink", fmt.Sprintf(`{"disk": "%s", "for": "1s"}`, added.Disk), http.StatusOK, nil)
	var retired disks.RetiredDisk
	if ask("POST", "b1/disks/retire", fmt.Sprintf(`{"disk": %q}`, path), http.StatusOK, &retired); !retired.Done || retired.Disk != added.Disk {
		t.Errorf("retired %+v, want disk %s", retired, added.Disk)
	}
	ask("POST", "b1/scrub", "", http.StatusOK, nil)
	ask("GET", "b1/scrub", "", http.StatusOK, nil)

	var before, after health.Backups
	ask("GET", "a1/backups", "", http.StatusOK, &before)
	a.keys.NoteExport(t.Context(), a.socketCaller())
	if !before.Manual.IsZero() || before.Copy != nil || len(before.Findings) == 0 {
		t.Errorf("the backups of a new ring: %+v", before)
	}
	await(t, "b reports the manual backup", func() bool {
		ask("GET", "b1/backups", "", http.StatusOK, &after)
		return !after.Manual.IsZero()
	})

	// The other node's errors keep their status and their text.
	if text := ask("POST", "b1/disks/add", `{"path": "relative"}`, http.StatusBadRequest, nil); !strings.Contains(text, "absolute path") {
		t.Errorf("a relative path: %s", text)
	}
	ask("POST", "b1/disks/retire", `{"disk": "/no/such/disk"}`, http.StatusNotFound, nil)
	ask("GET", "c1/disks", "", http.StatusNotFound, nil)
}
