package admin

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"osteon/node/config"
	"osteon/node/idp"
	"osteon/node/people"
)

const (
	providerBytesMax = 256 << 10
	callbackBytesMax = 64 << 10
	// attemptCookie holds the secret that ties a sign-in to the browser that began it.
	attemptCookie = "osteon_attempt"
)

// providerAPI manages identity providers and serves the code flow of OpenID Connect.
type providerAPI struct {
	providers *idp.Service
	rand      io.Reader
}

// ProviderTest is what `idp test` asks for.
type ProviderTest struct {
	// User is a name to look up in a directory.
	User string `json:"user,omitempty"`
}

func (h *providerAPI) list(call) ([]idp.Spec, error) { return h.providers.List() }

func (h *providerAPI) show(c call) (idp.Spec, error) { return h.providers.Show(c.path("name")) }

func (h *providerAPI) add(c call, req idp.Registration) (idp.Spec, error) {
	return h.providers.Add(c.ctx, c.by, req)
}

func (h *providerAPI) remove(c call) (none, error) {
	return none{}, h.providers.Remove(c.ctx, c.by, c.path("name"))
}

func (h *providerAPI) test(c call, req ProviderTest) (idp.Report, error) {
	return h.providers.Test(c.ctx, c.path("name"), req.User)
}

func (h *providerAPI) begin(c call) (string, error) {
	c.header.Set("Cache-Control", "no-store")
	start := idp.Start{Provider: c.path("name"), Origin: idp.OriginOf(c.request), Return: c.query.Get("return")}
	if c.query.Has("port") || c.query.Has("challenge") {
		port, err := strconv.ParseUint(c.query.Get("port"), 10, 16)
		if err != nil || port == 0 {
			return "", fmt.Errorf("%w: port: want a number from 1 to 65535", config.ErrUsage)
		}
		start.Port, start.Challenge = uint16(port), c.query.Get("challenge")
		return h.providers.Begin(c.ctx, start)
	}
	secret, err := idp.NewSecret(h.rand)
	if err != nil {
		return "", err
	}
	if old := attemptSecret(c); len(old) == len(secret) { // another tab's sign-in stays valid
		secret = old
	}
	start.Challenge = idp.Challenge(secret)
	loginPage, err := h.providers.Begin(c.ctx, start)
	if err == nil {
		c.setCookie(&http.Cookie{
			Name: attemptCookie, Value: secret, Path: idp.LoginPath, MaxAge: int(idp.AttemptLife.Seconds()),
			HttpOnly: true, Secure: strings.HasPrefix(start.Origin, "https:"), SameSite: http.SameSiteLaxMode,
		})
	}
	return loginPage, err
}

func attemptSecret(c call) string {
	if cookie, err := c.request.Cookie(attemptCookie); err == nil {
		return cookie.Value
	}
	return ""
}

func (h *providerAPI) callback(c call) (string, error) {
	c.header.Set("Cache-Control", "no-store")
	answer := idp.AnswerOf(c.query, attemptSecret(c))
	next, relay := h.providers.Next(c.path("name"), answer)
	if relay {
		return next, nil
	}
	ticket, err := h.finish(c, answer)
	if err != nil {
		return "", err
	}
	c.setCookie(people.Cookie(c.request, ticket))
	return cmp.Or(next, apiPrefix+"/v1/whoami"), nil
}

func (h *providerAPI) finish(c call, answer idp.Answer) (people.Ticket, error) {
	return h.providers.Finish(c.ctx, c.by.From, c.path("name"), answer)
}
