package webhook

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// edition is the first one in which every node knows webhooks.
	edition = 5
	// version is that of the stored document.
	version = 1
	// secretPrefix begins a secret in the notation of Standard Webhooks.
	secretPrefix = "whsec_"
)

// A Host is a server that webhooks may call.
type Host struct {
	// Host is scheme://host:port.
	Host string `json:"host"`
	// Names adds the patient's name and ID and the accession number to each event that is not
	// de-identified.
	Names bool `json:"names"`
	// CA is the PEM text of the authorities that may sign the host's certificate. If it is empty,
	// the system's authorities may.
	CA        string    `json:"ca,omitempty"`
	AllowedBy string    `json:"allowed_by"`
	Allowed   time.Time `json:"allowed"`
	// OldSecretUntil is when the secret that was replaced last stops signing events.
	OldSecretUntil time.Time `json:"old_secret_until,omitzero"`
}

// An AllowRequest allows a host, or replaces the options of a host that is allowed.
type AllowRequest struct {
	// Host is HOST[:PORT] for HTTPS, or a URL.
	Host  string `json:"host"`
	Names bool   `json:"names,omitempty"`
	CA    string `json:"ca,omitempty"`
	// NewSecret replaces the secret of a host that is allowed already.
	NewSecret bool `json:"new_secret,omitempty"`
}

// An Allowance is the answer to an AllowRequest.
type Allowance struct {
	Host
	// Secret verifies the signatures. Only the request that made it gets it.
	Secret string `json:"secret,omitempty"`
}

// document is the stored form of a host.
type document struct {
	Version int `json:"version"`
	Host
	Key []byte `json:"key"`
	// OldKey signs beside Key until OldSecretUntil. Both need edition 6.
	OldKey []byte `json:"old_key,omitempty"`
}

// keys returns the keys that sign an event now.
func (d document) keys(now time.Time) [][]byte {
	if now.Before(d.OldSecretUntil) {
		return [][]byte{d.Key, d.OldKey}
	}
	return [][]byte{d.Key}
}

func decode(stored []byte) (d document, err error) {
	if json.Unmarshal(stored, &d) != nil || d.Version != version || len(d.Key) == 0 {
		return document{}, fmt.Errorf("%w: this release cannot read the record of a webhook host; upgrade this node, or remove the host", status.ErrConflict)
	}
	return d, nil
}

// HostsConfig is what NewHosts needs.
type HostsConfig struct {
	Catalog *catalog.Catalog
	// CatchUp brings the catalog up to date before a decision.
	CatchUp cluster.Barrier
	Rand    io.Reader
	Now     func() time.Time
}

// Hosts is the list of allowed hosts. Its callers check permissions. It is safe for concurrent use.
type Hosts struct{ cfg HostsConfig }

// NewHosts returns the list that the catalog holds.
func NewHosts(cfg HostsConfig) *Hosts { return &Hosts{cfg} }

