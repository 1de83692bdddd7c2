package node

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/node/auth/authtest"
	"osteon/node/config"
	"osteon/node/hl7sender"
)

// admitAt sends an admission to an HL7 port and returns the answer. cfg nil means no TLS.
func admitAt(address string, cfg *tls.Config, controlID string) (string, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(testPatience))
	if cfg != nil {
		conn = tls.Client(conn, cfg)
	}
	message := "MSH|^~\\&|HIS|NORTH|OSTEON||20260101120000||ADT^A08|" + controlID + "|P|2.5\rPID|1||P1^^^NORTH||Doe^Jane\r"
	if err := hl7.WriteFrame(conn, []byte(message)); err != nil {
		return "", err
	}
	answer, err := hl7.ReadFrame(bufio.NewReader(conn), 1<<20)
	return string(answer), err
}

// TestHL7PortsAndSenders follows a sender from its first refusal to its removal.
func TestHL7PortsAndSenders(t *testing.T) {
	t.Parallel()
	ca, dir := authtest.NewCA(t, "hospital"), t.TempDir()
	files := config.HL7TLSConfig{
		Listen: "127.0.0.1:0", Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), ClientCA: filepath.Join(dir, "ca"),
	}
	pair := ca.Issue(func(*x509.Certificate) {})
	authtest.WritePair(t, pair, files.Cert, files.Key)
	if err := os.WriteFile(files.ClientCA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	_, client := registryNode(t, func(c *config.Config) { c.HL7 = config.HL7Config{Listen: "127.0.0.1:0", TLS: files} })
	ctx := t.Context()
	ports, err := client.HL7Setup(ctx)
	if err != nil {
		t.Fatal(err)
	}
	sent := 0
	wantAnswer := func(address string, cfg *tls.Config, want string) {
		t.Helper()
		sent++
		if got, err := admitAt(address, cfg, strconv.Itoa(sent)); err != nil || !strings.Contains(got, want) {
			t.Fatalf("message %d: got %q, %v; want %q", sent, got, err, want)
		}
	}
	showing := func(certificates ...tls.Certificate) *tls.Config {
		return &tls.Config{InsecureSkipVerify: true, Certificates: certificates}
	}

	wantAnswer(ports.Listen, nil, "osteon hl7 sender add")
	if _, err := client.AddHL7Sender(ctx, inbox.Sender{Name: "HIS", From: []string{"192.0.2.1"}, Issuer: "NORTH"}); err != nil {
		t.Fatal(err)
	}
	for _, twin := range []inbox.Sender{{Name: "his", Application: "OTHER"}, {Name: "OTHER", Application: "his"}} {
		if _, err := client.AddHL7Sender(ctx, twin); err == nil {
			t.Errorf("%+v was registered beside HIS", twin)
		}
	}
	wantAnswer(ports.Listen, nil, "may not connect from 127.0.0.1")
	if s, err := client.ChangeHL7Sender(ctx, "his", hl7sender.Change{From: &[]string{"127.0.0.0/8"}}); err != nil || s.Issuer != "NORTH" {
		t.Fatalf("after a change of the address: %+v, %v", s, err)
	}
	wantAnswer(ports.Listen, nil, "MSA|AA|")
	wantAnswer(ports.ListenTLS, showing(pair), "MSA|AA|")
	for name, cfg := range map[string]*tls.Config{"no TLS": nil, "no certificate": showing(), "a foreign certificate": showing(authtest.SelfSigned(t))} {
		if got, err := admitAt(ports.ListenTLS, cfg, "X"); err == nil {
			t.Errorf("the TLS port answered a sender with %s: %q", name, got)
		}
	}

	var refused []inbox.Entry
	await(t, "both refusals are logged", func() bool {
		refused, _, _ = client.HL7Log(ctx, url.Values{"state": {"refused"}, "page-size": {"1"}}, 10)
		return len(refused) == 2
	})
	if e, err := client.ReplayHL7(ctx, refused[1].ID); err != nil || e.ControlID != "1" || e.Sender != "HIS" || e.State == inbox.Refused {
		t.Errorf("replay of the first message: %+v, %v", e, err)
	}

	if err := client.RemoveHL7Sender(ctx, "HIS"); err != nil {
		t.Fatal(err)
	}
	wantAnswer(ports.Listen, nil, "MSA|AR|")
	if err := client.RemoveHL7Sender(ctx, "HIS"); !errors.Is(err, config.ErrNotFound) {
		t.Errorf("second removal: %v", err)
	}
}
