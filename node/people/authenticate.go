package people

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicomweb"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// credentialBytesMax bounds a bearer token. A provider's token with many groups is long.
	credentialBytesMax = 32 << 10
	// ownPrefix begins every token that Osteon makes. Such a token is never shown to a provider.
	ownPrefix = "osteon-"
	// verifyEvery is how long a provider's verdict on an access token is reused.
	verifyEvery = time.Minute
	// askEvery is the least time between two questions to the peers about one idle session.
	askEvery = 5 * time.Second
)

// Authenticate names the caller of a request by its bearer token or its cookie. A bearer token is a
// session, an HTTP token, or a provider's access token. A caller who shows none is anonymous if the
// node and the ring allow that. The error is a *Refusal, and the principal then holds only the
// address and the door.
func (s *Service) Authenticate(r *http.Request) (catalog.Principal, error) {
	p, err := s.identify(r)
	if err != nil {
		p = catalog.Principal{Kind: catalog.PrincipalAnonymous}
	}
	p.From, p.Door = Address(r), access.DoorDICOMweb
	if strings.HasPrefix(r.URL.Path, "/api/") || strings.HasPrefix(r.URL.Path, "/admin/") || strings.HasPrefix(r.URL.Path, "/v1/") {
		p.Door = access.DoorAPI
	}
	return p, err
}

func (s *Service) identify(r *http.Request) (catalog.Principal, error) {
	header := r.Header.Get("Authorization")
	if header == "" || header == "Bearer "+viewerAnonymous {
		required := s.Required()
		if token := cookieOf(r); token != "" && required {
			if err := CheckOrigin(r); err != nil {
				return catalog.Principal{}, err
			}
			return s.bySession(r.Context(), token, InBackground(r))
		}
		if s.cfg.AllowAnonymous && !required {
			return dicomweb.Anonymous(r, s.cfg.PublicRoot)
		}
	}
	scheme, token, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "Bearer") || len(header) > credentialBytesMax {
		remedy := "send Authorization: Bearer <token>"
		if s.Required() {
			remedy = "sign in with osteon login or POST /api/v1/login, and " + remedy
		}
		return catalog.Principal{}, &Refusal{Status: http.StatusUnauthorized, What: "a bearer token is required", Remedy: remedy}
	}
	token = strings.TrimSpace(token)
	if strings.HasPrefix(token, sessionPrefix) {
		return s.bySession(r.Context(), token, InBackground(r))
	}
	if strings.HasPrefix(token, viewerPrefix) {
		return NewViewerTokens(s).authenticate(r, token)
	}
	p, unknown := dicomweb.Bearer(token, s.cfg.Tokens())
	if unknown == nil && s.cfg.Lapse != nil {
		if why := s.cfg.Lapse(p.Name, Address(r)); why != "" {
			return p, &Refusal{Status: http.StatusUnauthorized, What: why, Remedy: "ask the administrator for a new token"}
		}
	}
	if unknown == nil || token == "" || strings.HasPrefix(token, ownPrefix) || !s.cfg.Providers.Any() {
		return p, unknown
	}
	p, err := s.byAccessToken(r.Context(), token)
	s.LogRefusal(Address(r), err)
	if errors.Is(err, ErrRejected) {
		err = unknown
		if strings.Count(token, ".") == 2 {
			err = &Refusal{Status: http.StatusUnauthorized, What: "the access token is not accepted",
				Remedy: "get a new token; an administrator finds the reason in the node's log, " +
					"or with osteon idp test NAME --token-file FILE"}
		}
	}
	return p, err
}

// Address returns the IP address of a request's caller, or "" if it has none.
func Address(r *http.Request) string {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return ""
	}
	return at.Addr().Unmap().WithZone("").String()
}

// InBackground reports whether a client sent r by itself, as a page that refreshes its figures does.
// Such a request does not keep an idle session alive.
func InBackground(r *http.Request) bool { return r.Header.Get("Osteon-Background") == "1" }

