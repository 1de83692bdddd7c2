package people_test

import (
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"osteon/node/config"
	"osteon/node/nodetest"
	"osteon/node/people"
)

func TestTheFirstAdminsAddressWorksOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{Seed: 1})
		defer r.Close()
		r.Found("a1", "a")
		r.Join("b1", "b")
		r.AwaitReady()
		a, b := openDesk(t, r.Nodes()[0], nil), openDesk(t, r.Nodes()[1], nil)
		defer a.stop()
		defer b.stop()
		create := func(at *desk, secret, name string) error {
			first := people.FirstAdmin{Secret: secret, Name: name, Password: password}
			_, err := at.CreateFirstAdmin(t.Context(), ward, first)
			return err
		}
		want := func(status int, at *desk, secret string) {
			t.Helper()
			if got := statusOf(t, create(at, secret, "eve")); got != status {
				t.Errorf("secret %q at %s: status %d, want %d", secret, at.node.Name, got, status)
			}
		}
		invite := func(at *desk) string {
			secret, _, err := at.InviteFirstAdmin(t.Context())
			check(t, err)
			return secret
		}
		want(http.StatusForbidden, a, a.InvitationFromKeys())
		secret, ofB := invite(a), invite(b)
		invite(a) // the earlier secret stays valid
		want(http.StatusForbidden, a, a.InvitationFromKeys())
		for i := range len(secret) {
			want(http.StatusForbidden, a, secret[:i])
			want(http.StatusForbidden, a, secret[:i]+string(secret[i]^1)+secret[i+1:])
		}
		want(http.StatusForbidden, a, ofB)
		want(http.StatusGone, a, a.ExpiredInvitation())
		if err := create(a, secret, "two words"); !errors.Is(err, config.ErrUsage) {
			t.Errorf("a bad name: %v, want ErrUsage", err)
		}

		var tabs sync.WaitGroup
		for _, name := range []string{"ada", "bob", "cy"} {
			tabs.Go(func() { create(a, secret, name) })
		}
		tabs.Wait()
		users, err := a.Users(t.Context())
		if err != nil || len(users) != 1 || !slices.Equal(users[0].Roles, []string{"admin"}) {
			t.Fatalf("after three uses at once: %+v, %v; want one admin", users, err)
		}
		name := users[0].Name
		if !slices.Contains(a.records, "create the first admin: "+name+" from "+ward+": true") {
			t.Errorf("the audit log has %q, and lacks the first admin", a.records)
		}
		want(http.StatusGone, b, ofB)

		check(t, a.RemoveUser(t.Context(), admin, name))
		restarted := openDesk(t, a.node, nil)
		defer restarted.stop()
		want(http.StatusGone, restarted, secret)
		if invite(restarted) != "" {
			t.Error("a ring that had a user gives out another address")
		}
	})
}
