package people

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"osteon/node/config"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	accountVersion = 1
	// localNameBytesMax lets a name fit in the keys of settings and in the audit log.
	localNameBytesMax = 64
	// grantsMax bounds the grants of one local user.
	grantsMax = 32
	// becauseLocal is the source of a local user's grants.
	becauseLocal = "local user"
)

// An account is the stored record of a local user.
type account struct {
	Version   int          `json:"version"`
	Name      string       `json:"name"`
	Grants    []role.Grant `json:"grants"`
	Password  passwordHash `json:"argon2id"`
	TOTP      string       `json:"totp,omitempty"`
	Created   time.Time    `json:"created"`
	CreatedBy string       `json:"created_by"`
	// ID tells the user from a removed namesake. Users from before edition 6 have none.
	ID []byte `json:"id,omitempty"`
}

func decodeAccount(stored []byte) (a account, err error) {
	if json.Unmarshal(stored, &a) != nil || a.Version != accountVersion {
		return account{}, errors.New("the record of a user is damaged or from a newer release; remove the user and add it again")
	}
	return a, nil
}

// account returns a local user, or catalog.ErrNotFound.
func (s *Service) account(name string) (account, error) {
	stored, err := userKey(name).Get(s.cat)
	if err != nil {
		return account{}, err
	}
	return decodeAccount(stored)
}

func userKey(name string) setting.Key[json.RawMessage] {
	return setting.User.Key(strings.ToLower(norm.NFC.String(name)))
}

// A User is what lists show of a person: never a secret.
type User struct {
	Name string `json:"name"`
	// Provider is empty for a local user.
	Provider  string     `json:"provider,omitempty"`
	Roles     []string   `json:"roles"`
	Grants    []Right    `json:"grants"`
	TOTP      bool       `json:"totp"`
	Created   *time.Time `json:"created,omitempty"`
	CreatedBy string     `json:"created_by,omitempty"`
	// Enrollment is set only in the answer to the request that turned TOTP on.
	Enrollment *Enrollment `json:"enrollment,omitempty"`
}

// A Right is a grant together with a description of its role.
type Right struct {
	role.Grant
	May string `json:"may"`
}

func describe(id Identity, grants []role.Grant) User {
	u := User{Name: id.String(), Provider: id.Provider, Roles: rolesOf(grants), Grants: []Right{}}
	for _, g := range grants {
		u.Grants = append(u.Grants, Right{g, g.Role.Summary()})
	}
	return u
}

func (a account) user() User {
	u := describe(Identity{Name: a.Name}, a.Grants)
	u.TOTP, u.Created, u.CreatedBy = a.TOTP != "", &a.Created, a.CreatedBy
	return u
}

func rolesOf(grants []role.Grant) []string {
	roles := []string{}
	for _, g := range grants {
		if !slices.Contains(roles, string(g.Role)) {
			roles = append(roles, string(g.Role))
		}
	}
	return roles
}

// NewUser describes a local user to add.
type NewUser struct {
	Name     string       `json:"name"`
	Password string       `json:"password"`
	Grants   []role.Grant `json:"grants"`
	// TOTP makes the user sign in with a one-time code as well.
	TOTP bool `json:"totp,omitempty"`
}

// A UserChange changes the fields that it sets. A new password or TOTP secret ends the user's
// sessions. New grants count for open sessions at once.
type UserChange struct {
	Password *string `json:"password,omitempty"`
	// Grants replaces all grants.
	Grants []role.Grant `json:"grants,omitempty"`
	// TOTP draws a new secret if true, and removes the secret if false.
	TOTP *bool `json:"totp,omitempty"`
}

// AddUser adds a local user. The caller must have authorized by.
func (s *Service) AddUser(ctx context.Context, by catalog.Principal, n NewUser) (User, error) {
	n.Name = norm.NFC.String(n.Name) // keyboards encode accented letters in two ways
	if err := checkLocalName(n.Name); err != nil {
		return User{}, err
	}
	change := UserChange{Password: &n.Password, Grants: append([]role.Grant{}, n.Grants...), TOTP: &n.TOTP}
	return s.update(ctx, by, n.Name, change, func(stored []byte) (account, error) {
		if stored != nil {
			return account{}, fmt.Errorf("%w: a user named %s exists; change it with osteon user set, or choose another name", config.ErrUsage, n.Name)
		}
		a := account{Version: accountVersion, Name: n.Name, Created: s.now().UTC().Truncate(time.Second), CreatedBy: by.Name}
		if s.cat.Reached(catalog.EditionRecords) { // an older node would drop the ID at the next change
			a.ID = make([]byte, 12)
		}
		_, err := io.ReadFull(s.member.Env().Rand, a.ID)
		return a, err
	})
}

// ChangeUser changes a local user. The caller must have authorized by.
func (s *Service) ChangeUser(ctx context.Context, by catalog.Principal, name string, c UserChange) (User, error) {
	if c.Password == nil && c.Grants == nil && c.TOTP == nil {
		return User{}, fmt.Errorf("%w: nothing to change: give a password, roles or the TOTP setting", config.ErrUsage)
	}
	return s.update(ctx, by, name, c, func(stored []byte) (account, error) {
		if stored == nil {
			return account{}, noSuchUser(name)
		}
		return decodeAccount(stored)
	})
}

