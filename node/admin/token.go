package admin

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/typed"
	"osteon/raft/catalog"
)

const (
	// bearerPrefix begins every HTTP token, so that one found in a file or a log is known for what it is.
	bearerPrefix = "osteon-http-1."
	// bearerSecretBytes is the random part.
	bearerSecretBytes = 32
)

// roles are the words for the roles of HTTP tokens, in the order of their bits.
var roles = []string{"read", "store", "admin"}

func rolesOf(words []string) (bits catalog.Roles, err error) {
	for _, word := range words {
		i := slices.Index(roles, word)
		if i < 0 {
			return 0, fmt.Errorf("%.20q is no role: want some of %s", word, strings.Join(roles, ", "))
		}
		bits |= 1 << i
	}
	if bits == 0 {
		return 0, errors.New("a token needs a role: some of " + strings.Join(roles, ", "))
	}
	return bits, nil
}

func roleWords(bits catalog.Roles) (words []string) {
	for i, word := range roles {
		if bits&(1<<i) != 0 {
			words = append(words, word)
		}
	}
	return words
}

// HTTPToken is what lists show of an HTTP token: never the token.
type HTTPToken struct {
	Name    string     `json:"name"`
	Roles   []string   `json:"roles"`
	Created time.Time  `json:"created"`
	Expires *time.Time `json:"expires,omitempty"`
	// View is which studies it finds and retrieves, each KEYWORD=VALUE; none: all.
	View []string `json:"view,omitempty"`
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
}

// tokenAPI issues HTTP tokens and join tokens.
type tokenAPI struct {
	member *member.Member
	cat    *catalog.Catalog
	now    func() time.Time
	log    *slog.Logger
}

func (h *tokenAPI) list(c call) ([]HTTPToken, error) {
	recorded, err := h.cat.Bearers(c.ctx)
	list := make([]HTTPToken, 0, len(recorded))
	for _, t := range recorded {
		list = append(list, listedToken(t))
	}
	return list, err
}

func listedToken(t catalog.Bearer) HTTPToken {
	return HTTPToken{Name: t.Name, Roles: roleWords(t.Roles), Created: t.Created, Expires: whenSet(t.Expires), View: config.FormatViewKeys(t.Keys)}
}

// create records an HTTP token and returns the word, of which only the SHA-256 stays.
func (h *tokenAPI) create(c call, req HTTPTokenRequest) (t NewHTTPToken, err error) {
	if err := member.CheckName(req.Name); err != nil {
		return t, err
	}
	if strings.HasPrefix(req.Name, auth.ConfigTokenPrefix) {
		return t, fmt.Errorf("%w: name %s: names that begin with %s are those of http.tokens in the configuration", config.ErrUsage, req.Name, auth.ConfigTokenPrefix)
	}
	bits, err := rolesOf(req.Roles)
	if err != nil {
		return t, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	if req.Valid < 0 {
		return t, fmt.Errorf("%w: validity %s is negative", config.ErrUsage, time.Duration(req.Valid))
	}
	if err := typed.CleanViews([]config.AEView{{Keys: req.View}}); err != nil {
		return t, fmt.Errorf("%w: view: %w", config.ErrUsage, err)
	}
	keys, err := config.ParseViewKeys(req.View)
	if err != nil {
		return t, fmt.Errorf("%w: view: %w", config.ErrUsage, err)
	}
	if len(keys) > 0 && bits&catalog.RoleAdmin != 0 {
		return t, fmt.Errorf("%w: an admin decides over all studies: give a token with a view the roles read or store", config.ErrUsage)
	}
	secret := make([]byte, bearerSecretBytes)
	if _, err := io.ReadFull(h.member.Env().Rand, secret); err != nil {
		return t, err
	}
	t.Token = bearerPrefix + base64.RawURLEncoding.EncodeToString(secret)
	record := catalog.Bearer{Name: req.Name, Hash: sha256.Sum256([]byte(t.Token)), Roles: bits, Created: h.now().UTC().Truncate(time.Second), Keys: keys}
	if req.Valid > 0 {
		record.Expires = record.Created.Add(time.Duration(req.Valid))
	}
	if err := h.member.CatchUp(c.ctx); err != nil {
		return t, err
	}
	err = h.member.Do(c.ctx, c.by, catalog.PutBearer{Bearer: record})
	if errors.Is(err, catalog.ErrRaced) {
		return t, fmt.Errorf("%w: an HTTP token of the name %s exists; osteon token revoke %s first, or choose another name", config.ErrUsage, req.Name, req.Name)
	}
	if err != nil {
		return t, fmt.Errorf("record the token: %w", err)
	}
	h.log.Info("HTTP token created", "name", record.Name, "roles", roleWords(bits))
	t.HTTPToken = listedToken(record)
	return t, nil
}

func (h *tokenAPI) revoke(c call) (none, error) {
	name := c.path("name")
	if err := h.member.CatchUp(c.ctx); err != nil {
		return none{}, err
	}
	list, err := h.list(c)
	if err != nil {
		return none{}, err
	}
	if !slices.ContainsFunc(list, func(t HTTPToken) bool { return t.Name == name }) {
		return none{}, fmt.Errorf("%w: no HTTP token of the name %.60q; osteon token list shows those there are", config.ErrNotFound, name)
	}
	if err := h.member.Do(c.ctx, c.by, catalog.RemoveBearer{Name: name}); err != nil {
		return none{}, fmt.Errorf("revoke the token: %w", err)
	}
	h.log.Info("HTTP token revoked", "name", name)
	return none{}, nil
}
