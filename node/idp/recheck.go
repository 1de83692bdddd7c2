package idp

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-ldap/ldap/v3"
	"golang.org/x/oauth2"

	"osteon/node/people"
)

// These are the numbers of users that one connection asks about. Groups take several searches each.
const (
	statesAtOnce = 100
	groupsAtOnce = 10
)

var (
	_ people.Directories = (*Registry)(nil)
	_ people.Refresher   = (*Registry)(nil)
)

// userTerm matches the terms of a user filter that compare the typed name.
var userTerm = regexp.MustCompile(`\(!\([^()]*\{user\}[^()]*\)\)|\([^()]*\{user\}[^()]*\)`)

// Refresh implements people.Refresher.
func (r *Registry) Refresh(ctx context.Context, name, token string) (next string, _ error) {
	p, err := r.find(name)
	if err != nil || p.openID == nil {
		return token, err
	}
	d, err := p.openID.discover(ctx)
	if err != nil {
		return "", err
	}
	ctx = oidc.ClientContext(ctx, p.openID.client)
	tokens, err := p.openID.oauth(d, "").TokenSource(ctx, &oauth2.Token{RefreshToken: token}).Token()
	if err != nil {
		return "", grantError(err, "the refresh token")
	}
	return cmp.Or(tokens.RefreshToken, token), nil
}

// Directories implements people.Directories.
func (r *Registry) Directories() (names []string) {
	for _, p := range r.current().providers {
		if p.directory != nil {
			names = append(names, p.Name)
		}
	}
	return names
}

// Disabled implements people.Directories.
func (r *Registry) Disabled(ctx context.Context, name string, users []string) (map[string]string, error) {
	p, err := r.find(name)
	if err != nil || p.directory == nil {
		return nil, err
	}
	reasons := map[string]string{}
	var hidden error
	judge := func(_ *ldap.Conn, user string, entries []*ldap.Entry) error {
		why := people.ReasonMissing
		for _, e := range entries {
			if hidesState(e) {
				hidden = errStateHidden
			}
			if why = whyDisabled(e, r.env.Now()); why == "" {
				return nil
			}
		}
		reasons[user] = why
		return nil
	}
	err = p.directory.eachUser(ctx, users, statesAtOnce, stateAttributes, judge)
	return reasons, cmp.Or(err, hidden)
}

// Identities implements people.Directories.
func (r *Registry) Identities(ctx context.Context, name string, users []string) (ids []people.Identity, _ error) {
	p, err := r.find(name)
	if err != nil || p.directory == nil {
		return nil, err
	}
	read := func(conn *ldap.Conn, user string, entries []*ldap.Entry) error {
		if len(entries) != 1 || whyDisabled(entries[0], r.env.Now()) != "" {
			return nil
		}
		groups, namesakes, err := p.directory.groupsOf(conn, entries[0])
		if err != nil {
			return err
		}
		id, err := p.identity(account{name: user, groups: groups, namesakes: namesakes})
		if err == nil {
			ids = append(ids, id)
		}
		return err
	}
	err = p.directory.eachUser(ctx, users, groupsAtOnce, userAttributes, read)
	return ids, err
}

// eachUser calls f with the entries of each user. If a server fails, the next one repeats the batch.
func (d *directory) eachUser(ctx context.Context, users []string, atOnce int, attributes []string,
	f func(*ldap.Conn, string, []*ldap.Entry) error) error {
	for batch := range slices.Chunk(users, atOnce) {
		visit := func(conn *ldap.Conn) error {
			entries, err := d.entriesOf(conn, batch, attributes)
			for i := 0; err == nil && i < len(batch); i++ {
				err = f(conn, batch[i], entries[strings.ToLower(batch[i])])
			}
			return err
		}
		err := d.ask(ctx, visit)
		for tries := 1; errors.Is(err, ErrUnreachable) && tries < len(d.URLs); tries++ {
			err = d.ask(ctx, visit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// entriesOf finds users by their names in Osteon, and returns them by those names in lower case.
// People may have typed another name, so only the other conditions of the user filter apply.
func (d *directory) entriesOf(conn *ldap.Conn, users, attributes []string) (map[string][]*ldap.Entry, error) {
	conditions := userTerm.ReplaceAllString(d.UserFilter, anyEntry)
	entries := map[string][]*ldap.Entry{}
	// Each search is for the users who are still missing. A single filter would make the server
	// read every entry if it lacks an index for one of the attributes.
	for _, termsFor := range []func(string) string{byAccountName, byUID, byDottedI} {
		var terms strings.Builder
		for _, user := range users {
			if entries[strings.ToLower(user)] == nil {
				terms.WriteString(termsFor(user))
			}
		}
		if terms.Len() == 0 {
			break
		}
		filter := "(&" + conditions + "(|" + terms.String() + "))"
		result, err := searchTree(conn, d.BaseDN, len(users)*namesakesMax, filter, attributes...)
		if err != nil {
			return nil, err
		}
		for _, e := range result.Entries {
			name := strings.ToLower(d.nameOf(e))
			entries[name] = append(entries[name], e)
		}
	}
	for _, user := range users {
		if name := strings.ToLower(user); entries[name] == nil && shortName(user) != user {
			e, err := readEntry(conn, user, conditions, attributes...) // the name is a DN
			if err != nil {
				return nil, err
			} else if e != nil {
				entries[name] = []*ldap.Entry{e}
			}
		}
	}
	if len(entries) == 0 { // an account that has lost its rights finds nobody either
		return nil, d.checkBase(conn)
	}
	return entries, nil
}

func byUID(user string) string { return equals("uid", user) }

// byAccountName also finds the users whom nameOf calls NAME@DOMAIN.
func byAccountName(user string) string {
	terms := equals("sAMAccountName", user)
	if at := strings.LastIndexByte(user, '@'); at > 0 {
		terms += equals("sAMAccountName", user[:at])
	}
	return terms
}

// byDottedI finds names with the Turkish İ. Its lower case is i, which a server may not match to it.
func byDottedI(user string) (terms string) {
	spellings := []string{user}
	for at := len(user) - 1; at >= 0 && len(spellings) < namesakesMax; at-- {
		if user[at] != 'i' {
			continue
		}
		for _, s := range spellings {
			s = s[:at] + "İ" + s[at+1:]
			spellings, terms = append(spellings, s), terms+byAccountName(s)+byUID(s)
		}
	}
	return terms
}
