package ledger

import "time"

const (
	// BatchMax is how many studies or mappings are written at once.
	BatchMax = 250
	// AttributesMax bounds the encoded attributes of one study.
	AttributesMax = 64 << 10
	// valueMax is how many bytes of a value an index row keeps.
	valueMax = 100

	commitTimeout = 15 * time.Second
)
