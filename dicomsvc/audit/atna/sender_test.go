package atna

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/audit"
)

type memoryQueue struct{ records []audit.Record }

func (q *memoryQueue) Next(max int) ([]audit.Record, error) {
	return q.records[:min(max, len(q.records))], nil
}

func (q *memoryQueue) Advance(last audit.Record) error {
	q.records = slices.DeleteFunc(slices.Clone(q.records), func(r audit.Record) bool { return r.Index <= last.Index })
	return nil
}

// selfSigned returns a certificate for 127.0.0.1 that serves as CA, server and client.
func selfSigned(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: rand.Text()}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, _ := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func pool(c tls.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(c.Leaf)
	return p
}

func senderTo(address string, q Queue, server, own tls.Certificate) *Sender {
	return NewSender(Config{
		Queue: q, Log: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) },
		TLS: func() (*tls.Config, error) {
			return &tls.Config{ServerName: "127.0.0.1", RootCAs: pool(server), Certificates: []tls.Certificate{own}}, nil
		},
	})
}

func TestRecordsStayQueuedUntilTheRepositoryHasThem(t *testing.T) {
	trusted := selfSigned(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	// serve reads up to limit messages from one connection, and resets it if more were sent.
	serve := func(limit int) <-chan []string {
		result := make(chan []string, 1)
		go func() {
			var got []string
			defer func() { result <- got }()
			plain, err := l.Accept()
			if err != nil {
				return
			}
			defer plain.Close()
			conn := tls.Server(plain, &tls.Config{
				Certificates: []tls.Certificate{trusted}, ClientCAs: pool(trusted), ClientAuth: tls.RequireAndVerifyClientCert,
			})
			for in := bufio.NewReader(conn); len(got) < limit; {
				var size int
				if _, err := fmt.Fscanf(in, "%d ", &size); err != nil {
					conn.Close()
					return
				}
				text := make([]byte, size)
				io.ReadFull(in, text)
				got = append(got, string(text))
			}
			plain.(*net.TCPConn).SetLinger(0)
		}()
		return result
	}
	q := &memoryQueue{sampleRecords()}
	good := senderTo(l.Addr().String(), q, trusted, trusted)
	for name, attempt := range map[string]struct {
		sender *Sender
		limit  int
	}{
		"the repository crashes":     {good, 2},
		"it does not trust the node": {senderTo(l.Addr().String(), q, trusted, selfSigned(t)), 99},
		"the node does not trust it": {senderTo(l.Addr().String(), q, selfSigned(t), trusted), 99},
	} {
		served := serve(attempt.limit)
		if _, err := attempt.sender.SendBatch(t.Context()); err == nil || attempt.sender.Failure() == nil || len(q.records) != len(samples) {
			t.Errorf("%s: error %v, %d records queued", name, err, len(q.records))
		}
		<-served
	}
	served := serve(99)
	if sent, err := good.SendBatch(t.Context()); err != nil || sent != len(samples) || len(q.records) > 0 || good.Failure() != nil {
		t.Fatalf("sent %d, %d queued: %v", sent, len(q.records), err)
	}
	got := <-served
	if want := "<85>1 2026-01-02T03:04:05.000Z node_1 osteon - IHE+RFC-3881 - \uFEFF<?xml"; len(got) != len(samples) || !strings.HasPrefix(got[0], want) {
		t.Errorf("received %q", got)
	}
}
