package idptest

import (
	"bufio"
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"
)

//go:embed provider.cjs
var providerScript []byte

// An OIDC is a running OpenID provider. It requires PKCE. As the standard prescribes for the code
// flow, it reports names and groups at its UserInfo endpoint and not in the ID token.
type OIDC struct {
	Issuer                 string
	ClientID, ClientSecret string
	// SecretFile holds ClientSecret.
	SecretFile string
	// Stop ends the provider before the test does.
	Stop func()
}

// StartOIDC starts a provider. Its client may redirect to the callback of a provider named "sso" at
// any HTTP port of 127.0.0.1, and to the given URLs.
func StartOIDC(t testing.TB, redirects ...string) *OIDC {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	modules := filepath.Join(cache, "osteon-test-clients", "node_modules")
	if _, err := os.Stat(filepath.Join(modules, "oidc-provider")); err != nil {
		t.Fatalf("oidc-provider is not in %s: run .ci/deps", modules)
	}
	dir := t.TempDir()
	o := &OIDC{ClientID: "osteon", ClientSecret: "client secret of a test"}
	o.SecretFile = write(t, dir, "secret", []byte(o.ClientSecret+"\n"))
	settings, _ := json.Marshal(map[string]any{
		"clientID": o.ClientID, "clientSecret": o.ClientSecret, "password": Password,
		"redirects": append([]string{"http://127.0.0.1/api/v1/login/oidc/sso/callback"}, redirects...),
	})
	cmd := exec.Command(program(t, "node"), write(t, dir, "provider.cjs", providerScript), string(settings))
	cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if _, err := cmd.StdinPipe(); err != nil { // the provider ends with this process
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	o.Stop, _ = start(t, cmd)
	defer time.AfterFunc(patience, o.Stop).Stop()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if issuer, ok := strings.CutPrefix(lines.Text(), "issuer "); ok {
			o.Issuer = issuer
			go io.Copy(io.Discard, out)
			return o
		}
	}
	o.Stop()
	t.Fatalf("oidc-provider did not start: %s", &stderr)
	return nil
}

func write(t testing.TB, dir, name string, content []byte) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// RotateKey replaces the provider's signing key and withdraws the old one.
func (o *OIDC) RotateKey(t testing.TB) {
	t.Helper()
	res, err := NewBrowser().Post(o.Issuer+"/rotate", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
}

// NewBrowser returns a client that keeps cookies and follows redirects.
func NewBrowser() *http.Client {
	jar, _ := cookiejar.New(nil)
	return &http.Client{Jar: jar, Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
}

// A Page is where a browser ends up.
type Page struct {
	URL    *url.URL
	Status int
	Header http.Header
	Body   string
}

// SignIn opens address in browser, follows it to the provider's login page, and submits the form.
// It returns the page at the end of the redirects that follow.
func SignIn(browser *http.Client, address, user, password string) (Page, error) {
	page, err := read(browser.Get(address))
	if err != nil {
		return page, err
	}
	if !strings.Contains(page.Body, `name="password"`) {
		return page, fmt.Errorf("%s is no login page: status %d: %.500s", page.URL, page.Status, page.Body)
	}
	return read(browser.PostForm(page.URL.String(), url.Values{"login": {user}, "password": {password}}))
}

func read(res *http.Response, err error) (Page, error) {
	if err != nil {
		return Page{}, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return Page{res.Request.URL, res.StatusCode, res.Header, string(body)}, err
}

// AccessToken signs user in to another client, as a viewer would, and returns an access token for
// audience. format is "jwt" or "opaque".
func (o *OIDC) AccessToken(t testing.TB, user, format, audience string) string {
	t.Helper()
	viewer := oauth2.Config{
		ClientID: "viewer", RedirectURL: "http://127.0.0.1/viewer", Scopes: []string{"openid", "images"},
		Endpoint: oauth2.Endpoint{AuthURL: o.Issuer + "/auth", TokenURL: o.Issuer + "/token", AuthStyle: oauth2.AuthStyleInParams},
	}
	browser, code := NewBrowser(), ""
	browser.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		if next.URL.Path != "/viewer" {
			return nil
		}
		code = next.URL.Query().Get("code")
		return http.ErrUseLastResponse
	}
	verifier := oauth2.GenerateVerifier()
	resource := oauth2.SetAuthURLParam("resource", "urn:"+format+":"+audience)
	page, err := SignIn(browser, viewer.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier), resource), user, Password)
	if err != nil || code == "" {
		t.Fatalf("sign %s in to the viewer: %v: %+v", user, err, page)
	}
	token, err := viewer.Exchange(context.WithValue(t.Context(), oauth2.HTTPClient, browser), code, oauth2.VerifierOption(verifier))
	if err != nil {
		t.Fatal(err)
	}
	return token.AccessToken
}
