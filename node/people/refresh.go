package people

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// This file ends the sessions of people whom an OpenID provider has disabled. Such a provider cannot
// be asked about a user, but it refuses that user's refresh token. A refresh token may be good only
// once, so it stays in the encrypted database of the node where the session began.

const (
	refreshJob = "recheck OpenID sessions"
	// refreshPrefix and a session's ID name the row that holds the token as the provider sent it.
	refreshPrefix = "people/refresh-1/"
	// refreshEvery is longer than recheckEvery, because providers limit the rate of requests.
	refreshEvery    = 2 * time.Minute
	refreshesAtOnce = 8

	reasonDisabled = "the OpenID provider has disabled the account"
)

// ErrDisabled is a provider's statement that a user is disabled. It wraps ErrRejected.
var ErrDisabled = fmt.Errorf("%w: %s", ErrRejected, reasonDisabled)

// A Refresher is a Providers that can redeem refresh tokens.
type Refresher interface {
	// Refresh returns the token for the next call. The error wraps ErrRejected if the provider has
	// ended the sign-in, and ErrDisabled if it gives that reason.
	Refresh(ctx context.Context, provider, token string) (next string, err error)
}

// KeepRefreshToken makes a session of this node end when its provider refuses the token.
func (s *Service) KeepRefreshToken(session, token string) error {
	if err := s.member.Local().Put(refreshPrefix+session, []byte(token)); err != nil {
		return fmt.Errorf("save the refresh token of a session: %w", err)
	}
	return nil
}

func (s *Service) refreshLoop(ctx context.Context, providers Refresher) {
	for pause(ctx, refreshEvery) {
		rows, err := s.member.Local().Names(refreshPrefix)
		err = errors.Join(err, s.refreshAll(ctx, providers, rows), s.revokeDisabled(ctx))
		if err == nil && len(rows) == 0 {
			s.member.Jobs().Forget(refreshJob)
			continue
		}
		s.member.Jobs().Report(ctx, refreshJob, err)
	}
}

// revokeDisabled revokes the users whom refresh has barred, in this pass or without a quorum before.
func (s *Service) revokeDisabled(ctx context.Context) error {
	for user, b := range s.barred.Range {
		if b.(barring).why != reasonDisabled {
			continue
		}
		if err := s.revokeBarred(ctx, user.(string)); err != nil {
			return err
		}
	}
	return nil
}

// refreshAll starts no request after recheckTimeout. It cancels none, since a lost answer can hold
// the only valid token.
func (s *Service) refreshAll(ctx context.Context, providers Refresher, rows []string) error {
	starting, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	sessions := map[string]bool{} // its order varies, so slow passes miss different sessions
	for _, row := range rows {
		sessions[strings.TrimPrefix(row, refreshPrefix)] = true
	}
	var asking errgroup.Group
	asking.SetLimit(refreshesAtOnce)
	for id := range sessions {
		if starting.Err() != nil {
			return errors.Join(errors.New("a provider is too slow to check every session"), asking.Wait())
		}
		asking.Go(func() error { return s.refresh(ctx, providers, id) })
	}
	return asking.Wait()
}

func (s *Service) refresh(ctx context.Context, providers Refresher, id string) error {
	db, row := s.member.Local(), refreshPrefix+id
	e, known := s.sessions.get(id)
	if !known { // the table deletes the token with its session
		return nil
	}
	if _, open := s.grantsOf(e); !open {
		return db.Delete(row)
	}
	if s.isIdle(ctx, &e) { // the token stays, because a node that is cut off may be using the session
		return nil
	}
	token, err := db.Get(row)
	if err != nil {
		return err
	}
	switch next, err := providers.Refresh(ctx, e.Provider, string(token)); {
	case errors.Is(err, ErrDisabled):
		s.bar(ctx, e.owner(), reasonDisabled, "sign out by the provider")
		s.end(ctx, s.member.System(), e)
		return db.Delete(row)
	case errors.Is(err, ErrRejected):
		s.log.Info("session ended by its identity provider", "user", e.String(), "session", id)
		s.end(ctx, s.member.System(), e)
		s.note(ctx, person(e.String(), id, ""), "sign out by the provider", nil)
		return db.Delete(row)
	case err != nil:
		return fmt.Errorf("run osteon idp test %s: %w", e.Provider, err)
	case next != string(token):
		return s.KeepRefreshToken(id, next)
	}
	return nil
}
