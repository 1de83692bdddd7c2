package rescue

import (
	"errors"
	"fmt"
	"strings"

	"filippo.io/age"
)

// NewRecoveryKey returns the text of a new recovery key file. It is an identity file of age.
func NewRecoveryKey() (string, error) {
	//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
	pair, err := age.GenerateX25519Identity()
	if err != nil {
		return "", fmt.Errorf("create a recovery key: %w", err)
	}
	return fmt.Sprintf("# Osteon recovery key. Keep it outside the ring.\n"+
		"# Give this file as --identity to osteon rescue, osteon restore or osteon key verify.\n"+
		"# public key: %s\n%s\n", pair.Recipient(), pair), nil
}

// RecipientOf returns the public key (age1...) for the text of a recovery key file. Its error does
// not quote the text.
func RecipientOf(recoveryKey string) (string, error) {
	if list, err := age.ParseIdentities(strings.NewReader(recoveryKey)); err == nil {
		if pair, ok := list[0].(*age.X25519Identity); ok {
			return pair.Recipient().String(), nil
		}
	}
	return "", errors.New("the file is not a recovery key")
}
