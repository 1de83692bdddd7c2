package config

import (
	"strings"
	"testing"
)

func TestHL7Settings(t *testing.T) {
	for _, c := range []struct {
		hl7  HL7Config
		want string // the setting at fault
	}{
		{HL7Config{}, ""},
		{HL7Config{Listen: "0.0.0.0:2575"}, ""},
		{HL7Config{Listen: "2575"}, "hl7.listen"},
		{HL7Config{Listen: "0.0.0.0:2575", AnySender: true}, "hl7.listen"},
		{HL7Config{TLS: HL7TLSConfig{Listen: ":2576"}}, "hl7.tls.cert"},
		{HL7Config{TLS: HL7TLSConfig{Listen: ":2576", Cert: "c"}}, "hl7.tls.cert"},
		{HL7Config{Listen: ":2575", TLS: HL7TLSConfig{ClientCA: "ca"}}, "hl7.tls.client_ca"},
	} {
		cfg := Config{Dir: "d", HL7: c.hl7}
		cfg.Fill()
		got := ""
		if err := cfg.Validate(); err != nil {
			got, _, _ = strings.Cut(err.Error(), ":")
		}
		if got != c.want {
			t.Errorf("%+v: fault of %q, want %q", c.hl7, got, c.want)
		}
	}
}
