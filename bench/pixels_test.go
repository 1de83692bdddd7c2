package bench

import (
	"bytes"
	"testing"

	"osteon/erasure/compress/gradient"
)

// The ranges are those of real images under the predictor that Osteon stores them with.
func TestProfilesCompressLikeRealImages(t *testing.T) {
	for name, want := range map[string][2]float64{
		"ct": {2.8, 3.3}, "mr": {2.6, 3.4}, "cr": {1.9, 2.5}, "dx": {1.9, 2.5}, "dbt": {1.9, 2.5}, "us": {1.6, 2.4}, "noise": {0.9, 1},
	} {
		p := Profiles[name]
		p.Frames = 1
		layout := gradient.Layout{SampleBytes: p.SampleBits / 8, Samples: 1, RowBytes: p.Columns * p.SampleBits / 8}
		for seed := range uint64(3) {
			in := NewSource(p, seed).Instance(1)
			var data bytes.Buffer
			in.WriteTo(&window{to: &data, skip: int64(len(in.head)), left: 512 << 10})
			packed := gradient.Encode(make([]byte, gradient.Bound(data.Len())), data.Bytes(), layout)
			if ratio := float64(data.Len()) / float64(packed); ratio < want[0] || ratio > want[1] {
				t.Errorf("%s, seed %d: compresses %.2f:1, want %v", name, seed, ratio, want)
			}
		}
	}
}
