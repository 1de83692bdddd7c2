package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/node/admin"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/people"
	"osteon/node/role"
	"osteon/raft/catalog"
)

// A roleStudy is a study of one instance. Its texts occur nowhere else, so a test can search an
// answer for them.
type roleStudy struct{ uid, patient, issuer, institution string }

var (
	northStudy = roleStudy{"2.25.77001", "PATIENT-NORTH", "NORTH", "North Clinic"}
	southStudy = roleStudy{"2.25.77002", "PATIENT-SOUTH", "SOUTH", "South Clinic"}
)

func (s roleStudy) store(t *testing.T, n *running, by catalog.Principal, instance string) error {
	t.Helper()
	d := object(1)
	d.SetStrings(dicom.StudyInstanceUID, s.uid)
	d.SetStrings(dicom.SeriesInstanceUID, s.uid+".1")
	d.SetStrings(dicom.SOPInstanceUID, s.uid+".1."+instance)
	d.SetStrings(dicom.PatientID, s.patient)
	d.SetStrings(dicom.PatientName, s.patient+"^X")
	d.SetStrings(dicom.IssuerOfPatientID, s.issuer)
	d.SetStrings(dicom.InstitutionName, s.institution)
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	_, err = n.Archive().Put(t.Context(), ingest.PutRequest{Principal: by, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)})
	return err
}

// arrive stores the study at a node and waits until the catalogs of all nodes have it.
func (s roleStudy) arrive(t *testing.T, at *running, others ...*running) {
	t.Helper()
	if err := s.store(t, at, at.socketCaller(), "1"); err != nil {
		t.Fatal(err)
	}
	for _, n := range append(others, at) {
		await(t, "study applied", func() bool { _, err := n.Catalog().Study(t.Context(), s.uid); return err == nil })
	}
}

func (s roleStudy) namedIn(text string) bool {
	return strings.Contains(text, s.uid) || strings.Contains(text, s.patient)
}

func (s roleStudy) id() string { return s.patient + "^^^" + s.issuer }

