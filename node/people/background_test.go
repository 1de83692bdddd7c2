package people_test

import (
	"net/http/httptest"
	"testing"
	"time"

	"osteon/node/nodetest"
)

func TestBackgroundRequestsDoNotKeepASessionAlive(t *testing.T) {
	withRing(t, 2, nil, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		check(t, at[0].SetIdle(t.Context(), admin, 30*time.Second))
		token := at[0].signIn("alice").Token
		poll := func(status int, when string) {
			t.Helper()
			r := httptest.NewRequest("GET", "/api/v1/status", nil)
			r.Header.Set("Authorization", "Bearer "+token)
			r.Header.Set("Osteon-Background", "1")
			p, err := at[1].Authenticate(r)
			if _, known := at[1].Rights(p); statusOf(t, err) != status || known != (status == 200) {
				t.Fatalf("%s: got %v, rights %t; want status %d", when, err, known, status)
			}
		}
		poll(200, "at a node that never saw the session")
		time.Sleep(20 * time.Second)
		at[0].want(200, token, "in use")
		time.Sleep(20 * time.Second)
		poll(200, "20 s after a use at the other node")
		time.Sleep(20 * time.Second)
		poll(401, "40 s after the last use")
		at[0].want(401, token, "after polls only")
	})
}
