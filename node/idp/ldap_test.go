package idp

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"osteon/node/config"
	"osteon/node/people"
)

// These tests script what the real servers of the other tests cannot show: a forest, ranges, and a
// search that runs out of time.

type values = map[string][]string

// A script answers a search with entries and a result code. It sees the first attribute asked for.
type script func(base, filter, attribute string) ([]*ldap.Entry, int)

func packet(class ber.Class, tag ber.Tag, parts ...any) *ber.Packet {
	p := ber.Encode(class, ber.TypeConstructed, tag, nil, "")
	for _, part := range parts {
		switch part := part.(type) {
		case string:
			p.AppendChild(ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, part, ""))
		case int:
			p.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, part, ""))
		case *ber.Packet:
			p.AppendChild(part)
		}
	}
	return p
}

func sequence(parts ...any) *ber.Packet { return packet(ber.ClassUniversal, ber.TagSequence, parts...) }

// serve accepts every password.
func (s script) serve(conn net.Conn) {
	for {
		request, err := ber.ReadPacket(conn)
		if err != nil {
			return
		}
		send := func(tag ber.Tag, parts ...any) {
			conn.Write(sequence(request.Children[0], packet(ber.ClassApplication, tag, parts...)).Bytes())
		}
		op := request.Children[1]
		if op.Tag == ldap.ApplicationBindRequest {
			send(ldap.ApplicationBindResponse, 0, "", "")
			continue
		}
		filter, _ := ldap.DecompileFilter(op.Children[6])
		entries, code := s(op.Children[0].Data.String(), filter, op.Children[7].Children[0].Data.String())
		for _, e := range entries {
			attributes := sequence()
			for _, a := range e.Attributes {
				attributes.AppendChild(sequence(a.Name, packet(ber.ClassUniversal, ber.TagSet, a.Values[0])))
			}
			send(ldap.ApplicationSearchResultEntry, e.DN, attributes)
		}
		send(ldap.ApplicationSearchResultDone, code, "", "")
	}
}

func (s script) registry(t *testing.T) *Registry {
	return s.registryOf(t, ldapRecord("ldap://127.0.0.1"))
}

func (s script) registryOf(t *testing.T, rec record) *Registry {
	dial := func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go s.serve(server) // ends when the client closes
		return client, nil
	}
	return NewRegistry(new(memoryCatalog).put(t, rec), config.Env{Dial: dial})
}

func bobIn(domain, control string, more values) *ldap.Entry {
	more["sAMAccountName"], more["objectSid"] = []string{"Bob"}, []string{"sid"}
	more["userAccountControl"] = []string{control}
	return ldap.NewEntry("cn=Bob,"+domain, more)
}

func TestRangesCountAlthoughTheGroupSearchFails(t *testing.T) {
	for last, want := range map[string]error{"radiology": nil, "kitchen": ErrUnreachable} {
		r := script(func(base, _, attribute string) ([]*ldap.Entry, int) {
			switch attribute {
			case "memberOf":
				return []*ldap.Entry{bobIn(base, "512", values{"memberOf;range=0-0": {"cn=a,dc=org"}})}, 0
			case "memberOf;range=1-*":
				return []*ldap.Entry{ldap.NewEntry(base, values{attribute: {"cn=" + last + ",dc=org"}})}, 0
			}
			return nil, ldap.LDAPResultTimeLimitExceeded
		}).registry(t)
		id, err := r.CheckPassword(t.Context(), "corp", "bob", "password")
		if !errors.Is(err, want) || err == nil && !slices.Equal(id.Groups, []string{last}) {
			t.Errorf("%s: got %+v, %v", last, id, err)
		}
		if ids, err := r.Identities(t.Context(), "corp", []string{"bob"}); err == nil || ids != nil {
			t.Errorf("a recheck takes some groups for all: %+v, %v", ids, err)
		}
	}
}

