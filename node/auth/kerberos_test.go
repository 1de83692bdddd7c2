package auth

import (
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// TestUserOfKerberosIsWhoTheKDCNames: the realm is that of the ticket, whatever the caller writes into his authenticator; and a request from before a
// restart counts no more, as what was used then is forgotten.
func TestUserOfKerberosIsWhoTheKDCNames(t *testing.T) {
	const aes = etypeID.AES256_CTS_HMAC_SHA1_96
	start := time.Now()
	keys := keytab.New()
	if err := keys.AddEntry("dicom/a1", "OSTEON.TEST", "secret", start, 1, aes); err != nil {
		t.Fatal(err)
	}
	raw, err := keys.Marshal()
	path := filepath.Join(t.TempDir(), "keytab")
	if err := errors.Join(err, os.WriteFile(path, raw, 0o600)); err != nil {
		t.Fatal(err)
	}
	node := func(started time.Time) *tickets {
		made, err := newTickets(path, func() time.Time { return started }, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return made
	}
	jane, service := types.NewPrincipalName(1, "jane"), types.NewPrincipalName(2, "dicom/a1")
	until := start.Add(time.Hour)
	ticket, key, err1 := messages.NewTicket(jane, "GUESTS.TEST", service, "OSTEON.TEST", types.NewKrbFlags(), keys, aes, 1, start, start, until, until)
	authenticator, err2 := types.NewAuthenticator("STAFF.TEST", jane)
	request, err3 := messages.NewAPReq(ticket, key, authenticator)
	token, err4 := request.Marshal()
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	if user, _, err := node(start.Add(-time.Minute)).verify(token, netip.Addr{}); user != "jane@GUESTS.TEST" || err != nil {
		t.Errorf("the user is %q, %v; want jane@GUESTS.TEST", user, err)
	}
	if user, _, err := node(start.Add(time.Minute)).verify(token, netip.Addr{}); user != "" || err == nil || !strings.Contains(err.Error(), "predates this node's start") {
		t.Errorf("after a restart: %q, %v", user, err)
	}
}
