package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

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

func (n *Node) caRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/cas", answer(func(*http.Request) (any, error) { return n.cas(), nil }))
	mux.HandleFunc("POST /v1/cas", answerTo(2*catalog.MaxCertificateBytes, n.adminAddCA))
	mux.HandleFunc("DELETE /v1/cas/{name}", answer(func(r *http.Request) (any, error) {
		return struct{}{}, n.removeCA(r.Context(), r.PathValue("name"))
	}))
}

func (n *Node) cas() []CA {
	aes := n.registry.Entries()
	list := []CA{}
	for name, c := range n.registry.CAs() {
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

func (n *Node) adminAddCA(r *http.Request, req CAAdd) (any, error) {
	if err := checkName(req.Name); err != nil {
		return nil, err
	}
	c, err := x509.ParseCertificate(req.Certificate)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: the certificate cannot be read: %w", ErrUsage, err)
	case !c.IsCA:
		return nil, fmt.Errorf("%w: the certificate is of no CA; osteon ae add --certificate takes that of an AE", ErrUsage)
	case len(req.Certificate) > catalog.MaxCertificateBytes:
		return nil, fmt.Errorf("%w: the certificate has more than %d bytes", ErrUsage, catalog.MaxCertificateBytes)
	}
	if err := n.fresh(r.Context()); err != nil {
		return nil, err
	}
	err = n.do(r.Context(), catalog.PutCA{CA: catalog.CA{Name: req.Name, Certificate: req.Certificate}})
	if errors.Is(err, catalog.ErrRaced) {
		return nil, fmt.Errorf("%w: another CA of the name %s exists; osteon ca remove %s first, or choose another name", ErrUsage, req.Name, req.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("record the CA: %w", err)
	}
	n.env.Log.Info("CA registered", "name", req.Name, "expires", c.NotAfter)
	return CA{Name: req.Name, Subject: c.Subject.String(), Expires: c.NotAfter, UsedBy: []string{}}, nil
}

func (n *Node) removeCA(ctx context.Context, name string) error {
	if err := n.fresh(ctx); err != nil {
		return err
	}
	list := n.cas()
	i := slices.IndexFunc(list, func(ca CA) bool { return ca.Name == name })
	if i < 0 {
		return fmt.Errorf("%w: no CA of the name %.60q; osteon ca list shows those there are", ErrNotFound, name)
	}
	if users := list[i].UsedBy; len(users) > 0 {
		return fmt.Errorf("%w: the CA %s proves %v: change these AEs first (osteon ae add --replace)", ErrUsage, name, users)
	}
	if err := n.do(ctx, catalog.RemoveCA{Name: name}); err != nil {
		return fmt.Errorf("remove the CA: %w", err)
	}
	n.env.Log.Info("CA removed", "name", name)
	return nil
}

// knownCAs returns an error that names a CA of a record that the ring does not have.
func (n *Node) knownCAs(ae catalog.AE) error {
	cas := n.registry.CAs()
	for _, name := range ae.TLS.CAs {
		if cas[name] == nil {
			return fmt.Errorf("%w: tls: the ring has no CA of the name %.60q; osteon ca add %s FILE records one", ErrUsage, name, name)
		}
	}
	return nil
}

// CAs lists the CAs of the ring.
func (a *Admin) CAs(ctx context.Context) (list []CA, err error) {
	return list, a.call(ctx, "GET", "/v1/cas", nil, &list)
}

// AddCA records a CA. Errors: ErrUsage, ErrRing.
func (a *Admin) AddCA(ctx context.Context, add CAAdd) (ca CA, err error) {
	return ca, a.call(ctx, "POST", "/v1/cas", add, &ca)
}

// RemoveCA takes a CA out of the registry. Errors: ErrNotFound, ErrUsage while an AE names it, ErrRing.
func (a *Admin) RemoveCA(ctx context.Context, name string) error {
	var none struct{}
	return a.call(ctx, "DELETE", "/v1/cas/"+url.PathEscape(name), nil, &none)
}
