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

	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

// This file ends the access of people whom a directory has disabled. Every node asks for itself, so
// that a site without a quorum notices too. The revocation in the catalog reaches the nodes that
// cannot ask the directory.

const (
	recheckJob = "recheck directory accounts"
	// The interval and two passes must fit in the five minutes that the manual promises. For the
	// same reason, a failed pass has no backoff.
	recheckEvery   = time.Minute
	recheckTimeout = 90 * time.Second
	// missingGrace is how long an account may be missing before its links and sends end for good. A
	// server that reloads its data, or a wrong permission, hides accounts just as a deletion does.
	missingGrace = 24 * time.Hour
)

// ReasonMissing is the reason for a user whom a directory does not show.
const ReasonMissing = "the directory no longer shows the account, or the user filter excludes it"

// Directories is implemented by Providers that can be asked about users between their sign-ins.
// Users are given by Identity.Name, in any case. With an error, the methods return the answers
// that they got before it.
type Directories interface {
	// Directories lists the providers that can be asked.
	Directories() []string
	// Disabled returns a reason for each of the users who no longer has an enabled account.
	Disabled(ctx context.Context, provider string, users []string) (map[string]string, error)
	// Identities returns the users with their present groups.
	Identities(ctx context.Context, provider string, users []string) ([]Identity, error)
}

// pause reports whether ctx has outlasted the interval.
func pause(ctx context.Context, interval time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(interval):
		return true
	}
}

func (s *Service) recheckLoop(ctx context.Context, directories Directories) {
	// The catalog lacks the groups of those who made links before edition 6. One whole pass in that
	// edition records them.
	knowsCreators := s.cfg.EachDelegate == nil
	for pause(ctx, recheckEvery) {
		if len(directories.Directories()) == 0 {
			s.member.Jobs().Forget(recheckJob)
			continue
		}
		var err error
		records := s.cat.Reached(catalog.EditionIdentity)
		if !knowsCreators { // Delegated notes each creator who has not been revoked
			err = s.cfg.EachDelegate(ctx, func(p catalog.Principal) { s.Delegated(p) })
		}
		err = errors.Join(err, s.recheck(ctx, directories))
		knowsCreators = knowsCreators || records && err == nil
		s.member.Jobs().Report(ctx, recheckJob, err)
	}
}

// recheck asks all directories side by side, so that a silent one does not delay the others.
func (s *Service) recheck(ctx context.Context, directories Directories) error {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	active := s.activeUsers()
	all, unread := s.usersWithRights(ctx, active)
	providers := directories.Directories()
	failures := make([]error, len(providers))
	var asking sync.WaitGroup
	for i, provider := range providers {
		asking.Go(func() {
			err := cmp.Or(
				s.recheckAccounts(ctx, directories, provider, all),
				s.recheckGroups(ctx, directories, provider, active))
			if err != nil {
				failures[i] = fmt.Errorf("run osteon idp test %s: %w", provider, err)
			}
		})
	}
	asking.Wait()
	return errors.Join(append(failures, unread)...)
}

// A roster holds users by NAME@PROVIDER in lower case, each with the open sessions on this node.
type roster map[string][]entry

func (r roster) add(user string, sessions ...entry) { r[user] = append(r[user], sessions...) }

// at returns the names of one provider's users. Their order varies, so a pass that times out does
// not always miss the same users.
func (r roster) at(provider string) (names []string) {
	for user := range r {
		if name, ok := strings.CutSuffix(user, "@"+provider); ok {
			names = append(names, name)
		}
	}
	return names
}

// activeUsers returns the users who have a session here, or whose links or sends were just used.
func (s *Service) activeUsers() roster {
	users := roster{}
	for _, e := range s.sessions.all() {
		if _, open := s.grantsOf(e); open {
			users.add(e.owner(), e)
		}
	}
	for user := range s.barred.Range { // to restore their groups if they return
		users.add(user.(string))
	}
	for user := range s.delegators.Range {
		s.delegators.Delete(user)
		users.add(user.(string))
	}
	return users
}

// usersWithRights adds the users who may have a link, a send or a session on another node.
func (s *Service) usersWithRights(ctx context.Context, active roster) (roster, error) {
	users := maps.Clone(active)
	for stored, err := range setting.Memberships.Each(ctx, s.cat) {
		if err != nil {
			return users, fmt.Errorf("list the users of directories: %w", err)
		}
		if m, err := stored.Value(); err != nil || len(m.Groups) > 0 {
			users.add(stored.ID)
		}
	}
	return users, nil
}

