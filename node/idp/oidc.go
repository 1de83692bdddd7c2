package idp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"osteon/node/people"
)

// An openID talks to one OpenID provider.
type openID struct {
	OIDCSpec
	secret string
	client *http.Client
	now    func() time.Time
	found  atomic.Pointer[discovery]
}

// A discovery is what a provider publishes about itself.
type discovery struct {
	Issuer        string   `json:"issuer"`
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	UserInfo      string   `json:"userinfo_endpoint"`
	Introspection string   `json:"introspection_endpoint"`
	JWKS          string   `json:"jwks_uri"`
	Scopes        []string `json:"scopes_supported"`
	AuthMethods   []string `json:"token_endpoint_auth_methods_supported"`
	// AccessTokenIssuer is published only by AD FS.
	AccessTokenIssuer string `json:"access_token_issuer"`

	keys *keySet
}

// discover returns the provider's metadata. It asks the provider until it has had one answer.
func (o *openID) discover(ctx context.Context) (*discovery, error) {
	if d := o.found.Load(); d != nil {
		return d, nil
	}
	d, err := o.fetchDiscovery(ctx)
	if err != nil {
		return nil, err
	}
	o.found.CompareAndSwap(nil, d)
	return o.found.Load(), nil
}

func (o *openID) fetchDiscovery(ctx context.Context) (*discovery, error) {
	d := new(discovery)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(o.Issuer, "/")+"/.well-known/openid-configuration", nil)
	if err == nil {
		err = fetchJSON(o.client, req, d)
	}
	if err != nil {
		return nil, unreachable(err)
	}
	if d.Issuer != o.Issuer {
		return nil, unreachable(fmt.Errorf("the provider calls itself %.200q and not %q; register it with exactly that issuer", d.Issuer, o.Issuer))
	}
	for _, endpoint := range []string{d.Authorization, d.Token, d.JWKS} {
		if err := checkWebURL(endpoint); err != nil {
			return nil, unreachable(fmt.Errorf("the provider names the endpoint %.200q: %w", endpoint, err))
		}
	}
	d.keys = newKeySet(d.JWKS, o.client, o.now)
	return d, nil
}

// oauth returns the settings of the code flow. Some providers release a claim only to a client that
// asks for the scope of the same name, and others refuse a scope that they do not know.
func (o *openID) oauth(d *discovery, redirect string) *oauth2.Config {
	cfg := &oauth2.Config{
		ClientID: o.ClientID, ClientSecret: o.secret, RedirectURL: redirect, Scopes: []string{"openid", "profile"},
		Endpoint: oauth2.Endpoint{AuthURL: d.Authorization, TokenURL: d.Token, AuthStyle: oauth2.AuthStyleInParams},
	}
	if o.secret != "" && (d.AuthMethods == nil || slices.Contains(d.AuthMethods, "client_secret_basic")) {
		cfg.Endpoint.AuthStyle = oauth2.AuthStyleInHeader
	}
	for _, claim := range []string{o.NameClaim, o.GroupsClaim} {
		if slices.Contains(d.Scopes, claim) {
			cfg.Scopes = append(cfg.Scopes, claim)
		}
	}
	for _, scope := range o.Scopes {
		if !slices.Contains(cfg.Scopes, scope) {
			cfg.Scopes = append(cfg.Scopes, scope)
		}
	}
	return cfg
}

// verify checks the signature, the issuer and the times of a JWT. The caller checks the audience.
func (o *openID) verify(ctx context.Context, d *discovery, issuer, token string) (claims, error) {
	// The verifier flattens the key set's errors into text, which would hide ErrUnreachable.
	payload, err := d.keys.VerifySignature(ctx, token)
	if errors.Is(err, ErrUnreachable) {
		return nil, err
	} else if err != nil {
		return nil, rejected("%v", err)
	}
	cfg := &oidc.Config{SkipClientIDCheck: true, Now: o.now}
	for _, algorithm := range algorithms {
		cfg.SupportedSigningAlgs = append(cfg.SupportedSigningAlgs, string(algorithm))
	}
	verified, err := oidc.NewVerifier(issuer, verifiedPayload(payload), cfg).Verify(ctx, token)
	var c claims
	if err == nil {
		err = verified.Claims(&c)
	}
	if err != nil {
		return nil, rejected("%v", err)
	}
	return c, nil
}

// A verifiedPayload is the oidc.KeySet for one token whose signature has been checked.
type verifiedPayload []byte

func (p verifiedPayload) VerifySignature(context.Context, string) ([]byte, error) { return p, nil }

