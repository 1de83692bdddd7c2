package people_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image/png"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pquerna/otp/totp"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicomweb"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/nodetest"
	"osteon/node/people"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	password = "correct horse"
	ward     = "192.0.2.7"
)

var admin = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket"}

// directory is a provider named corp. Its group radiology has the role clinician.
type directory struct {
	down   bool
	tokens map[string]people.AccessToken
}

func (*directory) Any() bool { return true }

func (d *directory) CheckPassword(_ context.Context, provider, user, typed string) (people.Identity, error) {
	switch {
	case d.down:
		return people.Identity{}, errors.New("ldap.internal refused the connection")
	case provider != "corp" || typed != password:
		return people.Identity{}, people.ErrRejected
	case user == "cook":
		return people.Identity{Name: user, Provider: provider, Groups: []string{"kitchen"}}, nil
	}
	return people.Identity{Name: user, Provider: provider, Groups: []string{"kitchen", "radiology"}}, nil
}

func (d *directory) CheckToken(_ context.Context, token string) (people.AccessToken, error) {
	if t, ok := d.tokens[token]; ok {
		return t, nil
	}
	return people.AccessToken{}, people.ErrRejected
}

func (*directory) Grants(id people.Identity) ([]role.Grant, bool) {
	if id.Provider == "corp" && slices.Contains(id.Groups, "radiology") {
		return []role.Grant{{Role: role.Clinician, Because: "group radiology at provider corp"}}, true
	}
	return nil, id.Provider == "corp"
}

// A desk is the sign-in service of one simulated node.
type desk struct {
	*people.Service
	t    *testing.T
	node *nodetest.Node
	stop func()

	mu      sync.Mutex
	records []string
	links   []catalog.Principal
}

func openDesk(t *testing.T, n *nodetest.Node, providers people.Providers) *desk {
	d := &desk{t: t, node: n}
	d.Service = people.New(people.Config{
		Member: n.Node().Member(), Providers: providers, Tokens: func() []dicomweb.Token { return nil },
		EachDelegate: d.eachLink,
		Note: func(_ context.Context, r access.Record, err error) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.records = append(d.records, fmt.Sprintf("%s: %s from %s: %t", r.Operation, r.Who.Name, r.Who.From, err == nil))
		},
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { d.Run(ctx) })
	d.stop = func() { cancel(); running.Wait() }
	return d
}

// withRing runs a test in virtual time on a ring with one node at each site. The ring has the local
// user alice.
func withRing(t *testing.T, sites int, providers people.Providers, test func(t *testing.T, r *nodetest.Ring, at []*desk)) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{Seed: 1})
		defer r.Close()
		r.Found("a1", "a")
		for _, site := range []place.SiteID{"b", "c"}[:sites-1] {
			r.Join(string(site)+"1", site)
		}
		r.AwaitReady()
		r.Await("every node votes and sees the others", func() bool {
			return !slices.ContainsFunc(r.Nodes(), func(n *nodetest.Node) bool {
				m := n.Node().Member()
				live := slices.DeleteFunc(slices.Clone(m.Topology().Placed()), func(p place.Node) bool { return !p.Live })
				return len(live) < sites || sites == 3 && len(m.Voters()) < 3
			})
		})
		var at []*desk
		for _, n := range r.Nodes() {
			at = append(at, openDesk(t, n, providers))
		}
		defer func() {
			for _, d := range at {
				d.stop()
			}
		}()
		_, err := at[0].AddUser(t.Context(), admin, people.NewUser{Name: "alice", Password: password, Grants: []role.Grant{{Role: role.Clinician}}})
		check(t, err)
		test(t, r, at)
	})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func statusOf(t *testing.T, err error) int {
	t.Helper()
	if refused, ok := errors.AsType[*people.Refusal](err); ok {
		return refused.Status
	}
	check(t, err)
	return http.StatusOK
}

func (d *desk) signIn(user string) people.Ticket {
	d.t.Helper()
	ticket, err := d.SignIn(d.t.Context(), ward, people.Credentials{User: user, Password: password})
	check(d.t, err)
	return ticket
}

func (d *desk) wantSignIn(status int, from string, c people.Credentials) error {
	d.t.Helper()
	_, err := d.SignIn(d.t.Context(), from, c)
	if got := statusOf(d.t, err); got != status {
		d.t.Fatalf("%s signs in at %s from %s: status %d, want %d", c.User, d.node.Name, from, got, status)
	}
	return err
}

