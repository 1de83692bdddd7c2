package admin

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/verdict"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/raft/catalog"
)

type keptRecords struct {
	mu   sync.Mutex
	list []access.Record
}

func (k *keptRecords) Record(_ context.Context, r access.Record) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.list = append(k.list, r)
}

// apiOf serves routes under a policy that allows everything. The bearer token "wrong" is refused,
// any other is a token of that name, and a request without one is anonymous.
func apiOf(routes ...Route) (http.Handler, *keptRecords) {
	kept := new(keptRecords)
	s := &Server{guard: access.New(access.Config{Recorder: kept, Now: time.Now}), routes: routes, standing: func() (v verdict.Verdict) { return v }}
	return s.API(func(r *http.Request) (catalog.Principal, error) {
		switch token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "); token {
		case "":
			return catalog.Principal{Kind: catalog.PrincipalAnonymous}, nil
		case "wrong":
			return catalog.Principal{}, withStatus(http.StatusUnauthorized, errors.New("the token is not known"))
		default:
			return catalog.Principal{Kind: catalog.PrincipalToken, Name: token}, nil
		}
	}, time.Now), kept
}

func askAPI(h http.Handler, method, target, token, body string, header ...string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	h.ServeHTTP(w, r)
	return w
}

var sampleRoutes = []Route{
	{"GET", "/v1/numbers", access.Admin, "List numbers.", answer(func(call) ([]int, error) { return []int{1, 2, 3, 4, 5}, nil })},
	{"POST", "/v1/echo", access.Admin, "Repeat a text.", answerTo(16, func(_ call, text string) (string, error) { return text, nil })},
	{"GET", "/v1/lost", access.Admin, "Fail.", answer(func(call) (none, error) { return none{}, fmt.Errorf("%w: no such thing", config.ErrNotFound) })},
	{"GET", "/v1/away", Anyone, "Redirect.", redirect(func(call) (string, error) { return "/api/v1/numbers", nil })},
}

func TestErrorsUnderTheAPIAreProblems(t *testing.T) {
	api, _ := apiOf(sampleRoutes...)
	for _, c := range []struct {
		method, target, token, body string
		header                      []string
		status                      int
		code                        string
	}{
		{"GET", "/api/v1/numbers", "", "", nil, 401, "unauthenticated"},
		{"GET", "/api/v1/numbers", "wrong", "", nil, 401, "unauthenticated"},
		{"GET", "/api/v1/nothing", "good", "", nil, 404, "no-route"},
		{"PUT", "/api/v1/numbers", "good", "", nil, 405, "no-route"},
		{"GET", "/api/v1/lost", "good", "", nil, 404, "not-found"},
		{"GET", "/api/v1/numbers?patient=1", "good", "", nil, 400, "usage"},
		{"GET", "/api/v1/numbers?%zz", "good", "", nil, 400, "usage"},
		{"GET", "/api/v1/numbers?page-size=0", "good", "", nil, 400, "usage"},
		{"GET", "/api/v1/numbers?page-size=10001", "good", "", nil, 400, "usage"},
		{"GET", "/api/v1/numbers?page-token=-1", "good", "", nil, 400, "usage"},
		{"POST", "/api/v1/echo", "good", "{", nil, 400, "usage"},
		{"POST", "/api/v1/echo", "good", `"more than sixteen bytes"`, nil, 400, "usage"},
		{"POST", "/api/v1/echo", "good", `"a"`, []string{"Origin", "https://other.example"}, 403, "denied"},
	} {
		w := askAPI(api, c.method, c.target, c.token, c.body, c.header...)
		var p Problem
		err := json.Unmarshal(w.Body.Bytes(), &p)
		if err != nil || w.Code != c.status || p.Status != c.status || p.Code != c.code || p.Title != http.StatusText(c.status) || p.Detail == "" {
			t.Errorf("%s %s: status %d, %s; want %d and %s", c.method, c.target, w.Code, w.Body, c.status, c.code)
		}
		h := w.Header()
		if h.Get("Content-Type") != problemMediaType || h.Get("Cache-Control") != "no-store" ||
			(c.status == 401) != (h.Get("WWW-Authenticate") != "") || (c.status == 405) != (h.Get("Allow") == "GET") {
			t.Errorf("%s %s: header %v", c.method, c.target, h)
		}
	}
}

func TestRefusedCredentialIsRecorded(t *testing.T) {
	api, kept := apiOf(sampleRoutes...)
	askAPI(api, "GET", "/api/v1/numbers", "wrong", "")
	want := catalog.Principal{Kind: catalog.PrincipalAnonymous, From: "192.0.2.1", Door: access.DoorAPI}
	if len(kept.list) != 1 || !kept.list[0].Denied || kept.list[0].Who != want {
		t.Errorf("records %+v, want one denial of %+v", kept.list, want)
	}
}

// The policy lets anonymous callers and the tokens of the configuration file do everything.
func TestCallersWithoutARoleCannotAdminister(t *testing.T) {
	routes := table(handlers{})
	for i := range routes {
		routes[i].serve = func(*response, call) error { return nil }
	}
	api, _ := apiOf(routes...)
	for _, route := range routes {
		open := route.OnPort || slices.Contains([]access.Action{Anyone, access.Observe, access.Query, access.Retrieve}, route.Action)
		for token, want := range map[string]int{"": 401, auth.ConfigTokenPrefix + "1": 403, "named": 200} {
			if open || token != "" && route.Action == SignedIn {
				want = 200
			}
			if w := askAPI(api, route.Method, apiPrefix+pathParameter.ReplaceAllString(route.Path, "1"), token, ""); w.Code != want {
				t.Errorf("%s %s with the token %q: status %d, want %d", route.Method, route.Path, token, w.Code, want)
			}
		}
	}
}

