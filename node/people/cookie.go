package people

import (
	"net/http"
	"strings"

	"osteon/dicomsvc/dicomweb"
)

// Browsers accept the second name only over HTTPS, and only from this very host.
const (
	plainCookie  = "osteon-session"
	secureCookie = "__Host-osteon-session"
)

// Cookie returns the cookie that gives a browser the session until the browser closes. Scripts
// cannot read it.
func Cookie(r *http.Request, t Ticket) *http.Cookie { return newCookie(r, t.Token) }

// ExpiredCookie returns the cookie that makes a browser forget the session.
func ExpiredCookie(r *http.Request) *http.Cookie {
	c := newCookie(r, "")
	c.MaxAge = -1
	return c
}

// newCookie uses SameSite=Lax, because Strict would withhold the cookie after the redirect from an
// identity provider.
func newCookie(r *http.Request, value string) *http.Cookie {
	c := &http.Cookie{Name: plainCookie, Value: value, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if r.TLS != nil || strings.HasPrefix(dicomweb.Root(r, "", ""), "https:") {
		c.Name, c.Secure = secureCookie, true
	}
	return c
}

func cookieOf(r *http.Request) string {
	c, err := r.Cookie(newCookie(r, "").Name)
	if err != nil {
		return ""
	}
	return c.Value
}

// CheckOrigin refuses a request that a page of another origin makes a browser send, unless the
// request only reads. A WebSocket counts as a change, because CORS does not hide its messages. The
// error is a *Refusal.
func CheckOrigin(r *http.Request) error {
	if r.Header.Get("Upgrade") != "" {
		r = r.WithContext(r.Context())
		r.Method = http.MethodPost
	}
	if new(http.CrossOriginProtection).Check(r) != nil {
		return &Refusal{Status: http.StatusForbidden, What: "a page of another origin may not use the session cookie",
			Remedy: "send the session as Authorization: Bearer <token>"}
	}
	return nil
}
