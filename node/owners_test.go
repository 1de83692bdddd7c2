package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/role"
	"osteon/raft/catalog"
)

func TestANamesakeInheritsNoEmergencyAccess(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	southStudy.arrive(t, n)
	north := []string{"NORTH"}
	create := func() []string {
		return []string{
			signInAs(t, client, "Carla", role.Grant{Role: role.Clinician, Issuers: north}),
			roleToken(t, client, admin.HTTPTokenRequest{Name: "ward", Roles: []string{"clinician"}, Issuers: north}),
		}
	}
	for range 2 {
		for _, token := range create() {
			wantSees(t, n, token, southStudy, false)
			askWith(t, n, token, "POST", "/api/v1/emergency", `{"reason": "stroke"}`)
			wantSees(t, n, token, southStudy, true)
		}
		if err := client.RemoveUser(t.Context(), "CARLA"); err != nil {
			t.Fatal(err)
		}
		if err := client.RevokeHTTPToken(t.Context(), "ward"); err != nil {
			t.Fatal(err)
		}
	}
}

func TestARemovalListsWhatEndsAndWhatRemains(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	northStudy.arrive(t, n)
	if _, err := client.AddAE(t.Context(), admin.AEAdd{AE: config.AE{Title: "PACS", Address: refusingAddress(t)}}); err != nil {
		t.Fatal(err)
	}
	ask := func(token, method, path, body string) string {
		t.Helper()
		code, text := askWith(t, n, token, method, "/api/v1/"+path, body)
		if code != 200 {
			t.Fatalf("%s %s: %d %s", method, path, code, text)
		}
		return text
	}
	admins := func(name string) string {
		return roleToken(t, client, admin.HTTPTokenRequest{Name: name, Roles: []string{"admin"}})
	}
	root := admins("root")
	for _, c := range []struct {
		kind, path string
		create     func() string
	}{
		{"person", "users/ADA", func() string { return signInAs(t, client, "Ada", role.Grant{Role: role.Admin}) }},
		{"token", "http-tokens/Ada", func() string { return admins("Ada") }},
	} {
		token := c.create()
		ask(token, "POST", "http-tokens", `{"name": "viewer-of-`+c.kind+`", "roles": ["read"], "from": ["192.0.2.7"]}`)
		ask(token, "POST", "routes", `{"name": "route-of-`+c.kind+`", "when": "false", "to": "PACS"}`)
		ask(token, "POST", "shares", `{"studies": ["`+northStudy.uid+`"]}`)
		ask(token, "POST", "sends", `{"studies": ["`+northStudy.uid+`"], "to": "PACS"}`)
		ended, remains, _ := strings.Cut(ask(root, "DELETE", c.path, ""), `"remains"`)
		if !strings.Contains(ended, "shared links") || !strings.Contains(ended, "queue entries") ||
			strings.Count(remains, "-of-") != 2 || strings.Count(remains, "-of-"+c.kind) != 2 {
			t.Errorf("%s: ended %s, remains %s", c.path, ended, remains)
		}
		if list := ask(root, "GET", "http-tokens", ""); !strings.Contains(list, c.kind+" Ada") || !strings.Contains(list, "creator_removed") {
			t.Errorf("the tokens do not name their removed creator: %s", list)
		}
		c.create()
		if got := ask(root, "DELETE", c.path, ""); strings.Contains(got, "count") {
			t.Errorf("a namesake of %s owns %s", c.path, got)
		}
	}
}

func TestATokenEndsWithItsMakerUnlessItIsASystems(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	create := func(by, name, rest string) string {
		var made admin.NewHTTPToken
		code, text := askWith(t, n, by, "POST", "/api/v1/http-tokens", `{"name": "`+name+`", "roles": ["admin"]`+rest+`}`)
		if err := json.Unmarshal([]byte(text), &made); code != 200 || err != nil {
			t.Fatalf("%s: %d %s", name, code, text)
		}
		return made.Token
	}
	ada := signInAs(t, client, "Ada", role.Grant{Role: role.Admin})
	own := create(ada, "own", "")
	tokens := []string{own, create(own, "second", ""), create(ada, "viewer", `, "from": ["127.0.0.1"]`), create(ada, "far", `, "from": ["192.0.2.7"]`)}
	want := func(when string, codes ...int) {
		t.Helper()
		for i, token := range tokens {
			if code, text := askWith(t, n, token, "GET", "/api/v1/studies", ""); code != codes[i] {
				t.Errorf("%s: token %d gets %d %s", when, i, code, text)
			}
		}
	}
	want("at first", 200, 200, 200, 401)
	removal, err := client.RemoveUserAndList(t.Context(), "Ada")
	if got := fmt.Sprint(removal.Ended, removal.Remains); err != nil || got != "[{tokens 1 [own]}] [{tokens 2 [far viewer]}]" {
		t.Errorf("the removal lists %s, %v", got, err)
	}
	signInAs(t, client, "Ada", role.Grant{Role: role.Admin})
	want("beside a namesake of the removed maker", 401, 401, 200, 401)
}

func TestATokenFromAWrongClockIsSetBack(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	ctx, ahead := t.Context(), time.Now().AddDate(5, 0, 0)
	do := func(c ...catalog.Command) error { return n.member.Do(ctx, n.member.System(), c...) }
	err := do(catalog.PutBearer{Bearer: catalog.Bearer{Name: "late", Hash: [32]byte{1}, Roles: catalog.RoleRead, Created: ahead, Expires: ahead.Add(time.Hour)}})
	err = errors.Join(err, n.registry.SetBack(ctx, func(context.Context) (time.Time, error) { return time.Now(), nil }, do))
	if list, unread := client.HTTPTokens(ctx); err != nil || len(list) != 1 || time.Until(*list[0].Expires) > time.Hour {
		t.Errorf("got %+v, %v, %v", list, err, unread)
	}
}

// refusingAddress returns the address of a server that is no DICOM peer.
func refusingAddress(t *testing.T) string {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ConnState = func(c net.Conn, _ http.ConnState) { c.Close() }
	server.Start()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}
