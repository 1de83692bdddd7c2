package role

import (
	"encoding/json"
	"reflect"
	"testing"

	"osteon/dicomsvc/access"
)

func TestLimitsOfSeveralGrants(t *testing.T) {
	north := Grant{Role: Clinician, Issuers: []string{"NORTH"}}
	south := Grant{Role: Curator, Sites: []string{"b"}}
	for name, c := range map[string]struct {
		grants  []Grant
		act     access.Action
		want    []access.Limit
		limited bool
	}{
		"limits add up":                {[]Grant{north, south}, access.Query, []access.Limit{{Issuers: north.Issuers}, {Sites: south.Sites}}, true},
		"an unlimited grant wins":      {[]Grant{north, {Role: Curator}}, access.Query, nil, false},
		"viewing does not widen edits": {[]Grant{{Role: Clinician}, south}, access.Curate, []access.Limit{{Sites: south.Sites}}, true},
		"an operator widens nothing":   {[]Grant{north, {Role: Operator}}, access.Retrieve, []access.Limit{{Issuers: north.Issuers}}, true},
		"no worklist under a limit":    {[]Grant{north}, access.Worklist, nil, true},
		"no MPPS under a limit":        {[]Grant{north}, access.MPPS, nil, true},
		"an unreadable view":           {[]Grant{{Role: Clinician, View: []string{"Nonsense=1"}}}, access.Query, nil, true},
		"a limited admin":              {[]Grant{{Role: Admin, Sites: south.Sites}}, access.Query, nil, true},
		"an unknown role":              {[]Grant{{Role: "root"}}, access.Query, nil, true},
		"a view does not limit store":  {[]Grant{{Role: Store, View: []string{"Modality=CT"}}}, access.Store, nil, false},
	} {
		if got, limited := Limits(c.grants, c.act); limited != c.limited || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, %t; want %+v, %t", name, got, limited, c.want, c.limited)
		}
	}
}

func TestPeopleCannotHaveTheRolesOfTokens(t *testing.T) {
	for _, r := range []Role{Read, Store} {
		if _, err := (Grant{Role: r}).Clean(nil); err == nil {
			t.Errorf("a person can have the role %s", r)
		}
	}
}

// The catalog stores grants in this form.
func TestStoredGrant(t *testing.T) {
	const stored = `{"role":"clinician","sites":["a"],"issuers":["X"],"view":["Modality=CT"],"because":"token"}`
	want := Grant{Role: Clinician, Sites: []string{"a"}, Issuers: []string{"X"}, View: []string{"Modality=CT"}, Because: "token"}
	var got Grant
	if err := json.Unmarshal([]byte(stored), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
