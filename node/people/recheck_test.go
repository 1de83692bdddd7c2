package people_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/node/config"
	"osteon/node/nodetest"
	"osteon/node/people"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// twoPasses is less than the five minutes that the manual promises.
const twoPasses = 130 * time.Second

// A domain is a directory that can be asked between sign-ins.
type domain struct {
	directory
	silent                  atomic.Bool
	disabled, moved, hidden sync.Map
}

func (*domain) Directories() []string { return []string{"corp"} }

// Grants knows every provider, so that a test can have one that is no directory.
func (d *domain) Grants(id people.Identity) ([]role.Grant, bool) {
	id.Provider = "corp"
	return d.directory.Grants(id)
}

func (d *domain) Disabled(_ context.Context, _ string, users []string) (map[string]string, error) {
	if d.silent.Load() {
		return nil, errors.New("no answer")
	}
	reasons := map[string]string{}
	for _, user := range users {
		if _, ok := d.disabled.Load(user); ok {
			reasons[user] = "disabled"
		} else if _, ok := d.hidden.Load(user); ok {
			reasons[user] = people.ReasonMissing
		}
	}
	return reasons, nil
}

func (d *domain) Identities(_ context.Context, _ string, users []string) (ids []people.Identity, _ error) {
	if d.silent.Load() {
		return nil, errors.New("no answer")
	}
	for _, user := range users {
		id := people.Identity{Name: user, Provider: "corp"}
		if _, moved := d.moved.Load(user); !moved {
			id.Groups = []string{"radiology"}
		}
		_, hidden := d.hidden.Load(user)
		if _, disabled := d.disabled.Load(user); !disabled && !hidden {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// Refresh replaces each token.
func (d *domain) Refresh(_ context.Context, _, token string) (string, error) {
	if token == "of a leaver" {
		return "", people.ErrDisabled
	}
	if _, refused := d.disabled.Load(token); refused {
		return "", people.ErrRejected
	}
	return token + "+", nil
}

func (d *desk) eachLink(_ context.Context, f func(catalog.Principal)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range d.links {
		f(p)
	}
	return nil
}

func TestDisabledUsersLoseAccessOnEveryNode(t *testing.T) {
	corp, unreachable := &domain{}, &domain{}
	unreachable.silent.Store(true)
	withRing(t, 3, corp, func(t *testing.T, r *nodetest.Ring, at []*desk) {
		at[1].stop()
		at[1] = openDesk(t, at[1].node, unreachable)
		a, b, island := at[0], at[1], at[2]
		links := []catalog.Principal{b.delegate("Dave@corp"), withoutMandate("old@corp")}
		for _, d := range at {
			d.mu.Lock()
			d.links = links[1:]
			d.mu.Unlock()
		}
		byOpenID := a.signIn("olga@corp")
		dave, erin := b.signIn("Dave@corp").Token, b.signIn("erin@corp").Token
		check(t, a.KeepRefreshToken(byOpenID.Session, "refresh"))
		olgasLink, leaversLink := a.delegate("olga@corp"), withoutMandate("lea@sso")
		lea := people.Identity{Name: "lea", Provider: "sso", Groups: []string{"radiology"}}
		leaver, err := island.Admit(t.Context(), ward, lea)
		check(t, err)
		a.wantRight(true, "at first", leaversLink)
		check(t, island.KeepRefreshToken(leaver.Session, "of a leaver"))
		hugosLink, hugo := b.delegate("hugo@corp"), b.signIn("hugo@corp").Token
		r.Net.Isolate("c1")
		corp.hidden.Store("hugo", true)
		corp.disabled.Store("dave", true)
		corp.disabled.Store("old", true)
		time.Sleep(twoPasses)
		for _, d := range at {
			d.want(401, dave, "disabled")
			d.wantRight(false, "disabled", links...)
			d.want(200, erin, "still enabled")
			d.want(401, hugo, "missing")
			d.wantRight(false, "missing", hugosLink)
		}
		island.want(401, leaver.Token, "disabled at an OpenID provider")
		island.wantRight(false, "disabled at an OpenID provider", leaversLink)
		if !slices.ContainsFunc(b.node.Node().Member().Jobs().Statuses(), func(s cluster.JobStatus) bool {
			return s.Name == "recheck directory accounts" && s.Failures > 0
		}) {
			t.Error("a node that cannot ask the directory reports no failure")
		}

		b.want(200, byOpenID.Token, "with a valid refresh token")
		corp.disabled.Store("refresh+", true)
		r.Net.Heal()
		corp.disabled.Delete("dave")
		corp.hidden.Delete("hugo")
		again := a.signIn("dave@corp").Token
		time.Sleep(twoPasses)
		island.want(200, again, "enabled again")
		island.want(401, byOpenID.Token, "with a refused refresh token")
		island.want(401, dave, "a session from before")
		island.wantRight(false, "a link from before", links...)
		for _, d := range at {
			d.wantRight(true, "not disabled", hugosLink, olgasLink)
			d.wantRight(false, "disabled while its node was cut off", leaversLink)
		}
	})
}

func TestEdition5StoresNoGroups(t *testing.T) {
	corp := &domain{}
	withRing(t, 1, corp, func(t *testing.T, r *nodetest.Ring, at []*desk) {
		a, m, ctx := at[0], at[0].node.Node().Member(), t.Context()
		check(t, m.Do(ctx, m.System(), setting.Edition.Put(5)))
		r.Await("edition 5 counts", func() bool { return !m.Catalog().Reached(catalog.EditionIdentity) })
		dave, hugo, erin := a.delegate("dave@corp"), a.delegate("hugo@corp"), a.delegate("erin@corp")
		corp.disabled.Store("dave", true)
		corp.hidden.Store("hugo", true)
		time.Sleep(twoPasses)
		a.wantRight(false, "gone", dave, hugo)
		a.wantRight(true, "enabled", erin)
		for stored := range setting.Memberships.Each(ctx, m.Catalog()) {
			t.Errorf("edition 5 has the groups of %s", stored.ID)
		}
	})
}

func TestLeavingAGroupEndsTheSession(t *testing.T) {
	corp := &domain{}
	withRing(t, 1, corp, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		a := at[0]
		link, token := a.delegate("dave@corp"), a.signIn("dave@corp").Token
		corp.moved.Store("dave", true)
		time.Sleep(twoPasses)
		a.want(401, token, "outside the group")
		a.wantRight(false, "outside the group", link)
		corp.moved.Delete("dave")
		time.Sleep(twoPasses)
		a.wantRight(true, "back in the group", link)
		corp.hidden.Store("dave", true)
		a.SkipGrace("dave@corp")
		time.Sleep(twoPasses)
		a.signIn("dave@corp")
		a.wantRight(false, "after a long absence", link)
	})
}

func TestLocalNamesTakeAnyLetter(t *testing.T) {
	withRing(t, 1, nil, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		a := at[0]
		add := func(name string) error {
			grants := []role.Grant{{Role: role.Clinician}}
			_, err := a.AddUser(t.Context(), admin, people.NewUser{Name: name, Password: password, Grants: grants})
			return err
		}
		check(t, add("ju\u0308rgen"))
		token := a.signIn("JÜRGEN").Token
		if p := a.want(200, token, "signed in"); p.Name != "jürgen" {
			t.Errorf("the user is called %+q", p.Name)
		}
		check(t, a.RevokeUser(t.Context(), admin, "ju\u0308rgen"))
		a.want(401, token, "revoked")
		for _, name := range []string{"Jürgen", "a\u200b", "a\u3164", "\u0308a", "a\xff"} {
			if err := add(name); !errors.Is(err, config.ErrUsage) {
				t.Errorf("add %+q: got %v", name, err)
			}
		}
	})
}