func roleToken(t *testing.T, client *admin.Client, req admin.HTTPTokenRequest) string {
	t.Helper()
	made, err := client.CreateHTTPToken(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return made.Token
}

// signInAs adds a local user and returns the token of a session.
func signInAs(t *testing.T, client *admin.Client, name string, grants ...role.Grant) string {
	t.Helper()
	const password = "a long enough pass phrase"
	if _, err := client.AddUser(t.Context(), people.NewUser{Name: name, Password: password, Grants: grants}); err != nil {
		t.Fatal(err)
	}
	ticket, err := client.Login(t.Context(), people.Credentials{User: name, Password: password})
	if err != nil {
		t.Fatal(err)
	}
	return ticket.Token
}

// askWith sends a request to the HTTP port, with a bearer token unless that is empty.
func askWith(t *testing.T, n *running, token, method, path, body string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.servers.HTTPAddress()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	r.Header.Set("Accept", "*/*")
	answer, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	return answer.StatusCode, string(text)
}

// askRoute calls a route with parameters that name a study and its patient.
func askRoute(t *testing.T, n *running, token string, route admin.Route, s roleStudy) (int, string) {
	t.Helper()
	path := pathParameter.ReplaceAllString(strings.NewReplacer("{uid}", s.uid, "{title}", "WS1").Replace(route.Path), "1")
	for name, value := range map[string]string{"weakest": "10", "site": "a", "id": s.id()} {
		if slices.Contains(route.Query, name) {
			path += "?" + name + "=" + value
			break
		}
	}
	body := ""
	if route.Request.Format == admin.FormatJSON {
		body = "{}"
	}
	if strings.HasPrefix(route.Path, "/v1/search/") {
		body = `{"limit": 10}`
	}
	return askWith(t, n, token, route.Method, "/api"+path, body)
}

// rolesOfAction repeats what the manual promises. The role admin may do everything.
var rolesOfAction = map[access.Action][]string{
	access.Store:      {"store", "curator"},
	access.Query:      {"read", "clinician", "curator"},
	access.Retrieve:   {"read", "clinician", "curator"},
	access.Worklist:   {"read", "clinician", "curator"},
	access.BreakGlass: {"clinician"},
	access.Share:      {"clinician", "curator"},
	access.Send:       {"clinician", "curator"},
	access.Annotate:   {"clinician", "curator"},
	access.Schedule:   {"store", "curator"},
	access.Curate:     {"curator"},
	access.Reject:     {"curator"},
	access.Restore:    {"curator"},
	access.Observe:    {"operator"},
	access.Operate:    {"operator"},
	access.Audit:      {"auditor"},
	access.Delete:     nil,
	access.Readmit:    nil,
	access.Hold:       nil,
	access.Erase:      nil,
	access.Admin:      nil,
}

// TestEveryRouteAgainstEveryRole walks the table of routes on the HTTP port: without a credential,
// with limited tokens, and with a token and a user of each role.
func TestEveryRouteAgainstEveryRole(t *testing.T) {
	t.Parallel()
	yes := true
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Auth = &yes })
	northStudy.arrive(t, n)
	southStudy.arrive(t, n)
	ws := config.AE{Title: "WS1", Views: []config.AEView{{Keys: []string{"PatientID=" + southStudy.patient}}}}
	if _, err := client.AddAE(t.Context(), admin.AEAdd{AE: ws}); err != nil {
		t.Fatal(err)
	}
	routes := slices.DeleteFunc(n.api.Routes(), func(r admin.Route) bool { return r.Action == admin.Anyone })

	for _, token := range []string{"", "osteon-http-1.unknown"} {
		for _, route := range routes {
			if code, text := askRoute(t, n, token, route, southStudy); code != http.StatusUnauthorized || southStudy.namedIn(text) {
				t.Errorf("%s %s with the token %q: %d %s", route.Method, route.Path, token, code, text)
			}
		}
	}
	routes = slices.DeleteFunc(routes, func(r admin.Route) bool { return !r.Guarded() })

	for _, role := range []string{"clinician", "curator"} {
		token := roleToken(t, client, admin.HTTPTokenRequest{Name: "north-" + role, Roles: []string{role}, Issuers: []string{"NORTH"}})
		for _, route := range routes {
			code, text := askRoute(t, n, token, route, southStudy)
			if southStudy.namedIn(text) || !route.WithinLimits && code != http.StatusForbidden || strings.Contains(route.Path, "{uid}") && code < 400 {
				t.Errorf("%s %s as a %s who is limited to another issuer: %d %s", route.Method, route.Path, role, code, text)
			}
		}
	}

	for _, role := range []string{"read", "store", "clinician", "curator", "operator", "auditor", "admin"} {
		token := roleToken(t, client, admin.HTTPTokenRequest{Name: role, Roles: []string{role}})
		checkRoutesAs(t, n, routes, role, token)
	}
	for _, r := range role.OfPeople() {
		checkRoutesAs(t, n, routes, string(r), signInAs(t, client, string(r), role.Grant{Role: r}))
	}
}

// checkRoutesAs wants 403 from exactly the routes that a role may not call.
func checkRoutesAs(t *testing.T, n *running, routes []admin.Route, role, token string) {
	t.Helper()
	sawPatient := false
	for _, route := range routes {
		roles, listed := rolesOfAction[route.Action]
		if !listed {
			t.Fatalf("%s %s: rolesOfAction lacks the action %s", route.Method, route.Path, route.Action)
		}
		allowed := role == "admin" || slices.Contains(roles, role)
		code, text := askRoute(t, n, token, route, southStudy)
		if (code == http.StatusForbidden) == allowed || code == http.StatusUnauthorized {
			t.Errorf("%s %s as %s: %d %s", route.Method, route.Path, role, code, text)
		}
		if southStudy.namedIn(text) || northStudy.namedIn(text) {
			sawPatient = true
			if !allowed || role == "operator" {
				t.Errorf("%s %s shows patient data to the role %s: %s", route.Method, route.Path, role, text)
			}
		}
	}
	if !sawPatient && role != "operator" && role != "store" && role != "auditor" {
		t.Errorf("the role %s saw no patient, so this test would not notice a leak", role)
	}
}

