package dicom

import (
	"math"
	"strconv"
	"strings"
)

// ParseDecimal reads one value of a decimal string (DS) as a finite number. It accepts a decimal
// comma, which equipment writes under some locales.
func ParseDecimal(s string) (float64, bool) {
	v, err := strconv.ParseFloat(withDecimalPoint(strings.TrimSpace(s)), 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return 0, false
	}
	return v, true
}

// withDecimalPoint replaces a decimal comma. A value with several commas, or with a comma and a
// point, is ambiguous and stays unchanged.
func withDecimalPoint(s string) string {
	if strings.Count(s, ",") != 1 || strings.Contains(s, ".") {
		return s
	}
	return strings.Replace(s, ",", ".", 1)
}

// appendFloat appends v with the spelling of infinity that JavaScript, Java and .NET all read.
func appendFloat(dst []byte, v float64, bits int) []byte {
	switch {
	case math.IsInf(v, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(v, -1):
		return append(dst, "-Infinity"...)
	}
	return strconv.AppendFloat(dst, v, 'g', -1, bits)
}

// appendDecimalString appends a DS value to a JSON document: as a number if it is one, in the
// spelling of appendFloat if it is infinite or NaN, and otherwise as the stored text.
func appendDecimalString(dst []byte, s string) []byte {
	number := withDecimalPoint(s)
	if strings.ContainsAny(s, ",nN") { // every spelling of infinity and NaN has an N
		v, err := strconv.ParseFloat(number, 64)
		if err != nil {
			return appendQuoted(dst, s)
		}
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return append(appendFloat(append(dst, '"'), v, 64), '"')
		}
	}
	return appendDecimal(dst, number)
}