func (d *desk) authenticate(token string) (catalog.Principal, error) {
	r := httptest.NewRequest("GET", "/dicom-web/studies", nil)
	r.Header.Set("Authorization", "Bearer "+token)
	return d.Authenticate(r)
}

func (d *desk) want(status int, token, when string) catalog.Principal {
	d.t.Helper()
	p, err := d.authenticate(token)
	if got := statusOf(d.t, err); got != status {
		d.t.Fatalf("%s: %s answers %d, want %d: %v", when, d.node.Name, got, status, err)
	}
	return p
}

func TestSessionsAcrossTheRing(t *testing.T) {
	withRing(t, 3, nil, func(t *testing.T, r *nodetest.Ring, at []*desk) {
		ctx, a, b, c := t.Context(), at[0], at[1], at[2]
		ticket := c.signIn("ALICE")
		p := b.want(200, ticket.Token, "at another node")
		if p.Kind != catalog.PrincipalPerson || p.Name != "alice" || p.Session != ticket.Session || p.From != "192.0.2.1" || p.Door != access.DoorDICOMweb {
			t.Errorf("principal %+v", p)
		}
		if list := a.Sessions(ctx, ""); len(list) != 1 || list[0].ID != ticket.Session || list[0].From != ward {
			t.Errorf("a node that never saw the session lists %+v", list)
		}

		_, err := a.ChangeUser(ctx, admin, "alice", people.UserChange{Grants: []role.Grant{{Role: role.Auditor}}})
		check(t, err)
		if grants, ok := b.Rights(p); !ok || len(grants) != 1 || grants[0].Role != role.Auditor || grants[0].Because != "local user" {
			t.Errorf("after a change of roles, the open session has %v, %t", grants, ok)
		}

		other := b.signIn("alice")
		if ringWide, err := a.Revoke(ctx, admin, ticket.Session); err != nil || !ringWide {
			t.Fatalf("revoke: %t, %v", ringWide, err)
		}
		if _, ok := b.Rights(p); ok {
			t.Error("a request that is running keeps its rights after the revocation")
		}
		c.want(401, ticket.Token, "revoked")
		c.want(200, other.Token, "another session of the same user")

		check(t, a.SetIdle(ctx, admin, 4*time.Second))
		for range 3 {
			time.Sleep(2 * time.Second)
			b.want(200, other.Token, "in use")
		}
		c.want(200, other.Token, "in use at another node only")
		time.Sleep(5 * time.Second)
		for _, d := range at {
			d.want(401, other.Token, "idle")
		}
		if list := a.Sessions(ctx, ""); len(list) != 0 {
			t.Errorf("ended sessions are listed: %+v", list)
		}
		check(t, a.SetIdle(ctx, admin, time.Hour))
		a.want(401, other.Token, "idle before the idle time was raised")

		// A site that is cut off signs in and out. The ring learns of the sign-out afterwards.
		before := c.signIn("alice")
		r.Net.Isolate("c1")
		onIsland := c.signIn("alice")
		c.want(200, onIsland.Token, "on an island")
		check(t, c.SignOut(ctx, c.want(200, before.Token, "on an island")))
		c.want(401, before.Token, "signed out on an island")
		r.Net.Heal()
		r.Await("the sign-out reaches the ring", func() bool { _, err := a.authenticate(before.Token); return err != nil })
		a.want(200, onIsland.Token, "begun on an island")

		// A one-time code counts once in the whole ring.
		on := true
		u, err := a.ChangeUser(ctx, admin, "alice", people.UserChange{TOTP: &on})
		check(t, err)
		b.want(401, onIsland.Token, "after TOTP was turned on")
		if qr, err := png.Decode(bytes.NewReader(u.Enrollment.QR)); err != nil || qr.Bounds().Empty() {
			t.Errorf("the enrollment has no image of its QR code: %v", err)
		}
		code, err := totp.GenerateCode(u.Enrollment.Secret, time.Now())
		check(t, err)
		stale, err := totp.GenerateCode(u.Enrollment.Secret, time.Now().Add(-2*time.Minute))
		check(t, err)
		a.wantSignIn(401, ward, people.Credentials{User: "alice", Password: password})
		a.wantSignIn(401, ward, people.Credentials{User: "alice", Password: password, Code: stale})
		a.wantSignIn(401, ward, people.Credentials{User: "alice", Password: "wrong password", Code: code})
		a.wantSignIn(200, ward, people.Credentials{User: "alice", Password: password, Code: code})
		for _, d := range []*desk{a, b} {
			d.wantSignIn(401, ward, people.Credentials{User: "alice", Password: password, Code: code})
		}
	})
}

