package people

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func FuzzSessionToken(f *testing.F) {
	f.Add(sessionPrefix + tokenEncoding.EncodeToString([]byte(`{"id":"1","name":"a","provider":"p","groups":["g"],"expires":"2030-01-01T00:00:00Z"}`)) + ".mac")
	f.Add(sessionPrefix + ".")
	f.Fuzz(func(t *testing.T, token string) {
		c, body, mac, ok := parseToken(token)
		if ok && (!isName(c.String()) || !strings.HasPrefix(token, body) || len(body)+1+len(mac) < len(token)) {
			t.Errorf("%q gives %+v, with the body %q and the MAC %q", token, c, body, mac)
		}
	})
}

func TestTheCookieIsSecureBehindEachKindOfProxy(t *testing.T) {
	for _, field := range [][2]string{{"Forwarded", "for=192.0.2.1;proto=https"}, {"X-Forwarded-Proto", "https, http"}} {
		r := httptest.NewRequest("GET", "/", nil)
		if r.Header.Set(field[0], field[1]); !Cookie(r, Ticket{}).Secure {
			t.Errorf("%q gives a plain cookie", field)
		}
	}
}
