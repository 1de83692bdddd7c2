package people

import (
	"context"
	"crypto/subtle"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/crypto/argon2"
	"golang.org/x/text/unicode/norm"

	"osteon/node/config"
)

const (
	passwordRunesMin = 8
	passwordBytesMax = 1024

	// The cost of a new hash is the minimum that OWASP recommends for argon2id.
	hashKiB    = 19 << 10
	hashPasses = 2
	hashBytes  = 32
	saltBytes  = 16
	// hashesMax bounds the hashes that run at once, and with it their memory and processor time.
	hashesMax = 2
)

// A passwordHash is an argon2id hash with its parameters. It uses one lane.
type passwordHash struct {
	KiB    uint32 `json:"kib"`
	Passes uint32 `json:"passes"`
	Salt   []byte `json:"salt"`
	Sum    []byte `json:"sum"`
}

// noUserHash matches no password. Checking it makes an unknown name cost as much as a known one.
var noUserHash = passwordHash{KiB: hashKiB, Passes: hashPasses, Salt: make([]byte, saltBytes)}

func (s *Service) hashPassword(ctx context.Context, password string) (passwordHash, error) {
	if utf8.RuneCountInString(password) < passwordRunesMin || len(password) > passwordBytesMax {
		return passwordHash{}, fmt.Errorf("%w: a password needs at least %d characters and at most %d bytes", config.ErrUsage, passwordRunesMin, passwordBytesMax)
	}
	h := passwordHash{KiB: hashKiB, Passes: hashPasses, Salt: make([]byte, saltBytes)}
	_, err := io.ReadFull(s.member.Env().Rand, h.Salt)
	if err == nil {
		h.Sum, err = s.derive(ctx, h, password)
	}
	return h, err
}

func (s *Service) matches(ctx context.Context, h passwordHash, password string) (bool, error) {
	sum, err := s.derive(ctx, h, password)
	return err == nil && subtle.ConstantTimeCompare(sum, h.Sum) == 1, err
}

// derive normalizes the password first, because keyboards encode accented letters in two ways.
func (s *Service) derive(ctx context.Context, h passwordHash, password string) ([]byte, error) {
	if err := acquire(ctx, s.hashing); err != nil {
		return nil, err
	}
	defer func() { <-s.hashing }()
	return argon2.IDKey([]byte(norm.NFC.String(password)), h.Salt, max(1, h.Passes), h.KiB, 1, hashBytes), nil
}

func acquire(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