func TestWhatEndsASession(t *testing.T) {
	withRing(t, 1, nil, func(t *testing.T, r *nodetest.Ring, at []*desk) {
		ctx, a, same := t.Context(), at[0], password
		for what, end := range map[string]func(catalog.Principal) error{
			"a sign-out":              func(p catalog.Principal) error { return a.SignOut(ctx, p) },
			"revoking the user":       func(catalog.Principal) error { return a.RevokeUser(ctx, admin, "Alice") },
			"revoking all":            func(catalog.Principal) error { return a.RevokeAll(ctx, admin) },
			"the user's new password": func(p catalog.Principal) error { return a.ChangePassword(ctx, p, password, "", password) },
			"a key rotation": func(catalog.Principal) error {
				keys := a.node.Node().Keys()
				check(t, keys.Rotate(ctx, admin, "test"))
				during := a.signIn("alice").Token
				r.Await("the rotation is done", func() bool { report, _ := keys.Rotation(ctx); return report.Done })
				a.want(401, during, "after the end of a rotation")
				return nil
			},
			"a reset of the password": func(catalog.Principal) error {
				_, err := a.ChangeUser(ctx, admin, "alice", people.UserChange{Password: &same})
				return err
			},
			"a new user of the same name": func(catalog.Principal) error {
				check(t, a.RemoveUser(ctx, admin, "alice"))
				if fresh := people.New(people.Config{Member: a.node.Node().Member()}); !fresh.Required() {
					t.Error("removing the last user opens the ring to anonymous callers")
				}
				_, err := a.AddUser(ctx, admin, people.NewUser{Name: "alice", Password: password, Grants: []role.Grant{{Role: role.Admin}}})
				return err
			},
		} {
			token := a.signIn("alice").Token
			check(t, end(a.want(200, token, "before "+what)))
			a.want(401, token, "after "+what)
		}

		// A restart keeps the last use, and a session in use still ends with its lifetime.
		token := a.signIn("alice").Token
		a.node.Clock.Set(20 * time.Minute)
		a.want(200, token, "after 20 minutes")
		a.stop()
		a.node.Stop()
		a.node.Start()
		r.AwaitReady()
		a = openDesk(t, a.node, nil)
		at[0] = a
		for offset := 40 * time.Minute; offset < 12*time.Hour; offset += 20 * time.Minute {
			a.node.Clock.Set(offset)
			a.want(200, token, "after "+offset.String())
		}
		a.node.Clock.Set(12 * time.Hour)
		a.want(401, token, "after 12 hours")
		r.Await("expired sessions leave the database", func() bool {
			rows, err := a.node.Node().Member().Local().Names("people/session/")
			return err == nil && len(rows) == 0
		})
	})
}

func TestChangedTokensAreRefused(t *testing.T) {
	withRing(t, 1, &directory{}, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		a := at[0]
		for _, user := range []string{"alice", "bob@corp"} {
			token := a.signIn(user).Token
			for i := range token {
				changed := []byte(token)
				changed[i] ^= 1
				a.want(401, string(changed), "one bit changed")
				a.want(401, token[:i], "cut short")
			}
			a.want(200, token, "unchanged")
		}
	})
}

