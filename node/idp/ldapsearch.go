package idp

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/go-ldap/ldap/v3"
)

const (
	anyEntry     = "(objectClass=*)"
	noAttributes = "1.1"
	// pageSize is below the number of entries that servers send at once by default.
	pageSize = 250
	// Following a referral would send passwords to a server that no admin has registered.
	referralAdvice = "the server refers to other servers, which Osteon does not ask; " +
		"give a global catalog (ldaps://HOST:3269), or add each domain as a provider"
)

// systemPartition matches the referrals that every domain controller adds to a search.
var systemPartition = regexp.MustCompile(`(?i)/(CN=Configuration|DC=(Domain|Forest)DnsZones),`)

func mayHoldUsers(referral string) bool { return !systemPartition.MatchString(referral) }

func equals(attribute, value string) string {
	return "(" + attribute + "=" + ldap.EscapeFilter(value) + ")"
}

func isTooMany(err error) bool {
	return ldap.IsErrorWithCode(err, ldap.LDAPResultSizeLimitExceeded) ||
		errors.Is(err, ldap.ErrSizeLimitExceeded)
}

func searchError(base string, err error) error {
	if ldap.IsErrorWithCode(err, ldap.LDAPResultReferral) {
		return fmt.Errorf("search %s (check --base-dn): %s: %w", base, referralAdvice, err)
	}
	return fmt.Errorf("search %s (check --base-dn, and that --bind-dn may read it): %w", base, err)
}

// searchTree searches a subtree, in pages if limit is more than one page.
func searchTree(conn *ldap.Conn, base string, limit int, filter string,
	attributes ...string) (result *ldap.SearchResult, err error) {
	request := &ldap.SearchRequest{
		BaseDN: base, Scope: ldap.ScopeWholeSubtree, Filter: filter, Attributes: attributes,
		SizeLimit: limit, EnforceSizeLimit: true, TimeLimit: int(timeout.Seconds()),
	}
	if limit > pageSize {
		result, err = conn.SearchWithPaging(request, pageSize)
	} else {
		result, err = conn.Search(request)
	}
	if err != nil {
		return nil, searchError(base, err)
	}
	return result, nil
}

// readEntry returns nil if the entry does not exist or does not match the filter.
func readEntry(conn *ldap.Conn, dn, filter string, attributes ...string) (*ldap.Entry, error) {
	result, err := conn.Search(&ldap.SearchRequest{
		BaseDN: dn, Scope: ldap.ScopeBaseObject, Filter: filter, Attributes: attributes,
		SizeLimit: 1, EnforceSizeLimit: true, TimeLimit: int(timeout.Seconds()),
	})
	switch {
	case ldap.IsErrorWithCode(err, ldap.LDAPResultNoSuchObject), err == nil && len(result.Entries) == 0:
		return nil, nil
	case err != nil:
		return nil, searchError(dn, err)
	}
	return result.Entries[0], nil
}

// checkBase fails if the account that searches cannot see the base DN.
func (d *directory) checkBase(conn *ldap.Conn) error {
	base, err := readEntry(conn, d.BaseDN, anyEntry, noAttributes)
	if err == nil && base == nil {
		err = fmt.Errorf("%s is not visible; check --base-dn and --bind-dn", d.BaseDN)
	}
	return err
}

// memberOf returns the groups in an entry. Active Directory sends a long list in ranges. next is
// then the attribute that holds the following range.
func memberOf(e *ldap.Entry) (groups []string, next string) {
	for _, a := range e.Attributes {
		name, span, _ := strings.Cut(strings.ToLower(a.Name), ";range=")
		if name != "memberof" {
			continue
		}
		groups = append(groups, a.Values...)
		_, end, _ := strings.Cut(span, "-")
		if last, err := strconv.Atoi(end); err == nil && len(a.Values) > 0 {
			next = fmt.Sprintf("memberOf;range=%d-*", last+1)
		}
	}
	return groups, next
}