func TestNamesakesInAForestAreTwoUsers(t *testing.T) {
	r := script(func(base, filter, _ string) ([]*ldap.Entry, int) {
		if !strings.Contains(filter, "(sAMAccountName=bob)") {
			return nil, 0
		}
		return []*ldap.Entry{
			bobIn(base, "512", values{}), bobIn("dc=west,"+base, "514", values{}),
			bobIn("dc=east,"+base, "512", values{"msDS-PrincipalName": {`CLINIC\Bob`}}),
		}, 0
	}).registry(t)
	for typed, want := range map[string]string{
		`EXAMPLE\bob`: "Bob", `clinic\bob`: "Bob@east.example.org", "bob@east.example.org": "Bob@east.example.org",
		"bob": "", `other\bob`: "", `west\bob`: "",
	} {
		id, err := r.CheckPassword(t.Context(), "corp", typed, "password")
		if id.Name != want || errors.Is(err, people.ErrRejected) != (want == "") {
			t.Errorf("%s: got %+v, %v", typed, id, err)
		}
	}
	got, err := r.Disabled(t.Context(), "corp", []string{"bob", "bob@east.example.org", "bob@west.example.org", "gone"})
	if err != nil || len(got) != 2 || got["gone"] != people.ReasonMissing || got["bob@west.example.org"] == "" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestAGroupsNamesakeGivesNoRole(t *testing.T) {
	const root = "dc=example,dc=org"
	const staff, bobsGroup = "ou=staff," + root, "cn=admins,ou=lab," + root
	groups := []*ldap.Entry{ldap.NewEntry(bobsGroup, nil), ldap.NewEntry("CN=Admins,"+staff, nil)}
	for _, bob := range []*ldap.Entry{
		bobIn(staff, "512", values{}), ldap.NewEntry("uid=bob,"+staff, values{"uid": {"bob"}}),
	} {
		for _, c := range []struct {
			mapped        string
			groups, roles int
		}{{"admins", 1, 1}, {"admins", 2, 0}, {bobsGroup, 2, 1}} {
			rec := ldapRecord("ldap://127.0.0.1")
			rec.LDAP.BaseDN, rec.Groups = staff, []Mapping{{c.mapped, testGroups[1].Grant}}
			r := script(func(base, filter, attribute string) ([]*ldap.Entry, int) {
				switch {
				case attribute == "memberOf", filter == anyEntry, strings.Contains(filter, bobsGroup):
					return []*ldap.Entry{bob}, 0
				case base != root:
					return nil, 0
				case strings.Contains(filter, bob.DN):
					return groups[:1], 0
				}
				return groups[:c.groups], 0
			}).registryOf(t, rec)
			id, err := r.CheckPassword(t.Context(), "corp", "bob", "password")
			report, _ := r.Test(t.Context(), "corp", "bob")
			explained := strings.Contains(strings.Join(report.Problems, ""), "whole DN")
			if err != nil || len(id.Groups) != c.roles || explained != (c.roles == 0) {
				t.Errorf("%s, %+v: got %q, %v, %q", bob.DN, c, id.Groups, err, report.Problems)
			}
		}
	}
}

func TestAFailingDirectoryDisablesNobody(t *testing.T) {
	for code, want := range map[int]string{0: "not visible", ldap.LDAPResultReferral: "global catalog", ldap.LDAPResultBusy: "Busy"} {
		r := script(func(_, _, _ string) ([]*ldap.Entry, int) { return nil, code }).registry(t)
		got, err := r.Disabled(t.Context(), "corp", []string{"bob"})
		if len(got) > 0 || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestANameInLowerCaseFindsItsUser(t *testing.T) {
	r := script(func(base, filter, _ string) ([]*ldap.Entry, int) {
		if !strings.Contains(filter, equals("uid", "İsmail")) {
			return nil, 0
		}
		return []*ldap.Entry{ldap.NewEntry("cn=x,"+base, values{"uid": {"İsmail"}})}, 0
	}).registry(t)
	if got, err := r.Disabled(t.Context(), "corp", []string{strings.ToLower("İsmail")}); len(got) > 0 || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
