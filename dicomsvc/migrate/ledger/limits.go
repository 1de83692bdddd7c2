package ledger

const (
	// BatchMax is how many studies are written at once.
	BatchMax = 250
	// AttributesMax bounds the encoded attributes of one study.
	AttributesMax = 64 << 10
	// termsMax is how many words and sounds of a name are indexed.
	termsMax = 32
	// valueMax is how many bytes of a value an index row keeps.
	valueMax = 100
)
