//go:build full

package node

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/node/admin"
	"osteon/node/config"
)

// kdc runs MIT's Kerberos server for a realm with the user jane and the service dicom/a1, until the end of the test. It returns the keytab of the
// service and the environment for clients.
func kdc(t *testing.T) (keytab string, env []string) {
	t.Helper()
	if _, err := exec.LookPath("krb5kdc"); err != nil {
		t.Fatalf("krb5kdc is needed: run .ci/deps (apt-get install krb5-kdc krb5-admin-server python3-gssapi): %v", err)
	}
	dir := t.TempDir()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	client := file("krb5.conf", fmt.Sprintf(`[libdefaults]
 default_realm = OSTEON.TEST
 dns_lookup_kdc = false
 dns_lookup_realm = false
 dns_canonicalize_hostname = false
 rdns = false
 udp_preference_limit = 1
[realms]
 OSTEON.TEST = {
  kdc = %s
 }
`, address))
	server := file("kdc.conf", fmt.Sprintf(`[realms]
 OSTEON.TEST = {
  database_name = %[1]s/principal
  key_stash_file = %[1]s/stash
  kdc_listen = ""
  kdc_tcp_listen = %[2]s
 }
[logging]
 kdc = STDERR
`, dir, address))
	env = append(os.Environ(), "KRB5_CONFIG="+client, "KRB5_KDC_PROFILE="+server, "KRB5CCNAME=MEMORY:")
	run := func(program string, args ...string) {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Env = env
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s %v: %v\n%s", program, args, err, out)
		}
	}
	keytab = filepath.Join(dir, "keytab")
	run("kdb5_util", "create", "-s", "-P", "master", "-r", "OSTEON.TEST")
	for _, query := range []string{"addprinc -pw secret jane", "addprinc -randkey dicom/a1", "ktadd -k " + keytab + " dicom/a1"} {
		run("kadmin.local", "-r", "OSTEON.TEST", "-q", query)
	}
	cmd := exec.Command("krb5kdc", "-n", "-r", "OSTEON.TEST")
	cmd.Env = env
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	await(t, "the KDC listens", func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	return keytab, env
}

// gssClient is MIT's library, by way of Python: it prints its token, reads the answer, and says whether the service has proved itself.
const gssClient = `
import base64, sys, gssapi
principal = gssapi.NameType.kerberos_principal
creds = gssapi.raw.acquire_cred_with_password(gssapi.Name('jane@OSTEON.TEST', principal), b'secret', usage='initiate').creds
context = gssapi.SecurityContext(name=gssapi.Name('dicom/a1@OSTEON.TEST', principal), creds=gssapi.Credentials(base=creds),
    flags=[gssapi.RequirementFlag.mutual_authentication], usage='initiate')
print(base64.b64encode(context.step()).decode(), flush=True)
context.step(base64.b64decode(sys.stdin.readline()))
print(context.complete, flush=True)
`

// TestUserOfKerberos: an AE that has to name a user is let in with a request of Kerberos that MIT's library made for this service, once, and the answer
// proves the service to that library; without a user, or with a mere name, it is not.
// Behaviour 15.
func TestUserOfKerberos(t *testing.T) {
	// Not parallel: another test could take the port before the KDC binds it.
	keytab, env := kdc(t)
	n, client := registryNode(t, func(c *config.Config) { c.DIMSE.Users.KerberosKeytab = keytab })
	if _, err := client.AddAE(t.Context(), admin.AEAdd{AE: config.AE{Title: "WARD", UserRequired: true}}); err != nil {
		t.Fatal(err)
	}
	call := func(id *dul.UserIdentity) ([]byte, error) {
		ctx, cancel := context.WithTimeout(t.Context(), testPatience)
		defer cancel()
		conn, err := net.Dial("tcp", n.servers.DIMSEAddress())
		if err != nil {
			t.Fatal(err)
		}
		client, err := dimse.Dial(ctx, conn, dimse.ClientConfig{Association: dul.RequestorConfig{
			CallingAE: "WARD", CalledAE: "OSTEON", Identity: id, Timers: dul.Timers{Linger: 100 * time.Millisecond},
			Contexts: []dul.ProposedContext{{ID: 1, AbstractSyntax: dimse.VerificationClass, TransferSyntaxes: []string{dimse.ImplicitLittleEndian}}},
		}})
		if err != nil {
			return nil, err
		}
		defer client.Close()
		return client.Association().Peer().IdentityResponse, errors.Join(client.Echo(ctx), client.Release(ctx))
	}
	refused := func(name string, id *dul.UserIdentity) {
		t.Helper()
		var rej *dul.Rejection
		if _, err := call(id); !errors.As(err, &rej) || rej.Code() != "1/2/1" {
			t.Errorf("%s: %v, want 1/2/1", name, err)
		}
	}
	refused("without a user", nil)
	refused("with a name alone", &dul.UserIdentity{Type: dul.IdentityUsername, Primary: []byte("jane")})
	refused("with a ticket that is none", &dul.UserIdentity{Type: dul.IdentityKerberos, Primary: []byte("ticket")})

	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/usr/bin/python3", "-c", gssClient)
	cmd.Env = env
	var trouble strings.Builder
	cmd.Stderr = &trouble
	answers, err1 := cmd.StdinPipe()
	said, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(said)
	lines.Scan()
	token, err := base64.StdEncoding.DecodeString(lines.Text())
	if err != nil || len(token) == 0 {
		t.Fatalf("MIT's library: %v\n%s", err, trouble.String())
	}
	user := &dul.UserIdentity{Type: dul.IdentityKerberos, ResponseRequested: true, Primary: token}
	response, err := call(user)
	if err != nil {
		t.Fatalf("with a request for this service: %v, %+v", err, n.servers.Refusals().Events(time.Time{}, ""))
	}
	io.WriteString(answers, base64.StdEncoding.EncodeToString(response)+"\n")
	if lines.Scan(); lines.Text() != "True" {
		t.Errorf("the answer does not prove the service: %q\n%s", lines.Text(), trouble.String())
	}
	answers.Close()
	if err := cmd.Wait(); err != nil {
		t.Errorf("MIT's library: %v\n%s", err, trouble.String())
	}
	refused("with the same request again", user)
	if name, _, err := n.users.Verify(t.Context(), user); name != "" || err == nil {
		t.Errorf("used twice: %q, %v", name, err)
	}
}
