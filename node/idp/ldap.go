package idp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-ldap/ldap/v3"

	"osteon/node/people"
)

const (
	userPlaceholder = "{user}"
	// defaultUserFilter fits OpenLDAP, FreeIPA and Active Directory. A server ignores the attributes
	// that it does not know.
	defaultUserFilter = "(&(objectClass=person)(|(uid={user})(sAMAccountName={user})(userPrincipalName={user})))"
	// groupFilter finds the groups of a DN (1) or a login name (2). The last term is Active
	// Directory's matching rule for nested groups.
	groupFilter = "(|(member=%[1]s)(uniqueMember=%[1]s)(memberUid=%[2]s)(member:1.2.840.113556.1.4.1941:=%[1]s))"
	// groupsMax bounds the groups of one user.
	groupsMax = 4096
	// dialTimeout is short, so that a dead server leaves time for the next one.
	dialTimeout = 3 * time.Second
)

var ldapPorts = map[string]string{"ldap": "389", "ldaps": "636"}

func (l LDAPSpec) filterFor(user string) string {
	return strings.ReplaceAll(l.UserFilter, userPlaceholder, ldap.EscapeFilter(user))
}

// A directory checks passwords at an LDAP server. Each check has a connection of its own.
type directory struct {
	LDAPSpec
	bindPassword string
	dial         dialFunc
	trust        *tls.Config
	connections  semaphore
	// preferred is the index of the server that answered last.
	preferred atomic.Int32
}

// An account is what a provider says about a user.
type account struct {
	name   string
	groups []string
}

// checkPassword returns the user's account, with the groups as distinguished names.
func (d *directory) checkPassword(ctx context.Context, user, password string) (found account, err error) {
	if user == "" || password == "" || !isText(user) { // many servers accept an empty password
		return found, rejected("the name or the password is empty or malformed")
	}
	err = d.ask(ctx, func(conn *ldap.Conn) error {
		var dn string
		if dn, found, err = d.find(conn, user); err != nil {
			return err
		}
		err := conn.Bind(dn, password)
		if ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication,
			ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultConstraintViolation, ldap.LDAPResultInsufficientAccessRights) {
			return rejected("the directory refused the password, or the account is locked")
		}
		return err
	})
	if err != nil {
		return account{}, err
	}
	return found, nil
}

// ask runs f on a connection to the first server that accepts one. f runs once at most, so a wrong
// password counts once towards the directory's own lockout.
func (d *directory) ask(ctx context.Context, f func(*ldap.Conn) error) error {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := d.connections.acquire(waiting); err != nil {
		return unreachable(fmt.Errorf("too many sign-ins wait for the directory: %w", err))
	}
	defer d.connections.release()
	var failures []error
	first := int(d.preferred.Load())
	for i := range d.URLs {
		at := (first + i) % len(d.URLs)
		connected, err := d.askServer(ctx, d.URLs[at], f)
		if connected {
			d.preferred.Store(int32(at))
		}
		if err == nil || errors.Is(err, people.ErrRejected) {
			return err
		}
		if failures = append(failures, err); connected {
			break
		}
	}
	return unreachable(errors.Join(failures...))
}

// askServer connects to one server, binds as the account that searches, and runs f.
func (d *directory) askServer(ctx context.Context, server string, f func(*ldap.Conn) error) (connected bool, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s: %w", server, err)
		}
	}()
	u, err := url.Parse(server)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	dialing, endDial := context.WithTimeout(ctx, dialTimeout)
	defer endDial()
	raw, err := d.dial(dialing, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), ldapPorts[u.Scheme])))
	if err != nil {
		return false, err
	}
	context.AfterFunc(ctx, func() { raw.Close() }) // go-ldap takes no context
	trust := d.trust.Clone()
	trust.ServerName = u.Hostname()
	stream := raw
	if u.Scheme == "ldaps" {
		secure := tls.Client(raw, trust)
		if err := secure.HandshakeContext(ctx); err != nil {
			return false, fmt.Errorf("TLS failed (--ca-file names a private CA): %w", err)
		}
		stream = secure
	}
	conn := ldap.NewConn(stream, stream != raw)
	conn.SetTimeout(timeout)
	conn.Start()
	defer conn.Close()
	if stream == raw && (trust.RootCAs != nil || !isLoopback(u.Hostname())) {
		if err := conn.StartTLS(trust); err != nil {
			return false, fmt.Errorf("StartTLS failed, and passwords are not sent without TLS (--ca-file names a private CA): %w", err)
		}
	}
	if d.BindDN != "" {
		if err := conn.Bind(d.BindDN, d.bindPassword); err != nil {
			return false, fmt.Errorf("bind as %s (check --bind-dn and --secret-file): %w", d.BindDN, err)
		}
	}
	return true, f(conn)
}

func (d *directory) search(conn *ldap.Conn, scope, limit int, filter string, attributes ...string) ([]*ldap.Entry, error) {
	result, err := conn.Search(&ldap.SearchRequest{
		BaseDN: d.BaseDN, Scope: scope, Filter: filter, Attributes: attributes,
		SizeLimit: limit, EnforceSizeLimit: true, TimeLimit: int(timeout.Seconds()),
	})
	if err != nil {
		return nil, fmt.Errorf("search %s (check --base-dn, and that --bind-dn may read it): %w", d.BaseDN, err)
	}
	return result.Entries, nil
}

// find looks up a user and the user's groups.
func (d *directory) find(conn *ldap.Conn, user string) (dn string, found account, err error) {
	entries, err := d.search(conn, ldap.ScopeWholeSubtree, 2, d.filterFor(user), "sAMAccountName", "uid", "memberOf")
	switch {
	case len(entries) > 1 || ldap.IsErrorWithCode(err, ldap.LDAPResultSizeLimitExceeded) || errors.Is(err, ldap.ErrSizeLimitExceeded):
		return "", found, rejected("the user filter finds several entries for this name")
	case err != nil:
		return "", found, err
	case len(entries) == 0:
		return "", found, rejected("the user filter finds no entry for this name")
	}
	entry := entries[0]
	// The directory matches names loosely. Its own spelling gives each person a single name.
	found.name = cmp.Or(entry.GetEqualFoldAttributeValue("sAMAccountName"), entry.GetEqualFoldAttributeValue("uid"), entry.DN)
	found.groups = entry.GetEqualFoldAttributeValues("memberOf")
	filter := fmt.Sprintf(groupFilter, ldap.EscapeFilter(entry.DN), ldap.EscapeFilter(found.name))
	groups, err := d.search(conn, ldap.ScopeWholeSubtree, groupsMax, filter, "1.1") // no attributes
	for _, group := range groups {
		found.groups = append(found.groups, group.DN)
	}
	slices.Sort(found.groups)
	found.groups = slices.Compact(found.groups)
	return entry.DN, found, err
}

// membership returns a function that reports whether a name means one of the groups. A name is a
// group's distinguished name, or the value of its first component. Case does not matter.
func membership(groupDNs []string) func(name string) bool {
	full, short := map[string]bool{}, map[string]bool{}
	for _, group := range groupDNs {
		if dn, err := ldap.ParseDN(group); err == nil && len(dn.RDNs) > 0 && len(dn.RDNs[0].Attributes) > 0 {
			full[strings.ToLower(dn.String())] = true
			short[strings.ToLower(dn.RDNs[0].Attributes[0].Value)] = true
		}
	}
	return func(name string) bool {
		if dn, err := ldap.ParseDN(name); err == nil && len(dn.RDNs) > 1 {
			return full[strings.ToLower(dn.String())]
		}
		return short[strings.ToLower(name)]
	}
}