func TestClientOverHTTPS(t *testing.T) {
	api, _ := apiOf(sampleRoutes...)
	server := httptest.NewUnstartedServer(api)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	dial := func(token string, roots *x509.CertPool) conn {
		client, err := DialURL(server.URL+"/api/v1/", token, roots)
		if err != nil {
			t.Fatal(err)
		}
		return client.ringClient.conn
	}

	for _, query := range []url.Values{nil, {"page-size": {"2"}}, {"page-size": {"5"}}} {
		var got []int
		err := eachItem(t.Context(), dial("good", roots), "/v1/numbers", query, func(n int) error {
			got = append(got, n)
			return nil
		})
		if err != nil || !slices.Equal(got, []int{1, 2, 3, 4, 5}) {
			t.Errorf("pages with %v: %v, %v", query, got, err)
		}
	}
	for _, c := range []struct {
		conn conn
		path string
		is   error
		says string
	}{
		{dial("wrong", roots), "/v1/numbers", ErrNotSignedIn, "the token is not known"},
		{dial("good", roots), "/v1/lost", config.ErrNotFound, "no such thing"},
		{dial("good", roots), "/v1/newer", ErrOlderNode, "404"},
		{dial("good", roots), "/v1/away", nil, "303"},
		{dial("good", x509.NewCertPool()), "/v1/numbers", config.ErrRing, "--ca-file"},
	} {
		err := c.conn.call(t.Context(), "GET", c.path, nil, new(any))
		if c.is != nil && !errors.Is(err, c.is) || !strings.Contains(fmt.Sprint(err), c.says) {
			t.Errorf("%s: %v; want %v with %q", c.path, err, c.is, c.says)
		}
	}
}

func TestPageEndsWhereItsLinkBegins(t *testing.T) {
	api, _ := apiOf(sampleRoutes...)
	for query, want := range map[string]string{
		"page-size=2":              "[1,2]\n" + `</api/v1/numbers?page-size=2&page-token=2>; rel="next"`,
		"page-size=2&page-token=3": "[4,5]\n",
		"page-token=9":             "[]\n",
	} {
		w := askAPI(api, "GET", "/api/v1/numbers?"+query, "good", "")
		if got := w.Body.String() + w.Header().Get("Link"); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}

func TestNodeURL(t *testing.T) {
	for text, want := range map[string]string{
		"https://PACS.example:8104/":       "https://pacs.example:8104",
		"https://pacs.example/a/api/v1":    "https://pacs.example/a",
		"http://127.0.0.1:8104":            "http://127.0.0.1:8104",
		"http://[::1]:8104":                "http://[::1]:8104",
		"http://localhost:8104":            "http://localhost:8104",
		"http://pacs.example":              "",
		"http://192.0.2.1":                 "",
		"https://user:secret@pacs.example": "",
		"https://pacs.example?a":           "",
		"pacs.example:8104":                "",
		"https://":                         "",
	} {
		got, err := NodeURL(text)
		if got != want || (want == "") != errors.Is(err, config.ErrUsage) || strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("NodeURL(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestSlowPeerGetsNoNewTime(t *testing.T) {
	start := time.Unix(1000, 0)
	now, deadline := start, time.Time{}
	p := pace{now: func() time.Time { return now }, setDeadline: func(at time.Time) error {
		deadline = at
		return nil
	}}
	read := func(n int, wait time.Duration) (allowed time.Duration) {
		p.transfer(func([]byte) (int, error) {
			allowed, now = deadline.Sub(now), now.Add(wait)
			return n, nil
		}, nil, 0)
		if !deadline.IsZero() {
			t.Error("the deadline outlasts the transfer")
		}
		now = now.Add(time.Hour) // the node's own work
		return allowed
	}
	got := []time.Duration{read(1, 20*time.Second), read(5*paceBytes, 0), read(1, 0)}
	if want := []time.Duration{30 * time.Second, 10 * time.Second, 15 * time.Second}; !slices.Equal(got, want) {
		t.Errorf("the reads may wait for %v, want %v", got, want)
	}
}

func TestOpenAPIDocumentHasEveryRoute(t *testing.T) {
	routes := table(handlers{})
	api, _ := apiOf(routes...)
	w := askAPI(api, "GET", "/api/v1/openapi.json", "", "")
	var document struct {
		OpenAPI string
		Paths   map[string]map[string]struct {
			OperationID, Summary string
			RequestBody          any
			Security             *[]any
		}
	}
	if err := json.Unmarshal(w.Body.Bytes(), &document); err != nil || document.OpenAPI != "3.1.0" {
		t.Fatalf("status %d, version %q: %v", w.Code, document.OpenAPI, err)
	}
	seen := map[string]bool{}
	for _, route := range routes {
		op := document.Paths[apiPrefix+route.Path][strings.ToLower(route.Method)]
		if op.Summary != route.Summary || seen[op.OperationID] || (op.RequestBody != nil) != (route.Request.Format != "") || (op.Security != nil) != (route.Action == Anyone) {
			t.Errorf("%s %s is described as %+v", route.Method, route.Path, op)
		}
		seen[op.OperationID] = true
	}
}