// recheckAccounts bars the disabled users on this node first, because that needs no quorum.
func (s *Service) recheckAccounts(ctx context.Context, directories Directories, provider string, users roster) error {
	names := users.at(provider)
	disabled, failed := directories.Disabled(ctx, provider, names)
	for _, name := range names {
		user := name + "@" + provider
		if why, ok := disabled[name]; ok {
			s.bar(ctx, user, why, "sign out by the directory")
			s.endHere(users[user]...)
		} else if failed == nil {
			s.barred.Delete(user)
		}
	}
	if slices.Contains(slices.Collect(maps.Values(disabled)), ReasonMissing) {
		// No revocation follows yet, and other nodes may be unable to ask the directory.
		for _, e := range s.knownSessions(ctx, "") {
			if s.isBarred(e.owner()) {
				s.endHere(e)
			}
		}
	}
	for name := range disabled {
		err := s.recordBar(context.WithoutCancel(ctx), name+"@"+provider)
		if errors.Is(err, ring.ErrNoQuorum) { // the next pass tries again
			break
		} else if err != nil || ctx.Err() != nil {
			return cmp.Or(failed, err)
		}
	}
	return failed
}

// A barring says why and since when this node refuses a user.
type barring struct {
	why   string
	since time.Time
}

func (s *Service) bar(ctx context.Context, user, why, operation string) {
	if was, known := s.barred.Load(user); !known || was.(barring).why != why {
		s.barred.Store(user, barring{why, s.now()})
		s.log.Info("access of a provider's user ended", "user", user, "reason", why)
		s.note(ctx, person(user, "", ""), operation, nil)
	}
}

func (s *Service) isBarred(user string) bool {
	_, barred := s.barred.Load(strings.ToLower(user))
	return barred
}

// endHere ends sessions on this node. The sweeper records that in the catalog.
func (s *Service) endHere(sessions ...entry) {
	for _, e := range sessions {
		e.Ended = true
		s.sessions.use(e)
	}
}

// recordBar makes a bar count on every node. A missing user at first only loses the groups.
func (s *Service) recordBar(ctx context.Context, user string) error {
	stored, _ := s.barred.Load(user)
	b, isBarred := stored.(barring)
	if !isBarred { // the user has just signed in
		return nil
	}
	if b.why != ReasonMissing || s.now().Sub(b.since) >= missingGrace {
		return s.revokeBarred(ctx, user)
	}
	known, _ := s.membership(user) // recordGroups replaces a damaged record
	if !s.cat.Reached(catalog.EditionIdentity) || known.Version != 0 && len(known.Groups) == 0 {
		return nil
	}
	return s.recordGroups(ctx, user, &setting.Membership{Version: membershipVersion, At: s.now().UTC()})
}

// revokeBarred does what RevokeUser does. It also empties the groups, so that no node asks again.
func (s *Service) revokeBarred(ctx context.Context, user string) error {
	if _, led := s.member.Ring().Leader(); !led {
		return ring.ErrNoQuorum
	}
	ctx, cancel := context.WithTimeout(ctx, recordPatience)
	defer cancel()
	var also []catalog.Command
	if s.cat.Reached(catalog.EditionIdentity) {
		none := setting.Membership{Version: membershipVersion, At: s.now().UTC()}
		also = append(also, membershipKey(user).Put(none))
	}
	if err := s.cut(ctx, s.member.System(), user, also...); err != nil {
		return fmt.Errorf("revoke the sessions of %s: %w", user, err)
	}
	s.barred.Delete(user)
	return nil
}

// recheckGroups ends the sessions that carry a role of a group which their user has left.
func (s *Service) recheckGroups(ctx context.Context, directories Directories, provider string, users roster) error {
	asked := s.now()
	ids, err := directories.Identities(ctx, provider, users.at(provider))
	for _, id := range ids {
		user := strings.ToLower(id.String())
		hasLeft := func(group string) bool { return !slices.Contains(id.Groups, group) }
		for _, e := range users[user] {
			if held, _ := s.admissible(e.Identity); slices.ContainsFunc(held.Groups, hasLeft) {
				s.log.Info("session ended because its user left a group", "user", user, "session", e.ID)
				s.endHere(e)
			}
		}
		known, _ := s.membership(user) // noteGroups replaces a damaged record
		if known.Version == 0 || !slices.Equal(known.Groups, slices.Sorted(slices.Values(id.Groups))) {
			s.noteGroups(ctx, id, asked)
		}
	}
	return err
}
