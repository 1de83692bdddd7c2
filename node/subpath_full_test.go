//go:build full

package node

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"osteon/node/config"
	"osteon/node/idp"
	"osteon/node/idp/idptest"
	"osteon/node/role"
)

func TestOpenIDSignInBehindASubPath(t *testing.T) {
	t.Parallel()
	const prefix, begin = "/imaging/pacs", "/api/v1/login/oidc/sso"
	op := idptest.StartOIDC(t, "http://127.0.0.1"+prefix+begin+"/callback")
	n, client := registryNode(t, func(*config.Config) {})
	if _, err := client.AddProvider(t.Context(), idp.Registration{Secret: op.ClientSecret, Spec: idp.Spec{
		Name: "sso", OIDC: &idp.OIDCSpec{Issuer: op.Issuer, ClientID: op.ClientID},
		Groups: []idp.Mapping{{Group: "radiology", Grant: role.Grant{Role: role.Clinician}}},
	}}); err != nil {
		t.Fatal(err)
	}
	// proxy returns the address of a proxy that adds a header to every request.
	proxy := func(header, value string) string {
		server := httptest.NewServer(http.StripPrefix(prefix, &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", n.servers.HTTPAddress()
			r.Out.Header.Set(header, value)
		}}))
		t.Cleanup(server.Close)
		return server.URL + prefix
	}
	telling, silent := proxy("X-Forwarded-Prefix", prefix), proxy("Sec-Fetch-Mode", "navigate")
	whoami := "return=" + url.QueryEscape(prefix+"/api/v1/whoami")
	for _, address := range []string{telling + begin + "?" + whoami, silent + begin + "?prefix=" + prefix + "/&" + whoami} {
		if page, err := idptest.SignIn(idptest.NewBrowser(), address, "alice", idptest.Password); err != nil || !strings.Contains(page.Body, `"alice@sso"`) {
			t.Errorf("%s: got %+v, %v", address, page, err)
		}
	}

	// A browser that is refused returns to the console.
	browser, last := idptest.NewBrowser(), ""
	browser.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		last = next.URL.String()
		return nil
	}
	if _, err := idptest.SignIn(browser, silent+begin+"?prefix="+prefix, "carol", idptest.Password); err != nil || last != silent+"/?sign-in-failed=403" {
		t.Errorf("a user without a role ends at %s: %v", last, err)
	}
	for _, bad := range []string{"pacs", "//other.example", "/a/../b", "/a%3Bb", "@other.example"} {
		if code, text := askWith(t, n, "", "GET", begin+"?prefix="+bad, ""); code != http.StatusBadRequest {
			t.Errorf("prefix %s: status %d, %s", bad, code, text)
		}
	}
}
