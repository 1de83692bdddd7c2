package node

import (
	"errors"
	"reflect"
	"testing"

	"osteon/node/config"
	"osteon/node/idp"
	"osteon/node/role"
)

// A directory with a bind DN is refused without its password, so the second change would fail if
// the first had dropped the secret.
func TestProviderGroupsChangeWithoutTheSecret(t *testing.T) {
	t.Parallel()
	_, client := registryNode(t, func(*config.Config) {})
	ctx := t.Context()
	mapped := func(r role.Role) []idp.Mapping {
		return []idp.Mapping{{Group: "radiology", Grant: role.Grant{Role: r}}}
	}
	directory := &idp.LDAPSpec{URLs: []string{"ldaps://ldap.invalid"}, BaseDN: "dc=example", BindDN: "cn=osteon,dc=example"}
	want, err := client.AddProvider(ctx, idp.Registration{Secret: "secret", Spec: idp.Spec{Name: "corp", LDAP: directory, Groups: mapped(role.Admin)}})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range []role.Role{role.Curator, role.Clinician} {
		want.Groups = mapped(r)
		if _, err := client.SetProviderGroups(ctx, "CORP", want.Groups); err != nil {
			t.Fatal(err)
		}
	}
	for _, groups := range [][]idp.Mapping{nil, mapped("surgeon")} {
		if _, err := client.SetProviderGroups(ctx, "corp", groups); !errors.Is(err, config.ErrUsage) {
			t.Errorf("the groups %v: %v, want ErrUsage", groups, err)
		}
	}
	if _, err := client.SetProviderGroups(ctx, "other", want.Groups); !errors.Is(err, config.ErrNotFound) {
		t.Errorf("an unknown provider: %v, want ErrNotFound", err)
	}
	if got, err := client.Providers(ctx); err != nil || !reflect.DeepEqual(got, []idp.Spec{want}) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
