package member

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"

	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// ca opens the ring's CA, whose key is sealed in the catalog.
func (m *Member) ca(ctx context.Context) (*link.CA, error) {
	certificate, err := setting.CA.Get(m.cat)
	if err != nil {
		return nil, fmt.Errorf("read the ring's CA: %w", err)
	}
	sealed, err := setting.CAKey.Get(m.cat)
	if err != nil {
		return nil, fmt.Errorf("read the ring's CA: %w", err)
	}
	private, err := openSealed(m.vault, sealed)
	if err != nil {
		return nil, fmt.Errorf("open the ring's CA key: %w", err)
	}
	cert, err := x509.ParseCertificate(certificate)
	if err != nil {
		return nil, fmt.Errorf("read the ring's CA: %w", err)
	}
	return link.OpenCA(cert, private, m.env.Rand, m.clocks.signingTime)
}

// A sealed CA key is: length of the wrapped key u8, wrapped key, AES-256-GCM of the DER under that key
// with a zero nonce (the key is used once).
func seal(v *vault.Vault, plain []byte) ([]byte, error) {
	key, wrapped, err := v.NewKey([]byte(caKeyLabel))
	if err != nil {
		return nil, err
	}
	aead := vault.NewAEAD(&key)
	out := append([]byte{byte(len(wrapped))}, wrapped...)
	return aead.Seal(out, make([]byte, aead.NonceSize()), plain, []byte(caKeyLabel)), nil
}

func openSealed(v *vault.Vault, sealed []byte) ([]byte, error) {
	if len(sealed) == 0 || len(sealed) < 1+int(sealed[0]) {
		return nil, errors.New("sealed value is too short")
	}
	n := 1 + int(sealed[0])
	key, err := v.Unwrap(vault.WrappedKey(sealed[1:n]), []byte(caKeyLabel))
	if err != nil {
		return nil, err
	}
	aead := vault.NewAEAD(&key)
	return aead.Open(nil, make([]byte, aead.NonceSize()), sealed[n:], []byte(caKeyLabel))
}

// ResealCA encrypts the key of the ring's CA again, if its key epoch is older than before.
func (m *Member) ResealCA(ctx context.Context, before uint32) error {
	// A rotation may replace the CA meanwhile.
	return m.cat.UpdateSetting(ctx, m.System(), setting.CAKey.Name(), func(sealed []byte) ([]byte, error) {
		if sealedEpoch(sealed) >= before {
			return nil, catalog.ErrUnchanged
		}
		private, err := openSealed(m.vault, sealed)
		if err != nil {
			return nil, fmt.Errorf("seal the ring's CA key anew: %w", err)
		}
		return seal(m.vault, private)
	})
}

// NextCA makes a successor of the ring's CA, and returns the values for setting.CA and setting.CAKey.
func (m *Member) NextCA(ctx context.Context) (certificate, sealedKey []byte, err error) {
	ca, err := m.ca(ctx)
	if err == nil {
		ca, err = ca.Successor()
	}
	if err != nil {
		return nil, nil, err
	}
	sealedKey, err = seal(m.vault, ca.PrivateDER())
	return ca.Certificate().Raw, sealedKey, err
}

// sealedEpoch returns the epoch that wraps the key of a sealed value.
func sealedEpoch(sealed []byte) uint32 {
	if len(sealed) == 0 || len(sealed) < 1+int(sealed[0]) {
		return 0
	}
	epoch, _ := vault.WrappedKey(sealed[1 : 1+int(sealed[0])]).Epoch()
	return epoch
}

// CAKeyEpoch returns the key epoch that wraps the key of the ring's CA.
func (m *Member) CAKeyEpoch() (uint32, error) {
	sealed, err := setting.CAKey.Get(m.cat)
	return sealedEpoch(sealed), err
}
