//go:build full

package node

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/idp"
	"osteon/node/idp/idptest"
	"osteon/node/people"
	"osteon/node/role"
)

func TestPeopleSignInAtRealProviders(t *testing.T) {
	// Not parallel: another test could take the port before slapd binds it.
	op, dir := idptest.StartOIDC(t), idptest.StartLDAP(t)
	n, client := registryNode(t, func(*config.Config) {})
	if err := put(n.Node, 1); err != nil {
		t.Fatal(err)
	}
	ctx, base := t.Context(), "http://"+n.servers.HTTPAddress()
	const studies, begin = "/dicom-web/studies", "/api/v1/login/oidc/sso"
	get := func(browser *http.Client, token, path string, status int, text string) {
		t.Helper()
		request, _ := http.NewRequestWithContext(ctx, "GET", base+path, nil)
		if token != "" {
			request.Header.Set("Authorization", "Bearer "+token)
		}
		response, err := browser.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); response.StatusCode != status || !strings.Contains(string(body), text) {
			t.Errorf("%s: got %d %.300s; want %d with %q", path, response.StatusCode, body, status, text)
		}
	}
	plain := idptest.NewBrowser()
	search := func(token string, status int) {
		t.Helper()
		get(plain, token, studies, status, map[int]string{200: "2.25.1"}[status])
	}
	add := func(r idp.Registration) {
		t.Helper()
		if _, err := client.AddProvider(ctx, r); err != nil {
			t.Fatal(err)
		}
		if report, err := client.TestProvider(ctx, r.Name, admin.ProviderTest{}); err != nil || len(report.Problems) > 0 {
			t.Fatalf("got %+v, %v", report, err)
		}
	}
	groups := []idp.Mapping{{Group: "radiology", Grant: role.Grant{Role: role.Clinician}}, {Group: "pacs-admins", Grant: role.Grant{Role: role.Admin}}}
	sso := idp.Registration{Secret: op.ClientSecret, Spec: idp.Spec{
		Name: "sso", Groups: groups, OIDC: &idp.OIDCSpec{Issuer: op.Issuer, ClientID: op.ClientID},
	}}
	corp := idp.Registration{Secret: dir.BindPassword, Spec: idp.Spec{
		Name: "corp", Groups: groups, LDAP: &idp.LDAPSpec{URLs: []string{dir.URL}, BaseDN: dir.BaseDN, BindDN: dir.BindDN},
	}}
	search("", 200)
	add(sso)
	add(corp)
	search("", 401)
	if _, err := client.AddProvider(ctx, sso); err == nil || !strings.Contains(err.Error(), "--replace") {
		t.Errorf("a second provider of the same name: got %v", err)
	}

	// A browser gets a cookie, and its callback works only once.
	browser, callback := idptest.NewBrowser(), ""
	browser.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		if strings.HasSuffix(next.URL.Path, "/callback") {
			callback = next.URL.RequestURI()
		}
		return nil
	}
	if page, err := idptest.SignIn(browser, base+begin, "alice", idptest.Password); err != nil || !strings.Contains(page.Body, `"alice@sso"`) {
		t.Fatalf("got %+v, %v", page, err)
	}
	get(browser, "", studies, 200, "2.25.1")
	get(browser, "", "/api/v1/providers", 403, "")
	get(plain, "", callback, 401, "another browser")
	get(browser, "", callback, 401, "good once")
	if page, err := idptest.SignIn(idptest.NewBrowser(), base+begin, "carol", idptest.Password); err != nil || page.Status != 403 {
		t.Errorf("a user without a role: got %+v, %v", page, err)
	}

	// The command line gets a ticket, from either provider.
	remote, err := admin.DialURL(base, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	for name, want := range map[string]string{"nope": "no identity provider", "corp": "is a directory"} {
		if _, err := remote.BrowserLogin(waiting, name, func(string) { cancel() }); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("a browser sign-in at %s: got %v", name, err)
		}
	}
	bob, err := remote.BrowserLogin(waiting, "sso", func(address string) {
		if page, err := idptest.SignIn(idptest.NewBrowser(), address, "bob", idptest.Password); err != nil || !strings.Contains(page.Body, "as bob@sso") {
			t.Errorf("got %+v, %v", page, err)
			cancel()
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	get(plain, bob.Token, "/api/v1/providers/sso", 200, op.Issuer)
	alice, err := remote.Login(ctx, people.Credentials{User: "ALICE@corp", Password: idptest.Password})
	if err != nil || alice.User != "alice@corp" {
		t.Fatalf("got %+v, %v", alice, err)
	}
	search(alice.Token, 200)

	// Another site's page may post the provider's answer, and nothing else.
	for path, want := range map[string]string{begin + "/callback": "did not begin", begin: "another origin"} {
		form, _ := http.NewRequestWithContext(ctx, "POST", base+path, strings.NewReader("state=s&code=c"))
		form.Header.Set("Sec-Fetch-Site", "cross-site")
		response, err := plain.Do(form)
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), want) {
			t.Errorf("POST %s: got %s, want %q", path, body, want)
		}
		response.Body.Close()
	}

	// A viewer sends the provider's access tokens.
	for _, format := range []string{"jwt", "opaque"} {
		search(op.AccessToken(t, "alice", format, "osteon"), 200)
		search(op.AccessToken(t, "alice", format, "payroll"), 401)
	}
	for audience, problems := range map[string]int{"osteon": 0, "payroll": 1} {
		report, err := client.TestProvider(ctx, "sso", admin.ProviderTest{Token: op.AccessToken(t, "alice", "jwt", audience)})
		if err != nil || len(report.Problems) != problems {
			t.Errorf("a test of a token for %s: got %+v, %v", audience, report, err)
		}
	}
	op.RotateKey(t)
	search(op.AccessToken(t, "alice", "jwt", "osteon"), 200)

	// Sessions follow the mappings, and a provider that is added again does not revive them.
	sso.Replace, sso.Groups = true, groups[:1]
	add(sso)
	get(plain, bob.Token, "/api/v1/providers", 403, "")
	if err := client.RemoveProvider(ctx, "corp"); err != nil {
		t.Fatal(err)
	}
	add(corp)
	search(alice.Token, 401)

	// An outage ends no session.
	op.Stop()
	search(bob.Token, 200)
	search("opaque", 503)
}
