package idp

import (
	"bytes"
	"errors"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"osteon/node/config"
	"osteon/node/people"
	"osteon/node/role"
	"osteon/raft/catalog"
)

// A memoryCatalog holds the stored list of providers.
type memoryCatalog struct {
	stored  []byte
	applied uint64
}

func (c *memoryCatalog) Applied() uint64 { return c.applied }

func (c *memoryCatalog) Setting(string) ([]byte, error) {
	if c.stored == nil {
		return nil, catalog.ErrNotFound
	}
	return c.stored, nil
}

func (c *memoryCatalog) put(t testing.TB, records ...record) *memoryCatalog {
	t.Helper()
	var err error
	for i, r := range records {
		if records[i].Spec, err = r.clean(r.Secret, nil); err != nil {
			t.Fatal(err)
		}
	}
	if c.stored, err = encode(records); err != nil {
		t.Fatal(err)
	}
	c.applied++
	return c
}

var testGroups = []Mapping{{"radiology", role.Grant{Role: role.Clinician}}, {"pacs-admins", role.Grant{Role: role.Admin}}}

func oidcRecord(issuer string) record {
	return record{Spec{Name: "sso", OIDC: &OIDCSpec{Issuer: issuer, ClientID: "osteon"}, Groups: testGroups}, "client secret"}
}

func ldapRecord(urls ...string) record {
	l := &LDAPSpec{URLs: urls, BaseDN: "dc=example,dc=org", BindDN: "cn=osteon,dc=example,dc=org"}
	return record{Spec{Name: "corp", LDAP: l, Groups: testGroups}, "bind password"}
}