// twoSiteRing returns the nodes of the sites a and b. The north study has arrived at a, and the south
// study at b. Only a votes.
func twoSiteRing(t *testing.T) (a, b *running, client *admin.Client) {
	t.Helper()
	first, second := testConfig(t, filepath.Join(t.TempDir(), "a1")), testConfig(t, filepath.Join(t.TempDir(), "b1"))
	yes := true
	first.HTTP.Auth, second.HTTP.Auth = &yes, &yes
	first.Ack.Wait, second.Ack.Wait = config.Duration(time.Minute), config.Duration(time.Minute) // a busy machine refuses nothing
	if _, err := Init(t.Context(), first, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	a = startNode(t, first)
	await(t, "a ready", func() bool { return a.Ready() == nil })
	token, err := a.Member().CreateToken(t.Context(), a.Member().System(), "b", time.Hour)
	if err == nil {
		_, err = member.Join(t.Context(), second, config.Env{}, member.JoinRequest{Token: token, NodeName: "b1"})
	}
	if err != nil {
		t.Fatal(err)
	}
	b = startNode(t, second)
	t.Cleanup(func() { b.end(t) })
	await(t, "b ready", func() bool { return b.Ready() == nil })
	northStudy.arrive(t, a, b)
	southStudy.arrive(t, b, a)
	return a, b, admin.Dial(first.Dir)
}

// wantSees checks whether every search and read shows a study to a token.
func wantSees(t *testing.T, n *running, token string, s roleStudy, want bool) {
	t.Helper()
	for _, path := range []string{
		"/dicom-web/studies", "/dicom-web/series", "/dicom-web/instances", "/dicom-web/changes?since=0",
		"/dicom-web/studies?PatientID=" + s.patient,
		"/dicom-web/studies/" + s.uid, "/dicom-web/studies/" + s.uid + "/metadata",
		"/dicom-web/studies/" + s.uid + "/series/" + s.uid + ".1/instances/" + s.uid + ".1.1",
		"/api/v1/studies", "/api/v1/studies/" + s.uid, "/api/v1/studies/" + s.uid + "/export",
	} {
		code, text := askWith(t, n, token, "GET", path, "")
		if sees := code == http.StatusOK && s.namedIn(text); sees != want || code >= 500 {
			t.Errorf("GET %s: status %d, shows %s: %t, want %t", path, code, s.patient, sees, want)
		}
	}
}

func TestLimitsAndEmergencyAccess(t *testing.T) {
	t.Parallel()
	a, b, client := twoSiteRing(t)
	tokens := map[string]string{}
	for _, req := range []admin.HTTPTokenRequest{
		{Name: "site", Sites: []string{"A"}},
		{Name: "issuer", Issuers: []string{"EAST", "NORTH"}},
		{Name: "view", View: []string{"InstitutionName=North*"}},
		{Name: "neither", Sites: []string{"b"}, Issuers: []string{"NORTH"}},
	} {
		req.Roles = []string{"clinician"}
		tokens[req.Name] = roleToken(t, client, req)
		wantSees(t, a, tokens[req.Name], northStudy, req.Name != "neither")
		wantSees(t, a, tokens[req.Name], southStudy, false)
		asUser := catalog.Principal{Kind: catalog.PrincipalAE, Name: "WS1", User: req.Name}
		for m, err := range a.Archive().Queries().Search(t.Context(), asUser, &catalog.Query{Level: catalog.LevelPatient}) {
			if err != nil || m.PatientKey.ID != northStudy.patient {
				t.Errorf("C-FIND with the user %s: %+v, %v", req.Name, m, err)
			}
		}
	}
	// An instance that arrives later at a does not move the study there.
	if err := southStudy.store(t, a, a.socketCaller(), "2"); err != nil {
		t.Fatal(err)
	}
	wantSees(t, a, tokens["site"], southStudy, false)

	begin := func(n *running, name, body string, want int) (e auth.Emergency) {
		t.Helper()
		code, text := askWith(t, n, tokens[name], "POST", "/api/v1/emergency", body)
		if err := json.Unmarshal([]byte(text), &e); err != nil || code != want {
			t.Fatalf("emergency access of %s with %s: %d %s, want %d", name, body, code, text, want)
		}
		return e
	}
	flag := func(n *running, name string) string {
		call, _ := n.Archive().Guard().Begin(catalog.Principal{Kind: catalog.PrincipalToken, Name: name}, access.Retrieve)
		return call.Emergency
	}
	for _, bad := range []string{`{}`, `{"reason": " "}`, `{"reason": "\u001b[2J"}`, `{"reason": "` + strings.Repeat("x", 201) + `"}`} {
		begin(a, "site", bad, http.StatusBadRequest)
	}
	wantSees(t, a, tokens["site"], southStudy, false)
	if e := begin(a, "site", `{"reason": "stroke"}`, http.StatusOK); !e.Everywhere {
		t.Errorf("the ring did not record the access: %+v", e)
	}
	await(t, "b flags the caller", func() bool { return flag(b, "site") == "stroke" })
	wantSees(t, b, tokens["site"], southStudy, true)
	wantSees(t, b, tokens["issuer"], southStudy, false)
	if code, _ := askWith(t, b, tokens["site"], "GET", "/api/v1/qc", ""); code != http.StatusForbidden {
		t.Errorf("emergency access makes a curator: %d", code)
	}

	// A person does not share the emergency of a token with the same name.
	tokens["person"] = signInAs(t, client, "site", role.Grant{Role: role.Clinician, Sites: []string{"a"}})
	wantSees(t, a, tokens["person"], northStudy, true)
	wantSees(t, a, tokens["person"], southStudy, false)
	begin(a, "person", `{"reason": "trauma"}`, http.StatusOK)
	wantSees(t, a, tokens["person"], southStudy, true)
	auditor := roleToken(t, client, admin.HTTPTokenRequest{Name: "auditor", Roles: []string{"auditor"}})
	await(t, "the auditor finds the reason with the study", func() bool {
		_, text := askWith(t, a, auditor, "GET", "/api/v1/audit?study="+southStudy.uid, "")
		return strings.Contains(text, "trauma")
	})

	a.end(t)
	if e := begin(b, "issuer", `{"reason": "cut off"}`, http.StatusOK); e.Everywhere || flag(b, "issuer") != "cut off" {
		t.Errorf("without a quorum: %+v, flag %q", e, flag(b, "issuer"))
	}
	wantSees(t, b, tokens["issuer"], southStudy, true)
	b.ahead.Store(int64(time.Hour))
	for _, name := range []string{"site", "issuer"} {
		wantSees(t, b, tokens[name], southStudy, false)
		if got := flag(b, name); got != "" {
			t.Errorf("%s is still flagged after an hour: %q", name, got)
		}
	}
}

func TestALimitedCuratorChangesOnlyStudiesWithinTheLimit(t *testing.T) {
	t.Parallel()
	yes := true
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Auth = &yes })
	northStudy.arrive(t, n)
	southStudy.arrive(t, n)
	shared := roleStudy{"2.25.77003", "PATIENT-BOTH", "NORTH", "North Clinic"}
	shared.arrive(t, n)
	roleStudy{"2.25.77004", shared.patient, shared.issuer, "South Clinic"}.arrive(t, n)
	if _, err := client.AddAE(t.Context(), admin.AEAdd{AE: config.AE{Title: "PACS", Address: "127.0.0.1:1", Notices: []string{"rejection"}}}); err != nil {
		t.Fatal(err)
	}
	all := roleToken(t, client, admin.HTTPTokenRequest{Name: "all", Roles: []string{"curator"}})
	north := roleToken(t, client, admin.HTTPTokenRequest{Name: "north", Roles: []string{"curator"}, Sites: []string{"a"}, View: []string{"InstitutionName=North*"}})
	rename := func(s roleStudy) string {
		return `{"kind": "patient correct", "patient": "` + s.id() + `", "values": {"PatientName": "New^Name"}, "why": "typo"}`
	}
	describe := func(s roleStudy) string {
		return `{"kind": "study correct", "study": "` + s.uid + `", "values": {"StudyDescription": "Head"}, "why": "typo"}`
	}
	for _, step := range []struct {
		token, method, path, body string
		want                      int
	}{
		{all, "POST", "corrections", describe(southStudy), 200},
		{north, "POST", "corrections/1/undo", `{"why": "no"}`, 403},
		{north, "POST", "corrections", describe(southStudy), 403},
		{north, "POST", "dry-run/corrections", rename(southStudy), 403},
		{north, "POST", "corrections", rename(shared), 403},
		{north, "POST", "corrections", `{"kind": "patient merge", "patient": "` + northStudy.id() + `", "to": "` + southStudy.id() + `", "why": "x"}`, 403},
		{north, "POST", "corrections", `{"kind": "study move", "study": "` + northStudy.uid + `", "to": "` + southStudy.id() + `", "why": "x"}`, 403},
		{north, "POST", "corrections", `{"kind": "series move", "study": "` + southStudy.uid + `", "series": "` + southStudy.uid + `.1", "toStudy": "` + northStudy.uid + `", "why": "x"}`, 403},
		{north, "POST", "corrections", `{"kind": "series move", "study": "` + northStudy.uid + `", "series": "` + southStudy.uid + `.1", "toStudy": "` + shared.uid + `", "why": "x"}`, 404},
		{north, "POST", "studies/" + southStudy.uid + "/reject", `{"code": "113037"}`, 403},
		{north, "POST", "studies/" + northStudy.uid + "/reject", `{"code": "113037", "instances": ["` + southStudy.uid + `.1.1"]}`, 403},
		{north, "GET", "patient?id=" + southStudy.id(), "", 404},
		{north, "POST", "corrections", describe(shared), 200},
		{north, "POST", "corrections", rename(northStudy), 200},
		{north, "POST", "corrections/3/undo", `{"why": "no"}`, 200},
		{north, "GET", "corrections/search?since=1999-01-01T00:00:00Z", "", 200},
		{north, "POST", "dry-run/corrections/undo", `{"since": "1999-01-01T00:00:00Z"}`, 200},
		{north, "GET", "corrections", "", 200},
		{north, "GET", "patient?id=" + shared.id(), "", 403},
		{north, "POST", "studies/" + shared.uid + "/reject", `{"code": "113001"}`, 200},
		{north, "POST", "studies/" + shared.uid + "/restore", `{"instances": ["` + shared.uid + `.1.1"]}`, 200},
	} {
		code, text := askWith(t, n, step.token, step.method, "/api/v1/"+step.path, step.body)
		if code != step.want || step.token == north && (southStudy.namedIn(text) || strings.Contains(text, "2.25.77004")) {
			t.Errorf("%s %s %s: %d %s, want %d", step.method, step.path, step.body, code, text, step.want)
		}
	}
	wantSees(t, n, all, southStudy, true)

	// Other content under a stored UID raises a question in each study.
	for _, s := range []roleStudy{northStudy, southStudy} {
		s.institution += " Annex"
		if err := s.store(t, n, n.socketCaller(), "1"); err != nil {
			t.Fatal(err)
		}
	}
	questions := func(token string) (list []admin.Question) {
		if code, text := askWith(t, n, token, "GET", "/api/v1/qc", ""); json.Unmarshal([]byte(text), &list) != nil {
			t.Fatalf("questions: %d %s", code, text)
		}
		return list
	}
	await(t, "two questions", func() bool { return len(questions(all)) == 2 })
	if list := questions(north); len(list) != 1 || list[0].Study != northStudy.uid {
		t.Errorf("the limited curator is asked %+v", list)
	}
	for _, q := range questions(all) {
		for _, call := range [][2]string{{"GET"}, {"POST", `{"answer": "keep", "why": "same"}`}} {
			if code, text := askWith(t, n, north, call[0], "/api/v1/qc/"+q.ID, call[1]); (code == http.StatusOK) != (q.Study == northStudy.uid) {
				t.Errorf("%s of the question in %s: %d %s", call[0], q.Study, code, text)
			}
		}
	}

	curator := catalog.Principal{Kind: catalog.PrincipalToken, Name: "north"}
	for s, allowed := range map[roleStudy]bool{
		northStudy: true,
		{"2.25.77005", "NEW", "NORTH", "North Clinic"}:   true,
		{"2.25.77006", "NEW", "NORTH", "South Clinic"}:   false,
		{southStudy.uid, "NEW", "NORTH", "North Clinic"}: false,
	} {
		if err := s.store(t, n, curator, "9"); allowed && err != nil || !allowed && !errors.Is(err, status.ErrDenied) {
			t.Errorf("store %+v: %v, want allowed %t", s, err, allowed)
		}
	}
}

