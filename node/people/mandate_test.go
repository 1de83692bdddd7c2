package people_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/node/auth"
	"osteon/node/nodetest"
	"osteon/node/people"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// delegate signs a user in, and returns the principal for whom that user's link would act.
func (d *desk) delegate(user string) catalog.Principal {
	p := d.want(200, d.signIn(user).Token, "to make a link")
	return access.Delegate(p, access.DoorSharer, d.Mandate(p), time.Now())
}

// withoutMandate returns the principal of a link from an earlier release.
func withoutMandate(user string) catalog.Principal {
	return access.Delegate(catalog.Principal{Kind: catalog.PrincipalPerson, Name: user}, access.DoorSharer, "", time.Now())
}

func (d *desk) wantRight(want bool, when string, delegates ...catalog.Principal) {
	d.t.Helper()
	for _, p := range delegates {
		if grants, byRoles := d.Delegated(p); (len(grants) > 0 || !byRoles) != want {
			d.t.Errorf("%s: %s (%s) has a right: %t, want %t", when, p.Name, p.Session, !want, want)
		}
	}
}

func TestMandatesEndWithARevocation(t *testing.T) {
	withRing(t, 1, &directory{}, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		a, ctx := at[0], t.Context()
		for when, revoke := range map[string]func() error{
			"after the user's revocation": func() error { return a.RevokeUser(ctx, admin, "Dave@corp") },
			"under a new provider corp":   func() error { return a.EndProvider(ctx, admin, "corp") },
		} {
			local, link, old := a.delegate("alice"), a.delegate("dave@corp"), withoutMandate("dave@corp")
			check(t, a.RevokeAll(ctx, admin))
			a.wantRight(true, "after all sessions ended", local, link, old)
			caller := a.want(200, a.signIn("dave@corp").Token, "before the revocation")
			time.Sleep(time.Second)
			check(t, revoke())
			late := access.Delegate(caller, access.DoorSharer, a.Mandate(caller), time.Now())
			a.wantRight(true, when, local, a.delegate("dave@corp"))
			a.wantRight(false, when, link, old, late)
		}
		a.wantRight(false, "without its provider", withoutMandate("dave@gone"))
	})
}

func TestMandatesFollowTheLatestGroups(t *testing.T) {
	corp := &directory{tokens: map[string]people.AccessToken{}}
	withRing(t, 3, corp, func(t *testing.T, r *nodetest.Ring, at []*desk) {
		a, b, cook := at[0], at[1], people.Identity{Name: "dave", Provider: "corp", Groups: []string{"kitchen"}}
		links := []catalog.Principal{a.delegate("dave@corp"), withoutMandate("dave@corp")}
		signInAsCook := func() {
			time.Sleep(time.Second)
			if _, err := b.Admit(t.Context(), ward, cook); statusOf(t, err) != 403 {
				t.Fatalf("a sign-in without a role: %v", err)
			}
		}
		signInAsCook()
		a.wantRight(false, "after a sign-in without the group", links...)
		time.Sleep(time.Second)
		b.signIn("dave@corp")
		a.wantRight(true, "back in the group", links...)

		for i, c := range []struct {
			age                time.Duration
			listsGroups, right bool
		}{{0, false, true}, {time.Hour, true, true}, {0, true, false}} {
			token := fmt.Sprint("token", i)
			corp.tokens[token] = people.AccessToken{Identity: cook, Issued: time.Now().Add(-c.age), Expires: time.Now().Add(time.Hour), ListsGroups: c.listsGroups}
			b.want(403, token, "without a role")
			a.wantRight(c.right, fmt.Sprintf("after the token %+v", c), links...)
		}

		b.signIn("dave@corp")
		r.Net.Isolate("b1")
		time.Sleep(time.Minute)
		signInAsCook()
		a.wantRight(true, "while the other node is cut off", links...)
		r.Net.Heal()
		r.Await("the groups are recorded", func() bool {
			grants, _ := a.Delegated(links[0])
			return len(grants) == 0
		})
	})
}

func TestEmergencyAccessEndsWithItsProvider(t *testing.T) {
	withRing(t, 1, &directory{}, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		a, n := at[0], at[0].node.Node()
		policy := auth.NewRegistry(auth.RegistryConfig{Catalog: n.Catalog(), Now: time.Now, Log: n.Member().Env().Log})
		policy.UsePeople(a.Service)
		for range 2 {
			dave := a.want(200, a.signIn("dave@corp").Token, "signed in")
			if policy.EmergencyReason(dave) != "" {
				t.Fatal("a user of the new provider has inherited emergency access")
			}
			_, err := policy.BeginEmergency(t.Context(), n.Member(), n.Archive().Guard(), dave, "stroke")
			if check(t, err); policy.EmergencyReason(dave) != "stroke" {
				t.Fatal("the emergency access has not begun")
			}
			time.Sleep(time.Second)
			check(t, a.EndProvider(t.Context(), admin, "corp"))
		}
	})
}

func TestMandatesPauseWithoutASignIn(t *testing.T) {
	withRing(t, 1, &directory{}, func(t *testing.T, r *nodetest.Ring, at []*desk) {
		a, then := at[0], time.Now().AddDate(0, 0, -31)
		p := a.want(200, a.signIn("dave@corp").Token, "to make a link")
		link, key := access.Delegate(p, access.DoorSharer, a.Mandate(p), then), setting.Memberships.Key("dave@corp")
		latest, err := key.Get(a.node.Node().Catalog())
		latest.At = then
		check(t, errors.Join(err, a.node.Node().Member().Do(t.Context(), admin, key.Put(latest))))
		a.wantRight(false, "a month after the last sign-in", link)
		a.signIn("dave@corp")
		a.wantRight(true, "after the next one", link)
	})
}
