package idp

import (
	"errors"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"osteon/node/people"
	"osteon/node/role"
)

const (
	tenant     = "11111111-2222-3333-4444-555555555555"
	entraV1    = "https://sts.windows.net/" + tenant + "/"
	adfsAccess = "http://fs.example.org/adfs/services/trust"
)

// moveTo registers the provider under a path, and returns its issuer.
func (s *scripted) moveTo(t *testing.T, path, accessIssuer string, scopes ...string) string {
	s.answer(path+"/.well-known/openid-configuration", discovery{
		Issuer: s.URL + path, AccessTokenIssuer: accessIssuer,
		Authorization: s.URL + "/auth", Token: s.URL + "/token", JWKS: s.URL + "/keys",
	})
	rec := oidcRecord(s.URL + path)
	rec.OIDC.Scopes = scopes
	s.cat.put(t, rec)
	return s.URL + path
}

// explains checks that a test of the token fails with the given advice.
func (s *scripted) explains(t *testing.T, token, advice string) {
	t.Helper()
	report, err := s.registry.testToken(t.Context(), "sso", token, func(people.AccessToken) error { return nil })
	if err != nil || len(report.Problems) != 1 || !strings.Contains(report.Problems[0], advice) {
		t.Errorf("got %q, %v; want %q", report.Problems, err, advice)
	}
}

func TestEntraID(t *testing.T) {
	s := newScripted(t)
	v2 := s.moveTo(t, "/"+tenant+"/v2.0", "")
	s.expect(t, "version 1.0", s.token(t, claims{
		"iss": entraV1, "aud": "api://osteon", "preferred_username": nil, "upn": "alice",
	}), nil)
	for claim, value := range map[string]string{"idtyp": "app", "appidacr": "1", "azpacr": "2"} {
		s.expect(t, "an application with "+claim, s.token(t, claims{
			"iss": v2, claim: value, "scope": nil, "groups": nil, "roles": []string{"radiology"},
		}), nil)
	}
	otherTenant := strings.ReplaceAll(entraV1, "5", "6")
	for advice, changes := range map[string]claims{
		"check the tenant":    {"iss": otherTenant, "ver": "1.0"},
		"not an access token": {"iss": entraV1, "scope": nil, "roles": "radiology"},
		"--audience":          {"iss": entraV1, "aud": "api://payroll"},
		"overage": {"iss": v2, "groups": nil, "_claim_names": claims{"groups": "src1"},
			"_claim_sources": claims{"src1": claims{}}},
		"--groups-claim roles": {"iss": v2, "groups": nil, "roles": "radiology"},
	} {
		s.explains(t, s.token(t, changes), advice)
	}
}

