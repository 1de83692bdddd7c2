package idp

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"osteon/node/people"
)

const (
	tokenBytesMax = 32 << 10
	// untypedLifeMax tells an access token from a refresh token if introspection names no type.
	untypedLifeMax = 24 * time.Hour
)

var errNoAccessToken = rejected("the token is not an access token, but an ID token or a refresh token; an access token has the type at+jwt or a scope")

// CheckToken verifies an access token. A JWT goes to the provider that it names as its issuer. An
// opaque token names none, so it is checked only if the ring has a single OpenID provider: no
// provider must see the tokens of another.
func (r *Registry) CheckToken(ctx context.Context, token string) (people.AccessToken, error) {
	p, err := r.issuerOf(ctx, token)
	if err != nil {
		return people.AccessToken{}, err
	}
	proof, _, err := p.checkToken(ctx, token)
	return proof, r.noted(p, err)
}

// issuerOf chooses the provider that checks a token. It verifies nothing.
func (r *Registry) issuerOf(ctx context.Context, token string) (*provider, error) {
	if token == "" || len(token) > tokenBytesMax || strings.HasPrefix(token, "osteon-") {
		return nil, rejected("the token is not a provider's")
	}
	state := r.current()
	if state.err != nil {
		return nil, state.err
	}
	all := keep(state.providers, func(p *provider) bool { return p.openID != nil })
	_, c, isJWT := peek(token)
	if !isJWT {
		if len(all) != 1 {
			return nil, rejected("the token is not a signed JWT, and an opaque token needs exactly one OpenID provider")
		}
		return all[0], nil
	}
	var outage error
	issuers := keep(all, func(p *provider) bool { return p.OIDC.Issuer == c.text("iss") })
	if len(issuers) == 0 {
		issuers = keep(all, func(p *provider) bool {
			d := p.openID.found.Load()
			if d == nil && (len(all) == 1 || p.openID.isAudienceOf(c)) {
				var err error
				d, err = p.openID.discover(ctx)
				outage = cmp.Or(outage, r.noted(p, err))
			}
			return d != nil && d.issues(c.text("iss"))
		})
	}
	switch fitting := keep(issuers, func(p *provider) bool { return p.openID.isAudienceOf(c) }); {
	case len(issuers) == 0:
		return nil, cmp.Or(outage, wrongIssuer(c))
	case len(fitting) == 0:
		return nil, issuers[0].openID.wrongAudience(c)
	case len(fitting) > 1:
		return nil, rejected("the token's issuer and audience fit both %s and %s", fitting[0].Name, fitting[1].Name)
	default:
		return fitting[0], nil
	}
}

func keep(providers []*provider, wanted func(*provider) bool) []*provider {
	return slices.DeleteFunc(slices.Clone(providers), func(p *provider) bool { return !wanted(p) })
}

func (p *provider) checkToken(ctx context.Context, token string) (none people.AccessToken, found account, err error) {
	o := p.openID
	d, err := o.discover(ctx)
	if err != nil {
		return none, found, err
	}
	c, err := o.accessClaims(ctx, d, token)
	switch {
	case err != nil:
		return none, found, err
	case !o.isAudienceOf(c):
		return none, found, o.wrongAudience(c)
	case !c.time("exp").After(o.now()):
		return none, found, rejected("the token has expired")
	case c["cnf"] != nil:
		return none, found, rejected("the token is bound to a key, and only bearer tokens are supported")
	}
	launch, err := launchOf(c)
	if err != nil {
		return none, found, err
	}
	if found, err = o.account(ctx, d, c, token); err != nil {
		return none, found, err
	}
	id, err := p.identity(found)
	return people.AccessToken{
		Identity: id, Issued: c.time("iat"), Expires: c.time("exp"), Launch: launch,
		ListsGroups: found.groups != nil, NoGroups: found.noGroups,
	}, found, err
}

