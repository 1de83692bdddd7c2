package listen

import (
	"crypto/tls"
	"net"

	"osteon/dicomsvc/scp"
	"osteon/node/config"
	"osteon/node/people"
)

// listenDIMSE opens a listener for DICOM, over TLS where it has suites. Handshakes happen where a connection is first read, within the time and
// the places that callers without an association have.
func (s *Servers) listenDIMSE(at config.Port) (net.Listener, error) {
	l, err := s.listenProxied(at.Address, speaksOther)
	if err != nil || at.Suites == nil {
		return l, err
	}
	cfg := &tls.Config{
		MinVersion: at.MinVersion, CipherSuites: at.Suites, GetCertificate: s.cfg.Certificate.GetCertificate, Time: s.cfg.Env.Now,
		ClientAuth: tls.RequestClientCert,
	}
	if s.cfg.DIMSE.TLS.Clients == config.ClientsRequired {
		cfg.ClientAuth, cfg.VerifyConnection = tls.RequireAnyClientCert, s.cfg.Registry.CheckCertificate
	}
	return tls.NewListener(l, cfg), nil
}

func (s *Servers) scpConfig() scp.Config {
	return scp.Config{
		Short:   s.short,
		Codecs:  s.codecs,
		Archive: s.cfg.Archive, AETitle: s.cfg.DIMSE.AET, Issuer: s.cfg.Issuer, StrictCalled: s.cfg.StrictCalled,
		AssociationsMax: s.cfg.DIMSE.AssociationsMax, PerAEMax: s.cfg.DIMSE.AssociationsPerAE,
		PerHostMax: s.cfg.DIMSE.AssociationsPerHost, OperationsMax: s.cfg.DIMSE.OperationsMax, Refusals: s.refusals, Grace: DrainTimeout, Relational: s.cfg.DIMSE.Relational,
		Names: s.cfg.Names, Proven: s.cfg.Registry.CheckCaller, User: s.cfg.Users.Verify,
		Peer: s.cfg.Registry.Peer, Promiscuous: s.cfg.Registry.Promiscuous(), Settled: s.cfg.Settled, LaxTitles: s.cfg.DIMSE.LaxTitles,
		Password:    people.NewDevices(s.cfg.People).SignIn,
		Destination: s.cfg.Registry.Addresses,
		Dial:        s.cfg.Dialer.Dial,
		Now:         s.cfg.Env.Now, Log: s.cfg.Env.Log,
	}
}
