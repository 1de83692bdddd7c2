package idp

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/go-ldap/ldap/v3"
)

const (
	// inChain is the matching rule that follows nested groups.
	inChain  = ":1.2.840.113556.1.4.1941:"
	anyGroup = "(|(objectClass=group)(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)" +
		"(objectClass=posixGroup)(member=*)(uniqueMember=*))"
	// groupsMax bounds the groups of one user.
	groupsMax = 16384
	// These are flags in Active Directory's groupType.
	groupBuiltIn  = 0x1
	groupSecurity = 0x80000000
)

// accountOf adds the groups to a user's entry. With an error, it returns the groups found so far.
func (d *directory) accountOf(ctx context.Context, user *ldap.Entry) (account, error) {
	found := account{name: d.nameOf(user)}
	found.groups, _ = memberOf(user)
	err := d.ask(ctx, func(conn *ldap.Conn) (err error) {
		found.groups, found.namesakes, err = d.groupsOf(conn, user)
		return err
	})
	return found, err
}

// groupsOf returns distinguished names. With an error, it returns the groups found so far.
func (d *directory) groupsOf(conn *ldap.Conn, user *ldap.Entry) (groups, namesakes []string, _ error) {
	groups, err := directGroups(conn, user)
	if err != nil {
		return groups, nil, err
	}
	var more []string
	if isActiveDirectory(user) {
		more, err = d.nestedGroups(conn, user, groups)
	} else {
		more, err = d.listingGroups(conn, user)
	}
	isDirect := membership(groups)
	for _, group := range slices.DeleteFunc(more, isDirect) {
		switch isNamesake, failed := d.isNamesake(conn, group); {
		case failed != nil:
			err = cmp.Or(err, failed)
		case isNamesake:
			namesakes = append(namesakes, group)
		default:
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups), namesakes, err
}

// isNamesake reports whether a group outside the base DN shares a mapped name with another group.
// The admin may have meant the other group.
func (d *directory) isNamesake(conn *ldap.Conn, group string) (bool, error) {
	if !d.mapsByName(group) {
		return false, nil
	}
	base, err1 := ldap.ParseDN(d.BaseDN)
	dn, err2 := ldap.ParseDN(group)
	if err := cmp.Or(err1, err2); err != nil || base.EqualFold(dn) || base.AncestorOfFold(dn) {
		return false, err
	}
	name := shortName(group)
	result, err := d.searchDomain(conn, "(&"+equals("cn", name)+anyGroup+")", noAttributes)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(result.Entries, func(other *ldap.Entry) bool {
		return !strings.EqualFold(other.DN, group) && strings.EqualFold(shortName(other.DN), name)
	}), nil
}

// mapsByName reports whether a mapping has the short name of a group.
func (d *directory) mapsByName(group string) bool {
	name := strings.ToLower(shortName(group))
	return slices.ContainsFunc(d.mappings, func(m Mapping) bool { return strings.ToLower(m.Group) == name })
}

// ambiguity explains why a namesake has not given the user a role.
func (a account) ambiguity() error {
	for _, group := range a.namesakes {
		if name := shortName(group); !membership(a.groups)(name) {
			return fmt.Errorf("several groups are named %q, so that name gives no role through %q; "+
				"map the intended group by its whole DN", name, group)
		}
	}
	return nil
}

// directGroups reads all ranges of memberOf.
func directGroups(conn *ldap.Conn, user *ldap.Entry) ([]string, error) {
	groups, next := memberOf(user)
	for next != "" {
		if len(groups) > groupsMax {
			return groups, fmt.Errorf("the user is in more than %d groups", groupsMax)
		}
		e, err := readEntry(conn, user.DN, anyEntry, next)
		if err != nil || e == nil {
			return groups, err
		}
		var more []string
		more, next = memberOf(e)
		groups = append(groups, more...)
	}
	return groups, nil
}

// searchDomain searches from the root of the domain, or from the base DN if that root is closed.
func (d *directory) searchDomain(conn *ldap.Conn, filter string, attributes ...string) (*ldap.SearchResult, error) {
	if root, _ := domainOf(d.BaseDN); root != "" {
		result, err := searchTree(conn, root, groupsMax, filter, attributes...)
		if !ldap.IsErrorAnyOf(err, ldap.LDAPResultNoSuchObject, ldap.LDAPResultReferral,
			ldap.LDAPResultInsufficientAccessRights, ldap.LDAPResultUnwillingToPerform) {
			return result, err
		}
	}
	return searchTree(conn, d.BaseDN, groupsMax, filter, attributes...)
}

// listingGroups finds the groups that list a user. A login name may be another person's outside the
// base DN, so only the user's DN counts there.
func (d *directory) listingGroups(conn *ldap.Conn, user *ldap.Entry) (groups []string, err error) {
	add := func(result *ldap.SearchResult, err error) error {
		if err == nil {
			for _, group := range result.Entries {
				groups = append(groups, group.DN)
			}
		}
		return err
	}
	byName := equals("memberUid", d.nameOf(user))
	byDN := equals("member", user.DN) + equals("uniqueMember", user.DN)
	err = add(searchTree(conn, d.BaseDN, groupsMax, "(|"+byName+byDN+")", noAttributes))
	if err == nil {
		err = add(d.searchDomain(conn, "(|"+byDN+equals("member"+inChain, user.DN)+")", noAttributes))
	}
	return groups, err
}

// nestedGroups returns the mapped groups that a user of Active Directory is in indirectly. It asks
// only about mapped groups, because a search of all groups takes too long in a large domain.
func (d *directory) nestedGroups(conn *ldap.Conn, user *ldap.Entry, direct []string) (groups []string, _ error) {
	isDirect := membership(direct)
	var terms strings.Builder
	for _, m := range d.mappings {
		if !isDirect(m.Group) {
			terms.WriteString(equals("cn", shortName(m.Group)))
		}
	}
	if terms.Len() == 0 {
		return nil, nil
	}
	mapped, err := d.searchDomain(conn, "(&(objectClass=group)(|"+terms.String()+"))", "objectSid", "groupType")
	if err != nil {
		return nil, err
	}
	var sids []string // stays empty if the server withholds them; inChain then decides
	if e, err := readEntry(conn, user.DN, anyEntry, "tokenGroups"); err == nil && e != nil {
		sids = e.GetEqualFoldAttributeValues("tokenGroups")
	}
	withName := map[string]int{}
	for _, group := range mapped.Entries {
		withName[strings.ToLower(shortName(group.DN))]++
	}
	for _, group := range mapped.Entries {
		isMember := slices.Contains(sids, group.GetEqualFoldAttributeValue("objectSid"))
		// tokenGroups lacks distribution groups, and puts everybody in the built-in group Users.
		isListed := numberOf(group, "groupType")&(groupSecurity|groupBuiltIn) == groupSecurity
		// It also follows the primary group, through which a namesake could admit the whole domain.
		isDoubtful := isMember && withName[strings.ToLower(shortName(group.DN))] > 1 &&
			d.mapsByName(group.DN)
		if len(sids) == 0 || !isListed || isDoubtful {
			e, err := readEntry(conn, user.DN, equals("memberOf"+inChain, group.DN), noAttributes)
			if err != nil {
				return groups, err
			}
			isMember = e != nil
		}
		if isMember {
			groups = append(groups, group.DN)
		}
	}
	return groups, nil
}

// shortName returns the first value of a distinguished name, and any other name unchanged.
func shortName(name string) string {
	if dn, err := ldap.ParseDN(name); err == nil && len(dn.RDNs) > 1 && len(dn.RDNs[0].Attributes) > 0 {
		return dn.RDNs[0].Attributes[0].Value
	}
	return name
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
