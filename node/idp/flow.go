package idp

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"osteon/node/config"
	"osteon/node/people"
	"osteon/raft/setting"
)

// The code flow keeps nothing on the node, so any node can finish what another has begun. The
// parameter "state" carries an attempt, authenticated by the ring's key. The nonce and the PKCE
// verifier are derived from the state with the same key. The attempt names the hash of a secret
// that only its starter has: a browser in a cookie, or the command line in its memory.

const (
	// LoginPath begins the routes of the code flow on the HTTP port.
	LoginPath = "/api/v1/login/oidc/"
	// AttemptLife is the time that a user has at the provider's login page.
	AttemptLife = 10 * time.Minute

	stateBytesMax  = 4096
	returnBytesMax = 1024
)

var b64 = base64.RawURLEncoding.Strict()

// NewSecret draws the secret that ties a sign-in to whoever began it.
func NewSecret(rand io.Reader) (string, error) {
	var secret [32]byte
	_, err := io.ReadFull(rand, secret[:])
	return b64.EncodeToString(secret[:]), err
}

// Challenge returns the public hash of a secret.
func Challenge(secret string) string { return oauth2.S256ChallengeFromVerifier(secret) }

// A Start asks for a sign-in at an OpenID provider.
type Start struct {
	Provider string `json:"p"`
	// Origin is the scheme and the host at which the browser reaches the ring, with a proxy's
	// sub-path. The provider checks it against the redirect URIs that are registered there.
	Origin string `json:"o"`
	// Challenge is the hash of the starter's secret.
	Challenge string `json:"c"`
	// Port is where the command line listens on 127.0.0.1. It is zero for a browser's own sign-in.
	Port uint16 `json:"l,omitempty"`
	// Return is the path on the ring that a browser opens afterwards.
	Return string `json:"r,omitempty"`
}

type attempt struct {
	Start
	Unique  string `json:"u"`
	Expires int64  `json:"e"`
}

func (s Start) redirectURI() string { return s.Origin + LoginPath + s.Provider + "/callback" }

// isLocalPath reports whether a browser that is sent to path stays on this host.
func isLocalPath(path string) bool {
	return strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//") && len(path) <= returnBytesMax &&
		!strings.ContainsFunc(path, func(r rune) bool { return r <= ' ' || r > '~' || r == '\\' })
}

// A flow runs the code flow up to the point where the user is known.
type flow struct {
	registry *Registry
	// mac is the ring's keyed hash.
	mac func(label string, parts ...[]byte) [32]byte
}

func (f flow) derive(purpose, from string) string {
	sum := f.mac("idp/"+purpose, []byte(from))
	return b64.EncodeToString(sum[:])
}

func (f flow) provider(name string) (*provider, error) {
	p, err := f.registry.find(name)
	if err == nil && p.openID == nil {
		return nil, fmt.Errorf("%w: %s is a directory; sign in with the name USER@%[2]s and a password", config.ErrUsage, p.Name)
	}
	return p, err
}

func (f flow) begin(ctx context.Context, start Start) (string, error) {
	p, err := f.provider(start.Provider)
	if err != nil {
		return "", err
	}
	if hash, err := b64.DecodeString(start.Challenge); err != nil || len(hash) != sha256.Size {
		return "", fmt.Errorf("%w: challenge: want a SHA-256 hash in unpadded base64url", config.ErrUsage)
	}
	if start.Return != "" && !isLocalPath(start.Return) {
		return "", fmt.Errorf("%w: return: want a path on this host, such as /api/v1/whoami", config.ErrUsage)
	}
	if !isText(start.Origin) || checkWebURL(start.Origin) != nil {
		return "", fmt.Errorf("%w: the Host header names no usable host", config.ErrUsage)
	}
	d, err := p.openID.discover(ctx)
	if err != nil {
		return "", f.registry.noted(p, err)
	}
	start.Provider = p.Name
	a := attempt{Start: start, Expires: f.registry.env.Now().Add(AttemptLife).Unix()}
	if a.Unique, err = NewSecret(f.registry.env.Rand); err != nil {
		return "", err
	}
	plain, err := json.Marshal(a)
	if err != nil {
		return "", err
	}
	state := b64.EncodeToString(plain)
	if state += "." + f.derive("state", state); len(state) > stateBytesMax {
		return "", fmt.Errorf("%w: the path to return to is too long", config.ErrUsage)
	}
	options := []oauth2.AuthCodeOption{
		oidc.Nonce(f.derive("nonce", state)), oauth2.S256ChallengeOption(f.derive("pkce", state)),
	}
	if slices.Contains(p.OIDC.Scopes, allClaimsScope) {
		options = append(options, oauth2.SetAuthURLParam("response_mode", "form_post"))
	}
	return p.openID.oauth(d, start.redirectURI()).AuthCodeURL(state, options...), nil
}

// open checks a state that came back for a provider. Each provider has a callback of its own, so one
// cannot pass its answer off as another's.
func (f flow) open(provider, state string) (a attempt, err error) {
	body, tag, _ := strings.Cut(state, ".")
	if len(state) > stateBytesMax || !hmac.Equal([]byte(tag), []byte(f.derive("state", body))) {
		return a, rejected("this ring did not begin the sign-in")
	}
	plain, err := b64.DecodeString(body)
	if err != nil || json.Unmarshal(plain, &a) != nil || !strings.EqualFold(a.Provider, provider) {
		return attempt{}, rejected("the sign-in began at another provider")
	}
	if f.registry.env.Now().Unix() > a.Expires {
		return attempt{}, rejected("the sign-in took more than %d minutes", AttemptLife/time.Minute)
	}
	return a, nil
}

