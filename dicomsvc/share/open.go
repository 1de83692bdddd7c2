package share

import (
	"cmp"
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"osteon/dicomsvc/access"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Door is the catalog.Principal.Door of those who come by a link.
const Door = "share"

// A refusal tells the holder of a link why a request fails. It is the JSON body of the answer.
type refusal struct {
	status       int
	Code         string `json:"code"`
	Detail       string `json:"detail"`
	Remedy       string `json:"remedy"`
	AttemptsLeft int    `json:"attempts_left,omitempty"`
}

func (r refusal) Error() string { return r.Detail }
func (refusal) Unwrap() error   { return status.ErrDenied }

func refuse(status int, code, detail, remedy string) refusal {
	return refusal{status: status, Code: code, Detail: detail, Remedy: remedy}
}

const askAgain = "ask the sender for a new link"

var (
	errUnknown     = refuse(http.StatusNotFound, "unknown", "this link is not known", "check that you have the whole link, or "+askAgain)
	errClosed      = refuse(http.StatusUnauthorized, "closed", "this link is not open in this browser", "open the whole link again, and allow cookies")
	errNeedsPIN    = refuse(http.StatusUnauthorized, "pin", "this link needs a PIN", "enter the PIN that the sender gave you")
	errWrongPIN    = refuse(http.StatusUnauthorized, "wrong_pin", "the PIN is wrong", "enter the PIN that the sender gave you")
	errLocked      = refuse(http.StatusGone, string(Locked), "this link is locked after too many wrong PINs", askAgain)
	errExpired     = refuse(http.StatusGone, string(Expired), "this link has expired", askAgain)
	errRevoked     = refuse(http.StatusGone, string(Revoked), "this link has been revoked", askAgain)
	errRefused     = refuse(http.StatusForbidden, "refused", "this link does not allow that request", "ask the sender for a link that does")
	errUnavailable = refuse(http.StatusServiceUnavailable, "unavailable", "the archive cannot open this link now", "try again in a few minutes")
)

func linkName(id string) string { return "link:" + id }

// holder returns the principal of somebody who uses a link.
func holder(id, from string) catalog.Principal {
	return catalog.Principal{Kind: catalog.PrincipalPerson, Name: linkName(id), Session: id, Door: Door, From: from}
}

// Scope tells the policy which studies p may find and read. isLink is false unless p came by a
// link. A link that has ended, or that cannot be read, opens no study.
func (s *Service) Scope(p catalog.Principal) (limits []access.Limit, isLink bool) {
	if p.Door != Door {
		return nil, false
	}
	r, err := s.record(context.Background(), p.Session)
	if err != nil || r.state(s.cfg.Now()) != Active || len(r.Studies) == 0 {
		return nil, true
	}
	return []access.Limit{{Keys: []catalog.Key{studyKey(r.Studies...)}, Certain: true, Holders: r.Holders, Content: r.content()}}, true
}

// current returns a link as the ring has it now.
func (s *Service) current(ctx context.Context, id string) (*record, error) {
	waiting, cancel := context.WithTimeout(ctx, catchUpMax)
	defer cancel()
	if err := s.ring.AwaitCatchUp(waiting); err != nil {
		return nil, fmt.Errorf("catch up with the ring: %w", err)
	}
	r, err := s.record(ctx, id)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, errUnknown
	}
	return r, err
}

// ended returns the refusal of an expired, revoked or suspended link, or nil.
func (s *Service) ended(ctx context.Context, r *record) error {
	switch r.state(s.cfg.Now()) {
	case Revoked:
		return errRevoked
	case Expired:
		return errExpired
	}
	if why, err := s.suspension(ctx, r); why != "" {
		return cmp.Or(err, error(errSuspended))
	}
	return nil
}

// open checks a secret and a PIN, and returns the link and the value of its cookie.
func (s *Service) open(ctx context.Context, id, from, secret, pin string) (r *record, pass string, err error) {
	var proven *record
	defer func() { s.audit(ctx, proven, from, "open link", err) }()
	if r, err = s.current(ctx, id); err != nil {
		return nil, "", err
	}
	if !hmac.Equal(hash(secret), r.SecretHash) {
		return nil, "", errUnknown
	}
	proven = r
	if err := s.ended(ctx, r); err != nil {
		return nil, "", err
	}
	if pin = strings.Join(strings.Fields(pin), ""); !r.HasPIN {
		pin = ""
	}
	pass = r.pass(secret, pin)
	if err := rec.Retry(func() error { return s.attempt(ctx, r, from, pin, pass) }); err != nil {
		return nil, "", err
	}
	return r, pass, nil
}

// attempt counts an attempt in the catalog before it tells the result. A right PIN is written too:
// otherwise many guesses at once would all be judged by the same count.
func (s *Service) attempt(ctx context.Context, r *record, from, pin, pass string) error {
	u, err := s.usage(ctx, r.id())
	switch {
	case err != nil:
		return err
	case u.Wrong >= AttemptsMax:
		return errLocked
	case r.HasPIN && pin == "":
		return errNeedsPIN
	}
	if u.Wrong++; hmac.Equal(hash(pass), r.PassHash) {
		u.Wrong, u.Opened, u.LastOpened = 0, u.Opened+1, s.cfg.Now().UTC()
	}
	if err := s.ring.Records().Commit(ctx, holder(r.id(), from), usages.Put(u)); err != nil || u.Wrong == 0 {
		return err
	}
	if u.Wrong >= AttemptsMax {
		return errLocked
	}
	wrong := errWrongPIN
	wrong.AttemptsLeft = AttemptsMax - u.Wrong
	return wrong
}

// resume returns the link that a cookie has opened.
func (s *Service) resume(ctx context.Context, id, from, pass string) (*record, error) {
	if pass == "" {
		return nil, errClosed
	}
	r, err := s.current(ctx, id)
	if err == nil && !hmac.Equal(hash(pass), r.PassHash) {
		r, err = nil, errClosed
	}
	if err == nil {
		err = s.ended(ctx, r)
	}
	if err != nil {
		s.audit(ctx, r, from, "use link", err)
		return nil, err
	}
	return r, nil
}

// audit records an attempt to use a link. r is nil unless the caller has proved to hold that link.
func (s *Service) audit(ctx context.Context, r *record, from, operation string, err error) {
	if errors.Is(err, errNeedsPIN) {
		return // the page asks for the PIN next
	}
	entry := access.Record{
		Who: catalog.Principal{Kind: catalog.PrincipalAnonymous, Door: Door, From: from}, Action: access.SignIn, Operation: operation,
	}
	if r != nil {
		entry.Who, entry.Object, entry.Subjects = holder(r.id(), from), linkName(r.id()), s.subjects(ctx, r)
	}
	if refused, ok := errors.AsType[refusal](err); ok {
		entry.Outcome = "refused: " + refused.Code
	}
	s.guard.Audit(ctx, entry, err)
}
