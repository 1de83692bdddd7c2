package serviceca

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// State is what a node's own catalog says.
type State struct {
	// Stored is the value of setting.ServiceCA, or nil.
	Stored []byte
	// Rotation is the number of the latest key rotation. It is 0 while one is under way.
	Rotation int
	// Gone lists the IDs of the nodes that were removed or locked out.
	Gone []string
}

// A Store keeps the CA for the ring, and the certificate for one node. It encrypts both on disk.
type Store interface {
	// State needs no quorum.
	State(context.Context) (State, error)
	// Update replaces State.Stored by compare-and-set. It needs a quorum.
	Update(ctx context.Context, change func(stored []byte) ([]byte, error)) error
	// Load returns the value of the last Save, or nil.
	Load() ([]byte, error)
	Save([]byte) error
}

// Config is what Open needs.
type Config struct {
	// Node is this node's ID, and Hosts are its names and addresses in canonical form.
	Node  string
	Hosts []string
	Store Store

	Rand io.Reader
	Now  func() time.Time
	Log  *slog.Logger

	newKey func(bits int) (crypto.Signer, error) // tests use faster keys than RSA
}

func (c Config) mint() mint {
	if c.newKey == nil {
		c.newKey = func(bits int) (crypto.Signer, error) { return rsa.GenerateKey(c.Rand, bits) }
	}
	return mint{c.Rand, c.Now, c.newKey}
}

// An Issuer keeps one node's certificate valid. One goroutine calls Step. The other methods are
// safe for concurrent use.
type Issuer struct {
	cfg   Config
	mint  mint
	leaf  signer
	shown atomic.Pointer[shown]
}

type shown struct {
	pair *tls.Certificate
	ca   []byte // nil until the CA has certified this node
}

// A savedLeaf outlasts a restart, because a browser's exception holds for one certificate only.
type savedLeaf struct {
	Version int    `json:"version"`
	Key     []byte `json:"key"`
	Cert    []byte `json:"cert"`
}

// Open returns an Issuer that has a certificate. That is self-signed until the CA lists a host of
// this node.
func Open(ctx context.Context, cfg Config) (*Issuer, error) {
	i := &Issuer{cfg: cfg, mint: cfg.mint()}
	stored, err := cfg.Store.Load()
	if err != nil {
		return nil, err
	}
	if s := new(savedLeaf); json.Unmarshal(stored, s) == nil && s.Version == formatVersion {
		i.leaf, _ = parseSigner(s.Cert, s.Key) // renew replaces a certificate that cannot be read
	}
	if err := i.renew(ctx); i.shown.Load() == nil { // Step reports any lesser fault
		return nil, err
	}
	return i, nil
}

// SelfSigned returns a certificate for a node that cannot open its Store.
func SelfSigned(cfg Config) (*tls.Certificate, error) {
	leaf, err := cfg.mint().issue(cfg.Hosts, signer{})
	if err != nil {
		return nil, err
	}
	return leaf.pair(nil), nil
}

func (s signer) pair(bridges [][]byte) *tls.Certificate {
	chain := append([][]byte{s.cert.Raw}, bridges...)
	return &tls.Certificate{Certificate: chain, PrivateKey: s.key, Leaf: s.cert}
}

// Certificate returns the certificate to show now.
func (i *Issuer) Certificate() *tls.Certificate { return i.shown.Load().pair }

// CA returns the CA's certificate in DER, or nil until the CA has certified this node.
func (i *Issuer) CA() []byte { return i.shown.Load().ca }

// Step brings the CA and this node's certificate up to date. It is cheap if nothing is due.
func (i *Issuer) Step(ctx context.Context) error {
	unrevised := i.reviseCA(ctx)
	if err := i.renew(ctx); err != nil {
		return fmt.Errorf("renew the certificate for %s: %w", i.cfg.Hosts[0], err)
	}
	if unrevised != nil {
		return fmt.Errorf("update the service CA for %s: %w", strings.Join(i.cfg.Hosts, ", "), unrevised)
	}
	return nil
}

// read returns the stored CA and its certificate, which is nil if the ring has no CA yet.
func (i *Issuer) read(ctx context.Context) (s State, a authority, cert *x509.Certificate, err error) {
	if s, err = i.cfg.Store.State(ctx); err == nil {
		a, err = decode(s.Stored)
	}
	if a.Cert != nil {
		cert, err = x509.ParseCertificate(a.Cert)
	}
	return s, a, cert, err
}

func (i *Issuer) reviseCA(ctx context.Context) error {
	state, a, cert, err := i.read(ctx)
	if err != nil {
		return err
	}
	wanted := func(a authority) map[string][]string {
		hosts := map[string][]string{}
		maps.Copy(hosts, a.Hosts)
		hosts[i.cfg.Node] = i.cfg.Hosts
		for _, node := range state.Gone {
			delete(hosts, node)
		}
		return hosts
	}
	sameHosts := maps.EqualFunc(a.Hosts, wanted(a), slices.Equal)
	if cert != nil && sameHosts && i.mint.isCurrent(cert) && state.Rotation <= a.Rotation {
		return nil
	}
	return i.cfg.Store.Update(ctx, func(stored []byte) ([]byte, error) {
		a, err := decode(stored)
		if err == nil {
			a, err = i.mint.revise(a, wanted(a), state.Rotation)
		}
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	})
}

func (i *Issuer) renew(ctx context.Context) error {
	_, a, ca, unread := i.read(ctx)
	if unread != nil && i.shown.Load() != nil {
		return unread
	}
	// One name outside the constraints would void the certificate for all names.
	listed := a.allHosts()
	hosts := slices.DeleteFunc(slices.Clone(i.cfg.Hosts), func(h string) bool { return !slices.Contains(listed, h) })
	if len(hosts) == 0 || ca == nil {
		hosts, a, ca = i.cfg.Hosts, authority{}, nil
	}
	var unsaved error
	if !i.leafFits(hosts, ca) {
		if err := i.replaceLeaf(hosts, a); err != nil {
			return err
		}
		unsaved = i.save()
	}
	i.shown.Store(&shown{i.leaf.pair(a.Bridges), a.Cert})
	return errors.Join(unread, unsaved)
}

// leafFits accepts any issuer if ca is nil, as it is while a node rebuilds its catalog.
func (i *Issuer) leafFits(hosts []string, ca *x509.Certificate) bool {
	c := i.leaf.cert
	names, ips := splitHosts(hosts)
	return c != nil && i.mint.isCurrent(c) &&
		slices.Equal(c.DNSNames, names) && slices.EqualFunc(c.IPAddresses, ips, net.IP.Equal) &&
		(ca == nil || bytes.Equal(c.AuthorityKeyId, ca.SubjectKeyId))
}

func (i *Issuer) replaceLeaf(hosts []string, a authority) (err error) {
	var ca signer
	if a.Cert != nil {
		if ca, err = parseSigner(a.Cert, a.Key); err != nil {
			return err
		}
	}
	leaf, err := i.mint.issue(hosts, ca)
	if err != nil {
		return err
	}
	i.leaf = leaf
	i.cfg.Log.Info("service certificate issued",
		"hosts", hosts, "issuer", leaf.cert.Issuer.CommonName, "until", leaf.cert.NotAfter)
	return nil
}

func (i *Issuer) save() error {
	key, err1 := x509.MarshalPKCS8PrivateKey(i.leaf.key)
	stored, err2 := json.Marshal(savedLeaf{formatVersion, key, i.leaf.cert.Raw})
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	return i.cfg.Store.Save(stored)
}
