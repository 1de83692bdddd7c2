package node

import (
	"crypto/tls"
	"net"
)

// listenDIMSE opens a listener for DICOM, over TLS where it has suites. Handshakes happen where a connection is first read, within the time and
// the places that callers without an association have.
func (n *Node) listenDIMSE(at listening) (net.Listener, error) {
	l, err := n.listenProxied(at.Address)
	if err != nil || at.Suites == nil {
		return l, err
	}
	cfg := &tls.Config{
		MinVersion: at.MinVersion, CipherSuites: at.Suites, GetCertificate: n.dimseCert.GetCertificate, Time: n.env.Now,
		ClientAuth: tls.RequestClientCert,
	}
	if n.cfg.DIMSE.TLS.Clients == clientsRequired {
		cfg.ClientAuth, cfg.VerifyConnection = tls.RequireAnyClientCert, n.registry.CheckCertificate
	}
	return tls.NewListener(l, cfg), nil
}
