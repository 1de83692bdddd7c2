package node

import (
	"fmt"

	"osteon/raft/catalog"
)

// registryConfig picks the settings that say who may call.
func registryConfig(cfg Config, env Env, cat *catalog.Catalog) RegistryConfig {
	return RegistryConfig{
		Catalog: cat, AEs: cfg.AEs, Tokens: cfg.HTTP.Tokens, Promiscuous: cfg.AllowsUnknownAEs(), LaxTitles: cfg.DIMSE.LaxTitles,
		Now: env.Now, Log: env.Log,
	}
}

// openAuth reads this node's DICOM certificate and the keys that verify users.
func (n *Node) openAuth() (err error) {
	if t := n.cfg.DIMSE.TLS; t.Cert != "" {
		if n.dimseCert, err = newKeyPair(t.Cert, t.Key, n.env); err != nil {
			return fmt.Errorf("dimse.tls: %w", err)
		}
	}
	n.dialer = NewDialer(n.registry, n.dimseCert, n.env.Dial)
	n.users, err = newUsers(n.registry, n.cfg.DIMSE.Users)
	return err
}
