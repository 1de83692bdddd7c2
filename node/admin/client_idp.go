package admin

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"osteon/node/config"
	"osteon/node/idp"
	"osteon/node/people"
)

// providerClient calls the routes of identity providers.
type providerClient struct{ conn }

// Providers lists the ring's identity providers.
func (a providerClient) Providers(ctx context.Context) (list []idp.Spec, err error) {
	return list, a.call(ctx, "GET", "/v1/providers", nil, &list)
}

// Provider returns one identity provider.
func (a providerClient) Provider(ctx context.Context, name string) (spec idp.Spec, err error) {
	return spec, a.call(ctx, "GET", "/v1/providers/"+url.PathEscape(name), nil, &spec)
}

// AddProvider registers an identity provider.
func (a providerClient) AddProvider(ctx context.Context, req idp.Registration) (spec idp.Spec, err error) {
	return spec, a.call(ctx, "POST", "/v1/providers", req, &spec)
}

// RemoveProvider removes an identity provider and ends its sessions.
func (a providerClient) RemoveProvider(ctx context.Context, name string) error {
	return a.call(ctx, "DELETE", "/v1/providers/"+url.PathEscape(name), nil, &none{})
}

// TestProvider has the node contact an identity provider.
func (a providerClient) TestProvider(ctx context.Context, name string, req ProviderTest) (report idp.Report, err error) {
	return report, a.call(ctx, "POST", "/v1/providers/"+url.PathEscape(name)+"/test", req, &report)
}

// BrowserLogin signs in at an OpenID provider. It calls show with the address that the user must
// open, and waits for the browser. The client must be one for a URL.
func (a providerClient) BrowserLogin(ctx context.Context, provider string, show func(address string)) (people.Ticket, error) {
	if err := a.checkProvider(ctx, provider); err != nil {
		return people.Ticket{}, err
	}
	finish := func(ctx context.Context, answer idp.Answer) (ticket people.Ticket, err error) {
		return ticket, a.call(ctx, "POST", "/v1/login/oidc/"+url.PathEscape(provider), answer, &ticket)
	}
	return idp.Browse(ctx, config.Env{}, strings.TrimSuffix(a.base, apiPrefix), provider, show, finish)
}

// checkProvider asks the node for a login page and does not open it. Otherwise a wrong name or an
// outage would show only in the browser, while the command waits.
func (a providerClient) checkProvider(ctx context.Context, provider string) error {
	client, redirected := *a.http, false
	client.CheckRedirect = func(*http.Request, []*http.Request) error {
		redirected = true
		return http.ErrUseLastResponse
	}
	a.http = &client
	err := a.call(ctx, "GET", "/v1/login/oidc/"+url.PathEscape(provider), nil, &none{})
	if redirected {
		return nil
	}
	return err
}
