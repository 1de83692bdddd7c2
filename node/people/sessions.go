package people

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

const (
	defaultIdle = 30 * time.Minute
	idleMin     = time.Second
	// sweepEvery is the interval of the sweeper while this node knows any session.
	sweepEvery = 10 * time.Second
	// recordPatience bounds the wait for the catalog when a session ends.
	recordPatience = 3 * time.Second
	// removalsMax bounds the expired revocations that one proposal removes.
	removalsMax = 64
)

// A Session is what lists show of a sign-in: never its token.
type Session struct {
	ID   string `json:"id"`
	User string `json:"user"`
	// From is the IP address of the sign-in.
	From     string    `json:"from,omitempty"`
	Began    time.Time `json:"began"`
	LastUsed time.Time `json:"last_used"`
	Expires  time.Time `json:"expires"`
	// AccessToken marks a provider's access token. It has no idle time.
	AccessToken bool `json:"access_token,omitempty"`
}

// Sessions lists the open sessions that any live node knows, oldest first. user may be empty.
func (s *Service) Sessions(ctx context.Context, user string) []Session {
	list := []Session{}
	for _, e := range s.openSessions(ctx, user) {
		list = append(list, Session{ID: e.ID, User: e.String(), From: e.From, Began: e.Began, LastUsed: e.LastUsed, Expires: e.Expires, AccessToken: e.Bearer})
	}
	return list
}

// knownSessions merges the sessions that the live nodes know, whether open or not.
func (s *Service) knownSessions(ctx context.Context, user string) []entry {
	merged := map[string]entry{}
	for after, more := "", true; more; {
		next := ""
		take := func(a answer) {
			for _, e := range a.Sessions {
				old := merged[e.ID]
				if e.Ended = e.Ended || old.Ended; old.LastUsed.After(e.LastUsed) {
					e.LastUsed = old.LastUsed
				}
				merged[e.ID] = e
			}
			if n := len(a.Sessions); a.More && n > 0 && (next == "" || a.Sessions[n-1].ID < next) {
				next = a.Sessions[n-1].ID
			}
		}
		take(s.page(user, after))
		s.askPeers(ctx, question{List: true, User: user, After: after}, take)
		after, more = next, next > after
	}
	return slices.Collect(maps.Values(merged))
}

func (s *Service) openSessions(ctx context.Context, user string) []entry {
	known := s.knownSessions(ctx, user)
	idleSince := s.idleRule().Since(s.now())
	open := slices.DeleteFunc(known, func(e entry) bool {
		_, ok := s.grantsOf(e)
		return !ok || !e.Bearer && !e.LastUsed.After(idleSince)
	})
	slices.SortFunc(open, func(a, b entry) int { return cmp.Or(a.Began.Compare(b.Began), strings.Compare(a.ID, b.ID)) })
	return open
}

// Idle returns how long a session lasts without use.
func (s *Service) Idle() time.Duration { return s.idleRule().After }

func (s *Service) idleRule() setting.IdleRule {
	rule, err := setting.SessionIdle.Get(s.cat)
	if err != nil {
		return setting.IdleRule{After: defaultIdle}
	}
	return rule
}

// SetIdle sets the idle time of the whole ring. The caller must have authorized by.
func (s *Service) SetIdle(ctx context.Context, by catalog.Principal, idle time.Duration) error {
	if idle < idleMin || idle > lifetime {
		return fmt.Errorf("%w: idle time %s: want %s to %s", config.ErrUsage, idle, idleMin, lifetime)
	}
	if err := s.prepare(ctx); err != nil {
		return err
	}
	now, was := s.now().UTC(), s.idleRule()
	rule := setting.IdleRule{After: idle, Floor: was.Since(now)}
	if err := s.member.Do(ctx, by, setting.SessionIdle.Put(rule)); err != nil {
		return fmt.Errorf("set the idle time: %w", err)
	}
	s.Spread(ctx)
	return nil
}

// SignOut ends the caller's session, and records that. It needs no quorum.
func (s *Service) SignOut(ctx context.Context, p catalog.Principal) error {
	e, known := s.sessions.get(p.Session)
	if !known {
		return fmt.Errorf("%w: the caller has no session to end; osteon token revoke ends an HTTP token", config.ErrUsage)
	}
	s.end(ctx, p, e)
	s.note(ctx, p, "sign out", nil)
	return nil
}

// Revoke ends one session. It needs no quorum: ringWide is then false, and the nodes that cannot be
// reached learn of it later. The caller must have authorized by.
func (s *Service) Revoke(ctx context.Context, by catalog.Principal, id string) (ringWide bool, err error) {
	e, known := s.sessions.get(id)
	if !known && len(id) == 2*idBytes {
		s.askPeers(ctx, question{Session: id}, func(a answer) {
			if len(a.Sessions) > 0 {
				e, known = a.Sessions[0], true
			}
		})
	}
	if !known {
		return false, fmt.Errorf("%w: no live node knows the session %.40q; osteon session list shows the sessions, and osteon session revoke --user ends all of one user", config.ErrNotFound, id)
	}
	return s.end(ctx, by, e), nil
}

// end ends a session on the live nodes, and reports whether the catalog has recorded it too.
func (s *Service) end(ctx context.Context, by catalog.Principal, e entry) bool {
	ctx = context.WithoutCancel(ctx)
	s.endOnLiveNodes(ctx, e)
	return s.recordEnd(ctx, by, e) == nil
}

