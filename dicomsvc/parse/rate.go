package parse

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
)

var (
	bitRate  = regexp.MustCompile(`^(.*?) *([kKmMgG])(?i:bits?(?:/s)?)$|^(.*?) *([kKmMgG])(?:bps|b/s)$`)
	bitUnits = map[string]int64{"k": 1e3, "m": 1e6, "g": 1e9}
)

// Rate reads the rate of a line, such as 20Mbit, 20 Mbps or 2.5 MB/s, and returns it in bytes a second.
func Rate(text string) (int64, error) {
	text = plain(text)
	m := bitRate.FindStringSubmatch(text)
	if size := strings.TrimSuffix(text, "/s"); m == nil && strings.HasSuffix(size, "B") {
		return Size(size)
	}
	if m != nil {
		number := m[1] + m[3]
		if oneGroup.MatchString(number) {
			return 0, ambiguousNumber(number)
		}
		if bits := scale(number, bitUnits[strings.ToLower(m[2]+m[4])]); bits != nil && bits.Sign() >= 0 {
			if bytes := new(big.Int).Quo(bits.Num(), new(big.Int).Lsh(bits.Denom(), 3)); bytes.IsInt64() {
				return bytes.Int64(), nil
			}
		}
	}
	return 0, fmt.Errorf("%.40q is not a rate: want a number with its unit, such as 20Mbit, 1Gbit or 2.5MB/s", text)
}
