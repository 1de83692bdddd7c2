//go:build full

package atna

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const rsyslogConfig = `global(maxMessageSize="64k" workDirectory="DIR" parser.escapeControlCharactersOnReceive="off"
  defaultNetstreamDriverCAFile="DIR/cert.pem" defaultNetstreamDriverCertFile="DIR/cert.pem" defaultNetstreamDriverKeyFile="DIR/key.pem")
module(load="imtcp" streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
input(type="imtcp" address="127.0.0.1" port="PORT")
template(name="line" type="string" string="%msg%\n")
if $msgid == "IHE+RFC-3881" and $syslogfacility == 10 then action(type="omfile" file="DIR/audit.log" template="line")
`

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for ", what)
		}
	}
}

// startRsyslog starts rsyslog with mutual TLS, and returns the file that it writes messages to.
func startRsyslog(t *testing.T, address string, cert tls.Certificate) string {
	t.Helper()
	dir := t.TempDir()
	key, _ := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	_, port, _ := net.SplitHostPort(address)
	for name, content := range map[string][]byte{
		"cert.pem":     pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}),
		"key.pem":      pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"rsyslog.conf": []byte(strings.NewReplacer("DIR", dir, "PORT", port).Replace(rsyslogConfig)),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	program, _ := exec.LookPath("rsyslogd")
	server := exec.Command(cmp.Or(program, "/usr/sbin/rsyslogd"), "-n", "-iNONE", "-f", filepath.Join(dir, "rsyslog.conf"))
	if err := server.Start(); err != nil {
		t.Fatal("this test needs rsyslogd (Debian: rsyslog-gnutls): ", err)
	}
	t.Cleanup(func() { server.Process.Kill(); server.Wait() })
	eventually(t, "rsyslog to listen", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return filepath.Join(dir, "audit.log")
}

func TestRsyslogGetsQueuedMessagesThatFitTheSchema(t *testing.T) {
	schema := filepath.Join(cmp.Or(os.Getenv("OSTEON_CORPUS"), "../../../../shared/corpus"), "../standard/audit/dicom2017c.xsd")
	if _, err := os.Stat(schema); err != nil {
		t.Skip("no corpus: ", err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	cert, q := selfSigned(t), &memoryQueue{sampleRecords()}
	sender := senderTo(address, q, cert, cert)
	if _, err := sender.SendBatch(t.Context()); err == nil {
		t.Fatal("delivered before rsyslog runs")
	}
	file := startRsyslog(t, address, cert)
	if _, err := senderTo(address, q, cert, selfSigned(t)).SendBatch(t.Context()); err == nil {
		t.Fatal("rsyslog does not trust the certificate, but the records left the queue")
	}
	if _, err := sender.SendBatch(t.Context()); err != nil || len(q.records) > 0 {
		t.Fatalf("%d records queued: %v", len(q.records), err)
	}
	var lines []string
	eventually(t, "all messages", func() bool {
		text, _ := os.ReadFile(file)
		lines = strings.Split(string(text), "\n")
		return len(lines) == len(samples)+1
	})
	for i, line := range lines[:len(samples)] {
		lint := exec.Command("xmllint", "--noout", "--nonet", "--schema", schema, "-")
		lint.Stdin = strings.NewReader(line)
		if out, err := lint.CombinedOutput(); err != nil || !strings.Contains(line, fmt.Sprintf(`audit:ab12:%d"`, i)) {
			t.Errorf("message %d: %v\n%s\n%s", i, err, out, line)
		}
	}
}
