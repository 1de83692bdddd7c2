package authtest

import (
	"errors"
	"net"
	"testing"
	"time"

	krbasn1 "github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// KerberosRequest returns a keytab, and a request whose ticket lists the given addresses.
func KerberosRequest(t *testing.T, secret string, addresses ...net.IP) (keytabFile, request []byte) {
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
