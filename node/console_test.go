package node

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/audit"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/role"
)

func accessOf(t *testing.T, n *running, token string) (a admin.Access) {
	t.Helper()
	code, text := askWith(t, n, token, "GET", "/api/v1/access", "")
	if err := json.Unmarshal([]byte(text), &a); err != nil || code != http.StatusOK {
		t.Fatalf("status %d: %s", code, text)
	}
	return a
}

func TestAccessNamesWhatACallerMayDo(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	a := accessOf(t, n, "")
	if a.Caller != "anonymous" || a.Demo || a.HasUsers || a.Node != "a1" || !slices.Equal(a.Actions, []string{"query", "retrieve", "store", "observe"}) {
		t.Errorf("at an open node: %+v", a)
	}
	operator := signInAs(t, client, "olga", role.Grant{Role: role.Operator})
	if a := accessOf(t, n, ""); a.Caller != "" || !a.HasUsers || len(a.Actions) > 0 || a.Node+a.Site+a.Version != "" {
		t.Errorf("before a sign-in: %+v", a)
	}
	a = accessOf(t, n, operator)
	if a.Caller != "person" || a.Name != "olga" || !a.Local || a.Limited || !slices.Equal(a.Actions, []string{"observe", "operate"}) {
		t.Errorf("an operator: %+v", a)
	}
	auditor := roleToken(t, client, admin.HTTPTokenRequest{Name: "siem", Roles: []string{"auditor"}})
	if a := accessOf(t, n, auditor); a.Caller != "token" || a.Local || !slices.Equal(a.Roles, []string{"auditor"}) {
		t.Errorf("a token: %+v", a)
	}
	if code, text := askWith(t, n, "osteon-http-1.unknown", "GET", "/api/v1/access", ""); code != http.StatusUnauthorized {
		t.Errorf("a wrong token: status %d, %s", code, text)
	}

	clinician := signInAs(t, client, "carl", role.Grant{Role: role.Clinician, Issuers: []string{"NORTH"}})
	if a := accessOf(t, n, clinician); !a.Limited || a.EmergencyUntil != nil {
		t.Errorf("a limited clinician: %+v", a)
	}
	askWith(t, n, clinician, "POST", "/api/v1/emergency", `{"reason": "stroke"}`)
	if a := accessOf(t, n, clinician); a.Limited || a.EmergencyUntil == nil {
		t.Errorf("with emergency access: %+v", a)
	}
}

func TestDemoOpensThePagesButNotTheKeys(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Demo = true })
	if a := accessOf(t, n, ""); !a.Demo || !slices.Contains(a.Actions, "admin") || slices.Contains(a.Actions, "emergency") {
		t.Errorf("got %+v", a)
	}
	for route, want := range map[string]int{
		"GET /users": 200, "GET /audit": 200, "GET /worklist": 200, "GET /whoami": 401,
		"GET /keys": 403, "PUT /keys/escrow": 403, "POST /tokens": 403, "POST /http-tokens": 403, "POST /users": 403, "POST /providers": 403,
	} {
		method, path, _ := strings.Cut(route, " ")
		if code, text := askWith(t, n, "", method, "/api/v1"+path, ""); code != want {
			t.Errorf("%s: status %d, want %d: %.200s", route, code, want, text)
		}
	}
	signInAs(t, client, "ada", role.Grant{Role: role.Admin})
	if code, _ := askWith(t, n, "", "GET", "/api/v1/users", ""); code != http.StatusUnauthorized {
		t.Errorf("after the first user: status %d", code)
	}
}

func TestAuditLogHasReasonsAndNoPolls(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	token := signInAs(t, client, "ada", role.Grant{Role: role.Admin})
	send := func(method, path, header, value string) {
		t.Helper()
		r, _ := http.NewRequestWithContext(t.Context(), method, "http://"+n.servers.HTTPAddress()+"/api/v1"+path, nil)
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set(header, value)
		answer, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		if answer.Body.Close(); answer.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %s", method, path, answer.Status)
		}
	}
	send("POST", "/repair/pause", "Osteon-Reason", url.PathEscape("Umzug:\nRäume 1+2"))
	send("GET", "/status", "Osteon-Background", "1")
	if code, text := askWith(t, n, token, "POST", "/api/v1/ae", `{"title": "STUDY", "views": [{"keys": ["PatientID=4711"]}]}`); code != http.StatusOK {
		t.Fatalf("add an AE: %d %s", code, text)
	}
	send("GET", "/ae", "Osteon-Background", "1")    // its view names a patient
	send("GET", "/users", "Osteon-Background", "1") // only the ring's state can be read without a record

	reasons := map[string]string{}
	if err := client.EachAuditRecord(t.Context(), url.Values{"user": {"ada"}}, func(r audit.Record) error {
		reasons[r.Operation] = r.Reason
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if _, recorded := reasons["GET /v1/ae"]; !recorded {
		t.Error("a poll that showed a patient ID left no record")
	}
	const want = "Umzug: Räume 1+2"
	_, polled := reasons["GET /v1/status"]
	if reason, listed := reasons["GET /v1/users"]; reasons["POST /v1/repair/pause"] != want || polled || !listed || reason != "" {
		t.Errorf("operations and their reasons: %q", reasons)
	}
	if _, text := askWith(t, n, token, "GET", "/api/v1/audit/csv?user=ada", ""); !strings.Contains(text, ","+want+"\r\n") {
		t.Errorf("the CSV lacks the reason:\n%s", text)
	}
}