func TestUsersOfAProvider(t *testing.T) {
	corp := &directory{}
	withRing(t, 1, corp, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		ctx, a := t.Context(), at[0]
		ticket := a.signIn("alice@corp")
		if p := a.want(200, ticket.Token, "signed in"); p.Name != "alice@corp" {
			t.Errorf("the directory's alice is named %q", p.Name)
		}
		if u, err := a.User(ctx, "alice@corp"); err != nil || len(u.Grants) != 1 || u.Grants[0].Because != "group radiology at provider corp" {
			t.Errorf("user show: %+v, %v", u, err)
		}
		a.wantSignIn(403, ward, people.Credentials{User: "cook@corp", Password: password})
		a.wantSignIn(401, ward, people.Credentials{User: "bob@corp", Password: "wrong password"})
		a.wantSignIn(401, ward, people.Credentials{User: "typed@secret", Password: password})
		corp.down = true
		if err := a.wantSignIn(503, ward, people.Credentials{User: "bob@corp", Password: password}); strings.Contains(err.Error(), "ldap.internal") {
			t.Errorf("a stranger learns the cause: %v", err)
		}
		local := a.signIn("alice")
		check(t, a.SignOut(ctx, a.want(200, local.Token, "while the directory is down")))
		want := []string{
			"sign in: alice@corp from 192.0.2.7: true", "sign in: cook@corp from 192.0.2.7: false", "sign in: bob@corp from 192.0.2.7: false",
			"sign in: unknown user from 192.0.2.7: false", "sign in: bob@corp from 192.0.2.7: false",
			"sign in: alice from 192.0.2.7: true", "sign out: alice from 192.0.2.1: true",
		}
		if !slices.Equal(a.records, want) {
			t.Errorf("recorded %q, want %q", a.records, want)
		}
		check(t, a.EndProvider(ctx, admin, "corp"))
		a.want(401, ticket.Token, "after the provider was replaced")

		issue := func(tokens ...string) {
			time.Sleep(time.Second)
			corp.tokens = map[string]people.AccessToken{}
			for _, token := range tokens {
				id := people.Identity{Name: "bob", Provider: "corp", Groups: []string{"radiology"}}
				corp.tokens[token] = people.AccessToken{Identity: id, Issued: time.Now(), Expires: time.Now().Add(5 * time.Minute)}
			}
		}
		issue("h.one.sig", "h.one.twin", "h.two.sig")
		p := a.want(200, "h.one.sig", "an access token")
		a.want(401, "h.one.forged", "a known token with another signature")
		check(t, a.SignOut(ctx, p))
		a.want(401, "h.one.twin", "a revoked token with another valid signature")
		a.want(200, "h.two.sig", "another token")
		check(t, a.RevokeUser(ctx, admin, "bob@corp"))
		a.want(401, "h.two.sig", "issued before the user was revoked")
		issue("h.three.sig")
		a.want(200, "h.three.sig", "issued after the user was revoked")
		a.node.Clock.Set(5 * time.Minute)
		a.want(401, "h.three.sig", "expired")
	})
}

func TestBadUsersChangeNothing(t *testing.T) {
	withRing(t, 1, nil, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		ctx, a, clinician := t.Context(), at[0], []role.Grant{{Role: role.Clinician}}
		bad := []people.NewUser{
			{Name: "bob", Password: "short", Grants: clinician},
			{Name: "bob", Password: strings.Repeat("x", 1025), Grants: clinician},
			{Name: "bob", Password: password},
			{Name: "bob", Password: password, Grants: []role.Grant{{Role: role.Read}}},
			{Name: "bob", Password: password, Grants: []role.Grant{{Role: role.Clinician, Sites: []string{"nowhere"}}}},
		}
		for _, name := range []string{"", "..", "*", "bob@corp", "unix:root", "unknown user", "ALICE"} {
			bad = append(bad, people.NewUser{Name: name, Password: password, Grants: clinician})
		}
		for _, n := range bad {
			if _, err := a.AddUser(ctx, admin, n); !errors.Is(err, config.ErrUsage) {
				t.Errorf("add %.80v: %v, want a usage error", n, err)
			}
		}
		check(t, a.node.Node().Member().Do(ctx, admin, setting.Edition.Put(role.Edition-1)))
		if _, err := a.AddUser(ctx, admin, people.NewUser{Name: "bob", Password: password, Grants: clinician}); err == nil || !strings.Contains(err.Error(), "upgrade finalize") {
			t.Errorf("add a user during an upgrade: %v", err)
		}
		if list, err := a.Users(ctx); err != nil || len(list) != 1 {
			t.Errorf("users: %+v, %v", list, err)
		}
	})
}

// The golden record pins the stored form of a user, and with it how a password is hashed.
func TestStoredUserOfVersion1SignsIn(t *testing.T) {
	stored, err := os.ReadFile("testdata/user-v1.json")
	check(t, err)
	withRing(t, 1, nil, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		check(t, at[0].node.Node().Member().Do(t.Context(), admin, setting.User.Key("golden").Put(stored)))
		for _, typed := range []string{"caf\u00e9 au lait", "cafe\u0301 au lait"} {
			at[0].wantSignIn(200, ward, people.Credentials{User: "golden", Password: typed})
		}
		if u, err := at[0].User(t.Context(), "golden"); err != nil || len(u.Grants) != 1 || u.Grants[0].String() != "clinician (sites a)" {
			t.Errorf("%+v, %v", u, err)
		}
	})
}
