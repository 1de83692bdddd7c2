//go:build full

package idp

import (
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	"osteon/node/config"
	"osteon/node/idp/idptest"
	"osteon/node/people"
)

func TestPasswordsAreCheckedAtSlapd(t *testing.T) {
	server, other := idptest.StartLDAP(t), idptest.StartLDAP(t)
	registry := func(caFile string, change func(*record), urls ...string) *Registry {
		rec := ldapRecord(urls...)
		rec.Secret = server.BindPassword
		if caFile != "" {
			ca, err := os.ReadFile(caFile)
			if err != nil {
				t.Fatal(err)
			}
			rec.CA = string(ca)
		}
		if change != nil {
			change(&rec)
		}
		return NewRegistry(new(memoryCatalog).put(t, rec), config.Env{})
	}
	bob := people.Identity{Name: "bob", Provider: "corp", Groups: []string{"radiology", "pacs-admins"}}
	failover := registry(server.CAFile, nil, other.TLSURL, server.TLSURL)
	for what, r := range map[string]*Registry{
		"loopback": registry("", nil, server.URL), "StartTLS": registry(server.CAFile, nil, server.URL),
		"LDAPS": registry(server.CAFile, nil, server.TLSURL), "second server": failover,
	} {
		if id, err := r.CheckPassword(t.Context(), "Corp", " BOB", idptest.Password); err != nil || !reflect.DeepEqual(id, bob) {
			t.Errorf("%s: got %+v, %v", what, id, err)
		}
	}

	r := registry("", nil, server.URL)
	for _, c := range [][3]string{
		{"corp", "bob", "wrong"}, {"corp", "bob", ""}, {"corp", "nobody", idptest.Password}, {"other", "bob", idptest.Password},
		{"corp", "b*", idptest.Password}, {"corp", "x)(uid=bob", idptest.Password}, {"corp", "osteon", server.BindPassword},
	} {
		if id, err := r.CheckPassword(t.Context(), c[0], c[1], c[2]); !errors.Is(err, people.ErrRejected) || id.Name != "" {
			t.Errorf("%q: got %+v, %v", c, id, err)
		}
	}
	loose := registry("", func(r *record) { r.LDAP.UserFilter = "(|(uid={user})(uid=*))" }, server.URL)
	if _, err := loose.CheckPassword(t.Context(), "corp", "alice", idptest.Password); !errors.Is(err, people.ErrRejected) {
		t.Errorf("a filter that finds everybody: got %v", err)
	}

	for want, r := range map[string]*Registry{
		"StartTLS failed": registry(other.CAFile, nil, server.URL),
		": TLS failed":    registry("", nil, server.TLSURL),
		"--secret-file":   registry("", func(r *record) { r.Secret = "wrong" }, server.URL),
		"--base-dn":       registry("", func(r *record) { r.LDAP.BaseDN = "dc=other" }, server.URL),
	} {
		if _, err := r.CheckPassword(t.Context(), "corp", "bob", idptest.Password); !errors.Is(err, ErrUnreachable) {
			t.Errorf("%s: got %v", want, err)
		}
		if report, err := r.Test(t.Context(), "corp", ""); err != nil || len(report.Problems) != 1 || !strings.Contains(report.Problems[0], want) {
			t.Errorf("%s: got %+v, %v", want, report, err)
		}
	}
	report, err := failover.Test(t.Context(), "corp", "bob")
	if err != nil || len(report.Problems) != 1 || report.User != "bob@corp" || len(report.Groups) != 2 || len(report.Grants) != 2 {
		t.Errorf("got %+v, %v", report, err)
	}
}

func TestUsersAreRecheckedAtSlapd(t *testing.T) {
	server := idptest.StartLDAP(t)
	rec := ldapRecord(server.URL)
	rec.Secret, rec.LDAP.BaseDN = server.BindPassword, "ou=people,"+server.BaseDN
	rec.LDAP.UserFilter = "(&(sn={user})(!(cn=carol)))"
	r := NewRegistry(new(memoryCatalog).put(t, rec), config.Env{})
	users := []string{"bob", "carol", "gone", "cn=gone," + server.BaseDN}
	if got, err := r.Disabled(t.Context(), "corp", users); err != nil || len(got) != 3 || got["bob"] != "" {
		t.Errorf("got %q, %v", got, err)
	}
	if got, err := r.Identities(t.Context(), "corp", users); err != nil || len(got) != 1 || len(got[0].Groups) != 2 {
		t.Errorf("groups outside the base DN: got %+v, %v", got, err)
	}
}
