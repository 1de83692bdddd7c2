package admin

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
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
	// Token is an access token of an OpenID provider to check.
	Token string `json:"token,omitempty"`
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
	switch {
	case req.Token != "" && req.User != "":
		return idp.Report{}, fmt.Errorf("%w: give either a user or a token", config.ErrUsage)
	case req.Token != "":
		return h.providers.TestToken(c.ctx, c.path("name"), req.Token)
	}
	return h.providers.Test(c.ctx, c.path("name"), req.User)
}

func (h *providerAPI) begin(c call) (string, error) {
	c.header.Set("Cache-Control", "no-store")
	prefix, err := subPath(c)
	if err != nil {
		return "", err
	}
	start := idp.Start{Provider: c.path("name"), Origin: idp.OriginOf(c.request) + prefix, Return: c.query.Get("return")}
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
	if prefix != "" {
		start.Return = cmp.Or(start.Return, prefix+"/")
	}
	start.Challenge = idp.Challenge(secret)
	loginPage, err := h.providers.Begin(c.ctx, start)
	if err == nil {
		c.setCookie(&http.Cookie{
			Name: attemptCookie, Value: secret, Path: prefix + idp.LoginPath, MaxAge: int(idp.AttemptLife.Seconds()),
			HttpOnly: true, Secure: strings.HasPrefix(start.Origin, "https:"), SameSite: http.SameSiteLaxMode,
		})
	}
	return loginPage, err
}

// subPathPattern matches a path without dot segments and without characters that end a cookie's path.
var subPathPattern = regexp.MustCompile(`^(/[\w~@+-][\w~@+.-]{0,63}){0,8}$`)

// subPath returns the path under which a proxy serves this node, without a trailing slash. The
// parameter prefix names it, or else the proxy does. Neither needs to be trusted, because the
// provider accepts only the redirect URIs that are registered there.
func subPath(c call) (string, error) {
	prefix := strings.TrimSuffix(cmp.Or(c.query.Get("prefix"), c.request.Header.Get("X-Forwarded-Prefix")), "/")
	if !subPathPattern.MatchString(prefix) {
		return "", fmt.Errorf("%w: prefix or X-Forwarded-Prefix: want the proxy's path in letters, digits and ._~@+-, such as /pacs", config.ErrUsage)
	}
	return prefix, nil
}

// isNavigation reports whether a browser will show the answer to r as a page.
func isNavigation(r *http.Request) bool { return r.Header.Get("Sec-Fetch-Mode") == "navigate" }

// returnToSignIn sends a browser to the web console, which explains the status of a failed sign-in.
// The location is relative, so it keeps a proxy's sub-path.
func returnToSignIn(w http.ResponseWriter, r *http.Request, err error) {
	up := strings.Repeat("../", strings.Count(r.URL.EscapedPath(), "/")-1)
	w.Header().Set("Location", fmt.Sprintf("%s?sign-in-failed=%d", up, statusOf(err)))
	w.WriteHeader(http.StatusSeeOther)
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

// postedCallback turns a form_post answer into a GET of the same path, and changes nothing itself.
// A browser withholds the attempt's cookie from another site's POST, but sends it with that GET.
func (h *providerAPI) postedCallback(c call) (string, error) {
	body, unread := io.ReadAll(io.LimitReader(c.body, callbackBytesMax+1))
	form, err := url.ParseQuery(string(body))
	if unread != nil || err != nil || len(body) > callbackBytesMax || !form.Has("state") {
		return "", fmt.Errorf("%w: want the provider's form with state and code, of at most %d bytes",
			config.ErrUsage, callbackBytesMax)
	}
	query := url.Values{"state": form["state"], "code": form["code"], "error": form["error"]}
	return "callback?" + query.Encode(), nil
}

func (h *providerAPI) finish(c call, answer idp.Answer) (people.Ticket, error) {
	return h.providers.Finish(c.ctx, c.by.From, c.path("name"), answer)
}