func TestTokensWithRolesAndLimits(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	northStudy.arrive(t, n)
	for _, bad := range []admin.HTTPTokenRequest{
		{Roles: []string{"clinician"}, Sites: []string{"nowhere"}},
		{Roles: []string{"clinician"}, Sites: []string{""}},
		{Roles: []string{"clinician"}, Issuers: []string{"*"}},
		{Roles: []string{"clinician"}, View: []string{"Nonsense=1"}},
		{Roles: []string{"clinician", "operator"}, Issuers: []string{"NORTH"}},
		{Roles: []string{"auditor"}, Sites: []string{"a"}},
	} {
		bad.Name = "bad"
		if _, err := client.CreateHTTPToken(t.Context(), bad); !errors.Is(err, config.ErrUsage) {
			t.Errorf("%+v: %v, want ErrUsage", bad, err)
		}
	}
	roleToken(t, client, admin.HTTPTokenRequest{Name: "ward", Roles: []string{"curator", "Clinician"}, Sites: []string{"a"}})
	list, err := client.HTTPTokens(t.Context())
	if err != nil || len(list) != 1 || !slices.Equal(list[0].Roles, []string{"clinician", "curator"}) || list[0].Sees() != "site a" {
		t.Fatalf("tokens: %+v, %v", list, err)
	}
	// The token's own record, which is all that an older release reads, covers no study.
	bearers, err := n.Catalog().Bearers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if covered, err := n.Catalog().Covers(t.Context(), northStudy.uid, bearers[0].Keys); covered || err != nil || bearers[0].Roles != catalog.RoleRead {
		t.Errorf("the record %+v covers a study: %t, %v", bearers[0], covered, err)
	}
	if err := client.RevokeHTTPToken(t.Context(), "ward"); err != nil {
		t.Fatal(err)
	}
	if left, err := n.Catalog().Settings(t.Context(), "token/"); len(left) > 0 || err != nil {
		t.Errorf("the revoked token left %q, %v", left, err)
	}
	for _, p := range []catalog.Principal{
		{Kind: catalog.PrincipalToken, Name: "ward"},
		{Kind: catalog.PrincipalPerson, Name: "alice", Session: "unknown"},
		{Kind: catalog.PrincipalPerson, Name: "alice", Door: access.DoorAPI},
	} {
		if n.registry.Allow(p, access.Query) {
			t.Errorf("%+v may search", p)
		}
	}
}

