package catalog

import (
	"bytes"
	"fmt"
	"maps"

	"osteon/raft/studyindex"
)

// mergeDerived joins two values of a derived row. They come from two catalogs that share no study,
// and whose counts are complete. Counters add up. Any other row must be the same in both.
func mergeDerived(key, a, b []byte) ([]byte, error) {
	switch key[1] {
	case countProgress:
		x, errA := decodeCountProgress(a)
		y, errB := decodeCountProgress(b)
		x.note, x.complete = min(x.note, y.note), x.complete && y.complete
		maps.Copy(x.sites, y.sites)
		return x.encode(), firstError(errA, errB)
	case studyindex.KindDictionary:
		return studyindex.AddCounts(a, b)
	case countCounter, countMarked:
		x, errA := decodeAmount(a)
		y, errB := decodeAmount(b)
		return x.plus(y, 1).encode(), firstError(errA, errB)
	case countShape, countHolding:
		x, errA := decodePackTotals(a)
		y, errB := decodePackTotals(b)
		return x.Plus(y, 1).encode(), firstError(errA, errB)
	case countArrival:
		x, errA := decodeSourceRow(a)
		y, errB := decodeSourceRow(b)
		if x.studies += y.studies; y.last.After(x.last) {
			x.last = y.last
		}
		return x.encode(), firstError(errA, errB)
	}
	if sum, err := mergeAbsent(key, a, b); sum != nil || err != nil {
		return sum, err
	}
	if !bytes.Equal(a, b) {
		return nil, fmt.Errorf("%w derived row of kind %#x: two values for one key", ErrMalformed, key[1])
	}
	return a, nil
}
