package verify

import (
	"cmp"
	"fmt"
	"slices"
)

// typical describes a study of one modality: the uncompressed size of an instance, and their number.
// A query does not tell sizes. These are rough assumptions from common image matrices.
type typical struct {
	bytes     int64
	instances int
}

var typicals = map[string]typical{
	"CT": {530e3, 400}, "MR": {250e3, 400}, "PT": {100e3, 600}, "NM": {2e6, 8}, "US": {3e6, 30},
	"CR": {10e6, 2}, "DX": {14e6, 2}, "MG": {35e6, 4}, "XA": {25e6, 15}, "RF": {4e6, 15}, "SM": {400e6, 5},
	"SR": {30e3, 1}, "PR": {10e3, 1}, "KO": {5e3, 1}, "DOC": {300e3, 1}, "ECG": {200e3, 1},
}

func typicalOf(modality string) typical { return cmp.Or(typicals[modality], typical{1e6, 10}) }

// mainModality returns the modality that typically makes up most of a study.
func mainModality(modalities []string) string {
	if len(modalities) == 0 {
		return unknown
	}
	size := func(m string) int64 { return typicalOf(m).bytes * int64(typicalOf(m).instances) }
	return cmp.Or(slices.MaxFunc(modalities, func(a, b string) int { return cmp.Or(cmp.Compare(size(a), size(b)), cmp.Compare(b, a)) }), unknown)
}

// assumedRate is what an old archive is assumed to send, in bytes per second, beside its daily work.
const assumedRate = 20e6

// estimateTime sets the duration at a rate, or at assumedRate if that is 0.
func (inv *Inventory) estimateTime(rate int64) {
	inv.BytesPerSecond = cmp.Or(rate, assumedRate)
	inv.Seconds = (inv.Bytes + inv.BytesPerSecond - 1) / inv.BytesPerSecond
	inv.Basis = fmt.Sprintf("Sizes assume typical uncompressed images of each modality, and can be several times off. "+
		"The duration assumes %.4g MB/s around the clock.", float64(inv.BytesPerSecond)/1e6)
}
