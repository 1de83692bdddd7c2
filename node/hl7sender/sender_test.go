package hl7sender

import (
	"bytes"
	"errors"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"testing"

	"osteon/dicomsvc/hl7/inbox"
	"osteon/erasure/place"
)

var testSites = []place.SiteID{"a", "b"}

func TestTypedSenderIsStoredAsTheGolden(t *testing.T) {
	golden, err := os.ReadFile("testdata/sender-1.json")
	if err != nil {
		t.Fatal(err)
	}
	s, err := clean(inbox.Sender{
		Name: " RIS", Application: "RADIANT ", Facility: "NORTH", From: []string{"10.0.5.0/24", " 10.0.5.0/24", ""},
		Issuer: "NORTH", Issuers: []string{"1.2.3"}, Charset: "8859/1", Zone: "UTC", Site: "A", Ack: "Original", ProcessingID: "t",
		Fields:  map[string]string{"Accession": "orc-2.1", "step-id": ""},
		Address: "ris.example:2575", TLS: true, Notify: []string{"images"},
	}, testSites)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := encode(s); err != nil || !bytes.Equal(got, bytes.TrimSpace(golden)) {
		t.Errorf("stored as %s, %v; want %s", got, err, golden)
	}
	if got, err := decode(golden); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("the golden reads as %+v, %v; want %+v", got, err, s)
	}
}

func TestEveryFaultIsNamedAtOnce(t *testing.T) {
	_, err := clean(inbox.Sender{
		Name: "../x", Application: "a\x1b", Facility: strings.Repeat("f", textCharsMax+1), From: []string{"ris.example"},
		Issuer: "NORTH&1.2.3&ISO", Issuers: []string{`a\b`}, Charset: "runes", Zone: "Mars/Olympus", Site: "z", Ack: "never",
		ProcessingID: "X", Fields: map[string]string{"colour": "OBR-1", "accession": "OBR"}, Address: "ris:0", Notify: []string{"all"},
	}, testSites)
	for _, setting := range strings.Fields("name application facility from issuer issuers charset zone site ack processing_id fields fields.accession address notify") {
		if err == nil || !strings.Contains("\n"+err.Error(), "\n"+setting+": ") {
			t.Errorf("no fault of %s in: %v", setting, err)
		}
	}
	if _, err := clean(inbox.Sender{Name: "RIS", Notify: []string{"images"}}, testSites); err == nil {
		t.Error("notices without an address were accepted")
	}
}

func TestTheMostSpecificSenderWins(t *testing.T) {
	list := []*known{
		compile(inbox.Sender{Name: "engine", Application: Any, From: []string{"10.0.0.0/8"}}),
		load("newer", []byte(`{"version":2,"name":"newer","application":"LAB"}`)),
		compile(inbox.Sender{Name: "ris", Application: "RIS", From: []string{"10.1.0.0/16"}}),
		compile(inbox.Sender{Name: "south", Application: "RIS", Facility: "SOUTH", From: []string{"10.1.0.0/16"}}),
	}
	for _, c := range []struct {
		application, facility, from string
		trial                       bool
		want                        string
		err                         error
	}{
		{"ris", "NORTH", "10.1.0.1", false, "ris", nil},
		{"RIS", "south", "10.1.0.1", false, "south", nil},
		{"", "", "10.2.0.1", false, "engine", nil},
		{"RIS", "", "192.0.2.1", false, "", ErrElsewhere},
		{"RIS", "", "192.0.2.1", true, "", ErrElsewhere},
		{"LAB", "", "192.0.2.1", false, "", ErrUnknown},
		{"LAB", "", "192.0.2.1", true, "LAB", nil},
	} {
		got, err := choose(list, c.trial, c.application, c.facility, netip.MustParseAddr(c.from))
		if got.Name != c.want || !errors.Is(err, c.err) {
			t.Errorf("%+v: got %q, %v", c, got.Name, err)
		}
	}
}

func TestSendersCollideOnlyIfNothingTellsThemApart(t *testing.T) {
	ris := compile(inbox.Sender{Application: "RIS", From: []string{"10.1.0.0/16"}})
	for _, c := range []struct {
		other inbox.Sender
		want  bool
	}{
		{inbox.Sender{Application: "ris"}, true},
		{inbox.Sender{Application: "RIS", From: []string{"10.1.2.3"}}, true},
		{inbox.Sender{Application: "RIS", From: []string{"10.2.2.3"}}, false},
		{inbox.Sender{Application: "RIS", Facility: "SOUTH"}, false},
		{inbox.Sender{Application: Any}, false},
	} {
		if got := ris.collides(compile(c.other)); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.other, got, c.want)
		}
	}
}

func TestApplicationPastedFromAMessage(t *testing.T) {
	whole := compile(inbox.Sender{Name: "whole", Application: "EHR^1.2.3^ISO", Facility: "^1.2.4^ISO"})
	plain := compile(inbox.Sender{Name: "plain", Application: "EHR", Facility: "1.2.4"})
	for want, list := range map[string][]*known{"whole": {whole}, "plain": {whole, plain}} {
		if got, err := choose(list, false, "EHR", "1.2.4", netip.Addr{}); got.Name != want {
			t.Errorf("got %q, %v; want %s", got.Name, err, want)
		}
	}
	if !whole.collides(plain) {
		t.Error("two senders that match the same messages do not collide")
	}
}
