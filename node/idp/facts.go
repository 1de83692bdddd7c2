package idp

import "cmp"

// Facts are labels and values for people to read. The values are not escaped.
type Facts [][2]string

func (f *Facts) add(label string, values ...string) {
	for _, value := range values {
		*f = append(*f, [2]string{label, value})
	}
}

// Facts describes the provider.
func (s Spec) Facts() (f Facts) {
	f.add("name", s.Name)
	if o := s.OIDC; o != nil {
		f.add("issuer", o.Issuer)
		f.add("client ID", o.ClientID)
		f.add("redirect URI", Start{Provider: s.Name, Origin: "https://HOST:PORT"}.redirectURI())
		f.add("audience", o.Audiences...)
		f.add("scope", o.Scopes...)
		f.add("name claim", o.NameClaim)
		f.add("groups claim", o.GroupsClaim)
	}
	if l := s.LDAP; l != nil {
		f.add("server", l.URLs...)
		f.add("base DN", l.BaseDN)
		f.add("bind DN", cmp.Or(l.BindDN, "none (anonymous)"))
		f.add("user filter", l.UserFilter)
	}
	if s.CA != "" {
		f.add("trusts", "only the CA that was registered with it")
	}
	for _, m := range s.Groups {
		f.add("group", m.Group+" gives "+m.Grant.String())
	}
	return f
}

// Facts lists the results of the test.
func (r Report) Facts() (f Facts) {
	f.add("ok", r.Passed...)
	if r.User != "" {
		f.add("user", r.User)
	}
	f.add("group", r.Groups...)
	for _, grant := range r.Grants {
		f.add("role", grant.String()+", from "+grant.Because)
	}
	f.add("FAILED", r.Problems...)
	return f
}