func TestADFS(t *testing.T) {
	s := newScripted(t)
	issuer := s.moveTo(t, "/adfs", adfsAccess, "openid allatclaims")
	s.expect(t, "access token", s.token(t, claims{
		"iss": adfsAccess, "sub": nil, "scope": nil, "preferred_username": nil, "upn": "alice",
	}), nil)
	s.explains(t, s.token(t, claims{"iss": issuer, "nonce": "n"}), "not an access token")

	f := flow{s.registry, testMAC}
	page, err := f.begin(t.Context(), Start{Provider: "sso", Origin: "https://pacs.example.org", Challenge: Challenge("s")})
	u, _ := url.Parse(page)
	query := u.Query()
	if err != nil || query.Get("scope") != "openid profile allatclaims" || query.Get("response_mode") != "form_post" {
		t.Fatalf("the login page is %s, %v", page, err)
	}
	for want, idToken := range map[string]claims{
		"--scope allatclaims": {"iss": issuer, "groups": nil}, "different provider": {"iss": adfsAccess},
	} {
		idToken["nonce"] = query.Get("nonce")
		s.answer("/token", claims{"access_token": "a", "token_type": "Bearer", "id_token": s.token(t, idToken)})
		_, found, err := f.finish(t.Context(), "sso", Answer{State: query.Get("state"), Code: "code", Secret: "s"})
		if found.noGroups != nil {
			err = found.noGroups
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestMicrosoftUsersKeepTheirNames(t *testing.T) {
	s := newScripted(t)
	for path, accessIssuer := range map[string]string{"/adfs": adfsAccess, "/" + tenant + "/v2.0": ""} {
		s.expect(t, path, s.token(t, claims{
			"iss": s.moveTo(t, path, accessIssuer), "sub": "alice", "preferred_username": nil, "upn": "a@b",
		}), nil)
	}
	s.expect(t, "with all claims", s.token(t, claims{
		"iss": s.moveTo(t, "/adfs", adfsAccess, allClaimsScope), "preferred_username": nil, "upn": "alice",
	}), nil)
}

func TestOktaAndKeycloak(t *testing.T) {
	s := newScripted(t)
	s.answer("/me", s.claims(claims{"sub": "00u1"}))
	s.expect(t, "groups in UserInfo", s.token(t, claims{
		"sub": "alice@example.org", "uid": "00u1", "preferred_username": nil, "groups": nil,
	}), nil)
	s.expect(t, "no uid", s.token(t, claims{"sub": "alice", "preferred_username": nil}), nil)
	s.explains(t, s.token(t, claims{"aud": "account", "azp": "osteon"}), "audience mapper")
	s.explains(t, s.token(t, claims{"groups": nil, "realm_access": claims{"roles": "a"}}), "realm_access.roles")
}

func TestSMARTIntrospectionNeedsNoType(t *testing.T) {
	s := newScripted(t)
	answer := claims{"active": true, "scope": "user/*.read", "client_id": "osteon", "aud": nil, "sub": nil}
	s.answer("/introspect", s.claims(answer))
	s.expect(t, "for an hour", "opaque", nil)
	answer["exp"] = s.seconds.Load() + 14*24*3600
	s.answer("/introspect", s.claims(answer))
	s.explains(t, "opaque", "token_type")
}

func TestMappingsTakeLists(t *testing.T) {
	got, err := ParseMappings(`cn=a,dc=org=clinician, curator;site=a,b;issuer=Mercy, North;issuer=X\,Y;view=InstitutionName=A,B`)
	var want []Mapping
	for _, r := range []role.Role{role.Clinician, role.Curator} {
		want = append(want, Mapping{"cn=a,dc=org", role.Grant{
			Role: r, Sites: []string{"a", "b"}, Issuers: []string{"Mercy, North", "X,Y"}, View: []string{"InstitutionName=A,B"},
		}})
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestOnlyARefusedRefreshTokenEndsASession(t *testing.T) {
	s := newScripted(t)
	refusal := func(why string) claims { return claims{"error": "invalid_grant", "error_description": why} }
	for _, c := range []struct {
		answer claims
		next   string
		err    error
	}{
		{claims{"access_token": "a"}, "first", nil},
		{claims{"access_token": "a", "refresh_token": "second"}, "second", nil},
		{claims{"error": "invalid_grant"}, "", people.ErrRejected},
		{refusal("Session not active"), "", people.ErrRejected},
		{refusal("User disabled"), "", people.ErrDisabled},
		{refusal("AADSTS50057: The user account is disabled."), "", people.ErrDisabled},
		{refusal("AADSTS500571: another code"), "", people.ErrRejected},
		{claims{"error": "invalid_client"}, "", ErrUnreachable},
	} {
		s.answer("/token", c.answer)
		next, err := s.registry.Refresh(t.Context(), "sso", "first")
		isFinal := errors.Is(err, people.ErrDisabled)
		if next != c.next || !errors.Is(err, c.err) || isFinal != (c.err == people.ErrDisabled) {
			t.Errorf("%v: got %q, %v", c.answer, next, err)
		}
	}
}
