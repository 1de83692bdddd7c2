package results

import (
	"math/big"
	"strings"
)

// These checks spare the catalog a lookup for each stored object. A test holds them against what
// package deid makes.

// isPseudonym reports whether a Patient ID is "ANON" and 16 capital letters and digits.
func isPseudonym(id string) bool {
	rest, ok := strings.CutPrefix(id, "ANON")
	return ok && len(rest) == 16 && strings.Trim(rest, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") == ""
}

// isMappedUID reports whether a UID is made from a UUID of version 8 (PS3.5 §B.2, RFC 9562).
func isMappedUID(uid string) bool {
	digits, ok := strings.CutPrefix(uid, "2.25.")
	if !ok || len(digits) > 39 {
		return false
	}
	n, ok := new(big.Int).SetString(digits, 10)
	if !ok || n.BitLen() > 128 {
		return false
	}
	id := n.FillBytes(make([]byte, 16))
	return id[6]>>4 == 8 && id[8]>>6 == 2
}