// exchange redeems an authorization code and checks the ID token.
func (o *openID) exchange(ctx context.Context, redirect, code, verifier, nonce string) (account, error) {
	d, err := o.discover(ctx)
	if err != nil {
		return account{}, err
	}
	tokens, err := o.oauth(d, redirect).Exchange(oidc.ClientContext(ctx, o.client), code, oauth2.VerifierOption(verifier))
	if err != nil {
		return account{}, grantError(err, "the code, which is good once and for a short time")
	}
	idToken, _ := tokens.Extra("id_token").(string)
	c, err := o.verify(ctx, d, o.Issuer, idToken)
	switch {
	case err != nil:
		return account{}, err
	case !slices.Contains(c.list("aud"), o.ClientID) || cmp.Or(c.text("azp"), o.ClientID) != o.ClientID:
		return account{}, rejected("the ID token is for another client")
	case c.text("nonce") != nonce:
		return account{}, rejected("the ID token belongs to another sign-in")
	}
	found, err := o.account(ctx, d, c, tokens.AccessToken)
	found.refreshToken = tokens.RefreshToken
	return found, err
}

// grantError tells a refused grant from other failures of the token endpoint.
func grantError(err error, grant string) error {
	switch refusal, ok := errors.AsType[*oauth2.RetrieveError](err); {
	case !ok:
		return unreachable(err)
	case userDisabled.MatchString(refusal.ErrorDescription):
		return people.ErrDisabled
	case refusal.ErrorCode == "invalid_grant":
		return rejected("the provider refused %s", grant)
	default: // its text would quote the whole answer
		return unreachable(fmt.Errorf("the token endpoint answered with status %d and error %.40q; check the client ID and the secret",
			refusal.Response.StatusCode, refusal.ErrorCode))
	}
}

// account reads the name and the groups from verified claims. If one is missing, it asks UserInfo.
func (o *openID) account(ctx context.Context, d *discovery, c claims, accessToken string) (account, error) {
	if subjectOf(d, c) == "" {
		return account{}, rejected("the token names no subject")
	}
	var more claims
	if d.UserInfo != "" && (c.value(o.NameClaim) == nil || c.value(o.GroupsClaim) == nil) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.UserInfo, nil)
		if err != nil {
			return account{}, unreachable(err)
		}
		req.Header.Set("Authorization", "Bearer "+accessToken)
		switch err := fetchJSON(o.client, req, &more); {
		case isRefusal(err):
			// UserInfo refuses tokens that were made for an API. Their own claims must do.
		case err != nil:
			return account{}, unreachable(err)
		case !isSameUser(c, more):
			more = nil
		}
	}
	found := account{
		name:   cmp.Or(c.text(o.NameClaim), more.text(o.NameClaim), o.fallbackName(d, c)),
		groups: c.list(o.GroupsClaim),
	}
	if found.groups == nil {
		found.groups = more.list(o.GroupsClaim)
	}
	if found.groups == nil && (c.value(o.GroupsClaim) != nil || more.value(o.GroupsClaim) != nil) {
		found.groups = []string{} // unlike a missing claim, an empty one says that the user has no group
	}
	if found.groups == nil && isEntraApplication(c) {
		found.groups = c.list("roles")
	}
	if found.groups == nil {
		found.noGroups = o.missingGroups(d, c)
	}
	return found, nil
}

// isSameUser reports whether UserInfo describes the user of a token. Okta's access tokens have the
// login in sub, and the user's ID in uid.
func isSameUser(token, info claims) bool {
	sub := info.text("sub")
	return sub != "" && (sub == token.text("sub") || sub == token.text("uid"))
}

// claims are the members of a token, or of an answer about one.
type claims map[string]any

// value returns the claim of that name or, failing that, the one that the name's dots lead to.
func (c claims) value(name string) any {
	if value, ok := c[name]; ok {
		return value
	}
	outer, rest, dotted := strings.Cut(name, ".")
	if inner, ok := c[outer].(map[string]any); ok && dotted {
		return claims(inner).value(rest)
	}
	return nil
}

func (c claims) text(name string) string {
	text, _ := c.value(name).(string)
	return text
}

// list returns the strings of a claim. Providers send a list of one as a plain string.
func (c claims) list(name string) (texts []string) {
	values, ok := c.value(name).([]any)
	if !ok {
		values = []any{c.value(name)}
	}
	for _, value := range values {
		if text, ok := value.(string); ok {
			texts = append(texts, text)
		}
	}
	return texts
}

// time returns the zero time if the claim is missing or absurd.
func (c claims) time(name string) time.Time {
	if seconds, _ := c[name].(float64); seconds > 0 && seconds < 1e11 {
		return time.Unix(int64(seconds), 0)
	}
	return time.Time{}
}
