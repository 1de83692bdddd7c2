// Package people signs people in, and names the caller of every HTTP request.
//
// A local user has an argon2id hash and optionally a TOTP secret in the catalog. Other people come
// from [Providers]. [Service.SignIn] and [Service.Admit] start a session, [Service.Authenticate]
// turns a request into a principal, and [Service.Rights] tells the policy what that principal holds.
//
// A session token is self-contained and authenticated by a key of the vault. Every node accepts it,
// and starting a session needs no quorum. Each node remembers when it last saw a session, and asks
// the other nodes before it declares a session idle. Revocations are settings of the catalog.
// [Service.Run] also revokes the users whom their [Directories] have disabled.
//
// A [Service] is safe for concurrent use. It never holds a lock while it waits for another node.
package people

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicomweb"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A Refusal says why a caller is not let in, and with which HTTP status to answer.
type Refusal = dicomweb.CallerError

// Config is what New needs. Only Providers and EachDelegate may be nil.
type Config struct {
	Member    *member.Member
	Providers Providers
	// Tokens returns the HTTP tokens that are valid now.
	Tokens func() []dicomweb.Token
	// Lapse says why one of them does not work at an address, or returns "". It may be nil.
	Lapse func(token, address string) string
	// AllowAnonymous admits loopback callers without a credential until the ring has a user.
	AllowAnonymous bool
	// PublicRoot is the setting http.public_root. It may be empty.
	PublicRoot string
	// Note records a sign-in or a sign-out, as access.Guard.Note does.
	Note func(context.Context, access.Record, error)
	// EachDelegate calls f with the principal for whom each shared link acts.
	EachDelegate func(ctx context.Context, f func(catalog.Principal)) error
}

// A Service keeps the local users and the sessions of one node.
type Service struct {
	cfg    Config
	member *member.Member
	cat    *catalog.Catalog
	now    func() time.Time
	log    *slog.Logger

	sessions *table
	guesses  *throttle
	codes    usedCodes
	devices  deviceAttempts
	// unrecorded holds, by user, the latest *setting.Membership that the catalog may lack.
	unrecorded sync.Map
	// barred holds a barring for each disabled or missing user, until the catalog has a revocation.
	barred sync.Map
	// delegators holds the providers' users whose links or sends were used since the last recheck.
	delegators sync.Map
	reasons    recentReasons
	// hashing and asking hold a token for each running argon2id hash and each call to a directory.
	hashing, asking chan struct{}
	// inviting holds a token while the first admin is being created.
	inviting chan struct{}

	required atomic.Bool   // the catalog demands a sign-in; never reset
	openAt   atomic.Uint64 // log index at which it last did not, plus 1

	loggedDown atomic.Int64 // Unix second of the last log line about a provider
}

// New returns a Service. From then on the node answers other nodes' questions about sessions.
func New(cfg Config) *Service {
	m, env := cfg.Member, cfg.Member.Env()
	if cfg.Providers == nil {
		cfg.Providers = noProviders{}
	}
	s := &Service{
		cfg: cfg, member: m, cat: m.Catalog(), now: env.Now, log: env.Log,
		sessions: openTable(m.Local(), env.Log), guesses: newThrottle(env.Now), codes: usedCodes{db: m.Local()},
		hashing: make(chan struct{}, hashesMax), asking: make(chan struct{}, directoryCallsMax),
		inviting: make(chan struct{}, 1),
	}
	m.Handle(member.CallSessions, s.answerPeer)
	return s
}

// Required reports whether the ring has or had a user or an identity provider. If so, nobody is
// anonymous. It also reports true while the catalog cannot be read.
func (s *Service) Required() bool {
	if s.required.Load() || s.cfg.Providers.Any() {
		return true
	}
	applied := s.cat.Applied() + 1
	if s.openAt.Load() == applied {
		return false
	}
	// Users come first: the flag is set before the last user goes.
	for _, err := range setting.User.Each(context.Background(), s.cat) {
		s.required.CompareAndSwap(false, err == nil)
		return true
	}
	if _, err := setting.SignInRequired.Get(s.cat); !errors.Is(err, catalog.ErrNotFound) {
		s.required.CompareAndSwap(false, err == nil)
		return true
	}
	s.openAt.Store(applied)
	return false
}

// prepare brings the catalog up to date before a change, and checks that every node will obey it.
func (s *Service) prepare(ctx context.Context) error {
	if err := s.member.CatchUp(ctx); err != nil {
		return err
	}
	if !s.cat.Reached(role.Edition) {
		return fmt.Errorf("%w: nodes of the older release know no users; upgrade every node, then run osteon upgrade finalize", config.ErrUsage)
	}
	return nil
}

// randomID returns 128 random bits in hexadecimal.
func (s *Service) randomID() (string, error) {
	var id [idBytes]byte
	_, err := io.ReadFull(s.member.Env().Rand, id[:])
	return hex.EncodeToString(id[:]), err
}

const idBytes = 16
