package idp

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"osteon/node/people"
)

// This file finds a user's entry in a directory, and reads the state of the account.

const (
	// namesakesMax bounds the entries of one name. Each domain of a forest can have one.
	namesakesMax = 64

	// Active Directory keeps flagDisabled in userAccountControl, and the others in computedFlags.
	flagDisabled        = 0x2
	flagLockedOut       = 0x10
	flagPasswordExpired = 0x800000
	computedFlags       = "msDS-User-Account-Control-Computed"

	// Windows counts time in ticks since 1601.
	ticksPerSecond    = 10_000_000
	secondsBefore1970 = 11_644_473_600
	// lockedByAdmin is the pwdAccountLockedTime of a permanent lock in OpenLDAP.
	lockedByAdmin = "000001010000Z"
)

// stateAttributes name a user, and say whether the account is disabled.
var stateAttributes = []string{
	"sAMAccountName", "uid", "objectSid",
	"userAccountControl", "accountExpires", "nsAccountLock", "pwdAccountLockedTime",
}

var userAttributes = append([]string{"memberOf", "msDS-PrincipalName", computedFlags}, stateAttributes...)

var errStateHidden = errors.New("the account of --bind-dn may not read userAccountControl, " +
	"so disabled users would stay signed in; let it read that attribute")

var errPasswordExpired = fmt.Errorf("%w: %w", people.ErrRejected, &people.Refusal{
	Status: http.StatusForbidden, What: "the password has expired or must be changed",
	Remedy: "change it in the hospital's directory, for example at a Windows PC, and sign in again",
})

// find returns the entry of a user. The name may also be DOMAIN\NAME or NAME@DOMAIN.
func (d *directory) find(conn *ldap.Conn, user string) (*ldap.Entry, error) {
	byName := func(name string) (*ldap.SearchResult, error) {
		return searchTree(conn, d.BaseDN, namesakesMax, d.filterFor(name), userAttributes...)
	}
	result, err := byName(user)
	if name, domain := splitDomain(user); err == nil && len(result.Entries) == 0 && domain != "" {
		if result, err = byName(name); err == nil {
			result.Entries = slices.DeleteFunc(result.Entries, func(e *ldap.Entry) bool {
				return !isInDomain(conn, e, domain)
			})
		}
	}
	switch {
	case isTooMany(err) || err == nil && len(result.Entries) > 1:
		return nil, rejected(`the user filter finds several entries for this name; in a forest, use DOMAIN\NAME`)
	case err != nil:
		return nil, err
	case len(result.Entries) == 1:
		return result.Entries[0], nil
	case slices.ContainsFunc(result.Referrals, mayHoldUsers):
		return nil, rejected("the user filter finds no entry for this name, and %s", referralAdvice)
	}
	return nil, rejected("the user filter finds no entry for this name")
}

