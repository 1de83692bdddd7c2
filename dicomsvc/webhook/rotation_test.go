package webhook

import (
	"crypto/rand"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func TestAReplacedSecretSignsForADay(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	host := f.allowed(nil).URL
	f.hosts.cfg.Rand = rand.Reader
	allowance, err := f.hosts.Allow(t.Context(), ann, AllowRequest{Host: host, NewSecret: true})
	must(t, err)
	_, err = f.hosts.Allow(t.Context(), ann, AllowRequest{Host: host, Names: true})
	must(t, err)
	before, err := standardwebhooks.NewWebhookRaw(key)
	must(t, err)
	after, err := standardwebhooks.NewWebhook(allowance.Secret)
	must(t, err)
	for age, wantOld := range map[time.Duration]bool{23 * time.Hour: true, 25 * time.Hour: false} {
		f.sink.cfg.Now = func() time.Time { return now.Add(age) }
		got, err := f.deliver()
		must(t, err)
		body, header := []byte(got[0].body), got[0].header
		must(t, after.VerifyIgnoringTimestamp(body, header))
		if err := before.VerifyIgnoringTimestamp(body, header); (err == nil) != wantOld {
			t.Errorf("the old secret after %v: %v", age, err)
		}
	}
}