func TestParseMapping(t *testing.T) {
	for text, want := range map[string]Mapping{
		"radiology=clinician":           {"radiology", role.Grant{Role: role.Clinician}},
		"CN=PACS Admins,DC=org = Admin": {"CN=PACS Admins,DC=org", role.Grant{Role: role.Admin}},
		"ct=curator;site=a;site=b; issuer=X;view=InstitutionName=N*": {"ct",
			role.Grant{Role: role.Curator, Sites: []string{"a", "b"}, Issuers: []string{"X"}, View: []string{"InstitutionName=N*"}}},
	} {
		if got, err := ParseMapping(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "radiology", "radiology=king", "a=clinician;", "a=clinician;site=", "a=clinician;sight=b", "a=read"} {
		if _, err := ParseMapping(text); !errors.Is(err, config.ErrUsage) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestUnsafeOrIncompleteProvidersAreRefused(t *testing.T) {
	o, l := func() record { return oidcRecord("https://login.example.org") }, func() record { return ldapRecord("ldaps://dc.example.org") }
	for _, c := range []struct {
		base   func() record
		change func(*record)
		want   string
	}{
		{o, func(r *record) { r.Name = "a@b" }, "want letters"},
		{o, func(r *record) { r.Name = ".." }, "a letter or a digit"},
		{o, func(r *record) { r.OIDC = nil }, "either"},
		{o, func(r *record) { r.LDAP = l().LDAP }, "either"},
		{o, func(r *record) { r.OIDC.Issuer = "http://login.example.org" }, "want https"},
		{o, func(r *record) { r.OIDC.Issuer += "/.well-known/openid-configuration" }, "the issuer itself"},
		{o, func(r *record) { r.OIDC.ClientID = "" }, "--client-id"},
		{o, func(r *record) { r.OIDC.Audiences = []string{""} }, "none of them empty"},
		{o, func(r *record) { r.CA = "text" }, "no certificate"},
		{o, func(r *record) { r.Secret = "two\nlines" }, "one line"},
		{o, func(r *record) { r.Groups = nil }, "--group"},
		{o, func(r *record) { r.Groups = []Mapping{{"", testGroups[0].Grant}} }, "bytes of text"},
		{o, func(r *record) { r.Groups = []Mapping{{"a", role.Grant{Role: role.Admin, Issuers: []string{"X"}}}} }, "cannot be limited"},
		{l, func(r *record) { r.LDAP.URLs = []string{"ldapi:///run/slapd"} }, "want ldaps://"},
		{l, func(r *record) { r.LDAP.URLs = []string{"ldap://u:p@dc.example.org"} }, "want ldaps://"},
		{l, func(r *record) { r.LDAP.BaseDN = "" }, "--base-dn"},
		{l, func(r *record) { r.Secret = "" }, "together with its password"},
		{l, func(r *record) { r.LDAP.UserFilter = "(uid=alice)" }, "user filter"},
		{l, func(r *record) { r.LDAP.UserFilter = "(uid={user}" }, "user filter"},
	} {
		r := c.base()
		c.change(&r)
		if _, err := r.clean(r.Secret, nil); !errors.Is(err, config.ErrUsage) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("want %q, got %v", c.want, err)
		}
	}
}

func TestStoredFormat(t *testing.T) {
	golden, err := os.ReadFile("testdata/providers-v1.json")
	if err != nil {
		t.Fatal(err)
	}
	stored := new(memoryCatalog).put(t, ldapRecord("ldaps://dc.example.org"), oidcRecord("https://login.example.org")).stored
	if !bytes.Equal(stored, bytes.TrimSpace(golden)) {
		t.Errorf("stored as\n%s", stored)
	}
	if records, err := decode(golden); err != nil || len(records) != 2 || records[1].Secret != "client secret" {
		t.Errorf("read as %+v, %v", records, err)
	}
}

func TestGrantsFollowTheCatalog(t *testing.T) {
	cat := new(memoryCatalog)
	r := NewRegistry(cat, config.Env{})
	alice := people.Identity{Name: "alice", Provider: "sso", Groups: []string{"radiology"}}
	if _, known := r.Grants(alice); known || r.Any() {
		t.Fatal("an empty catalog has a provider")
	}
	rec := oidcRecord("https://login.example.org")
	cat.put(t, rec)
	want := []role.Grant{{Role: role.Clinician, Because: "group radiology at provider sso"}}
	if got, known := r.Grants(alice); !known || !r.Any() || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
	rec.Groups = testGroups[1:]
	cat.put(t, rec)
	if got, known := r.Grants(alice); !known || got != nil {
		t.Errorf("a removed mapping gives %+v", got)
	}
	*cat = memoryCatalog{[]byte(`{"version":2}`), cat.applied + 1}
	if _, known := r.Grants(alice); known || !r.Any() {
		t.Error("a list in a newer format admits people or anonymous callers")
	}
}

func TestDirectoryGroupsMatchByNameOrDN(t *testing.T) {
	isMember := membership([]string{`CN=Radiology\, North,OU=Groups,DC=example,DC=org`, "cn=cn=x,dc=org", "no DN"})
	for name, want := range map[string]bool{
		"radiology, north": true, `cn=radiology\2C north, ou=groups, dc=example, dc=org`: true,
		`cn=Radiology\, North,ou=Other,dc=example,dc=org`: false, "radiology": false, "Groups": false, "no DN": false,
	} {
		if isMember(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}

func FuzzSignInInput(f *testing.F) {
	for _, seed := range []string{"a=clinician;site=b", "*)(uid=*", "/a?b", `/\host`, "e30.e30", "eyJhbGciOiJFUzI1NiJ9.e30.AA", `{"version":1,"providers":[{}]}`} {
		f.Add(seed)
	}
	fl := flow{NewRegistry(new(memoryCatalog), config.Env{}), testMAC}
	f.Fuzz(func(t *testing.T, text string) {
		if m, err := ParseMapping(text); err == nil && !slices.Contains(role.OfPeople(), m.Grant.Role) {
			t.Errorf("the role is %q", m.Grant.Role)
		}
		if filter := (LDAPSpec{UserFilter: "(uid={user})"}).filterFor(text); strings.ContainsAny(filter[1:len(filter)-1], "()*") {
			t.Errorf("the name changed the filter to %s", filter)
		}
		if u, err := url.Parse(text); isLocalPath(text) && err == nil && u.Host+u.Scheme != "" {
			t.Errorf("%q leaves the host", text)
		}
		if _, err := fl.open("sso", text); err == nil {
			t.Error("a state passed without the key")
		}
		NewRegistry(&memoryCatalog{stored: []byte(text)}, config.Env{}).Any()
		membership([]string{text})(text)
		peek(text)
		ParseMappings(text)
		domainOf(text)
		shortName(text)
	})
}
