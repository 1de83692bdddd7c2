package webclient

import "time"

const (
	// pageSize is how many matches one QIDO-RS request asks for.
	pageSize = 1000
	// matchBytesMax bounds the JSON of one match, and receiptBytesMax the answer to STOW-RS.
	matchBytesMax   = 4 << 20
	receiptBytesMax = 64 << 20
	redirectsMax    = 5
	// connectTimeout bounds the TCP connection, and again the TLS handshake.
	connectTimeout = 30 * time.Second
	// patience is how long a server may be silent. Some archives fetch a study from tape first.
	patience    = 15 * time.Minute
	idleTimeout = 30 * time.Second

	urlBytesMax = 2048
	// SecretBytesMax bounds a token, a user name and a password, and CABytesMax the CA certificates.
	SecretBytesMax = 8 << 10
	CABytesMax     = 32 << 10
)
