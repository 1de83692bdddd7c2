package people

import (
	"context"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/node/role"
)

const (
	// invitationLifetime leaves time to have a firewall opened for the console.
	invitationLifetime = 24 * time.Hour
	// firstAdminTimeout bounds the wait for the ring to record the first admin.
	firstAdminTimeout = time.Minute
	// invitationRow holds a random nonce in the local index. Every secret depends on it, because the
	// MAC key is also in key backups and on stolen nodes, and never rotates.
	invitationRow = "people/invitation"
)

// FirstAdmin is the request of the person who holds an invitation.
type FirstAdmin struct {
	// Secret is the part of the one-time address after "secret=".
	Secret   string `json:"secret"`
	Name     string `json:"name"`
	Password string `json:"password"`
}

// InviteFirstAdmin returns a secret for CreateFirstAdmin, or "" if the ring has or had a user or an
// identity provider. Earlier secrets stay valid, also after a restart. The caller must have
// authorized the request.
func (s *Service) InviteFirstAdmin(ctx context.Context) (secret string, expires time.Time, err error) {
	s.member.TryCatchUp(ctx) // a node that has just joined may not know the users yet
	if s.Required() {
		return "", time.Time{}, nil
	}
	nonce, err := s.ensureInvitationNonce(ctx)
	if err != nil {
		return "", time.Time{}, fmt.Errorf("record the one-time address: %w", err)
	}
	expires = s.now().Add(invitationLifetime).UTC().Truncate(time.Second)
	return s.invitation(nonce, expires.Unix()), expires, nil
}

func (s *Service) ensureInvitationNonce(ctx context.Context) ([]byte, error) {
	if err := acquire(ctx, s.inviting); err != nil {
		return nil, err
	}
	defer func() { <-s.inviting }()
	if nonce, _ := s.member.Local().Get(invitationRow); len(nonce) > 0 { // an unreadable one is replaced
		return nonce, nil
	}
	nonce := make([]byte, idBytes)
	if _, err := io.ReadFull(s.member.Env().Rand, nonce); err != nil {
		return nil, err
	}
	return nonce, s.member.Local().Put(invitationRow, nonce)
}

// invitation returns the secret that expires at a Unix time. Only this node accepts it, so a local
// lock is enough to keep it from being used twice.
func (s *Service) invitation(nonce []byte, expires int64) string {
	body := strconv.FormatInt(expires, 36)
	node := s.member.Self().Node
	sum := s.member.Vault().MAC("people/first-admin", node[:], nonce, []byte(body))
	// Terminals leave a final '-' out of a link, so the MAC is not in base64.
	return body + "." + hex.EncodeToString(sum[:idBytes])
}

// CreateFirstAdmin adds the ring's first user with the role admin, and signs that user in. from is
// the caller's IP address. A refused name or password leaves the secret valid. Errors: a *Refusal
// for a secret that is wrong, used or expired; those of AddUser.
func (s *Service) CreateFirstAdmin(ctx context.Context, from string, f FirstAdmin) (Ticket, error) {
	if err := s.checkInvitation(f.Secret); err != nil {
		return Ticket{}, err
	}
	if err := acquire(ctx, s.inviting); err != nil {
		return Ticket{}, err
	}
	defer func() { <-s.inviting }()
	if err := s.prepare(ctx); err != nil {
		return Ticket{}, err
	}
	if s.Required() {
		return Ticket{}, &Refusal{Status: http.StatusGone,
			What:   "this address no longer works, because the first user has been created",
			Remedy: "sign in, or run osteon user add NAME --role admin on a node"}
	}
	// A caller who hangs up must not release the lock while the user may still be added.
	adding, cancel := context.WithTimeout(context.WithoutCancel(ctx), firstAdminTimeout)
	defer cancel()
	first := NewUser{Name: f.Name, Password: f.Password, Grants: []role.Grant{{Role: role.Admin}}}
	user, err := s.AddUser(adding, person("one-time address", "", from), first)
	if err != nil {
		return Ticket{}, err
	}
	who := person(user.Name, "", from)
	s.cfg.Note(adding, access.Record{Who: who, Action: access.Admin, Operation: "create the first admin"}, nil)
	return s.SignIn(ctx, from, Credentials{User: user.Name, Password: f.Password})
}

func (s *Service) checkInvitation(secret string) error {
	const remedy = "run osteon setup on this node again, and open the whole address that it prints"
	body, _, _ := strings.Cut(secret, ".")
	expires, err := strconv.ParseInt(body, 36, 64)
	nonce, _ := s.member.Local().Get(invitationRow) // the remedy also replaces an unreadable nonce
	want := s.invitation(nonce, expires)
	if err != nil || len(nonce) == 0 || subtle.ConstantTimeCompare([]byte(secret), []byte(want)) != 1 {
		return &Refusal{Status: http.StatusForbidden,
			What: "this address is incomplete, or belongs to another node", Remedy: remedy}
	}
	if s.now().Unix() >= expires {
		return &Refusal{Status: http.StatusGone, What: "this address has expired", Remedy: remedy}
	}
	return nil
}
