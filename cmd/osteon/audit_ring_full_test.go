//go:build full

package main

import (
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"osteon/dicomsvc/audit"
	"osteon/node/config"
	"osteon/node/idp/idptest"
)

// Two people sign in through real providers and read a study. Their site is then killed, and another
// site still knows what they did. The audit repository is down at first, and gets its messages later.
func TestAuditSurvivesTheSiteThatServedThePeople(t *testing.T) {
	t.Parallel()
	sso, directory, repository := idptest.StartOIDC(t), idptest.StartLDAP(t), newRepository(t)
	dir := t.TempDir()
	writeDevConfig(t, dir, "a1", func(c *config.Config) {
		c.Audit.Syslog = config.SyslogConfig{To: repository.address, CA: repository.ca}
	})
	r := startRingIn(t, dir, 3, 1)
	a, b := r.node("a1"), r.node("b1")
	must := func(n *testNode, args ...string) string {
		t.Helper()
		got := osteon(t, append([]string{"--dir", n.Dir}, args...)...)
		if got.code != 0 {
			t.Fatalf("osteon %v: %+v", args, got)
		}
		return got.out
	}
	in := noiseInstance(1, 1, 1, 4096, 1)
	r.mustStore(a, in)
	r.eventually("doctor to report the repository", func() bool {
		return strings.Contains(osteon(t, "--dir", a.Dir, "doctor").out, "audit records are queued")
	})
	repository.start()
	must(a, "idp", "add", "sso", "--oidc", sso.Issuer, "--client-id", sso.ClientID, "--secret-file", sso.SecretFile,
		"--group", "radiology=clinician")
	must(a, "idp", "add", "corp", "--ldap", directory.URL, "--base-dn", directory.BaseDN, "--bind-dn", directory.BindDN,
		"--secret-file", directory.SecretFile, "--group", "radiology=clinician")

	read := func(client *http.Client, token string) int {
		t.Helper()
		req, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+a.HTTP+"/dicom-web/studies/"+in.study, nil)
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		io.Copy(io.Discard, resp.Body)
		return resp.StatusCode
	}
	alice, bob := idptest.NewBrowser(), idptest.NewBrowser()
	if code := read(alice, ""); code != http.StatusUnauthorized {
		t.Errorf("an anonymous read got %d", code)
	}
	if page, err := idptest.SignIn(alice, "http://"+a.HTTP+"/api/v1/login/oidc/sso", "alice", idptest.Password); err != nil || page.Status != 200 {
		t.Fatalf("sign in through OIDC: %+v, %v", page, err)
	}
	resp, err := bob.Post("http://"+a.HTTP+"/api/v1/login", "application/json",
		strings.NewReader(fmt.Sprintf(`{"user":"bob@corp","password":%q}`, idptest.Password)))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var session struct{ Token string }
	if err := json.NewDecoder(resp.Body).Decode(&session); err != nil || session.Token == "" {
		t.Fatalf("sign in through LDAP: %s, %v", resp.Status, err)
	}
	if first, second := read(alice, ""), read(bob, session.Token); first != 200 || second != 200 {
		t.Fatalf("the reads got %d and %d", first, second)
	}

	namesBoth := func() bool {
		var records []audit.Record
		if err := json.Unmarshal([]byte(must(b, "audit", "list", "--study", in.study, "--json")), &records); err != nil {
			t.Fatal(err)
		}
		readers := map[string]bool{}
		for _, record := range records {
			if record.Action == "retrieve" && !record.Failed && record.Site == "a" && record.From == "127.0.0.1" {
				readers[record.User] = true
			}
		}
		return readers["alice@sso"] && readers["bob@corp"]
	}
	r.eventually("the records to reach site b", namesBoth)
	r.eventually("the repository to get the queued store and both reads", func() bool {
		text := string(repository.received.bytes())
		return strings.Contains(text, `EventActionCode="C"`) && strings.Contains(text, in.study) &&
			strings.Contains(text, `UserID="alice@sso"`) && strings.Contains(text, `UserID="bob@corp"`)
	})
	r.kill(r.site("a")...)
	if !namesBoth() {
		t.Error("site b no longer names both readers")
	}
	t.Log(must(b, "audit", "list", "--study", in.study), must(b, "audit", "verify"))
}

// A repository is a syslog server that drops every connection until it is started.
type repository struct {
	address, ca string
	settings    *tls.Config
	started     chan struct{}
	received    output
}

func newRepository(t *testing.T) *repository {
	lender := httptest.NewTLSServer(nil) // it has a certificate for 127.0.0.1
	lender.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	r := &repository{address: l.Addr().String(), ca: filepath.Join(t.TempDir(), "ca.pem"), settings: lender.TLS, started: make(chan struct{})}
	if err := os.WriteFile(r.ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: lender.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			select {
			case <-r.started:
				conn = tls.Server(conn, r.settings)
				io.Copy(&r.received, conn)
			default:
			}
			conn.Close()
		}
	}()
	return r
}

func (r *repository) start() { close(r.started) }
