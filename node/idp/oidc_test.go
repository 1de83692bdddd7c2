package idp

import (
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"osteon/node/config"
	"osteon/node/people"
)

func testMAC(label string, parts ...[]byte) [32]byte {
	return sha256.Sum256(fmt.Appendf(nil, "key of a test %q %q", label, parts))
}

// A scripted is an OpenID provider that says what a test tells it to, wrong things too.
type scripted struct {
	*httptest.Server
	registry *Registry
	cat      *memoryCatalog
	seconds  atomic.Int64 // the clock

	mu      sync.Mutex
	key     ed25519.PrivateKey
	answers map[string]any // by path
	calls   map[string]int
}

func newScripted(t *testing.T) *scripted {
	s := &scripted{answers: map[string]any{}, calls: map[string]int{}}
	s.seconds.Store(1_800_000_000)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.calls[r.URL.Path]++
		w.Header().Set("Content-Type", "application/json")
		if s.answers[r.URL.Path] == nil {
			w.WriteHeader(http.StatusUnauthorized)
		}
		json.NewEncoder(w).Encode(s.answers[r.URL.Path])
	}))
	t.Cleanup(s.Close)
	s.answer("/.well-known/openid-configuration", discovery{
		Issuer: s.URL, Authorization: s.URL + "/auth", Token: s.URL + "/token", JWKS: s.URL + "/keys",
		UserInfo: s.URL + "/me", Introspection: s.URL + "/introspect",
	})
	s.rotate()
	s.cat = new(memoryCatalog).put(t, oidcRecord(s.URL))
	// Each reading moves the clock, so that no fetch of keys has to pause.
	s.registry = NewRegistry(s.cat, config.Env{Now: func() time.Time { return time.Unix(s.seconds.Add(1), 0) }})
	return s
}

func (s *scripted) answer(path string, value any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers[path] = value
}

func (s *scripted) callsOf(path string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[path]
}

func (s *scripted) rotate() {
	_, s.key, _ = ed25519.GenerateKey(nil)
	s.answer("/keys", claims{"keys": []any{claims{"kty": "unknown"}, jose.JSONWebKey{Key: s.key.Public()}}})
}

// claims returns valid claims with changes. A nil value removes a claim.
func (s *scripted) claims(changes claims) claims {
	c := claims{
		"iss": s.URL, "aud": "osteon", "sub": "7", "exp": s.seconds.Load() + 3600, "scope": "images",
		"preferred_username": "alice", "groups": []string{"canteen", "radiology"},
	}
	maps.Copy(c, changes)
	maps.DeleteFunc(c, func(_ string, value any) bool { return value == nil })
	return c
}

func sign(t *testing.T, algorithm jose.SignatureAlgorithm, key any, c claims) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	payload, _ := json.Marshal(c)
	signed, err := signer.Sign(payload)
	if err != nil {
		t.Fatal(err)
	}
	token, _ := signed.CompactSerialize()
	return token
}

func (s *scripted) token(t *testing.T, changes claims) string {
	return sign(t, jose.EdDSA, s.key, s.claims(changes))
}

var aliceAtSSO = people.Identity{Name: "alice", Provider: "sso", Groups: []string{"radiology"}}

func (s *scripted) expect(t *testing.T, what, token string, want error) {
	t.Helper()
	got, err := s.registry.CheckToken(t.Context(), token)
	if !errors.Is(err, want) || want == nil && !reflect.DeepEqual(got.Identity, aliceAtSSO) {
		t.Errorf("%s: got %+v, %v; want %v", what, got, err, want)
	}
}

func TestOnlyValidAccessTokensPass(t *testing.T) {
	s := newScripted(t)
	s.expect(t, "valid", s.token(t, nil), nil)
	s.expect(t, "lists of one", s.token(t, claims{"aud": []string{"other", "osteon"}, "groups": "radiology"}), nil)
	for what, changes := range map[string]claims{
		"expired":              {"exp": s.seconds.Load() - 1},
		"no expiry":            {"exp": nil},
		"not yet valid":        {"nbf": s.seconds.Load() + 3000},
		"other issuer":         {"iss": s.URL + "/other"},
		"other audience":       {"aud": "payroll", "client_id": "osteon"},
		"no audience":          {"aud": nil},
		"no subject":           {"sub": nil},
		"ID token":             {"scope": nil},
		"ID token with scope":  {"at_hash": "x"},
		"refresh token":        {"typ": "Refresh"},
		"bound to a key":       {"cnf": claims{"jkt": "x"}},
		"line break in a name": {"preferred_username": "alice\nroot"},
	} {
		s.expect(t, what, s.token(t, changes), people.ErrRejected)
	}
	_, stranger, _ := ed25519.GenerateKey(nil)
	s.expect(t, "other key", sign(t, jose.EdDSA, stranger, s.claims(nil)), people.ErrRejected)
	s.expect(t, "public key as a secret", sign(t, jose.HS256, []byte(s.key.Public().(ed25519.PublicKey)), s.claims(nil)), people.ErrRejected)
	unsigned := b64.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(s.token(t, nil), ".")[1] + "."
	s.expect(t, "unsigned", unsigned, people.ErrRejected)

	bare := s.token(t, claims{"preferred_username": nil, "groups": nil})
	s.answer("/me", s.claims(nil))
	s.expect(t, "groups in UserInfo", bare, nil)
	s.answer("/me", s.claims(claims{"sub": "8"}))
	if got, err := s.registry.CheckToken(t.Context(), bare); err != nil || got.Name != "7" || got.Groups != nil {
		t.Errorf("UserInfo of another user: got %+v, %v", got, err)
	}

	nested := oidcRecord(s.URL)
	nested.OIDC.GroupsClaim, nested.OIDC.Audiences = "realm.roles", []string{"pacs"}
	s.cat.put(t, nested)
	s.expect(t, "nested groups", s.token(t, claims{"aud": "pacs", "groups": nil, "realm": claims{"roles": []string{"radiology"}}}), nil)
}