// An Answer is what the provider sent to the callback, with the secret of whoever began the sign-in.
type Answer struct {
	State string `json:"state"`
	Code  string `json:"code,omitempty"`
	// Error is the provider's reason for giving no code, such as access_denied.
	Error  string `json:"error,omitempty"`
	Secret string `json:"secret"`
}

// AnswerOf reads the query of a callback.
func AnswerOf(query url.Values, secret string) Answer {
	return Answer{State: query.Get("state"), Code: query.Get("code"), Error: query.Get("error"), Secret: secret}
}

func (f flow) finish(ctx context.Context, provider string, answer Answer) (id people.Identity, found account, err error) {
	a, err := f.open(provider, answer.State)
	switch {
	case err != nil:
		return id, found, err
	case answer.Secret == "" || !hmac.Equal([]byte(Challenge(answer.Secret)), []byte(a.Challenge)):
		return id, found, rejected("another browser began the sign-in, or this one blocks cookies")
	case answer.Error != "" || answer.Code == "" || len(answer.Code) > tokenBytesMax:
		return id, found, rejected("the provider gave no code, but the error %.40q", answer.Error)
	}
	p, err := f.provider(a.Provider)
	if err != nil {
		return id, found, err
	}
	found, err = p.openID.exchange(ctx, a.redirectURI(), answer.Code, f.derive("pkce", answer.State), f.derive("nonce", answer.State))
	if err != nil {
		return id, found, f.registry.noted(p, err)
	}
	id, err = p.identity(found)
	return id, found, err
}

func (s *Service) flow() flow { return flow{s.registry, s.mac} }

// mac is the ring's keyed hash. After a key rotation it also covers the session secret, because a
// thief has the key itself.
func (s *Service) mac(label string, parts ...[]byte) [32]byte {
	cat := s.member.Catalog()
	if r, _ := setting.RotationOf(cat); r.Number > 0 { // no session begins if the catalog cannot be read
		cutoff, _ := setting.SessionCutoff.Key("*").Get(cat)
		parts = append(parts, []byte(cutoff.Nonce))
	}
	return s.member.Vault().MAC(label, parts...)
}

// Begin returns the address of the provider's login page. Like Finish, it returns only errors that a
// stranger may read.
func (s *Service) Begin(ctx context.Context, start Start) (loginPage string, err error) {
	loginPage, err = s.flow().begin(ctx, start)
	return loginPage, refusalOf(err)
}

// Next returns where the browser goes from the callback. If relay is set, the command line began
// the sign-in and gets the answer at that address. Otherwise the caller calls Finish first.
func (s *Service) Next(provider string, answer Answer) (address string, relay bool) {
	a, err := s.flow().open(provider, answer.State)
	if err != nil || a.Port == 0 { // Finish reports the error
		return a.Return, false
	}
	query := url.Values{"state": {answer.State}, "code": {answer.Code}, "error": {answer.Error}}
	return fmt.Sprintf("http://127.0.0.1:%d/%s?%s", a.Port, a.Challenge, query.Encode()), true
}

// Finish redeems the provider's answer and begins a session. from is the caller's IP address.
func (s *Service) Finish(ctx context.Context, from, provider string, answer Answer) (people.Ticket, error) {
	id, found, err := s.flow().finish(ctx, provider, answer)
	var ticket people.Ticket
	if err == nil {
		ticket, err = s.admit(ctx, from, id, found)
	}
	if err != nil {
		s.people.LogRefusal(from, err)
		return people.Ticket{}, refusalOf(err)
	}
	return ticket, nil
}

func (s *Service) admit(ctx context.Context, from string, id people.Identity, found account) (people.Ticket, error) {
	ticket, err := s.people.Admit(ctx, from, id)
	switch {
	case err != nil && found.noGroups != nil:
		return ticket, found.noGroups
	case err != nil:
		return ticket, err
	case found.refreshToken != "":
		return ticket, s.people.KeepRefreshToken(ticket.Session, found.refreshToken)
	}
	if p, err := s.registry.find(id.Provider); err == nil && !p.lacksRefresh.Swap(true) {
		s.registry.env.Log.Warn("identity provider gave no refresh token, so disabled users stay signed in; "+
			"allow refresh tokens there, and register it with --scope offline_access", "provider", p.Name)
	}
	return ticket, nil
}

// refusalOf gives a failed sign-in its HTTP status, and hides the details of an outage.
func refusalOf(err error) error {
	switch {
	case errors.Is(err, people.ErrRejected):
		return &people.Refusal{Status: http.StatusUnauthorized, What: err.Error(), Remedy: "begin the sign-in again"}
	case errors.Is(err, ErrUnreachable):
		return &people.Refusal{Status: http.StatusServiceUnavailable, What: ErrUnreachable.Error(),
			Remedy: "try again later or sign in as a local user; an admin finds the cause with osteon idp test"}
	}
	return err
}

// OriginOf returns the scheme and the host at which a browser sent r. Behind a proxy that ends TLS
// the request is plain, so only a loopback host is taken for http.
func OriginOf(r *http.Request) string {
	if r.TLS == nil && isLoopback((&url.URL{Host: r.Host}).Hostname()) {
		return "http://" + r.Host
	}
	return "https://" + r.Host
}
