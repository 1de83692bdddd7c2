package rescue

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"filippo.io/age"
)

// ErrLocked: the key table is encrypted for somebody else, or with another passphrase.
var ErrLocked = errors.New("the identity or passphrase does not decrypt this backup; use the one that it was encrypted for")

const (
	// passphraseBytesMin keeps out what can be guessed from a stolen copy.
	passphraseBytesMin = 12
	// passphraseWork makes one guess cost a second and 256 MiB: scrypt with N = 2^18.
	passphraseWork = 18
)

// Lock encrypts what is written to it for recipients ("age1...", one a word), or under a passphrase, in the format of age
// (age-encryption.org/v1), so that it can also be opened without this program. Exactly one of the two is given. Close ends the file; it
// does not close w.
func Lock(w io.Writer, recipients []string, passphrase string) (io.WriteCloser, error) {
	return lock(w, recipients, passphrase, passphraseWork)
}

func lock(w io.Writer, recipients []string, passphrase string, work int) (io.WriteCloser, error) {
	var to []age.Recipient
	switch {
	case (len(recipients) == 0) == (passphrase == ""):
		return nil, errors.New("encrypt the backup: give either recipients or a passphrase")
	case passphrase != "" && len(passphrase) < passphraseBytesMin:
		return nil, fmt.Errorf("encrypt the backup: the passphrase has %d characters; use at least %d", len(passphrase), passphraseBytesMin)
	case passphrase != "":
		r, err := age.NewScryptRecipient(passphrase)
		if err != nil {
			return nil, fmt.Errorf("encrypt the backup: %w", err)
		}
		r.SetWorkFactor(work)
		to = append(to, r)
	default:
		//lint:ignore SA1019 The configurations of all releases name X25519 recipients.
		list, err := age.ParseRecipients(strings.NewReader(strings.Join(recipients, "\n")))
		if err != nil {
			return nil, fmt.Errorf("encrypt the backup: a recipient must be a public key from age-keygen (age1...): %w", err)
		}
		to = list
	}
	out, err := age.Encrypt(w, to...)
	if err != nil {
		return nil, fmt.Errorf("encrypt the backup: %w", err)
	}
	return out, nil
}

// Keys open a locked file: the text of an identity file of age ("AGE-SECRET-KEY-1..."), or a passphrase.
type Keys struct{ Identities, Passphrase string }

// Unlock returns the plaintext of what Lock wrote. Errors: ErrLocked, and on reading those of damage.
func Unlock(r io.Reader, keys Keys) (io.Reader, error) { return UnlockOr(r, keys, "") }

// UnlockOr is Unlock with a second passphrase, which is tried if the keys do not fit. It may be empty.
func UnlockOr(r io.Reader, keys Keys, second string) (io.Reader, error) {
	var by []age.Identity
	if keys.Identities != "" {
		list, err := age.ParseIdentities(strings.NewReader(keys.Identities))
		if err != nil {
			return nil, fmt.Errorf("read the identity, which must be a recovery key or a file from age-keygen: %w", err)
		}
		by = list
	}
	for _, passphrase := range slices.Compact([]string{keys.Passphrase, second}) {
		if passphrase == "" {
			continue
		}
		id, err := age.NewScryptIdentity(passphrase)
		if err != nil {
			return nil, fmt.Errorf("read the passphrase: %w", err)
		}
		by = append(by, id)
	}
	if len(by) == 0 {
		return nil, errors.New("decrypt the backup: give an identity or a passphrase")
	}
	out, err := age.Decrypt(bufio.NewReader(r), by...)
	var none *age.NoIdentityMatchError
	if errors.As(err, &none) {
		return nil, ErrLocked
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the backup (is this a file from osteon backup?): %w", err)
	}
	return out, nil
}
