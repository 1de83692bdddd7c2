package hl7sender

const (
	// sendersMax is far above the interfaces of a hospital group. Each message is compared with all.
	sendersMax = 1000
	// nameBytesMax keeps a name readable in tables and in the audit log.
	nameBytesMax = 64
	// textCharsMax bounds other values. HL7's type HD has at most 227 characters.
	textCharsMax = 255
	// issuerCharsMax is the length of Issuer of Patient ID (LO).
	issuerCharsMax = 64
	// listMax bounds the networks and the trusted issuers of one sender.
	listMax = 100
)
