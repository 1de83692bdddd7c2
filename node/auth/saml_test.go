package auth

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/beevik/etree"

	"osteon/node/config"
)

// TestUserOfSAML: an assertion that xmlsec1 signed names its subject to this archive while it is good, and to nobody else; one that was changed, or says
// something else between the lines, names nobody. testdata/saml-assertion.sh made the files.
// Behaviour 15.
func TestUserOfSAML(t *testing.T) {
	signed, err := os.ReadFile("testdata/saml-assertion.xml")
	if err != nil {
		t.Fatal(err)
	}
	good := time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC)
	ours := config.UserIdentityConfig{SAMLCerts: "testdata/saml-idp.pem", SAMLIssuer: "https://idp.example.org", SAMLAudience: "osteon"}
	change := func(f func(*config.UserIdentityConfig)) config.UserIdentityConfig {
		c := ours
		f(&c)
		return c
	}
	replaced := func(old, new string) []byte {
		t.Helper()
		if !bytes.Contains(signed, []byte(old)) {
			t.Fatalf("the assertion lacks %q", old)
		}
		return bytes.Replace(signed, []byte(old), []byte(new), 1)
	}
	for _, tt := range []struct {
		name          string
		cfg           config.UserIdentityConfig
		at            time.Time
		raw           []byte
		subject, says string
	}{
		{"as it is", ours, good, signed, "jane", ""},
		{"expired", ours, good.Add(24 * time.Hour), signed, "", "expired"},
		{"no longer confirmed", ours, good.Add(45 * time.Minute), signed, "", "SubjectConfirmation"},
		{"from tomorrow", ours, good.Add(-24 * time.Hour), signed, "", "not valid yet"},
		{"for somebody else", change(func(c *config.UserIdentityConfig) { c.SAMLAudience = "mail" }), good, signed, "", "Audience"},
		{"of another issuer", change(func(c *config.UserIdentityConfig) { c.SAMLIssuer = "https://other" }), good, signed, "", "another issuer"},
		{"signed by another", change(func(c *config.UserIdentityConfig) { c.SAMLCerts = "testdata/saml-other.pem" }), good, signed, "", "signature"},
		{"another subject", ours, good, replaced(">jane<", ">root<"), "", "signature"},
		{"a comment in the subject", ours, good, replaced(">jane<", ">ja<!-- -->ne<"), "", "comments"},
		{"no signature", ours, good, []byte(`<Assertion xmlns="urn:oasis:names:tc:SAML:2.0:assertion" ID="a"/>`), "", "not signed"},
		{"no XML", ours, good, []byte("assertion"), "", "not XML"},
	} {
		a, err := newAssertions(tt.cfg, func() time.Time { return tt.at }, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		subject, err := a.verify(tt.raw)
		if subject != tt.subject || (err == nil) != (tt.says == "") || err != nil && !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: %q, %v; want %q, %q", tt.name, subject, err, tt.subject, tt.says)
		}
	}
}

// TestSAMLBearer: of the ways to confirm a subject only that of the bearer counts, and while it is good; one of several is enough.
func TestSAMLBearer(t *testing.T) {
	const (
		holder  = `<SubjectConfirmation Method="urn:oasis:names:tc:SAML:2.0:cm:holder-of-key"/>`
		bearer  = `<SubjectConfirmation Method="urn:oasis:names:tc:SAML:2.0:cm:bearer"/>`
		expired = `<SubjectConfirmation Method="urn:oasis:names:tc:SAML:2.0:cm:bearer"><SubjectConfirmationData NotOnOrAfter="2027-01-02T11:00:00Z"/></SubjectConfirmation>`
	)
	a := &assertions{now: func() time.Time { return time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC) }}
	for confirmations, want := range map[string]bool{"": false, holder: false, expired: false, bearer: true, holder + expired + bearer: true} {
		doc := etree.NewDocument()
		if err := doc.ReadFromString(`<Subject xmlns="` + samlNamespace + `">` + confirmations + `</Subject>`); err != nil {
			t.Fatal(err)
		}
		if got := a.confirms(doc.Root()); got != want {
			t.Errorf("%q confirms: %v, want %v", confirmations, got, want)
		}
	}
}
