package idp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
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
	mappings     []Mapping
	dial         dialFunc
	trust        *tls.Config
	connections  semaphore
	// preferred is the index of the server to ask first.
	preferred atomic.Int32
}

// An account is what a provider says about a user.
type account struct {
	name   string
	groups []string
	// namesakes are further groups of a directory's user. They match only a mapping by DN.
	namesakes []string
	// noGroups explains why an OpenID provider has not stated the groups.
	noGroups *people.Refusal
	// refreshToken is set if an OpenID provider gave one at the sign-in.
	refreshToken string
}

// checkPassword returns the user's entry.
func (d *directory) checkPassword(ctx context.Context, user, password string, now time.Time) (e *ldap.Entry, err error) {
	if user == "" || password == "" || !isText(user) { // many servers accept an empty password
		return nil, rejected("the name or the password is empty or malformed")
	}
	err = d.ask(ctx, func(conn *ldap.Conn) error {
		if e, err = d.find(conn, user); err != nil {
			return err
		}
		return bindAs(conn, e, password, now)
	})
	return e, err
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
			d.preferred.Store(int32((at + 1) % len(d.URLs)))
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