func (s *Service) bySession(ctx context.Context, token string, background bool) (catalog.Principal, error) {
	e, ok := s.unseal(token)
	if known, seen := s.sessions.get(e.ID); ok && seen {
		e = known
	}
	if ok {
		_, ok = s.grantsOf(e)
	}
	if !ok {
		return catalog.Principal{}, &Refusal{Status: http.StatusUnauthorized, What: "the session has ended or is not valid", Remedy: "sign in again"}
	}
	if s.isIdle(ctx, &e) {
		return catalog.Principal{}, &Refusal{Status: http.StatusUnauthorized, What: "the session has ended because it was idle", Remedy: "sign in again"}
	}
	if !background {
		e.LastUsed = s.now().UTC()
	}
	s.sessions.use(e)
	return person(e.String(), e.ID, ""), nil
}

// isIdle reports whether no node that answers has seen the session within the idle time. It
// updates e with what the other nodes know.
func (s *Service) isIdle(ctx context.Context, e *entry) bool {
	now := s.now()
	since := s.idleRule().Since(now)
	if e.LastUsed.Before(e.Began) {
		e.LastUsed = e.Began
	}
	if e.LastUsed.After(since) {
		return false
	}
	if now.Sub(e.checked).Abs() < askEvery {
		return true
	}
	s.askPeers(ctx, question{Session: e.ID}, func(a answer) {
		for _, theirs := range a.Sessions {
			e.Ended = e.Ended || theirs.Ended
			if theirs.LastUsed.After(e.LastUsed) {
				e.LastUsed = theirs.LastUsed
			}
		}
	})
	idle := e.Ended || !e.LastUsed.After(since)
	if idle && ctx.Err() == nil {
		e.checked = now
		s.sessions.use(*e)
	}
	return idle
}

// byAccessToken returns ErrRejected for a token that is not valid.
func (s *Service) byAccessToken(ctx context.Context, token string) (catalog.Principal, error) {
	id, proof, now := accessTokenID(token), sha256.Sum256([]byte(token)), s.now().UTC()
	e, known := s.sessions.get(id)
	if _, ok := s.grantsOf(e); !ok || e.proof != proof || now.Sub(e.checked).Abs() >= verifyEvery {
		old := e
		var err error
		if e, err = s.verify(ctx, token); err != nil {
			return catalog.Principal{}, err
		}
		e.ID, e.proof, e.checked, e.Ended = id, proof, now, old.Ended
		if e.Began.IsZero() { // the token has no issue time, so lists show its first use
			e.Began = cmp.Or(old.Began, now)
		}
		if _, ok := s.grantsOf(e); !ok {
			return catalog.Principal{}, fmt.Errorf("%w: the token has expired or was revoked", ErrRejected)
		}
	}
	if !known {
		if err := s.sessions.admit(e, now); err != nil {
			return catalog.Principal{}, err
		}
	}
	e.LastUsed = now
	s.sessions.use(e)
	return person(e.String(), e.ID, ""), nil
}

// accessTokenID leaves out the signature of a JSON Web Token, because one token can have several
// valid signatures and a revocation must hold for all of them. For the same reason it encodes the
// header and the payload anew: verifiers ignore the spare bits of a segment's last character.
func accessTokenID(token string) string {
	if strings.Count(token, ".") == 2 {
		signed := strings.Split(token, ".")[:2]
		for i, segment := range signed {
			if decoded, err := base64.RawURLEncoding.DecodeString(segment); err == nil {
				signed[i] = base64.RawURLEncoding.EncodeToString(decoded)
			}
		}
		token = strings.Join(signed, ".")
	}
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:idBytes])
}

