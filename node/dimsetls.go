package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"osteon/raft/catalog"
)

// listenDIMSE opens a listener for DICOM, over TLS where it has suites. Handshakes happen where a connection is first read, within the time and
// the places that callers without an association have.
func (n *Node) listenDIMSE(at listening) (net.Listener, error) {
	l, err := n.listenProxied(at.Address)
	if err != nil || at.Suites == nil {
		return l, err
	}
	cfg := &tls.Config{
		MinVersion: at.MinVersion, CipherSuites: at.Suites, GetCertificate: n.dimseCert.serve, Time: n.env.Now,
		ClientAuth: tls.RequestClientCert,
	}
	if n.cfg.DIMSE.TLS.Clients == clientsRequired {
		cfg.ClientAuth, cfg.VerifyConnection = tls.RequireAnyClientCert, n.registry.acquainted
	}
	return tls.NewListener(l, cfg), nil
}

// openKeys reads what this node proves itself with, and what users prove themselves by.
func (n *Node) openKeys() (err error) {
	if t := n.cfg.DIMSE.TLS; t.Cert != "" {
		if n.dimseCert, err = newKeyPair(t.Cert, t.Key, n.env); err != nil {
			return fmt.Errorf("dimse.tls: %w", err)
		}
	}
	n.users, err = newUsers(n.registry, n.cfg.DIMSE.Users)
	return err
}

// dialAE connects to an AE at one of its addresses, over TLS where its record says so: then the AE has to show a certificate that its record
// names, and is shown this node's.
func (n *Node) dialAE(ctx context.Context, title, address string) (net.Conn, error) {
	conn, err := n.env.Dial(ctx, "tcp", address)
	ae, _ := n.registry.record(title)
	if err != nil || !ae.TLS.Dial {
		return conn, err
	}
	client := tls.Client(conn, n.clientTLS(&ae.TLS))
	if err := client.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("TLS with %s: %w", address, err), conn.Close())
	}
	return client, nil
}

func (n *Node) clientTLS(id *catalog.TLSIdentity) *tls.Config {
	cfg := &tls.Config{
		MinVersion: tls.VersionTLS12, CipherSuites: modernSuites, Time: n.env.Now,
		InsecureSkipVerify: true, // its record says what is its certificate, which names no host in many a device
		VerifyConnection: func(state tls.ConnectionState) error {
			return n.registry.current().cas.prove(id, state.PeerCertificates, n.env.Now())
		},
	}
	if n.dimseCert != nil {
		cfg.GetClientCertificate = n.dimseCert.show
	}
	return cfg
}
