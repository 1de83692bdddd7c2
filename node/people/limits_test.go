package people_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"osteon/node/nodetest"
	"osteon/node/people"
)

func radiologist(name string) people.Identity {
	return people.Identity{Name: name, Provider: "corp", Groups: []string{"radiology"}}
}

func TestSignOutHoldsForEverySpellingOfAJWT(t *testing.T) {
	corp := &directory{tokens: map[string]people.AccessToken{}}
	withRing(t, 1, corp, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		// The last characters of the header and the payload have spare bits.
		spellings := []string{"e30.eyB9IA.sig", "e31.eyB9IA.sig", "e30.eyB9IP.sig", "e33.eyB9IB.sig"}
		for _, token := range spellings {
			parts := strings.Split(token, ".")
			header, _ := base64.RawURLEncoding.DecodeString(parts[0])
			payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
			if string(header) != "{}" || string(payload) != "{ } " {
				t.Fatalf("%s decodes to %q and %q", token, header, payload)
			}
			corp.tokens[token] = people.AccessToken{Identity: radiologist("bob"), Issued: time.Now(), Expires: time.Now().Add(time.Hour)}
		}
		check(t, at[0].SignOut(t.Context(), at[0].want(200, spellings[0], "before the sign-out")))
		for _, token := range spellings {
			at[0].want(401, token, token+" after the sign-out")
		}
	})
}

func TestRevocationHoldsForTokensWithoutAnIssueTime(t *testing.T) {
	corp := &directory{tokens: map[string]people.AccessToken{}}
	withRing(t, 1, corp, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		a := at[0]
		for _, name := range []string{"bob", "carol"} {
			corp.tokens[name] = people.AccessToken{Identity: radiologist(name), Expires: time.Now().Add(72 * time.Hour)}
			a.want(200, name, "before any revocation")
		}
		check(t, a.RevokeUser(t.Context(), admin, "bob@corp"))
		a.want(401, "bob", "after the user was revoked")
		a.want(200, "carol", "after another user was revoked")
		check(t, a.RevokeAll(t.Context(), admin))
		a.want(401, "carol", "after all were revoked")
		a.node.Clock.Set(71 * time.Hour)
		if _, err := a.authenticate("carol"); statusOf(t, err) != 401 || !strings.Contains(err.Error(), "iat") {
			t.Errorf("shortly before the expiry: %v; want a refusal that names the claim", err)
		}
	})
}

func TestOneUserAddsSessionsSlowlyAboveTheLimit(t *testing.T) {
	corp := &directory{tokens: map[string]people.AccessToken{}}
	withRing(t, 1, corp, func(t *testing.T, _ *nodetest.Ring, at []*desk) {
		const limit, signedOut = 5000, 3
		a, bob := at[0], people.Credentials{User: "bob@corp", Password: password}
		issue := func(token string) string {
			corp.tokens[token] = people.AccessToken{Identity: radiologist("bob"), Issued: time.Now(), Expires: time.Now().Add(time.Minute)}
			return token
		}
		for range signedOut {
			check(t, a.SignOut(t.Context(), a.want(200, a.signIn(bob.User).Token, "signed in")))
		}
		for i := range limit - signedOut {
			a.want(200, issue(fmt.Sprint("token", i)), "within the limit")
		}
		refused, _ := errors.AsType[*people.Refusal](a.wantSignIn(429, ward, bob))
		if refused.RetryAfter != 10*time.Second {
			t.Errorf("bob has to wait %s, want 10s", refused.RetryAfter)
		}
		a.want(429, issue("another"), "a new access token above the limit")
		a.want(200, "token0", "a known access token above the limit")
		a.signIn("carol@corp")

		time.Sleep(refused.RetryAfter)
		a.wantSignIn(200, ward, bob)
		a.wantSignIn(429, ward, bob)

		time.Sleep(2 * time.Minute) // the access tokens expire
		a.signIn(bob.User)
		a.signIn(bob.User)
	})
}