func (s *Service) endOnLiveNodes(ctx context.Context, e entry) {
	e.Ended = true
	s.sessions.use(e)
	s.askPeers(ctx, question{End: &e}, func(answer) {})
}

// recordEnd writes the end of a session to the catalog, and removes records that have expired.
func (s *Service) recordEnd(ctx context.Context, by catalog.Principal, e entry) error {
	if _, led := s.member.Ring().Leader(); !led {
		return ring.ErrNoQuorum
	}
	ctx, cancel := context.WithTimeout(ctx, recordPatience)
	defer cancel()
	commands := []catalog.Command{setting.SessionEnded.Key(e.ID).Put([]time.Time{e.Expires})}
	stale := s.now().Add(-lifetime) // a margin for nodes whose clocks are behind
	for old, err := range setting.SessionEnded.Each(ctx, s.cat) {
		if err != nil || len(commands) > removalsMax {
			break
		}
		if expiry, _ := old.Value(); len(expiry) == 1 && expiry[0].Before(stale) {
			commands = append(commands, old.Remove())
		}
	}
	return s.member.Do(ctx, by, commands...)
}

// RevokeUser ends every session of a user, and every access token that a provider has issued to the
// user so far. The user can sign in again. The caller must have authorized by.
func (s *Service) RevokeUser(ctx context.Context, by catalog.Principal, name string) error {
	at := strings.LastIndexByte(name, '@')
	if !isName(name) || at == 0 {
		return noSuchUser(name)
	}
	if at < 0 {
		u, err := s.User(ctx, name)
		if err != nil {
			return err
		}
		name = u.Name
	} else if _, known := s.cfg.Providers.Grants(Identity{Name: name[:at], Provider: name[at+1:]}); !known {
		return fmt.Errorf("%w: no identity provider named %.80q; osteon idp list shows the providers", config.ErrNotFound, name[at+1:])
	}
	return s.revokeMany(ctx, by, name, name)
}

// RevokeAll ends every session of the ring. It also renews a secret on which session tokens depend,
// so that a node that has left the ring cannot make one. The caller must have authorized by.
func (s *Service) RevokeAll(ctx context.Context, by catalog.Principal) error {
	return s.revokeMany(ctx, by, everybody, "")
}

// revokeMany sets a cutoff. Without a quorum it still ends the sessions that the live nodes know.
func (s *Service) revokeMany(ctx context.Context, by catalog.Principal, of, user string) error {
	err := s.cut(ctx, by, of)
	if err == nil || errors.Is(err, config.ErrUsage) {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	open := s.openSessions(ctx, user)
	for _, e := range open {
		s.endOnLiveNodes(ctx, e)
	}
	return fmt.Errorf("ended only the sessions that the reachable nodes know (%d); repeat this when the ring has a quorum: %w", len(open), err)
}

// EndProvider ends the sessions of a provider's users for good, and keeps the ring closed to
// anonymous callers. Call it before the provider is removed or replaced.
func (s *Service) EndProvider(ctx context.Context, by catalog.Principal, name string) error {
	return s.cut(ctx, by, "@"+name, setting.SignInRequired.Put(true))
}

func (s *Service) cut(ctx context.Context, by catalog.Principal, of string, also ...catalog.Command) error {
	if err := s.prepare(ctx); err != nil {
		return err
	}
	nonce, err := s.randomID()
	if err != nil {
		return err
	}
	if err := s.member.Do(ctx, by, append(also, cutoffKey(of).Put(setting.Cutoff{At: s.now().UTC(), Nonce: nonce}))...); err != nil {
		return err
	}
	s.Spread(ctx)
	return nil
}

// Run forgets expired sessions, and writes to the catalog the sign-outs and groups that found no
// quorum. It sleeps while it has neither sessions nor groups to look after, and returns when ctx ends.
// Beside that, it asks the providers whether their users are still enabled.
func (s *Service) Run(ctx context.Context) {
	var rechecking sync.WaitGroup
	defer rechecking.Wait()
	if directories, ok := s.cfg.Providers.(Directories); ok {
		rechecking.Go(func() { s.recheckLoop(ctx, directories) })
	}
	if providers, ok := s.cfg.Providers.(Refresher); ok {
		rechecking.Go(func() { s.refreshLoop(ctx, providers) })
	}
	for {
		var due <-chan time.Time
		filled := s.sessions.filled
		if sessions := s.sweep(ctx); !s.retryGroups(ctx) || sessions > 0 {
			due, filled = time.After(sweepEvery), nil
		}
		select {
		case <-ctx.Done():
			return
		case <-due:
		case <-filled:
		}
	}
}

// sweep returns the number of sessions that it looked at.
func (s *Service) sweep(ctx context.Context) int {
	all := s.sessions.all()
	var failed error
	for _, e := range all {
		if !s.now().Before(e.Expires) {
			s.sessions.drop(e.ID)
		} else if e.Ended && failed == nil {
			if _, err := setting.SessionEnded.Key(e.ID).Get(s.cat); errors.Is(err, catalog.ErrNotFound) {
				failed = s.recordEnd(ctx, s.member.System(), e) // the next sweep tries again
			}
		}
	}
	s.member.Jobs().Report(ctx, "record sign-outs", failed)
	return len(all)
}
