package auth

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicomweb"
	"osteon/node/config"
	"osteon/node/role"
	"osteon/raft/catalog"
)

// clockSkewMax is how far a token's creation may lie in the future before SetBack corrects it.
const clockSkewMax = time.Hour

// Owners tells whether the maker of something was removed.
type Owners func(ctx context.Context, owner string) (isGone bool, err error)

// UseOwners must be called before the node serves. Without it, no maker counts as removed.
func (r *Registry) UseOwners(o Owners) { r.owners = o }

// isGood reports whether a token that is not revoked may be used.
func isGood(t catalog.Bearer, now time.Time) bool { return t.Expires.IsZero() || now.Before(t.Expires) }

// Tokens returns the HTTP tokens that have not expired.
func (r *Registry) Tokens() []dicomweb.Token {
	b, now := r.current(), r.now()
	list := make([]dicomweb.Token, 0, len(r.fileTokens)+len(b.tokens))
	list = append(list, r.fileTokens...)
	for _, t := range b.tokens {
		if isGood(t, now) {
			list = append(list, dicomweb.Token{Name: t.Name, Hash: t.Hash})
		}
	}
	return list
}

// tokenGrants returns the grants of a token at an address. One that is revoked, expired or lapsed has none.
func (r *Registry) tokenGrants(name, from string) []role.Grant {
	b := r.current()
	if t, known := b.bearers[name]; !known || !isGood(t, r.now()) || r.Lapse(name, from) != "" {
		return nil
	}
	return b.grants[name]
}

// Lapse says why a token does not work at an address, or returns "". from is empty for work that the
// token has left behind, such as a link.
func (r *Registry) Lapse(name, from string) string {
	b := r.current()
	made := b.creators[name]
	if at, err := netip.ParseAddr(from); err == nil && len(made.From) > 0 && !slices.ContainsFunc(made.From, func(text string) bool {
		network, _ := config.ParsePrefix(text) // one that cannot be read contains nothing
		return network.Contains(at)
	}) {
		return "the token was made for another address than " + from
	}
	if !made.IsLent {
		return ""
	}
	if r.hasLeft(made.Owner) {
		return "the token's maker has left"
	}
	kind, maker, _ := strings.Cut(made.By, " ")
	p := catalog.Principal{Kind: catalog.PrincipalPerson, Name: maker}
	if kind == access.KindWord(catalog.PrincipalToken) {
		p.Kind = catalog.PrincipalToken
	}
	if grants, byRoles := r.granted(access.Delegate(p, access.DoorSharer, made.Mandate, b.bearers[name].Created)); byRoles && !role.Has(grants, role.Admin) {
		return "the token's maker is no admin now"
	}
	return ""
}

// hasLeft also reports true after an error.
func (r *Registry) hasLeft(owner string) bool {
	if r.owners == nil {
		return false
	}
	isGone, err := r.owners(context.Background(), owner)
	return isGone || err != nil
}

// Orphans returns the names of the tokens from earlier releases that have outlived their makers.
func (r *Registry) Orphans() (names []string) {
	b := r.current()
	for _, t := range b.tokens {
		if made := b.creators[t.Name]; !made.IsLent && len(made.From) == 0 && isGood(t, r.now()) && r.hasLeft(made.Owner) {
			names = append(names, t.Name)
		}
	}
	return names
}

// SetBack corrects the tokens that were made while the clocks were ahead. They then last as long as was
// asked, from now. now gives the time that the ring trusts.
func (r *Registry) SetBack(ctx context.Context, now func(context.Context) (time.Time, error), do func(...catalog.Command) error) (err error) {
	for _, t := range r.current().tokens {
		if t.Expires.IsZero() || !t.Created.After(r.now().Add(clockSkewMax)) {
			continue
		}
		if at, untrusted := now(ctx); untrusted == nil && t.Created.After(at.Add(clockSkewMax)) {
			stored, unread := r.catalog.Bearers(ctx) // the book has a token's view in place of its keys
			if i := slices.IndexFunc(stored, func(s catalog.Bearer) bool { return s.Hash == t.Hash }); i >= 0 {
				t = stored[i]
				t.Created, t.Expires = at, at.Add(t.Expires.Sub(t.Created))
				unread = do(catalog.RemoveBearer{Name: t.Name}, catalog.PutBearer{Bearer: t})
			}
			err = errors.Join(err, unread)
		}
	}
	return err
}