func TestAStudyUnderAForeignPatientIDDoesNotOpenThePatient(t *testing.T) {
	t.Parallel()
	a, b, client := twoSiteRing(t)
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "b", Roles: []string{"curator"}, Sites: []string{"b"}})
	roleStudy{"2.25.77003", northStudy.patient, northStudy.issuer, "South Clinic"}.arrive(t, b, a)
	for s, want := range map[roleStudy]int{northStudy: http.StatusForbidden, southStudy: http.StatusOK} {
		code, text := askWith(t, a, token, "GET", "/api/v1/patient?id="+s.id(), "")
		if code != want || northStudy.namedIn(text) {
			t.Errorf("patient %s: %d %s, want %d", s.patient, code, text, want)
		}
	}
}

func TestThePatientsCountsKeepToTheLimit(t *testing.T) {
	t.Parallel()
	a, b, client := twoSiteRing(t)
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "b", Roles: []string{"curator"}, Sites: []string{"b"}})
	roleStudy{"2.25.77003", southStudy.patient, southStudy.issuer, "North Hospital"}.arrive(t, a, b)
	code, text := askWith(t, a, token, "GET", "/dicom-web/studies?includefield=00201200,00201204&PatientID="+southStudy.patient, "")
	for _, tag := range []string{"00201200", "00201204"} {
		if code != http.StatusOK || !strings.Contains(text, `"`+tag+`":{"vr":"IS","Value":[1]}`) {
			t.Errorf("got %d %s, want 1 in %s", code, text, tag)
		}
	}
}

