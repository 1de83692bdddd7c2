package node

import (
	"context"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"osteon/dicomsvc/access"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// mountedAs serves the routes of the admin API to one caller.
func mountedAs(n *running, caller catalog.Principal) http.Handler {
	mux := http.NewServeMux()
	n.api.Mount(mux, func(*http.Request) catalog.Principal { return caller })
	return mux
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// TestEveryAdminRouteChecksItsAction walks the table with a token that does not exist, and with one
// that may only read. A denied caller gets 403, and the node reads none of the body.
func TestEveryAdminRouteChecksItsAction(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	if _, err := client.CreateHTTPToken(t.Context(), admin.HTTPTokenRequest{Name: "reader", Roles: []string{"read"}}); err != nil {
		t.Fatal(err)
	}
	routes := n.api.Routes()
	if len(routes) < 100 {
		t.Errorf("only %d routes", len(routes))
	}
	for _, name := range []string{"nobody", "reader"} {
		server := mountedAs(n, catalog.Principal{Kind: catalog.PrincipalToken, Name: name})
		for _, route := range routes {
			if !route.Guarded() {
				continue
			}
			body, w := strings.NewReader("{}"), httptest.NewRecorder()
			server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), route.Method, pathParameter.ReplaceAllString(route.Path, "1"), body))
			allowed := name == "reader" && (route.Action == access.Query || route.Action == access.Retrieve || route.Action == access.Worklist)
			if denied := w.Code == http.StatusForbidden; denied == allowed || denied && body.Len() != 2 {
				t.Errorf("%s %s as %s: status %d, %d bytes of the body unread; the action is %s", route.Method, route.Path, name, w.Code, body.Len(), route.Action)
			}
		}
	}
}

// A proposalSpy notes the batches that are proposed under a context that carries the spy.
type proposalSpy struct {
	catalog.Proposer

	mu      sync.Mutex
	batches []catalog.Batch
}

func (s *proposalSpy) Propose(ctx context.Context, entry []byte) (uint64, []byte, error) {
	if ctx.Value(s) != nil {
		batch, err := catalog.DecodeNote(entry)
		if err != nil {
			return 0, nil, err
		}
		s.mu.Lock()
		s.batches = append(s.batches, batch)
		s.mu.Unlock()
	}
	return s.Proposer.Propose(ctx, entry)
}

func (s *proposalSpy) take() (batches []catalog.Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	batches, s.batches = s.batches, nil
	return batches
}

// TestAdminActsAreProposedAsTheCaller: the ring's log names the admin who made a change. The test
// makes real changes, and then sends an empty request to every route of the table.
func TestAdminActsAreProposedAsTheCaller(t *testing.T) {
	t.Parallel()
	n, _ := registryNode(t, func(*config.Config) {})
	if err := put(n.Node, 1); err != nil {
		t.Fatal(err)
	}
	spy := &proposalSpy{Proposer: n.Ring()}
	n.Catalog().SetProposer(spy)
	server := mountedAs(n, catalog.Principal{Kind: catalog.PrincipalPerson, Name: "alice"})
	want := catalog.Principal{Kind: catalog.PrincipalPerson, Name: "alice", Node: n.ID()}
	send := func(method, path, body string) (*httptest.ResponseRecorder, int) {
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequestWithContext(context.WithValue(t.Context(), spy, true), method, path, strings.NewReader(body)))
		batches := spy.take()
		for _, b := range batches {
			if c, ok := b.Commands[0].(catalog.ChangeSetting); ok && c.Key == "deid/key/basic" {
				continue // a node creates the key of the built-in profile at its first use
			}
			if _, isClock := b.Commands[0].(catalog.ReportNode); !isClock && b.By != want { // a node reports its own time
				t.Errorf("%s %s: %T was proposed by %+v, want %+v", method, path, b.Commands[0], b.By, want)
			}
		}
		return w, len(batches)
	}
	for _, act := range [][3]string{
		{"POST", "/v1/ae", `{"title": "CT1", "services": ["store"]}`},
		{"DELETE", "/v1/ae/CT1"},
		{"POST", "/v1/http-tokens", `{"name": "viewer", "roles": ["read"]}`},
		{"DELETE", "/v1/http-tokens/viewer"},
		{"POST", "/v1/tokens", `{"valid": "1h"}`},
		{"PUT", "/v1/keys/escrow", `{}`},
		{"GET", "/v1/keys"},
		{"POST", "/v1/sites/a/timezone", `{"timezone": "UTC"}`},
		{"POST", "/v1/sites/a/pause", `{"force": true}`},
		{"POST", "/v1/sites/a/resume", `{}`},
		{"POST", "/v1/nodes/a1/cordon", `{"force": true}`},
		{"POST", "/v1/nodes/a1/uncordon", `{}`},
		{"POST", "/v1/repair/pause"},
		{"POST", "/v1/repair/resume"},
		{"POST", "/v1/compression/start"},
		{"POST", "/v1/compression/stop"},
		{"POST", "/v1/compression/dense/start", `{"older_than": "30d"}`},
		{"POST", "/v1/compression/dense/stop"},
		{"POST", "/v1/survive/rules", `{"survive": "none"}`},
		{"POST", "/v1/retention", `{"name": "all", "years": 100}`},
		{"DELETE", "/v1/retention/all"},
		{"POST", "/v1/studies/2.25.1/hold", `{"reason": "lawsuit"}`},
		{"POST", "/v1/studies/2.25.1/release", `{}`},
		{"POST", "/v1/freeze", `{"why": "audit"}`},
	} {
		if w, proposed := send(act[0], act[1], act[2]); w.Code != http.StatusOK || proposed == 0 && act[0] != "GET" {
			t.Errorf("%s %s: status %d, %d proposals: %s", act[0], act[1], w.Code, proposed, w.Body)
		}
	}
	for _, route := range n.api.Routes() {
		send(route.Method, pathParameter.ReplaceAllString(route.Path, "1"), "{}")
	}
}
