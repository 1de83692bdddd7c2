package deflate64

import (
	"bytes"
	"compress/flate"
	"io"
	"math/bits"
	"math/rand/v2"
	"testing"
	"testing/iotest"
)

func deflated(plain []byte, level int) []byte {
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, level)
	w.Write(plain)
	w.Close()
	return b.Bytes()
}

// Deflate without a match of 258 bytes is valid Deflate64.
func TestAgreesWithDeflate(t *testing.T) {
	for seed := range 24 {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		plain := make([]byte, random.IntN(1<<(seed%18+1)))
		for i := range plain {
			plain[i] = byte(random.ExpFloat64() * 6)
		}
		packed := deflated(plain, seed%8-2)
		if got, err := io.ReadAll(NewReader(bytes.NewReader(packed))); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("seed %d: got %d of %d bytes, %v", seed, len(got), len(plain), err)
		}
		if _, err := io.ReadAll(NewReader(bytes.NewReader(packed[:random.IntN(len(packed))]))); err == nil {
			t.Errorf("seed %d: a cut stream passed", seed)
		}
	}
}

func TestLongestMatchAtLongestDistance(t *testing.T) {
	var packed []byte
	at := 0
	put := func(value, n int) {
		for i := range n {
			if at%8 == 0 {
				packed = append(packed, 0)
			}
			packed[at/8] |= byte(value>>i&1) << (at % 8)
			at++
		}
	}
	put(0b011, 3) // the last block, with fixed codes
	var want []byte
	for i := range windowBytes {
		want = append(want, byte(i%101))
		put(int(bits.Reverse8(0x30+want[i])), 8)
	}
	put(int(bits.Reverse8(0xC5)), 8) // the symbol 285
	put(1<<16-1, 16)
	put(31, 5)
	put(1<<14-1, 14)
	put(0, 7)
	want = bytes.Repeat(want, 3)[:windowBytes+65538]
	if got, err := io.ReadAll(NewReader(bytes.NewReader(packed))); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d of %d bytes, %v", len(got), len(want), err)
	}
}

func FuzzReader(f *testing.F) {
	for _, level := range []int{flate.HuffmanOnly, flate.NoCompression, flate.BestCompression} {
		f.Add(deflated(bytes.Repeat([]byte("abracadabra"), 20), level))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		open := func() io.Reader { return io.LimitReader(NewReader(bytes.NewReader(b)), 1<<17) }
		whole, _ := io.ReadAll(open())
		if single, _ := io.ReadAll(iotest.OneByteReader(open())); !bytes.Equal(single, whole) {
			t.Error("the output depends on the size of the reads")
		}
	})
}