// Allow adds a host or replaces its options. Errors: status.ErrMalformed, status.ErrConflict.
func (h *Hosts) Allow(ctx context.Context, by catalog.Principal, req AllowRequest) (a Allowance, err error) {
	o, err := parseHost(req.Host)
	switch {
	case err != nil:
		return a, err
	case req.CA != "" && o.scheme != "https":
		return a, invalid("a CA needs an https host")
	case req.CA != "" && (len(req.CA) > CABytesMax || strings.Contains(req.CA, "PRIVATE KEY") || !x509.NewCertPool().AppendCertsFromPEM([]byte(req.CA))):
		return a, invalid(fmt.Sprintf("the CA is not valid; give up to %d KiB of PEM text with BEGIN CERTIFICATE and no private key", CABytesMax>>10))
	}
	all, err := h.List(ctx)
	if err != nil {
		return a, err
	}
	if !h.cfg.Catalog.Reached(edition) {
		return a, fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	fresh, secret, err := NewKey(h.cfg.Rand)
	if err != nil {
		return a, err
	}
	d := document{Version: version, Host: Host{Host: o.String(), Names: req.Names, CA: req.CA, AllowedBy: by.Name, Allowed: h.cfg.Now().UTC()}}
	err = h.cfg.Catalog.UpdateSetting(ctx, by, setting.WebhookHost.Key(o.address).Name(), func(was []byte) ([]byte, error) {
		d.Key, d.OldKey, d.OldSecretUntil = fresh, nil, time.Time{}
		switch {
		case was == nil && len(all) >= hostsMax:
			return nil, fmt.Errorf("%w: %d hosts are allowed, which is the limit; remove one first", status.ErrConflict, hostsMax)
		case was != nil && !req.NewSecret:
			old, err := decode(was)
			if err != nil {
				return nil, err
			}
			if d.Key = old.Key; d.Allowed.Before(old.OldSecretUntil) {
				d.OldKey, d.OldSecretUntil = old.OldKey, old.OldSecretUntil
			}
		case was != nil && h.cfg.Catalog.Reached(catalog.EditionRecords):
			if old, err := decode(was); err == nil { // a new secret also replaces an unreadable record
				d.OldKey, d.OldSecretUntil = old.Key, d.Allowed.Add(secretOverlap)
			}
		}
		return json.Marshal(d)
	})
	if err != nil {
		return a, err
	}
	if a.Host = d.Host; bytes.Equal(d.Key, fresh) {
		a.Secret = secret
	}
	return a, nil
}

// List returns the allowed hosts in the order of their addresses. Without a quorum it
// returns what this node knows.
func (h *Hosts) List(ctx context.Context) ([]Host, error) {
	h.cfg.CatchUp.TryCatchUp(ctx, cluster.CatchUpTimeout)
	entries, err := setting.WebhookHost.All(ctx, h.cfg.Catalog)
	list := make([]Host, len(entries))
	for i, e := range entries {
		list[i].Host = e.ID // an unreadable record is listed, so that it can be removed
		if d, err := decode(e.Stored); err == nil {
			list[i] = d.Host
		}
	}
	return list, err
}

// Address returns the host:port under which a typed host is stored. Errors: status.ErrMalformed.
func Address(host string) (string, error) {
	o, err := parseHost(host)
	return o.address, err
}

// Remove ends the permission of a host. Its waiting webhooks then fail. Errors: status.ErrNotFound.
func (h *Hosts) Remove(ctx context.Context, by catalog.Principal, host string) error {
	address, err := Address(host)
	if err != nil {
		return err
	}
	h.cfg.CatchUp.TryCatchUp(ctx, cluster.CatchUpTimeout) // without a quorum the update fails below
	return h.cfg.Catalog.UpdateSetting(ctx, by, setting.WebhookHost.Key(address).Name(), func(was []byte) ([]byte, error) {
		if was == nil {
			return nil, fmt.Errorf("%w: %s is not an allowed host; osteon route host list shows them", status.ErrNotFound, address)
		}
		return nil, nil
	})
}

// permit returns the record that allows an origin. The error wraps status.ErrMalformed if there is
// none. A node that cannot catch up permits nothing, because the host may have been removed.
func (h *Hosts) permit(ctx context.Context, o origin) (document, error) {
	if err := h.cfg.CatchUp.CatchUp(ctx, cluster.CatchUpTimeout); err != nil {
		return document{}, fmt.Errorf("read the allowed hosts: %w", err)
	}
	stored, err := h.cfg.Catalog.Setting(setting.WebhookHost.Key(o.address).Name())
	var d document
	if err == nil {
		d, err = decode(stored)
	}
	if status.IsNotFound(err) || err == nil && d.Host.Host != o.String() {
		return document{}, invalid(fmt.Sprintf("webhooks may not call %s; an admin allows that with osteon route host allow %[1]s", o))
	}
	return d, err
}
