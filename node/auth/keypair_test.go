package auth

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

func TestTheRingsCertificateGoesOnlyToPeersThatAcceptIt(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "ring"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	pair := IssuedKeyPair(func() *tls.Certificate {
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	})
	for ca, want := range map[string]int{"ring": 1, "hospital": 0} {
		name, _ := asn1.Marshal(pkix.Name{CommonName: ca}.ToRDNSequence())
		got, err := pair.show(&tls.CertificateRequestInfo{AcceptableCAs: [][]byte{name},
			Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.Ed25519}})
		if err != nil || len(got.Certificate) != want {
			t.Errorf("a peer that trusts %s: got %v, %v; want %d certificates", ca, got, err, want)
		}
	}
}
