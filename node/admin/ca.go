package admin

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// CA is a certificate authority whose certificates prove AEs over TLS, as lists show it.
type CA struct {
	Name    string    `json:"name"`
	Subject string    `json:"subject"`
	Expires time.Time `json:"expires"`
	// UsedBy are the AEs that name it.
	UsedBy []string `json:"used_by"`
}

// CAAdd is what `ca add` asks for.
type CAAdd struct {
	Name        string `json:"name"`
	Certificate []byte `json:"certificate"` // DER
}

func (h *aeAPI) listCAs(call) ([]CA, error) { return h.cas(), nil }

func (h *aeAPI) cas() []CA {
	aes := h.registry.Entries()
	list := []CA{}
	for name, c := range h.registry.CAs() {
		ca := CA{Name: name, Subject: c.Subject.String(), Expires: c.NotAfter, UsedBy: []string{}}
		for _, ae := range aes {
			if slices.Contains(ae.TLS.CAs, name) {
				ca.UsedBy = append(ca.UsedBy, ae.Title)
			}
		}
		list = append(list, ca)
	}
	slices.SortFunc(list, func(a, b CA) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func (h *aeAPI) addCA(c call, req CAAdd) (CA, error) {
	if err := member.CheckName(req.Name); err != nil {
		return CA{}, err
	}
	cert, err := x509.ParseCertificate(req.Certificate)
	switch {
	case err != nil:
		return CA{}, fmt.Errorf("%w: the certificate cannot be read: %w", config.ErrUsage, err)
	case !cert.IsCA:
		return CA{}, fmt.Errorf("%w: this is not a CA certificate; to register an AE's own certificate, use osteon ae set --certificate", config.ErrUsage)
	case len(req.Certificate) > catalog.MaxCertificateBytes:
		return CA{}, fmt.Errorf("%w: the certificate has more than %d bytes", config.ErrUsage, catalog.MaxCertificateBytes)
	}
	if err := h.member.CatchUp(c.ctx); err != nil {
		return CA{}, err
	}
	err = h.member.Do(c.ctx, c.by, catalog.PutCA{CA: catalog.CA{Name: req.Name, Certificate: req.Certificate}})
	if errors.Is(err, catalog.ErrRaced) {
		return CA{}, fmt.Errorf("%w: a CA named %s already exists; run osteon ca remove %s first, or choose another name", config.ErrUsage, req.Name, req.Name)
	}
	if err != nil {
		return CA{}, fmt.Errorf("record the CA: %w", err)
	}
	h.log.Info("CA registered", "name", req.Name, "expires", cert.NotAfter)
	return CA{Name: req.Name, Subject: cert.Subject.String(), Expires: cert.NotAfter, UsedBy: []string{}}, nil
}

func (h *aeAPI) removeCA(c call) (none, error) {
	name := c.path("name")
	if err := h.member.CatchUp(c.ctx); err != nil {
		return none{}, err
	}
	list := h.cas()
	i := slices.IndexFunc(list, func(ca CA) bool { return ca.Name == name })
	if i < 0 {
		return none{}, fmt.Errorf("%w: no CA is named %.60q; see osteon ca list", config.ErrNotFound, name)
	}
	if users := list[i].UsedBy; len(users) > 0 {
		return none{}, fmt.Errorf("%w: the CA %s is used by %v: change these AEs first (osteon ae set --ca)", config.ErrUsage, name, users)
	}
	if err := h.member.Do(c.ctx, c.by, catalog.RemoveCA{Name: name}); err != nil {
		return none{}, fmt.Errorf("remove the CA: %w", err)
	}
	h.log.Info("CA removed", "name", name)
	return none{}, nil
}

// knownCAs returns an error that names a CA of a record that the ring does not have.
func (h *aeAPI) knownCAs(ae catalog.AE) error {
	cas := h.registry.CAs()
	for _, name := range ae.TLS.CAs {
		if cas[name] == nil {
			return fmt.Errorf("%w: tls: the ring has no CA named %.60q; add it with osteon ca add %s FILE", config.ErrUsage, name, name)
		}
	}
	return nil
}
