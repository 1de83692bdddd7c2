package parse

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// numberBytesMax bounds the text of a number, a size or a duration.
const numberBytesMax = 64

var (
	// grouped matches digits in groups of three whose separator cannot be a decimal mark.
	grouped = regexp.MustCompile(`^[-+]?\d{1,3}(([ _']\d{3})+|(,\d{3}){2,}|(\.\d{3}){2,})$`)
	// oneGroup matches 1.000 and 1,000, which mean one in some countries and a thousand in others.
	oneGroup   = regexp.MustCompile(`^[-+]?[1-9]\d{0,2}[.,]\d{3}$`)
	fractional = regexp.MustCompile(`^[-+]?(\d+\.?\d*|\.\d+)$`)
	ungroup    = strings.NewReplacer(" ", "", "_", "", "'", "", ",", "", ".", "")
)

func ambiguousNumber(text string) error {
	return fmt.Errorf("%q is ambiguous, because the mark could separate thousands or decimals: write %s, or leave out the decimals",
		text, ungroup.Replace(text))
}

// Number reads a whole number. Leading zeros do not make it octal: 030 is thirty. Only the prefix 0x
// selects another base.
func Number(text string) (int64, error) {
	text = plain(text)
	digits, base := text, 10
	switch {
	case oneGroup.MatchString(text):
		return 0, fmt.Errorf("want a whole number: %w", ambiguousNumber(text))
	case grouped.MatchString(text):
		digits = ungroup.Replace(text)
	case strings.HasPrefix(text, "0x"):
		base = 0
	}
	n, err := strconv.ParseInt(digits, base, 64)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return 0, fmt.Errorf("%.40q is too large: want a whole number of at most 18 digits", text)
	case err != nil:
		return 0, fmt.Errorf("want a whole number such as 30, not %.40q", text)
	}
	return n, nil
}

// Decimal reads a finite number that may have a fraction after a point or a comma.
func Decimal(text string) (float64, error) {
	text = plain(text)
	digits := strings.Replace(text, ",", ".", 1)
	switch {
	case oneGroup.MatchString(text) && digits != text:
		return 0, ambiguousNumber(text)
	case grouped.MatchString(text):
		digits = ungroup.Replace(text)
	}
	f, err := strconv.ParseFloat(digits, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return 0, fmt.Errorf("want a number such as 2 or 0.5, not %.40q", text)
	}
	return f, nil
}

// scale returns number times unit, exactly. It returns nil if number is not a number.
func scale(number string, unit int64) *big.Rat {
	if grouped.MatchString(number) {
		number = ungroup.Replace(number)
	}
	if number = strings.Replace(number, ",", ".", 1); len(number) > numberBytesMax || !fractional.MatchString(number) {
		return nil
	}
	value, _ := new(big.Rat).SetString(number)
	return value.Mul(value, big.NewRat(unit, 1))
}

var sizeUnits = map[string]int64{
	"": 1, "b": 1, "byte": 1, "bytes": 1,
	"kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "pb": 1e15,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40, "pib": 1 << 50,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40, "pi": 1 << 50,
}

// Size reads a number of bytes with an optional unit. KB, MB, GB, TB and PB are powers of 1000.
// KiB, MiB, GiB, TiB and PiB are powers of 1024. A fraction of a byte is dropped after a unit.
func Size(text string) (int64, error) {
	text = plain(text)
	number := strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ")
	name := text[len(number):]
	number = Trim(number)
	unit, known := sizeUnits[strings.ToLower(name)]
	value := scale(number, unit)
	switch {
	case value != nil && len(name) == 1 && strings.ContainsAny(name, "kmgtpKMGTP"):
		return 0, fmt.Errorf("%q is ambiguous: write %[2]s %[3]sB for powers of 1000 or %[2]s %[3]siB for powers of 1024", text, number, strings.ToUpper(name))
	case value != nil && known && len(name) == 2 && name[0] < 'a' && name[1] == 'b':
		return 0, fmt.Errorf("%q is ambiguous, because a small b means bits: write %s for bytes", text, strings.ToUpper(name))
	case value == nil || !known || value.Sign() < 0:
		return 0, fmt.Errorf("%.40q is not a size: want a number of bytes, or a size such as 500 MB or 10 GiB", text)
	case unit == 1:
		return Number(number)
	case oneGroup.MatchString(number):
		return 0, ambiguousNumber(number)
	}
	bytes := new(big.Int).Quo(value.Num(), value.Denom())
	if !bytes.IsInt64() {
		return 0, fmt.Errorf("%q is too large: want less than 9000 PB", text)
	}
	return bytes.Int64(), nil
}

var durationPart = regexp.MustCompile(`^([\d.,]+) ?([A-Za-zµμ]+) *`)

func durationUnit(name string) time.Duration {
	switch strings.ToLower(name) {
	case "ns":
		return time.Nanosecond
	case "us", "µs", "μs":
		return time.Microsecond
	case "ms":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return 24 * time.Hour
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour
	case "y", "yr", "yrs", "year", "years":
		return 365 * 24 * time.Hour
	}
	return 0
}

// Duration reads every form of time.ParseDuration, and also days of 24 hours, weeks, years of 365
// days, spaces and units in words: 30d, 2 weeks, 1h 30min.
func Duration(text string) (time.Duration, error) {
	text = plain(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	const want = "want a number and a unit, such as 90s, 10m, 12h, 30d, 2w or 1y"
	rest, negative := strings.CutPrefix(text, "-")
	sum := new(big.Rat)
	for first := true; first || rest != ""; first = false {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil || len(text) > numberBytesMax {
			return 0, fmt.Errorf("%.40q is not a duration: %s", text, want)
		}
		unit := durationUnit(part[2])
		value := scale(part[1], int64(unit))
		switch {
		case part[2] == "M":
			return 0, fmt.Errorf("%q is ambiguous: write m for minutes, or give months as days, such as 30d", text)
		case oneGroup.MatchString(part[1]):
			return 0, ambiguousNumber(part[1])
		case unit == 0 || value == nil:
			return 0, fmt.Errorf("%q is not a duration: %s; give months as days", text, want)
		}
		sum.Add(sum, value)
		rest = rest[len(part[0]):]
	}
	nanoseconds := new(big.Int).Quo(sum.Num(), sum.Denom())
	if !nanoseconds.IsInt64() {
		return 0, fmt.Errorf("%q is too long: want less than 292 years", text)
	}
	if negative {
		nanoseconds.Neg(nanoseconds)
	}
	return time.Duration(nanoseconds.Int64()), nil
}
