package auth

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/scp"
	"osteon/node/config"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Registry knows the AEs and HTTP tokens of the catalog and of this node's configuration. A catalog
// record overrides a configured one with the same title. A change in the catalog counts for the
// next association, call or request. It is safe for concurrent use.
type Registry struct {
	catalog     *catalog.Catalog
	file        []config.AE
	fileTokens  []dicomweb.Token
	promiscuous bool
	trial       bool
	lax         bool // titles are compared regardless of case
	now         func() time.Time
	log         *slog.Logger
	people      People // nil until UsePeople
	owners      Owners // nil until UseOwners
	emergencies emergencies
	isNoted     atomic.Bool // NoteCharsets has succeeded

	launches func(catalog.Principal) *Launch // nil until UseLaunches

	linkScope func(catalog.Principal) ([]access.Limit, bool) // nil until UseLinks

	mu sync.Mutex // held while the catalog is read, so that a change is read once

	book    *book
	version uint64 // of book
	applied uint64 // log entry up to which the version was still the same: it is read again behind that only
}

// book is one state of the registry. It is not changed once it is made.
type book struct {
	aes      map[string]*knownAE // by title, by folded title where titles are lax
	list     []*knownAE          // the catalog's in the order of their titles, then the configuration's
	tokens   []catalog.Bearer
	bearers  map[string]catalog.Bearer       // by name
	grants   map[string][]role.Grant         // of the tokens, by name
	creators map[string]setting.TokenCreator // by the token's name
	cas      trust
	former   map[string][]setting.FormerCharset // by title
}

// knownAE is an AE ready to be compared with.
type knownAE struct {
	catalog.AE
	from     []netip.Prefix
	fromFile bool
}

// RegistryConfig is what NewRegistry needs.
type RegistryConfig struct {
	Catalog *catalog.Catalog
	// AEs and Tokens come from the node's configuration, which must be valid.
	AEs    []config.AE
	Tokens []string
	// Promiscuous lets unregistered AEs store. In a Trial they may read too.
	Promiscuous, Trial bool
	// LaxTitles compares AE titles regardless of case.
	LaxTitles bool
	Now       func() time.Time
	Log       *slog.Logger
}

// NewRegistry returns a registry that reads the catalog when it is first asked.
func NewRegistry(cfg RegistryConfig) *Registry {
	r := &Registry{catalog: cfg.Catalog, file: cfg.AEs, promiscuous: cfg.Promiscuous, trial: cfg.Trial, lax: cfg.LaxTitles, now: cfg.Now, log: cfg.Log}
	for i, t := range cfg.Tokens {
		r.fileTokens = append(r.fileTokens, dicomweb.NewToken(fmt.Sprintf("%s%d", ConfigTokenPrefix, i), t))
	}
	return r
}

// ConfigTokenPrefix begins the names of the tokens of the configuration; no other token may have such a name.
const ConfigTokenPrefix = "config-"

// current returns the registry as the catalog has it now. When the catalog cannot be read, what was read last stays.
func (r *Registry) current() *book {
	applied := r.catalog.Applied() // what is applied from here on is looked at by the next call
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.book != nil && applied == r.applied {
		return r.book
	}
	version, err := r.catalog.RegistryVersion()
	if r.book != nil && err != nil {
		return r.book
	}
	if r.book != nil && version == r.version {
		r.applied = applied
		return r.book
	}
	b, rerr := r.read()
	switch err = errors.Join(err, rerr); {
	case err == nil:
		r.book, r.version, r.applied = b, version, applied
	case r.book == nil:
		r.book = b
	}
	if err != nil {
		r.log.Error("registry of AEs and HTTP tokens not read", "err", err)
	}
	return r.book
}

// read makes a book; of the configuration alone when the catalog cannot be read.
func (r *Registry) read() (*book, error) {
	b := &book{aes: map[string]*knownAE{}, bearers: map[string]catalog.Bearer{}, grants: map[string][]role.Grant{}, cas: trust{}}
	aes, err := r.catalog.AEs(context.Background())
	for _, ae := range aes {
		b.add(ae, false, r.lax)
	}
	for _, ae := range r.file {
		record, _ := ae.Record() // Validate has taken it
		b.add(record, true, r.lax)
	}
	if err != nil {
		return b, err
	}
	b.former = map[string][]setting.FormerCharset{}
	for e, err := range setting.FormerCharsets.Each(context.Background(), r.catalog) {
		if err != nil {
			return b, err
		}
		if r.lax {
			e.ID = strings.ToUpper(e.ID)
		}
		b.former[e.ID], _ = e.Value() // one damaged value must not lock every caller out
	}
	for e, err := range setting.ListedCharsets.Each(context.Background(), r.catalog) {
		if err != nil {
			return b, err
		}
		if r.lax {
			e.ID = strings.ToUpper(e.ID)
		}
		if b.aes[e.ID] == nil {
			b.former[e.ID] = append(b.former[e.ID], setting.FormerCharset{Charset: string(e.Stored), Until: time.Unix(math.MaxUint32, 0)})
		}
	}
	cas, err := r.catalog.CAs(context.Background())
	if err != nil {
		return b, err
	}
	for _, ca := range cas {
		if c, err := x509.ParseCertificates(ca.Certificate); err == nil && len(c) > 0 { // it was read before it was recorded
			b.cas[ca.Name] = c
		}
	}
	tokens, err := role.Tokens(context.Background(), r.catalog)
	b.creators = map[string]setting.TokenCreator{}
	for _, t := range tokens {
		made, unread := role.CreatorKey(t.Bearer).Get(r.catalog)
		if unread != nil && !errors.Is(unread, catalog.ErrNotFound) { // a token from before edition 6 has none
			return b, unread
		}
		b.creators[t.Name] = made
		b.tokens = append(b.tokens, t.Bearer)
		b.bearers[t.Name], b.grants[t.Name] = t.Bearer, t.Grants
	}
	return b, err
}

