package node

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/node/admin"
	"osteon/node/config"
)

// associate opens an association over a connection.
func associate(t *testing.T, conn net.Conn, title string) (*dimse.Client, error) {
	t.Helper()
	return dimse.Dial(t.Context(), conn, dimse.ClientConfig{Association: dul.RequestorConfig{
		CallingAE: title, CalledAE: "OSTEON", Timers: dul.Timers{Linger: 100 * time.Millisecond},
		Contexts: []dul.ProposedContext{{ID: 1, AbstractSyntax: dimse.VerificationClass, TransferSyntaxes: []string{dimse.ImplicitLittleEndian}}},
	}})
}

// TestReserveIsForWhoProvesHimself: over TLS, too, strangers cannot take the last places, which are kept for registered AEs; whoever calls under the
// title of one without its certificate gets none.
func TestReserveIsForWhoProvesHimself(t *testing.T) {
	t.Parallel()
	yes := true
	s := newSecuredNode(t, func(c *config.Config) { c.Promiscuous, c.DIMSE.AssociationsMax = &yes, 20 })
	certificates := map[string]tls.Certificate{"stranger": s.hospital.IssueRSA("stranger"), "ct1": s.hospital.IssueRSA("ct1")}
	dial := func(name string) net.Conn {
		conn, err := tls.Dial("tcp", s.servers.TLSAddresses()[0], &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{certificates[name]}})
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	var codes []string
	for range 20 { // 5 % of the places are kept
		client, err := associate(t, dial("stranger"), "STRANGER")
		var rej *dul.Rejection
		switch {
		case err == nil:
			defer client.Close()
		case errors.As(err, &rej):
			codes = append(codes, rej.Code())
		default:
			t.Fatal(err)
		}
	}
	if !slices.Equal(codes, []string{"2/3/2"}) {
		t.Errorf("20 strangers: rejected %q, want the last with 2/3/2", codes)
	}
	var rej *dul.Rejection
	if _, err := associate(t, dial("stranger"), "CT1"); !errors.As(err, &rej) || rej.Code() != "1/1/3" {
		t.Errorf("a stranger under the title of an AE: %v", err)
	}
	client, err := associate(t, dial("ct1"), "CT1")
	if err != nil {
		t.Fatalf("the AE itself: %v", err)
	}
	client.Close()
}

// TestCallersBehindAProxy: an AE that is registered for its own address is let in through a configured proxy, in plain and over TLS, and is elsewhere for
// this node where nobody says otherwise.
func TestCallersBehindAProxy(t *testing.T) {
	t.Parallel()
	s := newSecuredNode(t, func(c *config.Config) { c.Proxies = []string{"127.0.0.2"} })
	if _, err := s.admin.AddAE(t.Context(), admin.AEAdd{AE: config.AE{Title: "US1", From: []string{"192.0.2.7"}}}); err != nil {
		t.Fatal(err)
	}
	dial := func(from string, to string, header []byte) net.Conn {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		conn, err := d.Dial("tcp", to)
		if err == nil {
			_, err = conn.Write(header)
		}
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	// A PROXY header, version 2, for TCP over IPv4 from 192.0.2.7:5000 to port 104.
	header := append([]byte("\r\n\r\n\x00\r\nQUIT\n"), 0x21, 0x11, 0, 12, 192, 0, 2, 7, 192, 0, 2, 7, 0x13, 0x88, 0, 104)
	secured := tls.Client(dial("127.0.0.2", s.servers.TLSAddresses()[0], header), &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{s.hospital.IssueRSA("us1")}})
	for name, conn := range map[string]net.Conn{"plain": dial("127.0.0.2", s.servers.DIMSEAddress(), header), "over TLS": secured} {
		client, err := associate(t, conn, "US1")
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		client.Close()
	}
	var rej *dul.Rejection
	if _, err := associate(t, dial("127.0.0.1", s.servers.DIMSEAddress(), nil), "US1"); !errors.As(err, &rej) || rej.Code() != "1/1/3" {
		t.Errorf("not through the proxy: %v", err)
	}
	s.refusedWith("from elsewhere", "registered for other addresses")

	// HTTP asks for a token although it listens on loopback: who comes through a proxy is not on this machine.
	web := dial("127.0.0.2", s.servers.HTTPAddress(), header)
	defer web.Close()
	io.WriteString(web, "GET /dicom-web/studies HTTP/1.1\r\nHost: localhost\r\n\r\n")
	web.SetReadDeadline(time.Now().Add(testPatience))
	answer := make([]byte, 12)
	if _, err := io.ReadFull(web, answer); err != nil || string(answer) != "HTTP/1.1 401" {
		t.Errorf("a search through the proxy without a token: %q, %v", answer, err)
	}
}
