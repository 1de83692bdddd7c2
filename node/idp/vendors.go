package idp

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"osteon/node/people"
)

// This file holds what is special about Entra ID, AD FS and Keycloak, and the advice to their admins.

// allClaimsScope makes AD FS copy the access token's claims into the ID token. AD FS does that only
// with the response mode form_post.
const allClaimsScope = "allatclaims"

// entraIssuer matches the issuer of one tenant of Entra ID.
var entraIssuer = regexp.MustCompile(`/([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})/v2\.0$`)

// userDisabled matches the error_description for a disabled user at Entra ID and Keycloak. Other
// refusals of a refresh token may only mean that the user has signed out.
var userDisabled = regexp.MustCompile(`^(AADSTS50057\b|User disabled$)`)

// secondIssuer returns the other issuer that the provider's access tokens may name, or "". AD FS
// publishes it. Entra ID uses it for tokens of version 1.0, which an API gets by default.
func (d *discovery) secondIssuer() string {
	if m := entraIssuer.FindStringSubmatch(d.Issuer); m != nil {
		return "https://sts.windows.net/" + m[1] + "/"
	}
	return d.AccessTokenIssuer
}

// issues reports whether the provider's access tokens may name this issuer.
func (d *discovery) issues(issuer string) bool {
	return issuer != "" && (issuer == d.Issuer || issuer == d.secondIssuer())
}

// isEntraApplication reports whether claims are those of an application's own access token. The
// claim idtyp is optional. The other two say how the client proved itself.
func isEntraApplication(c claims) bool {
	return c.text("idtyp") == "app" || c["scp"] == nil && (c["appidacr"] != nil || c["azpacr"] != nil)
}

// fallbackName names the bearer of a token that lacks the name claim. Links and revocations are
// stored by name, so the kinds of tokens that earlier releases accepted keep the name in sub.
func (o *openID) fallbackName(d *discovery, c claims) string {
	isSecond := d.issues(c.text("iss")) && c.text("iss") != d.Issuer
	if (isSecond || slices.Contains(o.Scopes, allClaimsScope)) && o.NameClaim == defaultNameClaim {
		return cmp.Or(c.text("upn"), subjectOf(d, c))
	}
	return subjectOf(d, c)
}

// subjectOf returns "" if a token names nobody. AD FS and SMART can leave out the claim sub.
func subjectOf(d *discovery, c claims) string {
	switch {
	case c.text("sub") != "":
		return c.text("sub")
	case d.AccessTokenIssuer != "":
		return cmp.Or(c.text("upn"), c.text("unique_name"), c.text("appid"))
	case c["active"] == true && isSMART(c):
		return c.text("client_id")
	}
	return ""
}

func isSMART(c claims) bool {
	launch, _ := launchOf(c)
	return launch != nil
}

func wrongIssuer(c claims) error {
	advice := "osteon idp list shows the registered issuers"
	if c.text("ver") == "1.0" {
		advice += "; at Entra ID, check the tenant, or set accessTokenAcceptedVersion to 2 for the API"
	}
	return rejected("the token is from another issuer, %.200q; %s", c.text("iss"), advice)
}

func (o *openID) wrongAudience(c claims) error {
	audiences := append(audiencesOf(c), "")
	advice := "if that means Osteon, register it with --audience"
	if audiences[0] == "account" || audiences[0] == "" {
		advice = "have the provider add that audience, at Keycloak with an audience mapper"
	}
	return rejected("the token is for the audience %.200q and not for %q; %s", audiences[0], o.ClientID, advice)
}

// missingGroups explains why a token has no groups, and names the setting that helps.
func (o *openID) missingGroups(d *discovery, c claims) *people.Refusal {
	what := fmt.Sprintf("the provider sent no claim %q, so the user has no role here", o.GroupsClaim)
	remedy := "put the user in a group and have the provider send that claim, which may need a --scope"
	if d.AccessTokenIssuer != "" {
		remedy = "add a claim rule for groups at AD FS, and register it with --scope " + allClaimsScope
	}
	for _, other := range []string{"groups", "roles", "group", "role", "realm_access.roles"} {
		if c.list(other) != nil {
			remedy += ", or to use --groups-claim " + other
			break
		}
	}
	if c.value("_claim_names."+o.GroupsClaim) != nil || c["hasgroups"] == true {
		what = "the provider left out the user's groups because there are too many (group overage)"
		remedy = "send only the groups that are assigned to the application, " +
			"or to use app roles with --groups-claim roles"
	}
	return &people.Refusal{Status: http.StatusForbidden, What: what, Remedy: "ask an administrator to " + remedy}
}
