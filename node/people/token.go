package people

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// sessionPrefix begins every session token, and carries the version of the format.
	sessionPrefix = "osteon-session-1."
	// sessionBytesMax keeps a token within the 4096 bytes that browsers allow for a cookie.
	sessionBytesMax = 3900
	// lifetime ends a session that is never idle, after one long shift.
	lifetime = 12 * time.Hour
	// everybody is the ID of the cutoff for all sessions.
	everybody = "*"
)

var tokenEncoding = base64.RawURLEncoding.Strict()

// claims are the content of a session token.
type claims struct {
	ID string `json:"id"`
	Identity
	From    string    `json:"from,omitempty"`
	Began   time.Time `json:"began"`
	Expires time.Time `json:"expires"`
}

// seal returns the token of a session. The stamp enters the MAC but not the token.
func (s *Service) seal(c claims, stamp []byte) string {
	payload, _ := json.Marshal(c) // strings and times of this era always encode
	body := sessionPrefix + tokenEncoding.EncodeToString(payload)
	return body + "." + s.mac(body, stamp)
}

func (s *Service) mac(body string, stamp []byte) string {
	v := s.member.Vault()
	sum := v.MAC("people/session", []byte(v.Ring().String()), []byte(body), stamp)
	return tokenEncoding.EncodeToString(sum[:])
}

// parseToken splits a token. Nothing that it returns is authentic before the MAC is compared.
func parseToken(token string) (c claims, body, mac string, ok bool) {
	rest, ok := strings.CutPrefix(token, sessionPrefix)
	if !ok || len(token) > sessionBytesMax {
		return claims{}, "", "", false
	}
	encoded, mac, _ := strings.Cut(rest, ".")
	payload, err := tokenEncoding.DecodeString(encoded)
	if err != nil || json.Unmarshal(payload, &c) != nil || !isName(c.String()) {
		return claims{}, "", "", false
	}
	return c, sessionPrefix + encoded, mac, true
}

// unseal returns the session of an authentic token. A token whose stamp has changed is not authentic.
func (s *Service) unseal(token string) (entry, bool) {
	c, body, mac, ok := parseToken(token)
	if !ok {
		return entry{}, false
	}
	stamp, err := s.stamp(c.Identity)
	if err != nil || subtle.ConstantTimeCompare([]byte(mac), []byte(s.mac(body, stamp))) != 1 {
		return entry{}, false
	}
	return entry{claims: c, Stamp: stamp}, true
}

// stamp hashes everything whose change ends all sessions of a person: the cutoffs that apply, and
// the password and TOTP secret of a local user.
func (s *Service) stamp(id Identity) (_ []byte, err error) {
	var a account
	if id.Provider == "" {
		if a, err = s.account(id.Name); err != nil {
			return nil, err
		}
	}
	return s.stampOf(id, a)
}

func (s *Service) stampOf(id Identity, a account) ([]byte, error) {
	parts := []string{tokenEncoding.EncodeToString(a.Password.Salt), a.TOTP}
	for _, of := range []string{everybody, "@" + id.Provider, id.String()} {
		cutoff, err := s.cutoff(of)
		if err != nil {
			return nil, err
		}
		parts = append(parts, cutoff.Nonce)
	}
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return sum[:], nil
}

// cutoff returns the zero value if there is none.
func (s *Service) cutoff(of string) (setting.Cutoff, error) {
	cutoff, err := cutoffKey(of).Get(s.cat)
	if errors.Is(err, catalog.ErrNotFound) {
		err = nil
	}
	return cutoff, err
}

func cutoffKey(of string) setting.Key[setting.Cutoff] {
	return setting.SessionCutoff.Key(strings.ToLower(of))
}
