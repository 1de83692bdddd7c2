package people_test

import (
	"encoding/base64"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"osteon/node/nodetest"
	"osteon/node/people"
)

func TestViewerTokenEndsSoonOrWithItsSession(t *testing.T) {
	withRing(t, 2, nil, func(t *testing.T, ring *nodetest.Ring, at []*desk) {
		a, b := at[0], at[1]
		ticket := a.signIn("alice")
		alice := a.want(200, ticket.Token, "the session")
		token, err := people.NewViewerTokens(a.Service).Issue(alice, "1.2.3")
		check(t, err)
		viewer := b.want(200, token, "at a node that never saw the session")
		if _, err := people.NewViewerTokens(b.Service).Issue(viewer, "1.2.4"); viewer.Name != "alice" || err == nil {
			t.Errorf("the viewer %+v gets a token for another study", viewer)
		}

		parts := strings.Split(token, ".")
		claims, err := base64.RawURLEncoding.DecodeString(parts[1])
		check(t, err)
		parts[1] = base64.RawURLEncoding.EncodeToString([]byte(strings.Replace(string(claims), "1.2.3", "1.2.4", 1)))
		a.want(401, strings.Join(parts, "."), "with another study")
		a.want(401, strings.Replace(token, "viewer", "session", 1), "as a session")
		a.want(401, "osteon-viewer-1.anonymous", "anonymous")
		r := httptest.NewRequest("GET", "/api/v1/whoami", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		if _, err := a.Authenticate(r); err == nil {
			t.Error("the admin API accepts the token")
		}

		check(t, a.SignOut(t.Context(), alice))
		b.want(401, token, "after the sign-out")

		ticket = a.signIn("alice")
		token, err = people.NewViewerTokens(a.Service).Issue(a.want(200, ticket.Token, "a new session"), "1.2.3")
		check(t, err)
		for i, status := range []int{200, 200, 401} {
			ring.SetClocks(time.Duration(i+1) * 21 * time.Minute)
			a.want(200, ticket.Token, "the session in use")
			a.want(status, token, "21 minutes later")
		}
	})
}
