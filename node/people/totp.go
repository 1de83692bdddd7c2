package people

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"image/png"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pquerna/otp"
	"github.com/pquerna/otp/totp"

	"osteon/raft/local"
)

// codeSeconds is how long one code is shown. Authenticator apps assume this value.
const codeSeconds = 30

// qrPixels is the width and the height of a QR code.
const qrPixels = 200

// An Enrollment is what a user enters into an authenticator app. It is shown once.
type Enrollment struct {
	// Secret is in Base32.
	Secret string `json:"secret"`
	// URL is the otpauth URL, for a QR code.
	URL string `json:"url"`
	// QR is a PNG image of the QR code of URL, without a margin.
	QR []byte `json:"qr_png,omitempty"`
}

func (s *Service) newEnrollment(user string) (*Enrollment, error) {
	key, err := totp.Generate(totp.GenerateOpts{Issuer: "Osteon", AccountName: user, Rand: s.member.Env().Rand})
	if err != nil {
		return nil, err
	}
	code, err := key.Image(qrPixels, qrPixels)
	if err != nil {
		return nil, fmt.Errorf("draw the QR code: %w", err)
	}
	var qr bytes.Buffer
	if err := png.Encode(&qr, code); err != nil {
		return nil, fmt.Errorf("encode the QR code: %w", err)
	}
	return &Enrollment{Secret: key.Secret(), URL: key.URL(), QR: qr.Bytes()}, nil
}

// checkCode reports whether code is the current code of a secret, or the one before or after it.
// A code counts once, on this node and on every node that it can reach.
func (s *Service) checkCode(ctx context.Context, secret, code string) (bool, error) {
	code = strings.ReplaceAll(code, " ", "")
	current := s.now().Unix() / codeSeconds
	for step := current - 1; step <= current+1; step++ {
		ok, _ := totp.ValidateCustom(code, secret, time.Unix(step*codeSeconds, 0), totp.ValidateOpts{Period: codeSeconds, Digits: otp.DigitsSix})
		if !ok { // a malformed code is a wrong code
			continue
		}
		name := s.member.Vault().MAC("people/totp", []byte(secret))
		use := codeUse{Secret: hex.EncodeToString(name[:idBytes]), Step: step}
		fresh, err := s.codes.claim(use)
		if fresh {
			s.askPeers(ctx, question{Code: &use}, func(a answer) { fresh = fresh && !a.CodeUsed })
		}
		return fresh, err
	}
	return false, nil
}

// A codeUse names a code without revealing it.
type codeUse struct {
	Secret string `json:"secret"` // keyed hash
	Step   int64  `json:"step"`
}

// usedCodes keeps the last used time step of each secret in the node's database.
type usedCodes struct {
	db *local.DB
	mu sync.Mutex
}

// claim reports whether neither this code nor a later one was used, and marks it as used.
func (u *usedCodes) claim(use codeUse) (bool, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	name := "people/code/" + use.Secret
	stored, err := u.db.Get(name)
	if err != nil && !errors.Is(err, local.ErrNotFound) {
		return false, err
	}
	if last, _ := strconv.ParseInt(string(stored), 10, 64); use.Step <= last {
		return false, nil
	}
	err = u.db.Put(name, strconv.AppendInt(nil, use.Step, 10))
	return err == nil, err
}
