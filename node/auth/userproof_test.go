package auth

import (
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"osteon/node/config"
)

// FuzzUserProof: whatever strangers show, Kerberos proves nobody, and a SAML assertion whom it was signed for or nobody.
func FuzzUserProof(f *testing.F) {
	now := func() time.Time { return time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC) }
	signed, err := os.ReadFile("testdata/saml-assertion.xml")
	if err != nil {
		f.Fatal(err)
	}
	saml, err := newAssertions(config.UserIdentityConfig{SAMLCerts: "testdata/saml-idp.pem", SAMLIssuer: "https://idp.example.org", SAMLAudience: "osteon"}, now, slog.New(slog.DiscardHandler))
	if err != nil {
		f.Fatal(err)
	}
	krb := &tickets{keys: &userFile[*keytab.Keytab]{keys: keytab.New(), now: now, read: now()}, now: now, seen: map[[32]byte]time.Time{}}
	if err := krb.keys.current().AddEntry("dicom/a1", "OSTEON.TEST", "secret", now(), 1, etypeID.AES256_CTS_HMAC_SHA1_96); err != nil {
		f.Fatal(err)
	}
	sealed := types.EncryptedData{EType: etypeID.AES256_CTS_HMAC_SHA1_96, KVNO: 1, Cipher: make([]byte, 64)}
	request := messages.APReq{
		PVNO: 5, MsgType: 14, APOptions: types.NewKrbFlags(), EncryptedAuthenticator: sealed,
		Ticket: messages.Ticket{TktVNO: 5, Realm: "OSTEON.TEST", SName: types.NewPrincipalName(2, "dicom/a1"), EncPart: sealed},
	}
	raw, err := request.Marshal()
	if err != nil {
		f.Fatal(err)
	}
	wrapped, err := wrapGSS(raw)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(signed)
	f.Add(raw)
	f.Add(wrapped)
	f.Fuzz(func(t *testing.T, b []byte) {
		if user, _, err := krb.verify(b, netip.Addr{}); user != "" || err == nil {
			t.Errorf("Kerberos proves %q, %v", user, err)
		}
		if subject, err := saml.verify(b); err == nil && subject != "jane" || err != nil && subject != "" {
			t.Errorf("SAML proves %q, %v", subject, err)
		}
	})
}
