//go:build full && long

package idp

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/go-ldap/ldap/v3"
	"golang.org/x/text/encoding/unicode"

	"osteon/node/config"
	"osteon/node/idp/idptest"
	"osteon/node/people"
)

const (
	sambaRoot  = "dc=example,dc=org"
	sambaStaff = "ou=Staff," + sambaRoot
)

// A samba is an administrator's connection to the domain controller.
type samba struct {
	*ldap.Conn
	ca string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func staffDN(name string) string { return `cn=Müller\, ` + name + "," + sambaStaff }

func (s samba) add(t *testing.T, dn, class string, attributes values) string {
	request := ldap.NewAddRequest(dn, nil)
	request.Attribute("objectClass", []string{class})
	for name, list := range attributes {
		request.Attribute(name, list)
	}
	must(t, s.Add(request))
	return dn
}

func (s samba) set(t *testing.T, user, attribute, value string) {
	request := ldap.NewModifyRequest(staffDN(user), nil)
	request.Replace(attribute, []string{value})
	must(t, s.Modify(request))
}

// populate puts everybody in radiology through two other groups, and bob also in pacs-admins through
// a distribution group. The groups are outside the users' subtree.
func (s samba) populate(t *testing.T) {
	password, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().
		String(`"` + idptest.SambaPassword + `"`)
	must(t, err)
	s.add(t, sambaStaff, "organizationalUnit", nil)
	var staff []string
	for _, name := range []string{"osteon", "alice", "bob", "disabled", "expired", "deleted", "fresh"} {
		staff = append(staff, s.add(t, staffDN(name), "user", values{
			"sAMAccountName": {name}, "userPrincipalName": {name + ".m@example.org"},
			"unicodePwd": {password}, "userAccountControl": {"512"},
		}))
	}
	const security, distribution = "-2147483646", "2"
	group := func(name, kind string, members ...string) string {
		return s.add(t, "cn="+name+",cn=Users,"+sambaRoot, "group", values{"groupType": {kind}, "member": members})
	}
	group("radiology", security, group("ct", security, group("night", security, staff...)))
	group("pacs-admins", distribution, group("it", distribution, staffDN("bob")))
	for i := range 1100 {
		group(fmt.Sprint("list", i), distribution, staffDN("bob"))
	}
}

func (s samba) registry(t *testing.T, url, base string) *Registry {
	rec := ldapRecord(url)
	rec.CA, rec.Secret = s.ca, idptest.SambaPassword
	rec.LDAP.BaseDN, rec.LDAP.BindDN = base, staffDN("osteon")
	rec.Groups = append(slices.Clone(rec.Groups), Mapping{"Users", testGroups[1].Grant}) // must match nobody
	return NewRegistry(new(memoryCatalog).put(t, rec), config.Env{})
}

func TestSamba(t *testing.T) {
	if !idptest.InNamespace(t) {
		return
	}
	ca, err := os.ReadFile(idptest.StartSamba(t))
	must(t, err)
	trust, err := trusting(string(ca), nil)
	must(t, err)
	conn, err := ldap.DialURL("ldaps://127.0.0.1", ldap.DialWithTLSConfig(trust))
	must(t, err)
	defer conn.Close()
	must(t, conn.Bind("Administrator@example.org", idptest.SambaPassword))
	s := samba{conn, string(ca)}
	s.populate(t)
	t.Run("names and groups", s.testSignIn)
	t.Run("states of accounts", s.testStates)
	t.Run("pages", func(t *testing.T) {
		result, err := searchTree(conn, sambaRoot, groupsMax, "(cn=list*)", noAttributes)
		if must(t, err); len(result.Entries) != 1100 || slices.ContainsFunc(result.Referrals, mayHoldUsers) {
			t.Errorf("got %d groups and the referrals %q", len(result.Entries), result.Referrals)
		}
	})
}

func (s samba) testSignIn(t *testing.T) {
	const alice = "alice [radiology]"
	for url, base := range map[string]string{
		"ldaps://127.0.0.1": sambaStaff, "ldap://127.0.0.1": sambaRoot, "ldaps://127.0.0.1:3269": sambaRoot,
	} {
		r := s.registry(t, url, base)
		for typed, want := range map[string]string{
			"ALICE": alice, `hosp\alice`: alice, "alice.m@example.org": alice, "alice@example.org": alice,
			"bob": "bob [radiology pacs-admins]", `other\alice`: " []",
		} {
			id, err := r.CheckPassword(t.Context(), "corp", typed, idptest.SambaPassword)
			if got := fmt.Sprint(id.Name, " ", id.Groups); got != want || errors.Is(err, ErrUnreachable) {
				t.Errorf("%s at %s: got %s, %v; want %s", typed, url, got, err, want)
			}
		}
	}
}

func (s samba) testStates(t *testing.T) {
	ctx, r := t.Context(), s.registry(t, "ldaps://127.0.0.1", sambaStaff)
	users := []string{"alice", "disabled", "expired", "deleted", "fresh"}
	if got, err := r.Disabled(ctx, "corp", users); err != nil || len(got) > 0 {
		t.Fatalf("at first: got %q, %v", got, err)
	}
	s.set(t, "disabled", "userAccountControl", "514")
	s.set(t, "expired", "accountExpires", "130000000000000000")
	s.set(t, "fresh", "pwdLastSet", "0")
	must(t, s.Del(ldap.NewDelRequest(staffDN("deleted"), nil)))
	if got, err := r.Disabled(ctx, "corp", users); err != nil || len(got) != 3 || got["alice"]+got["fresh"] != "" {
		t.Errorf("got %q, %v", got, err)
	}
	for user, want := range map[string]string{
		"disabled": "is disabled", "expired": "has expired", "deleted": "no entry", "fresh": "must be changed",
	} {
		if report, err := r.Test(ctx, "corp", user); err != nil || !strings.Contains(fmt.Sprint(report.Problems), want) {
			t.Errorf("test of %s: got %q, %v", user, report.Problems, err)
		}
		_, err := r.CheckPassword(ctx, "corp", user, idptest.SambaPassword)
		if !errors.Is(err, people.ErrRejected) || !strings.Contains(err.Error(), want) {
			t.Errorf("sign-in of %s: got %v", user, err)
		}
	}
	if _, err := r.CheckPassword(ctx, "corp", "fresh", "wrong"); err == nil || errors.Is(err, errPasswordExpired) {
		t.Errorf("a wrong password: got %v", err)
	}
}
