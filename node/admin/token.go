package admin

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/role"
	"osteon/raft/catalog"
)

const (
	// bearerPrefix begins every HTTP token, so that one found in a file or a log is known for what it is.
	bearerPrefix = "osteon-http-1."
	// bearerSecretBytes is the random part.
	bearerSecretBytes = 32
)

// HTTPToken is what lists show of an HTTP token: never the token.
type HTTPToken struct {
	Name    string     `json:"name"`
	Roles   []string   `json:"roles"`
	Created time.Time  `json:"created"`
	Expires *time.Time `json:"expires,omitempty"`
	// View is which studies it finds and retrieves, each KEYWORD=VALUE; none: all.
	View []string `json:"view,omitempty"`
	// Sites and Issuers limit the token to the studies that arrived at one of the sites, and to the
	// patients of one of the issuers.
	Sites   []string `json:"sites,omitempty"`
	Issuers []string `json:"issuers,omitempty"`
	// FollowLinks is set if a search for a patient also finds the linked identities.
	FollowLinks bool `json:"follow_links,omitempty"`
	// CreatedBy is the kind and the name of the creator. Tokens from before edition 6 have none.
	CreatedBy string `json:"created_by,omitempty"`
	// From lists the addresses of the system for which the token was made. IsLent is set instead if the
	// token works only while its creator is an admin.
	From   []string `json:"from,omitempty"`
	IsLent bool     `json:"lent,omitempty"`
	// CreatorRemoved is set if that user or token no longer exists.
	CreatorRemoved bool `json:"creator_removed,omitempty"`
}

// Sees describes the studies that the token can find, for people.
func (t HTTPToken) Sees() string {
	if !slices.ContainsFunc(t.Roles, func(r string) bool { return r == string(role.Store) || role.Role(r).Allows(access.Query) }) {
		return "no studies"
	}
	limits := slices.Clone(t.View)
	if len(t.Sites) > 0 {
		limits = append(limits, "site "+strings.Join(t.Sites, " or "))
	}
	if len(t.Issuers) > 0 {
		limits = append(limits, "issuer "+strings.Join(t.Issuers, " or "))
	}
	sees := cmp.Or(strings.Join(limits, " and "), "all studies")
	if t.FollowLinks {
		sees += ", following patient links"
	}
	return sees
}

// NewHTTPToken is a token and, this once, the word that its bearer shows.
type NewHTTPToken struct {
	HTTPToken
	Token string `json:"token"`
}

// HTTPTokenRequest is what `token create --http` asks for.
type HTTPTokenRequest struct {
	Name  string   `json:"name"`
	Roles []string `json:"roles"`
	// Valid is how long the token may be used; zero: until it is revoked.
	Valid config.Duration `json:"valid"`
	// View is which studies the token finds and retrieves, KEYWORD=VALUE as in a C-FIND, all of which have to match; none: all.
	View []string `json:"view,omitempty"`
	// Sites and Issuers limit the token to the studies that arrived at one of the sites, and to the
	// patients of one of the issuers.
	Sites   []string `json:"sites,omitempty"`
	Issuers []string `json:"issuers,omitempty"`
	// FollowLinks makes a search for a patient find the linked identities too.
	FollowLinks bool `json:"follow_links,omitempty"`
	// From lists the addresses or networks of the system that uses the token. It then works only from
	// there, and outlives its creator.
	From []string `json:"from,omitempty"`
}

// tokenAPI issues HTTP tokens and join tokens.
type tokenAPI struct {
	member *member.Member
	cat    *catalog.Catalog
	owners owners
	now    func() time.Time
	log    *slog.Logger
}

func (h *tokenAPI) list(c call) ([]HTTPToken, error) {
	recorded, err := role.Tokens(c.ctx, h.cat)
	list := make([]HTTPToken, 0, len(recorded))
	for _, t := range recorded {
		listed := listedToken(t)
		creator, err := h.owners.creatorOf(t.Bearer)
		listed.From, listed.IsLent = creator.From, creator.IsLent
		if listed.CreatedBy = creator.By; err == nil {
			listed.CreatorRemoved, err = h.owners.ring.OwnerGone(c.ctx, creator.Owner)
		}
		if err != nil {
			return nil, err
		}
		list = append(list, listed)
	}
	return list, err
}

func listedToken(t role.Token) HTTPToken {
	listed := HTTPToken{Name: t.Name, Created: t.Created, Expires: whenSet(t.Expires)}
	for _, g := range t.Grants {
		listed.Roles = append(listed.Roles, string(g.Role))
		listed.View, listed.Sites, listed.Issuers = g.View, g.Sites, g.Issuers
		listed.FollowLinks = g.FollowLinks
	}
	return listed
}