// verify asks the providers about an access token, and applies the cutoffs.
func (s *Service) verify(ctx context.Context, token string) (entry, error) {
	t, err := s.cfg.Providers.CheckToken(ctx, token)
	switch {
	case errors.Is(err, ErrRejected):
		return entry{}, err
	case err == nil && t.Provider == "":
		return entry{}, ErrRejected
	case err != nil:
		return entry{}, s.providerDown(err)
	}
	if t.ListsGroups && t.Launch == nil { // a SMART token may be a patient's, and delegates nothing
		s.noteGroups(ctx, t.Identity, cmp.Or(t.Issued, s.now()))
	}
	needsRole := t.Launch == nil || !t.Launch.Scoped
	if t.Identity, err = s.admissible(t.Identity); err != nil && (needsRole || err != errNoRole) {
		if err == errNoRole && t.NoGroups != nil {
			err = t.NoGroups
		}
		return entry{}, err
	}
	stamp, err := s.stamp(t.Identity) // before the cutoffs are read: a later one changes the stamp
	if err != nil {
		return entry{}, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	if err := s.CheckRevocation(t); err != nil {
		return entry{}, err
	}
	return entry{claims: claims{Identity: t.Identity, Began: t.Issued.UTC(), Expires: t.Expires.UTC()}, Stamp: stamp, Bearer: true, launch: t.Launch}, nil
}

// CheckRevocation fails for an access token that is older than a revocation of its user's sessions.
func (s *Service) CheckRevocation(t AccessToken) error {
	for _, of := range []string{everybody, t.String()} {
		switch cutoff, err := s.cutoff(of); {
		case err != nil:
			return fmt.Errorf("%w: %w", ErrRejected, err)
		case cutoff.At.IsZero(): // nothing was revoked
		case t.Issued.IsZero():
			return &Refusal{Status: http.StatusUnauthorized, What: "the user's sessions were revoked, and the access token does not say when it was issued",
				Remedy: "sign in to Osteon, or ask an administrator to have the provider add the claim iat"}
		case !t.Issued.After(cutoff.At):
			return fmt.Errorf("%w: the token was issued before the user's sessions were revoked", ErrRejected)
		}
	}
	return nil
}

// Rights returns the grants of a person whom Authenticate has named on this node. ok is false once
// the session has ended. It does not block, and the caller must not change the result. A token for
// one patient has no grants here; see LaunchOf.
func (s *Service) Rights(p catalog.Principal) (grants []role.Grant, ok bool) {
	e, known := s.entryOf(p)
	if !known {
		return nil, false
	}
	if grants, ok = s.grantsOf(e); e.launch != nil && e.launch.Patient != "" {
		return nil, ok
	}
	return grants, ok
}

func (s *Service) entryOf(p catalog.Principal) (e entry, known bool) {
	session, _, _ := role.CutViewerSession(p.Session)
	e, known = s.sessions.get(session)
	return e, known && p.Kind == catalog.PrincipalPerson && p.Name == e.String()
}

// grantsOf returns the grants of a session, and whether it is neither expired nor revoked.
func (s *Service) grantsOf(e entry) ([]role.Grant, bool) {
	if e.Ended || !s.now().Before(e.Expires) || e.Provider != "" && s.isBarred(e.String()) {
		return nil, false
	}
	v := e.verdict
	if at := s.cat.Applied() + 1; v.at != at {
		v = s.judge(e)
		v.at = at
		s.sessions.remember(e.ID, v)
	}
	if v.valid && e.Provider != "" {
		return s.cfg.Providers.Grants(e.Identity)
	}
	return v.grants, v.valid
}

// judge reads the catalog. A session is not valid while the catalog cannot be read.
func (s *Service) judge(e entry) verdict {
	_, err := setting.SessionEnded.Key(e.ID).Get(s.cat)
	if !errors.Is(err, catalog.ErrNotFound) {
		return verdict{}
	}
	var a account
	if e.Provider == "" {
		if a, err = s.account(e.Name); err != nil {
			return verdict{}
		}
	}
	if stamp, err := s.stampOf(e.Identity, a); err != nil || !bytes.Equal(stamp, e.Stamp) {
		return verdict{}
	}
	return verdict{valid: true, grants: a.Grants}
}
