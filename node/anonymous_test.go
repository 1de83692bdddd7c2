package node

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"osteon/node/admin"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/health"
)

// askHTTP sends a request to the node's HTTP listener, and returns the status and the body.
func askHTTP(t *testing.T, n *running, method, path string, header ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.servers.HTTPAddress()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

func accessHealth(t *testing.T, n *running, check string) health.Health {
	for _, f := range n.health.Doctor(t.Context()).Findings {
		if f.Check == check {
			return f.Health
		}
	}
	return ""
}

// The default is decided when the node is created, and not by the image that runs it later.
func TestTokenDefaultStaysWithTheDirectory(t *testing.T) {
	t.Parallel()
	no := false
	for _, createdByImage := range []bool{true, false} {
		cfg := testConfig(t, filepath.Join(t.TempDir(), "a1"))
		cfg.HTTP.AuthForNewNode = createdByImage
		if _, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
			t.Fatal(err)
		}
		cfg.HTTP.AuthForNewNode = true
		if _, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err == nil {
			t.Fatal("a second init succeeded")
		}
		n := startNode(t, cfg)
		await(t, "node ready", func() bool { return n.Ready() == nil })
		for _, request := range []string{"GET /dicom-web/studies", "GET /changes", "GET /admin/v1/corrections", "DELETE /dicom-web/studies/1.2?force=true"} {
			method, path, _ := strings.Cut(request, " ")
			if status, _ := askHTTP(t, n, method, path); (status == http.StatusUnauthorized) != createdByImage {
				t.Errorf("created by the image %t: %s gives %d", createdByImage, request, status)
			}
		}
		for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
			if status, _ := askHTTP(t, n, "GET", path); status != http.StatusOK {
				t.Errorf("%s gives %d", path, status)
			}
		}
		if got := accessHealth(t, n, "http auth"); (got == health.HealthWarn) == createdByImage {
			t.Errorf("created by the image %t: the check says %q", createdByImage, got)
		}
		n.end(t)
		if cfg.HTTP.Auth = &no; auth.RequiresToken(cfg, config.Env{}.Filled()) {
			t.Error("http.auth: false does not override the directory")
		}
	}
}

func TestForwardedRequestWithoutTokenRaisesAlarm(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Trial = true })
	token, err := client.CreateHTTPToken(t.Context(), admin.HTTPTokenRequest{Name: "viewer", Roles: []string{"read"}})
	if err != nil {
		t.Fatal(err)
	}
	askHTTP(t, n, "GET", "/dicom-web/studies")
	askHTTP(t, n, "GET", "/readyz", "X-Forwarded-For", "192.0.2.1")
	askHTTP(t, n, "OPTIONS", "/dicom-web/studies", "X-Forwarded-For", "192.0.2.1")
	askHTTP(t, n, "GET", "/dicom-web/studies", "X-Forwarded-For", "192.0.2.1", "Authorization", "Bearer "+token.Token)
	if auth, proxy := accessHealth(t, n, "http auth"), accessHealth(t, n, "http proxy"); auth != "" || proxy != health.HealthGood {
		t.Fatalf("after harmless requests, a trial node says %q and %q", auth, proxy)
	}
	want := 0
	counted := func(what string) {
		t.Helper()
		want++
		if got, _ := n.servers.Forwarded(); got != want {
			t.Fatalf("%s: counted %d, want %d", what, got, want)
		}
	}
	for _, name := range []string{
		"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port", "X-Forwarded-Server",
		"X-Forwarded-Prefix", "X-Original-Forwarded-For", "X-Real-Ip", "X-Real-IP", "X-Client-Ip", "X-Cluster-Client-Ip", "True-Client-Ip",
		"Cf-Connecting-Ip", "X-Envoy-External-Address",
	} {
		for _, path := range []string{"/dicom-web/studies", "/changes", "/admin/v1/corrections"} {
			if status, _ := askHTTP(t, n, "GET", path, name, "192.0.2.1"); status != http.StatusOK {
				t.Errorf("%s with %s gives %d: an open node must stay open", path, name, status)
			}
			counted(name)
		}
	}
	for _, header := range []string{"PROXY TCP4 192.0.2.1 127.0.0.1 1 2\r\n", "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00"} {
		conn, err := net.Dial("tcp", n.servers.HTTPAddress())
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, header+"GET /dicom-web/studies HTTP/1.0\r\n\r\n")
		io.Copy(io.Discard, conn)
		conn.Close()
		counted("PROXY protocol")
	}
	if _, metrics := askHTTP(t, n, "GET", "/metrics"); !strings.Contains(metrics, `osteon_node_concern{check="http proxy"} 2`) {
		t.Error("the metric does not raise the alarm")
	}
	n.ahead.Add(int64(24*time.Hour + time.Minute))
	if got := accessHealth(t, n, "http proxy"); got != health.HealthGood {
		t.Errorf("a day later the check says %q", got)
	}
}
