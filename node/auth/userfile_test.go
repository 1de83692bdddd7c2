package auth

import (
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/beevik/etree"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"osteon/dicomsvc/dul"
	"osteon/node/auth/authtest"
	"osteon/node/config"
)

// A rotated key counts without a restart, the old key stops counting, and a damaged file changes nothing.
func TestUserKeysAreReloaded(t *testing.T) {
	read := func(name string) []byte {
		raw, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	certificate := func(ca *authtest.CA) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw})
	}
	samlTime, issuer := time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC), authtest.NewCA(t, "issuer")
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: issuer.Key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: "idp", Audience: jwt.Audience{"osteon"}, Subject: "jane", Expiry: jwt.NewNumericDate(samlTime.Add(time.Hour))}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	rightKeytab, _ := authtest.KerberosRequest(t, "right")
	otherKeytab, _ := authtest.KerberosRequest(t, "other")
	path := filepath.Join(t.TempDir(), "keys")
	for _, tt := range []struct {
		setting      string
		cfg          config.UserIdentityConfig
		kind         byte
		now          time.Time
		right, other []byte
		proof        func() []byte
	}{
		{"jwt_keys", config.UserIdentityConfig{JWTKeys: path, JWTIssuer: "idp", JWTAudience: "osteon"}, dul.IdentityJWT, samlTime,
			append([]byte("\ufeff"), certificate(issuer)...), certificate(authtest.NewCA(t, "other")), func() []byte { return []byte(token) }},
		{"saml_certs", config.UserIdentityConfig{SAMLCerts: path, SAMLIssuer: "https://idp.example.org", SAMLAudience: "osteon"}, dul.IdentitySAML, samlTime,
			read("saml-idp.pem"), read("saml-other.pem"), func() []byte { return read("saml-assertion.xml") }},
		{"kerberos_keytab", config.UserIdentityConfig{KerberosKeytab: path}, dul.IdentityKerberos, time.Now().Add(-time.Minute),
			rightKeytab, otherKeytab, func() []byte { _, request := authtest.KerberosRequest(t, "right"); return request }},
	} {
		var u *Users
		for i, step := range []struct {
			file              []byte
			accepted, damaged bool
		}{{tt.other, false, false}, {tt.right, true, false}, {tt.right[:20], true, true}, {tt.other, false, false}} {
			if err := os.WriteFile(path, step.file, 0o600); err != nil {
				t.Fatal(err)
			}
			if u == nil {
				if u, err = NewUsers(&Registry{now: func() time.Time { return tt.now }, log: slog.New(slog.DiscardHandler)}, tt.cfg); err != nil {
					t.Fatal(err)
				}
			}
			tt.now = tt.now.Add(keyPairAge)
			if _, _, err := u.Verify(t.Context(), &dul.UserIdentity{Type: tt.kind, Primary: tt.proof()}); (err == nil) != step.accepted {
				t.Errorf("%s, step %d: %v", tt.setting, i, err)
			}
			if err := u.ReloadError(); (err != nil) != step.damaged || err != nil && !strings.Contains(err.Error(), tt.setting) {
				t.Errorf("%s, step %d: the reload error is %v", tt.setting, i, err)
			}
		}
	}
}

func TestSAMLChecksEveryAudienceRestriction(t *testing.T) {
	const (
		ours   = `<AudienceRestriction><Audience>osteon</Audience></AudienceRestriction>`
		both   = `<AudienceRestriction><Audience>mail</Audience><Audience>osteon</Audience></AudienceRestriction>`
		theirs = `<AudienceRestriction><Audience>mail</Audience></AudienceRestriction>`
	)
	a := &assertions{audience: "osteon", now: func() time.Time { return time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC) }}
	for restrictions, want := range map[string]bool{"": false, ours: true, ours + both: true, ours + theirs: false, theirs + ours: false, ours + "<AudienceRestriction/>": false} {
		doc := etree.NewDocument()
		if err := doc.ReadFromString(`<Conditions xmlns="` + samlNamespace + `" NotOnOrAfter="2027-01-03T00:00:00Z">` + restrictions + `</Conditions>`); err != nil {
			t.Fatal(err)
		}
		if err := a.inForce(doc.Root()); (err == nil) != want {
			t.Errorf("%s: %v", restrictions, err)
		}
	}
}
