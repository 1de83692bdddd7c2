package idptest

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os/exec"
	"testing"
	"time"
)

// An LDAP is a running slapd. Only the account BindDN may search it. People are inetOrgPerson
// entries with a uid, and groups are groupOfNames entries under ou=groups.
type LDAP struct {
	// URL is the ldap:// address, which offers StartTLS. TLSURL is the ldaps:// address.
	URL, TLSURL string
	// CAFile holds the server's self-signed certificate.
	CAFile               string
	BaseDN               string
	BindDN, BindPassword string
	// SecretFile holds BindPassword.
	SecretFile string
	// Stop ends the server before the test does.
	Stop func()
}

const slapdConfig = `include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
TLSCertificateFile %[1]s/cert.pem
TLSCertificateKeyFile %[1]s/key.pem
allow bind_anon_dn
database ldif
directory %[2]s
suffix "dc=example,dc=org"
access to attrs=userPassword by anonymous auth by * none
access to * by dn.exact="cn=osteon,dc=example,dc=org" read by * none
`

const directory = `dn: dc=example,dc=org
objectClass: domain
dc: example

dn: cn=osteon,dc=example,dc=org
objectClass: person
cn: osteon
sn: osteon
userPassword: %s

dn: ou=people,dc=example,dc=org
objectClass: organizationalUnit
ou: people

dn: ou=groups,dc=example,dc=org
objectClass: organizationalUnit
ou: groups

dn: cn=radiology,ou=groups,dc=example,dc=org
objectClass: groupOfNames
cn: radiology
member: uid=alice,ou=people,dc=example,dc=org
member: uid=bob,ou=people,dc=example,dc=org

dn: cn=pacs-admins,ou=groups,dc=example,dc=org
objectClass: groupOfNames
cn: pacs-admins
member: uid=bob,ou=people,dc=example,dc=org
`

const person = `
dn: uid=%[1]s,ou=people,dc=example,dc=org
objectClass: inetOrgPerson
uid: %[1]s
cn: %[1]s
sn: %[1]s
userPassword: %[2]s
`

// StartLDAP starts a server. Like Active Directory, it treats a bind with an empty password as an
// anonymous bind that succeeds.
func StartLDAP(t testing.TB) *LDAP {
	t.Helper()
	dir := t.TempDir()
	l := &LDAP{BaseDN: "dc=example,dc=org", BindDN: "cn=osteon,dc=example,dc=org", BindPassword: "bind password of a test"}
	l.SecretFile = write(t, dir, "secret", []byte(l.BindPassword+"\n"))
	l.CAFile = writeCertificate(t, dir)
	config := write(t, dir, "slapd.conf", fmt.Appendf(nil, slapdConfig, dir, t.TempDir()))
	entries := fmt.Appendf(nil, directory, l.BindPassword)
	for _, name := range []string{"alice", "bob", "carol"} {
		entries = fmt.Appendf(entries, person, name, Password)
	}
	load := exec.Command(program(t, "slapadd"), "-f", config, "-l", write(t, dir, "entries.ldif", entries))
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("slapadd: %v: %s", err, out)
	}
	var log bytes.Buffer
	for range 5 { // another process may take a port before slapd does
		plain, secure := freeAddress(t), freeAddress(t)
		l.URL, l.TLSURL = "ldap://"+plain, "ldaps://"+secure
		cmd := exec.Command(program(t, "slapd"), "-d", "none", "-f", config, "-h", l.URL+" "+l.TLSURL)
		cmd.Stderr = &log
		var ended <-chan struct{}
		if l.Stop, ended = start(t, cmd); listens(secure, ended) {
			return l
		}
		l.Stop()
	}
	t.Fatalf("slapd did not start: %s", &log)
	return nil
}

// listens waits until address accepts a connection, or the server has ended.
func listens(address string, ended <-chan struct{}) bool {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		select {
		case <-ended:
			return false
		case <-time.After(20 * time.Millisecond):
		}
		if conn, err := net.Dial("tcp", address); err == nil {
			conn.Close()
			return true
		}
	}
	return false
}

func freeAddress(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// writeCertificate writes key.pem and cert.pem for 127.0.0.1, and returns the path of cert.pem.
func writeCertificate(t testing.TB, dir string) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "directory of a test"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	write(t, dir, "key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	return write(t, dir, "cert.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
}
