package auth

import (
	"bytes"
	"crypto/sha256"
	"encoding/asn1"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"time"

	krbasn1 "github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// kerberosUser begins the name of a user whom Kerberos names, as NAME@REALM.
const kerberosUser = "krb:"

const (
	// kerberosSkew is how far the clock of a caller may be off, the usual five minutes.
	kerberosSkew = 5 * time.Minute
	// kerberosSeenMax bounds the requests that are remembered so that none counts twice. Each is of a user who proved himself.
	kerberosSeenMax = 1 << 16
)

// tickets judges Kerberos requests by the keys of this service. It is safe for concurrent use.
type tickets struct {
	keys  *userFile[*keytab.Keytab]
	now   func() time.Time
	since time.Time // what counted before is not known

	mu sync.Mutex

	seen map[[32]byte]time.Time // requests that counted, and when
}

func newTickets(path string, now func() time.Time, log *slog.Logger) (*tickets, error) {
	keys, err := openUserFile("dimse.users.kerberos_keytab", path, loadKeytab, now, log)
	if err != nil {
		return nil, err
	}
	return &tickets{keys: keys, now: now, since: now(), seen: map[[32]byte]time.Time{}}, nil
}

var errKeytab = errors.New("is empty or is not a keytab")

func loadKeytab(path string) (keys *keytab.Keytab, err error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	defer func() { // a half-written file must not end a running node
		if recover() != nil {
			keys, err = nil, errKeytab
		}
	}()
	keys = keytab.New()
	if keys.Unmarshal(raw) != nil || len(keys.Entries) == 0 { // the library's error would quote the keys
		return nil, errKeytab
	}
	return keys, nil
}

// verify judges an AP-REQ (RFC 4120 §5.5.1), bare or as a token of the GSS-API (RFC 4121 §4.1), and returns the user with the AP-REP by which this
// archive proves itself, in the same form. A ticket without a request proves nothing: whoever has listened in has it too.
// A ticket that lists addresses must list the caller's.
func (t *tickets) verify(raw []byte, caller netip.Addr) (user string, reply []byte, err error) {
	defer func() { // what strangers send goes through a library
		if r := recover(); r != nil {
			user, reply, err = "", nil, errors.New("it cannot be read")
		}
	}()
	request, wrapped := unwrapGSS(raw)
	var req messages.APReq
	if err := req.Unmarshal(request); err != nil {
		return "", nil, errors.New("it is not a Kerberos AP-REQ; a ticket alone is not enough")
	}
	var from types.HostAddress
	if caller.IsValid() {
		from = types.HostAddressFromNetIP(caller.AsSlice())
	}
	if ok, err := req.Verify(t.keys.current(), kerberosSkew, from, nil); err != nil || !ok {
		return "", nil, fmt.Errorf("it does not hold: %w", err)
	}
	if made := req.Authenticator.CTime.Add(time.Duration(req.Authenticator.Cusec) * time.Microsecond); made.Before(t.since) {
		return "", nil, errors.New("it predates this node's start, so it could be a replay; the peer must create a new one")
	}
	if !t.first(sha256.Sum256(req.EncryptedAuthenticator.Cipher)) {
		return "", nil, errors.New("it was used before")
	}
	if reply, err = replyTo(&req); err != nil {
		return "", nil, err
	}
	if wrapped {
		reply, err = wrapGSS(reply)
	}
	proven := req.Ticket.DecryptedEncPart // by the KDC; what the authenticator says of itself the caller wrote
	return proven.CName.PrincipalNameString() + "@" + proven.CRealm, reply, err
}

// first reports whether a request counts for the first time.
func (t *tickets) first(id [32]byte) bool {
	now := t.now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, again := t.seen[id]; again {
		return false
	}
	if len(t.seen) >= kerberosSeenMax {
		for old, at := range t.seen {
			if now.Sub(at) > 2*kerberosSkew {
				delete(t.seen, old)
			}
		}
	}
	if len(t.seen) >= kerberosSeenMax {
		return false
	}
	t.seen[id] = now
	return true
}

// replyTo makes the AP-REP to a request (RFC 4120 §5.5.2).
func replyTo(req *messages.APReq) ([]byte, error) {
	part, err := krbasn1.Marshal(messages.EncAPRepPart{CTime: req.Authenticator.CTime, Cusec: req.Authenticator.Cusec})
	if err != nil {
		return nil, err
	}
	sealed, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(part, asnAppTag.EncAPRepPart), req.Ticket.DecryptedEncPart.Key, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	reply, err := krbasn1.Marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: sealed})
	return asn1tools.AddASNAppTag(reply, asnAppTag.APREP), err
}

// kerberosMechanism is the name of Kerberos in the GSS-API (RFC 4121 §1), in DER.
var kerberosMechanism = []byte{0x06, 0x09, 0x2A, 0x86, 0x48, 0x86, 0xF7, 0x12, 0x01, 0x02, 0x02}

// The token IDs of RFC 4121 §4.1.
var (
	gssRequest = []byte{0x01, 0x00}
	gssReply   = []byte{0x02, 0x00}
)

// unwrapGSS returns the request in a token of the GSS-API, and whether it was one.
func unwrapGSS(raw []byte) (request []byte, wrapped bool) {
	var token asn1.RawValue
	if _, err := asn1.Unmarshal(raw, &token); err != nil || token.Class != asn1.ClassApplication || token.Tag != 0 {
		return raw, false
	}
	return bytes.CutPrefix(token.Bytes, append(kerberosMechanism[:len(kerberosMechanism):len(kerberosMechanism)], gssRequest...))
}

func wrapGSS(reply []byte) ([]byte, error) {
	return asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, Tag: 0, IsCompound: true, Bytes: bytes.Join([][]byte{kerberosMechanism, gssReply, reply}, nil)})
}