// accessClaims returns the verified claims of an access token.
func (o *openID) accessClaims(ctx context.Context, d *discovery, token string) (claims, error) {
	switch kind, c, isJWT := peek(token); {
	case !isJWT:
		return o.introspect(ctx, d, token)
	case !d.issues(c.text("iss")):
		return nil, wrongIssuer(c)
	case !isAccessToken(d, kind, c):
		return nil, errNoAccessToken
	default:
		return o.verify(ctx, d, c.text("iss"), token)
	}
}

// peek returns the type and the claims of a JWT, without verifying anything.
func peek(token string) (kind string, c claims, isJWT bool) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil || json.Unmarshal(signed.UnsafePayloadWithoutVerification(), &c) != nil {
		return "", nil, false
	}
	kind, _ = signed.Signatures[0].Header.ExtraHeaders[jose.HeaderType].(string)
	return kind, c, true
}

// isAccessToken tells an access token from an ID token, which has the same issuer and can have the
// same audience. RFC 9068 gives access tokens a type. Older providers give them a scope.
func isAccessToken(d *discovery, kind string, c claims) bool {
	if strings.TrimPrefix(strings.ToLower(kind), "application/") == "at+jwt" {
		return true
	}
	marked := c["scope"] != nil || c["scp"] != nil || isEntraApplication(c)
	if d.AccessTokenIssuer != "" { // at AD FS, an ID token can have a scope and an access token none
		marked = c.text("iss") != d.Issuer || marked && c["nonce"] == nil
	}
	return marked && c["at_hash"] == nil && !isOtherKind(c)
}

// isOtherKind reports whether claims declare something else than an access token, in the words of
// Keycloak, Hydra or Cognito.
func isOtherKind(c claims) bool {
	return !strings.EqualFold(cmp.Or(c.text("typ"), "Bearer"), "Bearer") ||
		!strings.HasPrefix(cmp.Or(c.text("token_use"), "access"), "access")
}

// audiencesOf counts a token without an audience as meant for the client that got it.
func audiencesOf(c claims) []string {
	if c["aud"] == nil {
		return c.list("client_id")
	}
	return c.list("aud")
}

// isAudienceOf reports whether a token is meant for this ring.
func (o *openID) isAudienceOf(c claims) bool {
	return slices.ContainsFunc(audiencesOf(c), func(a string) bool {
		isDefaultURI := a == "api://"+o.ClientID && entraIssuer.MatchString(o.Issuer)
		return a == o.ClientID || isDefaultURI || slices.Contains(o.Audiences, a)
	})
}

// introspect asks the provider about an opaque token, as RFC 7662 defines.
func (o *openID) introspect(ctx context.Context, d *discovery, token string) (c claims, err error) {
	if d.Introspection == "" {
		return nil, rejected("the token is not a JWT, and the provider offers no introspection")
	}
	form := url.Values{"token": {token}, "token_type_hint": {"access_token"}}
	inHeader := o.oauth(d, "").Endpoint.AuthStyle == oauth2.AuthStyleInHeader
	if !inHeader {
		form.Set("client_id", o.ClientID)
		if o.secret != "" {
			form.Set("client_secret", o.secret)
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, d.Introspection, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, unreachable(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if inHeader {
		req.SetBasicAuth(url.QueryEscape(o.ClientID), url.QueryEscape(o.secret))
	}
	if err := fetchJSON(o.client, req, &c); isRefusal(err) {
		return nil, rejected("introspection: %v", err)
	} else if err != nil {
		return nil, unreachable(fmt.Errorf("introspection: %w", err))
	}
	kind := strings.ToLower(c.text("token_type"))
	switch {
	case c["active"] != true:
		return nil, rejected("the provider does not know the token")
	case kind == "" && (!isSMART(c) || c.time("exp").Sub(o.now()) > untypedLifeMax):
		return nil, rejected("the token may be a refresh token; have the provider's introspection " +
			"answer with token_type, which only SMART tokens that expire within a day may lack")
	case kind != "" && kind != "bearer" && kind != "access_token" || isOtherKind(c):
		return nil, errNoAccessToken
	case !d.issues(cmp.Or(c.text("iss"), o.Issuer)):
		return nil, wrongIssuer(c)
	}
	return c, nil
}
