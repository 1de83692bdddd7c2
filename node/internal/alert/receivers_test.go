package alert

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

func readGolden(t testing.TB, name string) string {
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

func TestGoldenFormats(t *testing.T) {
	for _, name := range []string{"receiver-v1.json", "receiver-v2-mail.json", "receiver-v2-webhook.json"} {
		want := readGolden(t, name)
		if got, _ := json.Marshal(decode("it", []byte(want))); string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for _, name := range []string{"ledger-v1.json", "ledger-v1-deferred.json", "ledger-v1-ended.json"} {
		want, r := readGolden(t, name), &replica{ledger: newLedger()}
		if err := r.merge([]byte(want)); string(r.encode()) != want {
			t.Errorf("got %s, %v; want %s", r.encode(), err, want)
		}
	}
}

func mailRequest() Request {
	return Request{Password: "s3cret", Spec: Spec{
		Name: "mail", SMTP: "mail.invalid:25", User: "pacs",
		From: "pacs@example.org", To: []string{"it@example.org"},
	}}
}

func TestWrongRequests(t *testing.T) {
	for want, change := range map[string]func(*Request){
		"the name must":      func(r *Request) { r.Name = "../x" },
		"either a mail":      func(r *Request) { r.Webhook = "https://hook.invalid" },
		"a webhook takes no": func(r *Request) { r.SMTP, r.Webhook = "", "https://hook.invalid" },
		"HOST:PORT":          func(r *Request) { r.SMTP = "mail.invalid" },
		"65535":              func(r *Request) { r.SMTP = "mail.invalid:70000" },
		"one sender":         func(r *Request) { r.From = "" },
		"recipients":         func(r *Request) { r.To = nil },
		"not a mail address": func(r *Request) { r.To[0] += "\r\nBcc: x@example.org" },
		"needs TLS":          func(r *Request) { r.TLS = tlsNone },
		"TLS mode must":      func(r *Request) { r.TLS = "yes" },
		"both a user":        func(r *Request) { r.User = "" },
		"takes no format":    func(r *Request) { r.Format = "slack" },
		"secret together":    func(r *Request) { r.TokenURL = "https://login.invalid" },
		"either a password":  func(r *Request) { r.TokenURL, r.ClientID, r.ClientSecret = "https://login.invalid", "a", "b" },
		"CA is not valid":    func(r *Request) { r.CA = "ca.pem" },
	} {
		r := mailRequest()
		change(&r)
		wantText(t, fmt.Sprint(r.clean()), want)
	}
}

func TestReceivers(t *testing.T) {
	simulate(t, func(w *world) {
		s, ctx := w.last(), w.Context()
		if first, again := w.add("hook"), w.add("hook"); first.Secret == "" || again.Secret != "" {
			t.Errorf("got the secrets %q and %q, want only the first", first.Secret, again.Secret)
		}
		added, err := s.Add(ctx, admin, mailRequest())
		must(w.T, err)
		all, _ := s.List(ctx)
		if shown := fmt.Sprint(added, all); len(all) != 3 || strings.Contains(shown, "s3cret") {
			t.Errorf("got %s, want three receivers without secrets", shown)
		}
		if _, err := s.Add(ctx, admin, mailRequest()); !errors.Is(err, status.ErrConflict) {
			t.Errorf("second add: got %v", err)
		}
		must(w.T, s.Remove(ctx, admin, "mail"))
		if err := s.Remove(ctx, admin, "mail"); !errors.Is(err, status.ErrNotFound) {
			t.Errorf("second removal: got %v", err)
		}
		older := s.cfg
		older.Catalog = newCatalog(w.T, 5)
		if _, err := New(older).Add(ctx, admin, mailRequest()); !errors.Is(err, catalog.ErrEdition) {
			t.Errorf("before the upgrade is finalized: got %v", err)
		}
	})
}

func FuzzAddresses(f *testing.F) {
	f.Add(`"Doe, Jo" <jo@example.org>; it@example.org`)
	f.Fuzz(func(t *testing.T, text string) {
		if got, _ := parseAddresses(text); strings.ContainsAny(list(got), "\r\n") {
			t.Errorf("%q gives %q", text, got)
		}
	})
}

func FuzzLedger(f *testing.F) {
	f.Add(readGolden(f, "ledger-v1.json"))
	f.Fuzz(func(t *testing.T, text string) {
		r := &replica{ledger: newLedger()}
		if r.merge([]byte(text)) != nil {
			return
		}
		newWatch().observe(&r.ledger, view{})
		deferredMessages(&r.ledger, record{ID: "0a1b2c3d4e5f"}, view{})
		if m := nextMessage(&r.ledger, record{}, view{}); m != nil && strings.Contains(m.Subject, "\n") {
			t.Errorf("got the subject %q", m.Subject)
		}
	})
}
