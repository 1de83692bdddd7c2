// Package voucher carries the first arrival of an instance from a rescue to a restored ring. The two
// share the MAC key of the backup, so no other sender can claim an arrival.
//
// The rescue puts Offer into an extended negotiation for Class (PS3.7 §D.3.3.5). If the ring answers
// Accepted, a voucher precedes the data set of each C-STORE on that association:
//
//	"OSTVOUC" 0x01 | length u32, little-endian | Voucher as JSON | HMAC-SHA-256 of all before
package voucher

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"time"
	"unicode"

	"osteon/erasure/place"
)

const (
	// Title is the only calling AE title that may bring vouchers.
	Title = "OSTEON_RESCUE"
	// Class is the private UID of the negotiation, and Accepted the answer that agrees to it.
	Class    = "2.25.191147412569828771770245159889088008107.1"
	Accepted = "vouchers"
	// KeptApart is the Error Comment for an instance of a study that got a placeholder as its issuer.
	KeptApart = "issuer unknown; kept apart from another patient with this ID"

	magic     = "OSTVOUC\x01"
	headBytes = len(magic) + 4
	bytesMax  = 16 << 10 // far above the longest issuer
)

// ErrInvalid means that a voucher is damaged, or was not made with the key.
var ErrInvalid = errors.New("the voucher is not from a backup of this ring")

// A Voucher is what a ring learned when an instance arrived.
type Voucher struct {
	// Digest is the SHA-256 of the data set that follows.
	Digest    []byte       `json:"digest"`
	CallingAE string       `json:"ae"`
	Node      place.NodeID `json:"node"`
	At        time.Time    `json:"at"`
	Issuer    string       `json:"issuer"`
	// IssuerUnknown is set if the backup does not record the issuer. Site is then that of Node, if known.
	IssuerUnknown bool         `json:"issuer_unknown,omitempty"`
	Site          place.SiteID `json:"site,omitempty"`
	// Name is the NameSum of the study's patient.
	Name uint32 `json:"name,omitempty"`
}

// NameSum returns a checksum of a decoded name, or 0 if the name is ASCII. No ring records in which
// character set it has read an object, but this sum tells it.
func NameSum(name string) uint32 {
	if !strings.ContainsFunc(name, func(r rune) bool { return r > unicode.MaxASCII }) {
		return 0
	}
	return crc32.ChecksumIEEE([]byte(name))
}

// Offer identifies a key without revealing it. It proves nothing, because anybody can repeat it.
func Offer(key [32]byte) []byte { return sign(key, []byte(magic)) }

func sign(key [32]byte, b []byte) []byte {
	mac := hmac.New(sha256.New, key[:])
	mac.Write(b)
	return mac.Sum(nil)
}

// Encode returns the voucher for a data set of a size. Their lengths add up to an even number, so that
// the association does not pad the data set.
func (v *Voucher) Encode(key [32]byte, size int64) ([]byte, error) {
	body, err := json.Marshal(v)
	if (int64(len(body))+size)%2 != 0 {
		body = append(body, ' ')
	}
	b := append(binary.LittleEndian.AppendUint32([]byte(magic), uint32(len(body))), body...)
	return append(b, sign(key, b)...), err
}

// Read reads a voucher, and nothing after it. Errors: ErrInvalid and those of r.
func Read(r io.Reader, key [32]byte) (*Voucher, error) {
	b := make([]byte, headBytes)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, fmt.Errorf("read the voucher: %w", err)
	}
	n := binary.LittleEndian.Uint32(b[len(magic):])
	if string(b[:len(magic)]) != magic || n > bytesMax {
		return nil, ErrInvalid
	}
	b = append(b, make([]byte, n+sha256.Size)...)
	if _, err := io.ReadFull(r, b[headBytes:]); err != nil {
		return nil, fmt.Errorf("read the voucher: %w", err)
	}
	v, end := new(Voucher), headBytes+int(n)
	if !hmac.Equal(b[end:], sign(key, b[:end])) || json.Unmarshal(b[headBytes:end], v) != nil {
		return nil, ErrInvalid
	}
	return v, nil
}
