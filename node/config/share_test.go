package config

import "testing"

func TestShareSettings(t *testing.T) {
	for c, want := range map[ShareConfig]string{
		{Listen: Off}:              "",
		{Listen: "127.0.0.1:8443"}: "",
		{Listen: Off, URL: "https://images.test/pacs/"}:                    "",
		{Listen: Off, URL: "http://localhost:8080"}:                        "",
		{Listen: ":443", URL: "https://a.test", TLSCert: "c", TLSKey: "k"}: "",
		{Listen: ":443", URL: "https://a.test"}:                            "share.listen",
		{Listen: ":443", TLSCert: "c", TLSKey: "k"}:                        "share.url",
		{Listen: Off, URL: "http://images.test"}:                           "share.url",
		{Listen: Off, URL: "images.test"}:                                  "share.url",
		{Listen: Off, URL: "https://images.test/#"}:                        "share.url",
		{Listen: "127.0.0.1:8443", TLSCert: "c"}:                           "share.tls_cert",
	} {
		got := ""
		c.validate(func(setting, _ string, _ ...any) { got += setting })
		if got != want {
			t.Errorf("%+v: got a fault in %q; want %q", c, got, want)
		}
	}
}
