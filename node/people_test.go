package node

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/people"
	"osteon/node/role"
)

func postLogin(t *testing.T, n *running, body string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), "POST", "http://"+n.servers.HTTPAddress()+"/api/v1/login", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, string(answer)
}

func TestSignInOverHTTP(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	want := func(status int, request string, header ...string) {
		t.Helper()
		method, path, _ := strings.Cut(request, " ")
		if got, body := askHTTP(t, n, method, path, header...); got != status {
			t.Errorf("%s with %.60q: status %d, want %d: %s", request, header, got, status, body)
		}
	}
	token, err := client.CreateHTTPToken(t.Context(), admin.HTTPTokenRequest{Name: "viewer", Roles: []string{"read"}})
	if err != nil {
		t.Fatal(err)
	}
	want(200, "GET /dicom-web/studies")
	if _, err := client.AddUser(t.Context(), people.NewUser{Name: "alice", Password: "correct horse", Grants: []role.Grant{{Role: role.Clinician}}}); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/dicom-web/studies", "/changes", "/admin/v1/corrections", "/api/v1/status", "/api/v1/whoami"} {
		want(401, "GET "+path)
	}
	want(200, "GET /readyz")
	want(200, "GET /dicom-web/studies", "Authorization", "Bearer "+token.Token)
	for credential, shown := range map[string]string{token.Token: `"roles":["read"]`, "osteon-http-1.x": "not known"} {
		if _, body := askHTTP(t, n, "GET", "/api/v1/whoami", "Authorization", "Bearer "+credential); !strings.Contains(body, shown) {
			t.Errorf("whoami answers %s, want %s", body, shown)
		}
	}

	wrong, wrongBody := postLogin(t, n, `{"user":"alice","password":"wrong horse"}`)
	unknown, unknownBody := postLogin(t, n, `{"user":"mallory","password":"wrong horse"}`)
	if wrong.StatusCode != 401 || unknown.StatusCode != 401 || wrongBody != unknownBody || len(wrong.Cookies()) > 0 {
		t.Errorf("a wrong password gives %d %s, and an unknown user %d %s", wrong.StatusCode, wrongBody, unknown.StatusCode, unknownBody)
	}
	response, body := postLogin(t, n, `{"user":"alice","password":"correct horse"}`)
	var ticket people.Ticket
	if err := json.Unmarshal([]byte(body), &ticket); err != nil || len(response.Cookies()) != 1 {
		t.Fatalf("sign in: %v: %s", err, body)
	}
	set := response.Cookies()[0]
	if !set.HttpOnly || set.SameSite != http.SameSiteLaxMode {
		t.Errorf("the cookie is not protected: %+v", set)
	}
	bearer, cookie := "Bearer "+ticket.Token, set.Name+"="+set.Value
	want(200, "GET /dicom-web/studies", "Authorization", bearer)
	want(200, "GET /dicom-web/studies", "Cookie", cookie)
	want(403, "GET /api/v1/users", "Authorization", bearer)
	want(403, "POST /api/v1/logout", "Cookie", cookie, "Sec-Fetch-Site", "same-site")
	want(403, "GET /dicom-web/studies", "Cookie", cookie, "Upgrade", "websocket", "Origin", "http://other.example")
	want(200, "POST /api/v1/logout", "Cookie", cookie, "Sec-Fetch-Site", "same-origin")
	want(401, "GET /dicom-web/studies", "Authorization", bearer)

	// The wait doubles with each checked guess, so even a slow machine meets it.
	for range 20 {
		if response, _ = postLogin(t, n, `{"user":"alice","password":"wrong horse"}`); response.StatusCode != 401 {
			break
		}
	}
	if response.StatusCode != 429 || response.Header.Get("Retry-After") == "" {
		t.Errorf("guessing ends with status %d and the header %v", response.StatusCode, response.Header)
	}
}