func TestRolesOfTheUsersOfPerformedSteps(t *testing.T) {
	t.Parallel()
	n, _, client := twoSiteRing(t)
	work := n.Archive().Workflow()
	scheduled, set := new(dicom.Dataset), new(dicom.Dataset)
	scheduled.SetStrings(dicom.StudyInstanceUID, northStudy.uid)
	set.SetStrings(dicom.PerformedProcedureStepStatus, "IN PROGRESS")
	set.Set(dicom.Element{Tag: dicom.ScheduledStepAttributesSequence, VR: dicom.SQ, Items: []*dicom.Dataset{scheduled}})
	set.SetStrings(dicom.Modality, "CT")
	const step = "2.25.78000"
	if err := work.CreatePerformed(t.Context(), n.socketCaller(), step, set); err != nil {
		t.Fatal(err)
	}
	view := []string{"Modality=CT"}
	for i, c := range []struct {
		token       admin.HTTPTokenRequest
		read, write bool
	}{
		{admin.HTTPTokenRequest{Roles: []string{"clinician"}}, true, false},
		{admin.HTTPTokenRequest{Roles: []string{"clinician", "auditor"}}, true, false},
		{admin.HTTPTokenRequest{Roles: []string{"clinician", "curator"}}, true, true},
		{admin.HTTPTokenRequest{Roles: []string{"read"}, Sites: []string{"b"}}, false, true},
		{admin.HTTPTokenRequest{Roles: []string{"store"}, Sites: []string{"b"}}, false, true},
		{admin.HTTPTokenRequest{Roles: []string{"store"}, Issuers: []string{"SOUTH"}, View: view}, false, true},
		// Earlier releases made the following tokens too.
		{admin.HTTPTokenRequest{Roles: []string{"read"}}, true, true},
		{admin.HTTPTokenRequest{Roles: []string{"read"}, View: view}, true, true},
		{admin.HTTPTokenRequest{Roles: []string{"store"}, View: view}, true, true},
	} {
		c.token.Name = "user" + strconv.Itoa(i)
		roleToken(t, client, c.token)
		ae := catalog.Principal{Kind: catalog.PrincipalAE, Name: "CT1", User: c.token.Name}
		check := func(message string, err error, allowed bool) {
			if allowed && err != nil || !allowed && !errors.Is(err, status.ErrDenied) {
				t.Errorf("%s with %+v: %v, want allowed %t", message, c.token, err, allowed)
			}
		}
		_, err := work.Performed(t.Context(), ae, step)
		check("N-GET", err, c.read)
		_, err = work.PerformedSteps(t.Context(), ae, 10)
		check("list", err, c.read)
		check("N-CREATE", work.CreatePerformed(t.Context(), ae, step+"."+strconv.Itoa(i), set), c.write)
		check("N-SET", work.SetPerformed(t.Context(), ae, step, set), c.write)
	}
}