func TestOpaqueTokensAreIntrospected(t *testing.T) {
	s := newScripted(t)
	for what, changes := range map[string]claims{
		"valid": nil, "inactive": {"active": false}, "refresh token": {"token_type": nil},
		"other audience": {"aud": "payroll"}, "other client": {"aud": nil, "client_id": "payroll"}, "expired": {"exp": 1},
	} {
		c := claims{"active": true, "token_type": "Bearer"}
		maps.Copy(c, changes)
		s.answer("/introspect", s.claims(c))
		want := people.ErrRejected
		if changes == nil {
			want = nil
		}
		s.expect(t, what, "opaque", want)
	}
	before := s.callsOf("/introspect")
	s.expect(t, "a token of Osteon", "osteon-http-1.revoked", people.ErrRejected)
	second := oidcRecord(s.URL + "/second")
	second.Name = "second"
	s.cat.put(t, oidcRecord(s.URL), second)
	s.expect(t, "two providers", "opaque", people.ErrRejected)
	if s.callsOf("/introspect") != before {
		t.Error("a provider saw a token that may be another's")
	}
}

func TestKeysRotateAndOutliveAnOutage(t *testing.T) {
	s := newScripted(t)
	first := s.token(t, nil)
	s.expect(t, "first key", first, nil)
	s.expect(t, "first key again", first, nil)
	if n := s.callsOf("/keys"); n != 1 {
		t.Errorf("the keys were fetched %d times", n)
	}
	s.rotate()
	second := s.token(t, nil)
	s.expect(t, "new key", second, nil)
	s.rotate()
	s.seconds.Add(int64(keysAgeMax.Seconds()))
	s.expect(t, "withdrawn key", second, people.ErrRejected)
	s.Close()
	s.seconds.Add(int64(keysAgeMax.Seconds()))
	s.expect(t, "known key in an outage", s.token(t, nil), nil)
	s.expect(t, "unknown key in an outage", first, ErrUnreachable)
}

func TestCodeFlowChecksEveryLink(t *testing.T) {
	s := newScripted(t)
	f := flow{s.registry, testMAC}
	start := Start{Provider: "SSO", Origin: "https://pacs.example.org", Challenge: Challenge("secret")}
	for what, c := range map[string]struct {
		idToken  claims
		provider string
		change   func(*Answer)
	}{
		"valid":          {},
		"other nonce":    {idToken: claims{"nonce": "other"}},
		"other audience": {idToken: claims{"aud": "payroll"}},
		"other party":    {idToken: claims{"azp": "payroll"}},
		"other issuer":   {idToken: claims{"iss": "https://other.example.org"}},
		"expired token":  {idToken: claims{"exp": 1}},
		"other callback": {provider: "second"},
		"other browser":  {change: func(a *Answer) { a.Secret = "other" }},
		"changed state":  {change: func(a *Answer) { a.State = "e30" + a.State }},
		"denied":         {change: func(a *Answer) { a.Error = "access_denied" }},
		"too late":       {change: func(*Answer) { s.seconds.Add(int64(AttemptLife.Seconds())) }},
	} {
		page, err := f.begin(t.Context(), start)
		if err != nil {
			t.Fatal(err)
		}
		u, _ := url.Parse(page)
		query := u.Query()
		if query.Get("redirect_uri") != "https://pacs.example.org/api/v1/login/oidc/sso/callback" || query.Get("code_challenge_method") != "S256" {
			t.Fatalf("the login page is %s", page)
		}
		idToken := claims{"nonce": query.Get("nonce")}
		maps.Copy(idToken, c.idToken)
		s.answer("/token", claims{"access_token": "a", "token_type": "Bearer", "id_token": s.token(t, idToken)})
		answer := Answer{State: query.Get("state"), Code: "code", Secret: "secret"}
		if c.change != nil {
			c.change(&answer)
		}
		id, _, err := f.finish(t.Context(), cmp.Or(c.provider, "sso"), answer)
		if what == "valid" && !reflect.DeepEqual(id, aliceAtSSO) || what != "valid" && !errors.Is(err, people.ErrRejected) {
			t.Errorf("%s: got %+v, %v", what, id, err)
		}
	}
	for _, start.Return = range []string{"https://other.example.org", "//other.example.org", `/\other.example.org`, "/\t/other.example.org"} {
		if _, err := f.begin(t.Context(), start); !errors.Is(err, config.ErrUsage) {
			t.Errorf("return to %q: got %v", start.Return, err)
		}
	}
}
