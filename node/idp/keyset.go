package idp

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	// keysAgeMax is how long a key that the provider has withdrawn can still be trusted.
	keysAgeMax = 5 * time.Minute
	// keysPause is the least time between two fetches. Forged tokens cannot cause more.
	keysPause = time.Second
)

// algorithms are the signatures that a provider may use. None of them has a shared secret.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

var errSignature = errors.New("no key of the provider made the signature")

// A keySet holds the signing keys of an OpenID provider. It replaces the key set of go-oidc, which
// never forgets a withdrawn key and asks the provider once for every forged token.
type keySet struct {
	url      string
	client   *http.Client
	now      func() time.Time
	fetching semaphore // of one
	latest   atomic.Pointer[fetchedKeys]
}

// fetchedKeys is the result of one fetch. After a failure it keeps the keys from before.
type fetchedKeys struct {
	keys []jose.JSONWebKey
	at   time.Time
	err  error
}

func newKeySet(url string, client *http.Client, now func() time.Time) *keySet {
	s := &keySet{url: url, client: client, now: now, fetching: make(semaphore, 1)}
	s.latest.Store(&fetchedKeys{})
	return s
}

// VerifySignature returns the payload of a JWT. It fetches the keys again if they are old or if
// none of them fits. While the provider cannot be reached, the known keys stay valid.
func (s *keySet) VerifySignature(ctx context.Context, token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, errors.New("the token is not a JWT with a public-key signature")
	}
	known := s.latest.Load()
	if s.now().Sub(known.at) < keysAgeMax {
		if payload, ok := known.verify(signed); ok {
			return payload, nil
		}
	}
	if known, err = s.refresh(ctx, known); err != nil {
		return nil, unreachable(err)
	}
	if payload, ok := known.verify(signed); ok {
		return payload, nil
	}
	if known.err != nil {
		return nil, unreachable(known.err)
	}
	return nil, errSignature
}

func (f *fetchedKeys) verify(signed *jose.JSONWebSignature) ([]byte, bool) {
	id := signed.Signatures[0].Header.KeyID
	for _, key := range f.keys {
		if id == "" || id == key.KeyID {
			if payload, err := signed.Verify(key); err == nil {
				return payload, true
			}
		}
	}
	return nil, false
}

// refresh returns a result that is newer than old. Callers that wait together share one fetch.
func (s *keySet) refresh(ctx context.Context, old *fetchedKeys) (*fetchedKeys, error) {
	if err := s.fetching.acquire(ctx); err != nil {
		return nil, err
	}
	defer s.fetching.release()
	if latest := s.latest.Load(); latest != old {
		return latest, nil
	}
	if age := s.now().Sub(old.at); age < keysPause {
		select {
		case <-time.After(keysPause - max(age, 0)):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	keys, err := s.fetch(context.WithoutCancel(ctx))
	if err != nil {
		keys = old.keys
	}
	latest := &fetchedKeys{keys, s.now(), err}
	s.latest.Store(latest)
	return latest, nil
}

// fetch returns the provider's public signing keys. It skips keys of unknown types.
func (s *keySet) fetch(ctx context.Context) (keys []jose.JSONWebKey, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url, nil)
	if err != nil {
		return nil, err
	}
	var set struct{ Keys []json.RawMessage }
	if err := fetchJSON(s.client, req, &set); err != nil {
		return nil, err
	}
	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	return keys, nil
}