// create records an HTTP token and returns the word, of which only the SHA-256 stays.
func (h *tokenAPI) create(c call, req HTTPTokenRequest) (t NewHTTPToken, err error) {
	if err := member.CheckName(req.Name); err != nil {
		return t, err
	}
	if strings.HasPrefix(req.Name, auth.ConfigTokenPrefix) {
		return t, fmt.Errorf("%w: name %s: names that begin with %s are reserved for http.tokens in the configuration", config.ErrUsage, req.Name, auth.ConfigTokenPrefix)
	}
	limit := role.Grant{Sites: req.Sites, Issuers: req.Issuers, View: req.View, FollowLinks: req.FollowLinks}
	grants, err := role.ForToken(req.Roles, limit, h.member.Topology().Placed())
	if err != nil {
		return t, err
	}
	if req.Valid < 0 {
		return t, fmt.Errorf("%w: validity %s is negative", config.ErrUsage, time.Duration(req.Valid))
	}
	if req.From, err = systemNetworks(h.cat, req.From); err != nil {
		return t, err
	}
	secret := make([]byte, bearerSecretBytes)
	if _, err := io.ReadFull(h.member.Env().Rand, secret); err != nil {
		return t, err
	}
	t.Token = bearerPrefix + base64.RawURLEncoding.EncodeToString(secret)
	record := catalog.Bearer{Name: req.Name, Hash: sha256.Sum256([]byte(t.Token)), Created: h.now().UTC().Truncate(time.Second)}
	if req.Valid > 0 {
		record.Expires = record.Created.Add(time.Duration(req.Valid))
	}
	if err := h.member.CatchUp(c.ctx); err != nil {
		return t, err
	}
	t.HTTPToken = listedToken(role.Token{Bearer: record, Grants: grants})
	commands, err := role.PutToken(h.cat, record, grants)
	if err != nil {
		return t, fmt.Errorf("%w: this role or limit: %w", config.ErrUsage, err)
	}
	if h.cat.Reached(catalog.EditionRecords) {
		creator, err := h.owners.creator(c)
		if err != nil {
			return t, err
		}
		// The admin socket has no roles that could end.
		if creator.From = req.From; len(req.From) == 0 && (c.by.Kind == catalog.PrincipalToken || c.by.Session != "") {
			creator.IsLent, creator.Mandate = true, h.owners.people.Mandate(c.by)
		}
		t.From, t.IsLent = creator.From, creator.IsLent
		commands = slices.Insert(commands, 0, catalog.Command(role.CreatorKey(record).Put(creator)))
	}
	err = h.member.Do(c.ctx, c.by, commands...)
	if errors.Is(err, catalog.ErrRaced) {
		return t, fmt.Errorf("%w: an HTTP token named %s already exists; run osteon token revoke %s first, or choose another name", config.ErrUsage, req.Name, req.Name)
	}
	if err != nil {
		return t, fmt.Errorf("record the token: %w", err)
	}
	h.log.Info("HTTP token created", "name", record.Name, "roles", t.Roles)
	return t, nil
}

// systemNetworks checks the addresses to which a token is bound.
func systemNetworks(cat *catalog.Catalog, from []string) (networks []string, _ error) {
	if len(from) > 0 && !cat.Reached(catalog.EditionClosed) {
		return nil, fmt.Errorf("%w: a token's addresses: %w", config.ErrUsage, catalog.ErrEdition)
	}
	for _, text := range from {
		network, err := config.ParsePrefix(strings.TrimSpace(text))
		if err == nil && (network.Bits() == 0 || len(from) > catalog.MaxAEList) {
			err = fmt.Errorf("give at most %d addresses or networks of the system that uses the token", catalog.MaxAEList)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: from: %w", config.ErrUsage, err)
		}
		networks = append(networks, network.String())
	}
	return networks, nil
}

func (h *tokenAPI) revoke(c call) (OwnerRemoval, error) {
	name := c.path("name")
	if err := h.member.CatchUp(c.ctx); err != nil {
		return OwnerRemoval{}, err
	}
	list, err := h.cat.Bearers(c.ctx)
	if err != nil {
		return OwnerRemoval{}, err
	}
	i := slices.IndexFunc(list, func(t catalog.Bearer) bool { return t.Name == name })
	if i < 0 {
		return OwnerRemoval{}, fmt.Errorf("%w: no HTTP token is named %.60q; see osteon token list", config.ErrNotFound, name)
	}
	removal := h.owners.removal(c.ctx, catalog.Principal{Kind: catalog.PrincipalToken, Name: name}, list[i].Created)
	if err := h.member.Do(c.ctx, c.by, role.RemoveToken(h.cat, list[i])...); err != nil {
		return OwnerRemoval{}, fmt.Errorf("revoke the token: %w", err)
	}
	h.log.Info("HTTP token revoked", "name", name)
	return removal, nil
}