// splitDomain reads DOMAIN\NAME and NAME@DOMAIN. Any other name has no domain.
func splitDomain(user string) (name, domain string) {
	domain, name, ok := strings.Cut(user, `\`)
	if !ok {
		name, domain, _ = strings.Cut(user, "@")
	}
	if name == "" || domain == "" {
		return user, ""
	}
	return name, domain
}

// domainOf returns the dc components that end a DN, as a DN and as a DNS name.
func domainOf(dn string) (root, dns string) {
	parsed, err := ldap.ParseDN(dn)
	if err != nil {
		return "", ""
	}
	var labels []string
	for _, rdn := range slices.Backward(parsed.RDNs) {
		if len(rdn.Attributes) != 1 || !strings.EqualFold(rdn.Attributes[0].Type, "dc") {
			break
		}
		labels = append(labels, strings.ToLower(rdn.Attributes[0].Value))
	}
	slices.Reverse(labels)
	parsed.RDNs = parsed.RDNs[len(parsed.RDNs)-len(labels):]
	return parsed.String(), strings.Join(labels, ".")
}

// isInDomain reports whether an entry is in the domain of that DNS name or NetBIOS name.
func isInDomain(conn *ldap.Conn, e *ldap.Entry, domain string) bool {
	root, dns := domainOf(e.DN)
	if strings.EqualFold(domain, dns) {
		return true
	}
	_, short := splitDomain(e.GetEqualFoldAttributeValue("msDS-PrincipalName"))
	if short == "" {
		label, _, _ := strings.Cut(dns, ".")
		short = cmp.Or(netBIOSName(conn, root), label)
	}
	return strings.EqualFold(domain, short)
}

// netBIOSName returns the short name of a domain, or "" if the server does not tell it.
func netBIOSName(conn *ldap.Conn, root string) string {
	server, err := readEntry(conn, "", anyEntry, "configurationNamingContext")
	if err != nil || server == nil {
		return ""
	}
	partitions := "CN=Partitions," + server.GetEqualFoldAttributeValue("configurationNamingContext")
	result, err := searchTree(conn, partitions, namesakesMax, equals("nCName", root), "nETBIOSName")
	if err != nil || len(result.Entries) != 1 {
		return ""
	}
	return result.Entries[0].GetEqualFoldAttributeValue("nETBIOSName")
}

// nameOf returns a user's name in Osteon. The directory matches names loosely, and its own spelling
// gives each person a single name. A sAMAccountName is unique only in its domain, so users outside
// the domain of the base DN are called NAME@DOMAIN.
func (d *directory) nameOf(e *ldap.Entry) string {
	name := e.GetEqualFoldAttributeValue("sAMAccountName")
	if name == "" {
		return cmp.Or(e.GetEqualFoldAttributeValue("uid"), e.DN)
	}
	_, home := domainOf(d.BaseDN)
	if _, domain := domainOf(e.DN); domain != home {
		return name + "@" + domain
	}
	return name
}

func isActiveDirectory(e *ldap.Entry) bool {
	return e.GetEqualFoldAttributeValue("objectSid") != "" &&
		e.GetEqualFoldAttributeValue("sAMAccountName") != ""
}

func hidesState(e *ldap.Entry) bool {
	return isActiveDirectory(e) && e.GetEqualFoldAttributeValue("userAccountControl") == ""
}

// numberOf returns 0 for an attribute that is missing.
func numberOf(e *ldap.Entry, attribute string) int64 {
	n, _ := strconv.ParseInt(e.GetEqualFoldAttributeValue(attribute), 10, 64)
	return n
}

// whyDisabled returns "" for an enabled account. A lockout after wrong passwords does not count,
// because any stranger can cause one.
func whyDisabled(e *ldap.Entry, now time.Time) string {
	switch expiry := numberOf(e, "accountExpires"); {
	case numberOf(e, "userAccountControl")&flagDisabled != 0,
		strings.EqualFold(e.GetEqualFoldAttributeValue("nsAccountLock"), "true"),
		e.GetEqualFoldAttributeValue("pwdAccountLockedTime") == lockedByAdmin:
		return "the account is disabled in the directory"
	case expiry > 0 && expiry/ticksPerSecond-secondsBefore1970 <= now.Unix():
		return "the account has expired in the directory"
	}
	return ""
}

// checkState returns what an admin should know about the state of an account.
func checkState(e *ldap.Entry, now time.Time) error {
	switch why, flags := whyDisabled(e, now), numberOf(e, computedFlags); {
	case why != "":
		return errors.New(why)
	case flags&flagLockedOut != 0:
		return errors.New("the directory has locked the account after wrong passwords")
	case flags&flagPasswordExpired != 0:
		return errors.New("the user's password has expired or must be changed")
	case hidesState(e):
		return errStateHidden
	}
	return nil
}

// expiredPassword matches Active Directory's answers to a correct password that must be changed.
var expiredPassword = regexp.MustCompile(`\bdata (532|773)\b`)

// bindAs checks a user's password.
func bindAs(conn *ldap.Conn, e *ldap.Entry, password string, now time.Time) error {
	if why := whyDisabled(e, now); why != "" {
		return rejected("%s", why)
	}
	err := conn.Bind(e.DN, password)
	switch {
	case !ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials,
		ldap.LDAPResultInappropriateAuthentication, ldap.LDAPResultUnwillingToPerform,
		ldap.LDAPResultConstraintViolation, ldap.LDAPResultInsufficientAccessRights):
		return err
	case expiredPassword.MatchString(err.Error()):
		return errPasswordExpired
	}
	return rejected("the directory refused the password, or the account is locked")
}
