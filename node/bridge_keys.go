package node

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/keys"
)

type Escrow = keys.Escrow
type KeyTableCheck = keys.KeyTableCheck
type RootKeyCheck = keys.RootKeyCheck
type ErasureCertificate = keys.ErasureCertificate
type SignedCertificate = keys.SignedCertificate
type Approval = keys.Approval
type ErasedNode = keys.ErasedNode
type Restored = keys.Restored

const EscrowFile = keys.EscrowFile
const RecoveryKeyFile = keys.RecoveryKeyFile

func IsRootKey(head []byte) bool { return keys.IsRootKey(head) }
func SaveRecoveryKey(fs vfs.FS, path string) (recipient string, err error) {
	return keys.SaveRecoveryKey(fs, path)
}
