package node

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/node/admin"
	"osteon/node/auth"
	"osteon/node/auth/authtest"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// TestUserIdentities: a passcode is a token of the ring, a JSON Web Token has to be signed by a configured key for this archive and now; what cannot be
// checked is refused, or passed over where that is configured. A user may do what his token and his AE may.
// Behaviour 15.
func TestUserIdentities(t *testing.T) {
	t.Parallel()
	issuer, other := authtest.NewCA(t, "issuer"), authtest.NewCA(t, "other")
	keys := filepath.Join(t.TempDir(), "keys.pem")
	public, err := x509.MarshalPKIXPublicKey(issuer.Key.Public())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(keys, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o600); err != nil {
		t.Fatal(err)
	}
	n, client := registryNode(t, func(c *config.Config) {
		c.DIMSE.Users = config.UserIdentityConfig{JWTKeys: keys, JWTIssuer: "https://idp", JWTAudience: "osteon"}
	})
	made, err := client.CreateHTTPToken(t.Context(), admin.HTTPTokenRequest{Name: "reader", Roles: []string{"read"}})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	sign := func(key crypto.Signer, change func(*jwt.Claims)) []byte {
		s, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
		if err != nil {
			t.Fatal(err)
		}
		claims := jwt.Claims{Issuer: "https://idp", Audience: jwt.Audience{"osteon"}, Subject: "jane", Expiry: jwt.NewNumericDate(now.Add(time.Hour))}
		change(&claims)
		word, err := jwt.Signed(s).Claims(claims).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return []byte(word)
	}
	same := func(*jwt.Claims) {}
	shared, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: public}, nil) // the public key taken for a shared one
	if err != nil {
		t.Fatal(err)
	}
	confused, err := jwt.Signed(shared).Claims(jwt.Claims{Issuer: "https://idp", Subject: "jane"}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name            string
		kind            byte
		primary, second []byte
		user, says      string
	}{
		{"name", dul.IdentityUsername, []byte("anybody"), nil, "", ""},
		{"passcode", dul.IdentityPasscode, []byte("reader"), []byte(made.Token), "reader", ""},
		{"wrong passcode", dul.IdentityPasscode, []byte("reader"), []byte(made.Token + "x"), "", "do not match a valid token"},
		{"unknown user", dul.IdentityPasscode, []byte("nobody"), nil, "", "do not match a valid token"},
		{"JWT", dul.IdentityJWT, sign(issuer.Key, same), nil, "jwt:jane", ""},
		{"JWT of another key", dul.IdentityJWT, sign(other.Key, same), nil, "", "none of the configured keys"},
		{"JWT for somebody else", dul.IdentityJWT, sign(issuer.Key, func(c *jwt.Claims) { c.Audience = jwt.Audience{"mail"} }), nil, "", "audience"},
		{"JWT of another issuer", dul.IdentityJWT, sign(issuer.Key, func(c *jwt.Claims) { c.Issuer = "https://other" }), nil, "", "issuer"},
		{"expired JWT", dul.IdentityJWT, sign(issuer.Key, func(c *jwt.Claims) { c.Expiry = jwt.NewNumericDate(now.Add(-time.Hour)) }), nil, "", "expired"},
		{"eternal JWT", dul.IdentityJWT, sign(issuer.Key, func(c *jwt.Claims) { c.Expiry = nil }), nil, "", "expiry time"},
		{"JWT with a shared key", dul.IdentityJWT, []byte(confused), nil, "", "not a JSON Web Token"},
		{"no JWT", dul.IdentityJWT, []byte("a.b.c"), nil, "", "not a JSON Web Token"},
		{"Kerberos", dul.IdentityKerberos, []byte("ticket"), nil, "", "Kerberos"},
		{"SAML", dul.IdentitySAML, []byte("assertion"), nil, "", "SAML"},
	} {
		user, _, err := n.users.Verify(context.Background(), &dul.UserIdentity{Type: tt.kind, Primary: tt.primary, Secondary: tt.second})
		var told *dimse.IdentityError
		if user != tt.user || (err == nil) != (tt.says == "") || err != nil && (!errors.As(err, &told) || !strings.Contains(told.Why, tt.says) || told.Do == "") {
			t.Errorf("%s: user %q, %v; want %q, %q", tt.name, user, err, tt.user, tt.says)
		}
	}
	ignoring, err := auth.NewUsers(n.registry, config.UserIdentityConfig{Ignore: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []byte{dul.IdentityKerberos, dul.IdentitySAML, dul.IdentityJWT} {
		if _, _, err := ignoring.Verify(context.Background(), &dul.UserIdentity{Type: kind}); !errors.Is(err, dimse.ErrIdentityIgnored) {
			t.Errorf("type %d, to be ignored: %v", kind, err)
		}
	}
	may := func(user string, act access.Action) bool {
		return n.registry.Allow(catalog.Principal{Kind: catalog.PrincipalAE, Name: "CT1", User: user}, act)
	}
	if !may("", access.Store) || !may("jwt:jane", access.Store) || !may("reader", access.Query) || may("reader", access.Store) {
		t.Error("a user may not do what his token and his AE may")
	}
	south := admin.HTTPTokenRequest{Name: "south", Roles: []string{"read"}, View: []string{"InstitutionName=SOUTH*"}}
	if token, err := client.CreateHTTPToken(t.Context(), south); err != nil || !slices.Equal(token.View, south.View) {
		t.Errorf("a token with a view: %+v, %v", token.HTTPToken, err)
	}
	for token, want := range map[string]struct {
		keys  int
		known bool
	}{"south": {1, true}, "reader": {0, true}, "config-0": {0, true}, "jwt:jane": {0, true}, "revoked": {0, false}} {
		if keys, known := n.registry.View(token); len(keys) != want.keys || known != want.known {
			t.Errorf("the view of %s: %v, known %v; want %+v", token, keys, known, want)
		}
	}
	if !may("south", access.Query) || may("south", access.Worklist) {
		t.Error("who sees some studies only finds them, and no worklists")
	}
	if _, err := client.CreateHTTPToken(t.Context(), admin.HTTPTokenRequest{Name: "both", Roles: []string{"admin"}, View: south.View}); !errors.Is(err, config.ErrUsage) {
		t.Errorf("an admin with a view: %v", err)
	}
	if err := client.RevokeHTTPToken(t.Context(), "reader"); err != nil || may("reader", access.Query) {
		t.Errorf("revoked, and the user goes on: %v", err)
	}
}

func TestKerberosTicketWithAddressesIsForThoseCallers(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "keytab")
	keys, _ := authtest.KerberosRequest(t, "secret")
	if err := os.WriteFile(path, keys, 0o600); err != nil {
		t.Fatal(err)
	}
	n, _ := registryNode(t, func(c *config.Config) { c.DIMSE.Users.KerberosKeytab = path })
	for address, accepted := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false} {
		_, request := authtest.KerberosRequest(t, "secret", net.ParseIP("2001:db8::1"), net.ParseIP(address))
		conn, err := net.Dial("tcp", n.servers.DIMSEAddress())
		if err != nil {
			t.Fatal(err)
		}
		client, err := dimse.Dial(t.Context(), conn, dimse.ClientConfig{Association: dul.RequestorConfig{
			CallingAE: "WARD", CalledAE: "OSTEON", Timers: dul.Timers{Linger: 100 * time.Millisecond},
			Identity: &dul.UserIdentity{Type: dul.IdentityKerberos, Primary: request},
			Contexts: []dul.ProposedContext{{ID: 1, AbstractSyntax: dimse.VerificationClass, TransferSyntaxes: []string{dimse.ImplicitLittleEndian}}},
		}})
		if err == nil {
			client.Close()
		}
		if (err == nil) != accepted {
			t.Errorf("a ticket for %s: %v", address, err)
		}
	}
}