func (b *book) add(ae catalog.AE, fromFile, lax bool) {
	known := &knownAE{AE: ae, fromFile: fromFile}
	for _, s := range ae.From {
		if p, err := config.ParsePrefix(s); err == nil {
			known.from = append(known.from, p)
		}
	}
	b.list = append(b.list, known)
	keys := []string{ae.Title}
	if lax {
		keys = append(keys, strings.ToUpper(ae.Title))
	}
	for _, key := range keys {
		if _, taken := b.aes[key]; !taken {
			b.aes[key] = known
		}
	}
}

// ae returns what is known of a title, nil for a stranger.
func (r *Registry) ae(title string) *knownAE {
	b := r.current()
	known := b.aes[title]
	if known == nil && r.lax {
		known = b.aes[strings.ToUpper(title)]
	}
	return known
}

// FormerCharsets returns the character sets of the removed AEs that had a title.
func (r *Registry) FormerCharsets(title string) []setting.FormerCharset {
	if r.lax {
		title = strings.ToUpper(title)
	}
	return r.current().former[title]
}

// NoteCharsets tells the ring the character sets of the AEs in this node's configuration.
func (r *Registry) NoteCharsets(ctx context.Context, propose func(context.Context, catalog.Command) error) (err error) {
	for _, ae := range r.file {
		key := setting.ListedCharsets.Key(ae.Title)
		if was, _ := key.Get(r.catalog); ae.CharacterSet != "" && was != ae.CharacterSet && !r.isNoted.Load() {
			err = errors.Join(err, propose(ctx, key.Put(ae.CharacterSet)))
		}
	}
	r.isNoted.Store(err == nil) // once, because another node's file may disagree
	return err
}

// mayCallFrom reports whether an address is among those of the AE. A network that cannot be read lets nobody in.
func (ae *knownAE) mayCallFrom(at netip.Addr) bool {
	for _, p := range ae.from {
		if p.Contains(at) {
			return true
		}
	}
	return len(ae.From) == 0
}

// Promiscuous reports whether unregistered AEs may call.
func (r *Registry) Promiscuous() bool { return r.promiscuous }

// Callers says who may call over DIMSE, for the log.
func (r *Registry) Callers() string {
	if r.promiscuous {
		return "any AE (promiscuous)"
	}
	return "registered AEs"
}

// Peer tells the DIMSE front end about a caller.
func (r *Registry) Peer(title string, at netip.Addr) scp.Peer {
	ae := r.ae(title)
	switch {
	case ae == nil:
		return scp.Peer{}
	case !ae.mayCallFrom(at):
		return scp.Peer{Elsewhere: true}
	}
	return scp.Peer{Known: true, Aliases: ae.Aliases, Issuer: ae.Issuer, CharacterSet: ae.CharacterSet, UserRequired: ae.UserRequired}
}

// AE returns the record of the AE with that title, and whether there is one.
func (r *Registry) AE(title string) (catalog.AE, bool) {
	if ae := r.ae(title); ae != nil {
		return ae.AE, true
	}
	return catalog.AE{}, false
}

// AEs returns the record in force for each AE title, in title order.
func (r *Registry) AEs() []catalog.AE {
	b := r.current()
	list := make([]catalog.AE, 0, len(b.list))
	for _, ae := range b.list {
		if b.aes[ae.Title] == ae {
			list = append(list, ae.AE)
		}
	}
	slices.SortFunc(list, func(a, b catalog.AE) int { return strings.Compare(a.Title, b.Title) })
	return list
}

// An Entry is the record of an AE together with its source.
type Entry struct {
	catalog.AE
	// FromFile is true for an AE of the node's configuration, and false for one of the catalog.
	FromFile bool
}

// Entries returns the AEs of the catalog in title order, then those of the configuration. Unlike
// AEs, it includes a record that an earlier one with the same title overrides.
func (r *Registry) Entries() []Entry {
	var list []Entry
	for _, ae := range r.current().list {
		list = append(list, Entry{ae.AE, ae.fromFile})
	}
	return list
}

// CABundles returns the certificates of the ring's certificate authorities for AEs, by name.
func (r *Registry) CABundles() map[string][]*x509.Certificate { return maps.Clone(r.current().cas) }

// CAs is CABundles with only the first certificate of each name.
func (r *Registry) CAs() map[string]*x509.Certificate {
	first := map[string]*x509.Certificate{}
	for name, bundle := range r.current().cas {
		first[name] = bundle[0]
	}
	return first
}

// View returns the keys that limit which studies a token or user finds; no keys mean all studies.
// known is false for a name that is neither a token nor a user of an identity provider.
func (r *Registry) View(token string) (keys []catalog.Key, known bool) {
	t, known := r.current().bearers[token]
	return t.Keys, known || strings.HasPrefix(token, ConfigTokenPrefix) || isElsewhere(token)
}

// Addresses returns the addresses of an AE. An unknown AE, or one that only calls, has none.
func (r *Registry) Addresses(title string) []string {
	if ae := r.ae(title); ae != nil {
		return ae.Addresses
	}
	return nil
}
