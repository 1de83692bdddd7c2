package idp

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"osteon/node/config"
	"osteon/node/people"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// formatVersion is the version of the stored list of providers.
	formatVersion = 1
	nameBytesMax  = 128
	// warningPause is the least time between two log lines about one provider.
	warningPause = time.Minute
)

// ErrUnreachable is wrapped when a provider does not answer, or not in a way that can be used.
var ErrUnreachable = errors.New("the identity provider cannot be asked")

func unreachable(err error) error { return fmt.Errorf("%w: %w", ErrUnreachable, err) }

func rejected(format string, args ...any) error {
	return fmt.Errorf("%w: %s", people.ErrRejected, fmt.Sprintf(format, args...))
}

// A record is one provider as the catalog stores it.
type record struct {
	Spec
	Secret string `json:"secret,omitempty"`
}

type document struct {
	Version   int      `json:"version"`
	Providers []record `json:"providers"`
}

func encode(records []record) ([]byte, error) {
	if len(records) == 0 {
		return nil, nil
	}
	return json.Marshal(document{formatVersion, records})
}

func decode(stored []byte) ([]record, error) {
	if len(stored) == 0 {
		return nil, nil
	}
	var doc document
	if err := json.Unmarshal(stored, &doc); err != nil {
		return nil, fmt.Errorf("read the identity providers: %w", err)
	}
	if doc.Version != formatVersion {
		return nil, fmt.Errorf("the identity providers are stored in format %d, which this release cannot read; upgrade this node", doc.Version)
	}
	for _, r := range doc.Providers {
		if (r.OIDC == nil) == (r.LDAP == nil) {
			return nil, fmt.Errorf("the identity provider %q is of a kind that this release does not know; upgrade this node", r.Name)
		}
	}
	return doc.Providers, nil
}

// A Catalog is the part of catalog.Catalog that a Registry reads.
type Catalog interface {
	Applied() uint64
	Setting(name string) ([]byte, error)
}

// A Registry knows the ring's identity providers. A change in the catalog counts for the next call.
type Registry struct {
	cat Catalog
	env config.Env

	mu      sync.Mutex
	state   *state
	applied uint64 // the catalog entry at which state was last compared
}

// A state is one version of the list. It does not change.
type state struct {
	stored    []byte
	providers []*provider
	// err is set if the list cannot be read. Nobody is then admitted, not even anonymously.
	err error
}

// A provider is a record with the client that talks to it.
type provider struct {
	record
	openID    *openID
	directory *directory
	warned    atomic.Int64 // in Unix seconds
	// lacksRefresh is set once the log says that a sign-in came without a refresh token.
	lacksRefresh atomic.Bool
}

// NewRegistry returns a registry that reads the catalog when it is first asked. It uses the clock,
// the dialer and the log of env.
func NewRegistry(cat Catalog, env config.Env) *Registry {
	return &Registry{cat: cat, env: env.Filled()}
}

func (r *Registry) current() *state {
	applied := r.cat.Applied()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state != nil && applied == r.applied {
		return r.state
	}
	stored, err := r.cat.Setting(setting.IdentityProviders.Name())
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return &state{err: fmt.Errorf("read the identity providers: %w", err)}
	}
	if r.state == nil || !bytes.Equal(stored, r.state.stored) {
		r.state = r.load(stored)
		if r.state.err != nil {
			r.env.Log.Error("nobody can sign in through an identity provider", slog.Any("err", r.state.err))
		}
	}
	r.applied = applied
	return r.state
}

func (r *Registry) load(stored []byte) *state {
	s := &state{stored: bytes.Clone(stored)}
	var records []record
	records, s.err = decode(stored)
	for _, rec := range records {
		p, err := r.connect(rec)
		if err != nil {
			return &state{stored: s.stored, err: fmt.Errorf("identity provider %s: %w", rec.Name, err)}
		}
		s.providers = append(s.providers, p)
	}
	return s
}

// connect makes the client of a provider. It sends nothing.
func (r *Registry) connect(rec record) (*provider, error) {
	trust, err := trusting(rec.CA, r.env.Now)
	if err != nil {
		return nil, err
	}
	p := &provider{record: rec}
	if rec.OIDC != nil {
		p.openID = &openID{OIDCSpec: *rec.OIDC, secret: rec.Secret, client: newWebClient(r.env.Dial, trust), now: r.env.Now}
	} else {
		p.directory = &directory{
			LDAPSpec: *rec.LDAP, bindPassword: rec.Secret, mappings: rec.Groups,
			dial: r.env.Dial, trust: trust, connections: make(semaphore, connectionsMax),
		}
	}
	return p, nil
}