// update applies c to the account that base makes of the stored record.
func (s *Service) update(ctx context.Context, by catalog.Principal, name string, c UserChange, base func(stored []byte) (account, error)) (User, error) {
	if err := s.prepare(ctx); err != nil {
		return User{}, err
	}
	edit, enrollment, err := s.editOf(ctx, name, c)
	if err != nil {
		return User{}, err
	}
	var a account
	err = s.cat.UpdateSetting(ctx, by, userKey(name).Name(), func(stored []byte) (_ []byte, err error) {
		if a, err = base(stored); err != nil {
			return nil, err
		}
		edit(&a)
		return json.Marshal(a)
	})
	if err != nil {
		return User{}, err
	}
	s.Spread(ctx)
	u := a.user()
	u.Enrollment = enrollment
	return u, nil
}

// editOf checks a change and does its costly part once, since the edit may have to be repeated.
func (s *Service) editOf(ctx context.Context, name string, c UserChange) (edit func(*account), enrollment *Enrollment, err error) {
	var hash passwordHash
	if c.Grants != nil {
		c.Grants, err = s.cleanGrants(c.Grants)
	}
	if err == nil && c.Password != nil {
		hash, err = s.hashPassword(ctx, *c.Password)
	}
	if err == nil && c.TOTP != nil && *c.TOTP {
		enrollment, err = s.newEnrollment(name)
	}
	return func(a *account) {
		if c.Grants != nil {
			a.Grants = c.Grants
		}
		if c.Password != nil {
			a.Password = hash
		}
		if enrollment != nil {
			a.TOTP = enrollment.Secret
		} else if c.TOTP != nil {
			a.TOTP = ""
		}
	}, enrollment, err
}

func (s *Service) cleanGrants(grants []role.Grant) (clean []role.Grant, err error) {
	if len(grants) == 0 || len(grants) > grantsMax {
		return nil, fmt.Errorf("%w: a user needs 1 to %d roles, such as clinician", config.ErrUsage, grantsMax)
	}
	for _, g := range grants {
		if g, err = g.Clean(s.member.Topology().Placed()); err != nil {
			return nil, err
		}
		g.Because = becauseLocal
		clean = append(clean, g)
	}
	return clean, nil
}

// RemoveUser removes a local user and so ends the user's sessions. The caller must have authorized by.
func (s *Service) RemoveUser(ctx context.Context, by catalog.Principal, name string) error {
	if err := s.prepare(ctx); err != nil {
		return err
	}
	if a, err := s.account(name); errors.Is(err, catalog.ErrNotFound) {
		return noSuchUser(name)
	} else if err == nil { // a damaged record can be removed too
		name = a.Name
	}
	emergency := setting.Emergencies.Key("person/" + name)
	if err := s.member.Do(ctx, by, setting.SignInRequired.Put(true), userKey(name).Remove(), emergency.Remove()); err != nil {
		return fmt.Errorf("remove the user: %w", err)
	}
	s.Spread(ctx)
	return nil
}

// Users lists the local users by name.
func (s *Service) Users(ctx context.Context) ([]User, error) {
	list := []User{}
	for entry, err := range setting.User.Each(ctx, s.cat) {
		if err != nil {
			return nil, err
		}
		a, err := decodeAccount(entry.Stored)
		if err != nil {
			return nil, fmt.Errorf("user %s: %w", entry.ID, err)
		}
		list = append(list, a.user())
	}
	return list, nil
}

// User says which rights a person has, and why. The ring knows the groups of a provider's user only
// from a sign-in, so that user needs an open session.
func (s *Service) User(ctx context.Context, name string) (User, error) {
	if !strings.Contains(name, "@") {
		a, err := s.account(name)
		if errors.Is(err, catalog.ErrNotFound) {
			err = noSuchUser(name)
		}
		return a.user(), err
	}
	open := s.openSessions(ctx, name)
	if len(open) == 0 {
		return User{}, fmt.Errorf("%w: %.80q is not signed in, so the ring does not know this user's groups; osteon idp show lists the roles of each group", config.ErrNotFound, name)
	}
	id := open[len(open)-1].Identity
	grants, _ := s.cfg.Providers.Grants(id)
	return describe(id, grants), nil
}

// Whoami describes a signed-in person or an HTTP token. Of any other caller it returns the name alone.
func (s *Service) Whoami(ctx context.Context, p catalog.Principal) (User, error) {
	if p.Kind == catalog.PrincipalToken {
		tokens, err := role.Tokens(ctx, s.cat)
		if i := slices.IndexFunc(tokens, func(t role.Token) bool { return t.Name == p.Name }); i >= 0 {
			return describe(Identity{Name: p.Name}, tokens[i].Grants), err
		}
		return describe(Identity{Name: p.Name}, nil), err
	}
	e, known := s.sessions.get(p.Session)
	switch {
	case !known:
		return describe(Identity{Name: p.Name}, nil), nil
	case e.Provider == "":
		return s.User(ctx, e.Name)
	}
	grants, _ := s.Rights(p)
	return describe(e.Identity, grants), nil
}

func noSuchUser(name string) error {
	return fmt.Errorf("%w: no local user named %.80q; osteon user list shows the users", config.ErrNotFound, name)
}

func checkLocalName(name string) error {
	if name == "" || len(name) > localNameBytesMax {
		return fmt.Errorf("%w: name %.80q: want 1 to %d bytes", config.ErrUsage, name, localNameBytesMax)
	}
	for i, r := range name {
		allowed := unicode.In(r, unicode.Letter, unicode.Digit) || strings.ContainsRune("-_.", r) ||
			i > 0 && unicode.IsMark(r)
		invisible := unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
		if !allowed || invisible {
			return fmt.Errorf("%w: name %.80q: want letters, digits, '-', '_' and '.' only, not %+q",
				config.ErrUsage, name, r)
		}
	}
	if strings.ContainsAny(name[:1], ".-") {
		return fmt.Errorf("%w: name %q: a user's name may not begin with '.' or '-'", config.ErrUsage, name)
	}
	return nil
}
