package idp_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"osteon/node/idp"
	"osteon/node/nodetest"
	"osteon/node/people"
	"osteon/node/role"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func TestScopesNeedEdition6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{Seed: 1})
		defer r.Close()
		r.Found("a1", "a")
		r.AwaitReady()
		m := r.Nodes()[0].Node().Member()
		s := idp.NewService(idp.NewRegistry(m.Catalog(), m.Env()), m, people.New(people.Config{Member: m}))
		for _, c := range []struct {
			edition int
			scopes  []string
			want    error
		}{{5, nil, nil}, {5, []string{"s"}, catalog.ErrEdition}, {6, []string{"s"}, nil}} {
			if err := m.Do(t.Context(), m.System(), setting.Edition.Put(c.edition)); err != nil {
				t.Fatal(err)
			}
			r.Await("the edition counts", func() bool { return m.Catalog().Reached(6) == (c.edition == 6) })
			_, err := s.Add(t.Context(), m.System(), idp.Registration{Replace: true, Spec: idp.Spec{
				Name:   "sso",
				OIDC:   &idp.OIDCSpec{Issuer: "https://127.0.0.1", ClientID: "c", Scopes: c.scopes},
				Groups: []idp.Mapping{{Group: "g", Grant: role.Grant{Role: role.Clinician}}},
			}})
			if !errors.Is(err, c.want) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
	})
}
