package people

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A mandate is what a link or a send keeps about a provider's user.
type mandate struct {
	// Groups count while the catalog has no setting.Membership of the user.
	Groups []string `json:"groups"`
	// Cutoff is the nonce of the last revocation of the user's sessions.
	Cutoff string `json:"cutoff,omitempty"`
	// Provider is the nonce of the last removal of a provider with that name.
	Provider string `json:"provider,omitempty"`
}

// absenceMax is how long after the last sign-in of an OpenID user their links, sends and tokens pause.
const absenceMax = 30 * 24 * time.Hour

// voidMandate gives no right, because no cutoff has its nonce.
const voidMandate = `{"cutoff":"ended"}`

// Mandate implements access.Policy.Mandate. A local user needs none.
func (s *Service) Mandate(p catalog.Principal) string {
	if p.Kind != catalog.PrincipalPerson || p.Session == "" || !strings.Contains(p.Name, "@") {
		return ""
	}
	e, known := s.entryOf(p)
	user, err1 := s.cutoff(p.Name)
	provider, err2 := s.cutoff("@" + e.Provider)
	if _, open := s.grantsOf(e); !known || !open || err1 != nil || err2 != nil {
		return voidMandate // a revocation may have overtaken the request
	}
	text, _ := json.Marshal(mandate{e.Groups, user.Nonce, provider.Nonce}) // strings always encode
	return string(text)
}

// Delegated returns the present grants of a principal from access.Delegate. byRoles is false for a
// caller whose roles were never known: one at the admin socket, or a provider's user in edition 5.
func (s *Service) Delegated(p catalog.Principal) (grants []role.Grant, byRoles bool) {
	given, text, _ := strings.Cut(p.Session, " ")
	at := strings.LastIndexByte(p.Name, '@')
	if at < 0 || strings.HasPrefix(p.Name, "unix:") && text == "" {
		if _, err := setting.User.Key(strings.ToLower(p.Name)).Get(s.cat); errors.Is(err, catalog.ErrNotFound) {
			return nil, false // the record's owner tells whether a user of that name was removed
		}
		a, _ := s.account(p.Name) // an unreadable account has no grants
		return a.Grants, true
	}
	var m mandate
	old := json.Unmarshal([]byte(text), &m) != nil
	since, _ := strconv.ParseInt(given, 10, 64)
	for of, nonce := range map[string]string{p.Name: m.Cutoff, p.Name[at:]: m.Provider} {
		if cutoff, err := s.cutoff(of); err != nil || cutoff.Nonce != nonce && (!old || cutoff.At.UnixNano() > since) {
			return nil, true
		}
	}
	latest, err := s.membership(p.Name)
	if latest.Version != 0 {
		m.Groups, old = latest.Groups, false
	}
	grants, known := s.cfg.Providers.Grants(Identity{p.Name[:at], p.Name[at+1:], m.Groups})
	// Only a directory tells of a leaver who does not sign in any more.
	directories, canAsk := s.cfg.Providers.(Directories)
	isAway := s.now().Sub(latest.At) > absenceMax && s.now().Sub(time.Unix(0, since)) > absenceMax &&
		!(canAsk && slices.Contains(directories.Directories(), p.Name[at+1:]))
	if !known || err != nil || isAway || s.isBarred(p.Name) {
		return nil, true
	}
	s.delegators.Store(strings.ToLower(p.Name), true)
	return grants, !old
}
