package setting

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"
)

// A codec turns a value into its stored bytes and back.
type codec[T any] struct {
	encode func(T) []byte
	decode func([]byte) (T, error)
}

// verbatim stores text or bytes as they are.
func verbatim[T ~string | ~[]byte]() codec[T] {
	return codec[T]{func(v T) []byte { return []byte(v) }, func(b []byte) (T, error) { return T(b), nil }}
}

// record stores a struct of strings, numbers and booleans as JSON. Encoding such a struct cannot fail.
func record[T any]() codec[T] {
	return codec[T]{
		func(v T) []byte { b, _ := json.Marshal(v); return b },
		func(b []byte) (v T, err error) { err = json.Unmarshal(b, &v); return v, err },
	}
}

var (
	decimal = codec[int]{
		func(n int) []byte { return strconv.AppendInt(nil, int64(n), 10) },
		func(b []byte) (int, error) { return strconv.Atoi(string(b)) },
	}
	duration = codec[time.Duration]{
		func(d time.Duration) []byte { return []byte(d.String()) },
		func(b []byte) (time.Duration, error) { return time.ParseDuration(string(b)) },
	}
	// flag is true while the setting exists.
	flag = codec[bool]{
		func(on bool) []byte {
			if on {
				return []byte{1}
			}
			return nil
		},
		func([]byte) (bool, error) { return true, nil },
	}
	// words stores one word on each line.
	words = codec[[]string]{
		func(list []string) []byte { return []byte(strings.Join(list, "\n")) },
		func(b []byte) ([]string, error) { return strings.Fields(string(b)), nil },
	}
	// times stores one time on each line, in RFC 3339 and UTC.
	times = codec[[]time.Time]{encodeTimes, decodeTimes}
)

func encodeTimes(list []time.Time) []byte {
	lines := make([]string, len(list))
	for i, t := range list {
		lines[i] = t.UTC().Format(time.RFC3339Nano)
	}
	return words.encode(lines)
}

// decodeTimes returns every time that it can read, and the error of the last line that it cannot.
func decodeTimes(b []byte) (list []time.Time, fault error) {
	for line := range strings.FieldsSeq(string(b)) {
		if t, err := time.Parse(time.RFC3339, line); err != nil {
			fault = err
		} else {
			list = append(list, t)
		}
	}
	return list, fault
}
