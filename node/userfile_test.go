package node

import (
	"encoding/pem"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/beevik/etree"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	krbasn1 "github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// kerberosFixture returns a keytab, and a request whose ticket lists the given addresses.
func kerberosFixture(t *testing.T, secret string, addresses ...net.IP) (keytabFile, request []byte) {
	t.Helper()
	const aes, realm = etypeID.AES256_CTS_HMAC_SHA1_96, "OSTEON.TEST"
	now, keys := time.Now(), keytab.New()
	jane, service := types.NewPrincipalName(1, "jane"), types.NewPrincipalName(2, "dicom/a1")
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	must(keys.AddEntry("dicom/a1", realm, secret, now, 1, aes))
	ticket, session, err := messages.NewTicket(jane, realm, service, realm, types.NewKrbFlags(), keys, aes, 1, now, now, now.Add(time.Hour), now.Add(time.Hour))
	must(err)
	must(ticket.DecryptEncPart(keys, nil))
	part := ticket.DecryptedEncPart
	part.CAddr, ticket.DecryptedEncPart = types.HostAddressesFromNetIPs(addresses), messages.EncTicketPart{}
	plain, err1 := krbasn1.Marshal(part)
	key, _, err2 := keys.GetEncryptionKey(service, realm, 1, aes)
	must(err1, err2)
	ticket.EncPart, err1 = crypto.GetEncryptedData(asn1tools.AddASNAppTag(plain, asnAppTag.EncTicketPart), key, keyusage.KDC_REP_TICKET, 1)
	authenticator, err2 := types.NewAuthenticator(realm, jane)
	must(err1, err2)
	req, err := messages.NewAPReq(ticket, session, authenticator)
	must(err)
	request, err1 = req.Marshal()
	keytabFile, err2 = keys.Marshal()
	must(err1, err2)
	return keytabFile, request
}

func TestKerberosTicketWithAddressesIsForThoseCallers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keytab")
	keys, _ := kerberosFixture(t, "secret")
	if err := os.WriteFile(path, keys, 0o600); err != nil {
		t.Fatal(err)
	}
	n, _ := registryNode(t, func(c *Config) { c.DIMSE.Users.KerberosKeytab = path })
	for address, accepted := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false} {
		_, request := kerberosFixture(t, "secret", net.ParseIP("2001:db8::1"), net.ParseIP(address))
		conn, err := net.Dial("tcp", n.servers.dimseAddress())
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

// A rotated key counts without a restart, the old key stops counting, and a damaged file changes nothing.
func TestUserKeysAreReloaded(t *testing.T) {
	read := func(name string) []byte {
		raw, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	certificate := func(ca *testCA) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})
	}
	samlTime, issuer := time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC), newTestCA(t, "issuer")
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: issuer.key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: "idp", Audience: jwt.Audience{"osteon"}, Subject: "jane", Expiry: jwt.NewNumericDate(samlTime.Add(time.Hour))}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	rightKeytab, _ := kerberosFixture(t, "right")
	otherKeytab, _ := kerberosFixture(t, "other")
	path := filepath.Join(t.TempDir(), "keys")
	for _, tt := range []struct {
		setting      string
		cfg          UserIdentityConfig
		kind         byte
		now          time.Time
		right, other []byte
		proof        func() []byte
	}{
		{"jwt_keys", UserIdentityConfig{JWTKeys: path, JWTIssuer: "idp", JWTAudience: "osteon"}, dul.IdentityJWT, samlTime,
			append([]byte("\ufeff"), certificate(issuer)...), certificate(newTestCA(t, "other")), func() []byte { return []byte(token) }},
		{"saml_certs", UserIdentityConfig{SAMLCerts: path, SAMLIssuer: "https://idp.example.org", SAMLAudience: "osteon"}, dul.IdentitySAML, samlTime,
			read("saml-idp.pem"), read("saml-other.pem"), func() []byte { return read("saml-assertion.xml") }},
		{"kerberos_keytab", UserIdentityConfig{KerberosKeytab: path}, dul.IdentityKerberos, time.Now().Add(-time.Minute),
			rightKeytab, otherKeytab, func() []byte { _, request := kerberosFixture(t, "right"); return request }},
	} {
		var u *users
		for i, step := range []struct {
			file              []byte
			accepted, damaged bool
		}{{tt.other, false, false}, {tt.right, true, false}, {tt.right[:20], true, true}, {tt.other, false, false}} {
			if err := os.WriteFile(path, step.file, 0o600); err != nil {
				t.Fatal(err)
			}
			if u == nil {
				if u, err = newUsers(&registry{now: func() time.Time { return tt.now }, log: slog.New(slog.DiscardHandler)}, tt.cfg); err != nil {
					t.Fatal(err)
				}
			}
			tt.now = tt.now.Add(keyPairAge)
			if _, _, err := u.verify(t.Context(), &dul.UserIdentity{Type: tt.kind, Primary: tt.proof()}); (err == nil) != step.accepted {
				t.Errorf("%s, step %d: %v", tt.setting, i, err)
			}
			if err := u.reloadError(); (err != nil) != step.damaged || err != nil && !strings.Contains(err.Error(), tt.setting) {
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