// find returns the provider of that name. If there is none, the error wraps config.ErrNotFound.
func (r *Registry) find(name string) (*provider, error) {
	s := r.current()
	if s.err != nil {
		return nil, s.err
	}
	for _, p := range s.providers {
		if strings.EqualFold(p.Name, name) {
			return p, nil
		}
	}
	return nil, noSuchProvider(name)
}

func noSuchProvider(name string) error {
	return fmt.Errorf("%w: no identity provider is named %.60q; osteon idp list shows the names", config.ErrNotFound, name)
}

// noted returns err, and logs it if it is an outage. The log has the details that a caller who has
// not signed in must not see.
func (r *Registry) noted(p *provider, err error) error {
	if errors.Is(err, ErrUnreachable) && !errors.Is(err, context.Canceled) {
		now, last := r.env.Now().Unix(), p.warned.Load()
		if now-last >= int64(warningPause.Seconds()) && p.warned.CompareAndSwap(last, now) {
			r.env.Log.Warn("sign-in failed at an identity provider; run osteon idp test", "provider", p.Name, "err", err)
		}
	}
	return err
}

// Any reports whether the ring has a provider, or might have one.
func (r *Registry) Any() bool {
	s := r.current()
	return s.err != nil || len(s.providers) > 0
}

// CheckPassword asks the directory of that name.
func (r *Registry) CheckPassword(ctx context.Context, name, user, password string) (people.Identity, error) {
	p, err := r.find(name)
	if errors.Is(err, config.ErrNotFound) || err == nil && p.directory == nil {
		return people.Identity{}, rejected("no directory has this name")
	} else if err != nil {
		return people.Identity{}, err
	}
	entry, err := p.directory.checkPassword(ctx, user, password, r.env.Now())
	if err != nil {
		return people.Identity{}, r.noted(p, err)
	}
	found, incomplete := p.directory.accountOf(ctx, entry)
	id, err := p.identity(found)
	if why := found.ambiguity(); why != nil {
		r.env.Log.Warn("ambiguous group ignored", "user", id.String(), "reason", why)
	}
	if err != nil || incomplete == nil {
		return id, err
	}
	if len(id.Groups) == 0 {
		return people.Identity{}, r.noted(p, incomplete)
	}
	r.env.Log.Warn("group search failed, so a user may lack roles; run osteon idp test --user",
		"user", id.String(), "err", incomplete)
	return id, nil
}

// identity keeps only the groups that give a role, spelled as the mappings spell them. A session
// carries its groups, and people can be in hundreds.
func (p *provider) identity(found account) (people.Identity, error) {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }
	if found.name == "" || len(found.name) > nameBytesMax || strings.ContainsFunc(found.name, unprintable) {
		return people.Identity{}, rejected("the user's name at the provider is not 1 to %d bytes of printable text", nameBytesMax)
	}
	id := people.Identity{Name: found.name, Provider: p.Name}
	isMember := func(name string) bool { return slices.Contains(found.groups, name) }
	if p.directory != nil {
		inGroups, inNamesakes := membership(found.groups), membership(found.namesakes)
		isMember = func(name string) bool { return inGroups(name) || shortName(name) != name && inNamesakes(name) }
	}
	for _, m := range p.Groups {
		if !slices.Contains(id.Groups, m.Group) && isMember(m.Group) {
			id.Groups = append(id.Groups, m.Group)
		}
	}
	return id, nil
}

// Grants maps the groups of id to roles, by the mappings as they are now.
func (r *Registry) Grants(id people.Identity) (grants []role.Grant, known bool) {
	p, err := r.find(id.Provider)
	if err != nil {
		return nil, false
	}
	return p.grants(id), true
}

func (p *provider) grants(id people.Identity) (grants []role.Grant) {
	for _, m := range p.Groups {
		if slices.Contains(id.Groups, m.Group) {
			m.Grant.Because = "group " + m.Group + " at provider " + p.Name
			grants = append(grants, m.Grant)
		}
	}
	return grants
}
