package bench

import (
	"crypto/subtle"
	"encoding/binary"
	"io"
	"math/rand/v2"
)

const (
	// blockBytes is the most pixel data that shares one offset into the grain.
	blockBytes = 64 << 10
	// textureBytes bounds the texture, unless one row is longer.
	textureBytes = 512 << 10
	// patchSide is the width and height of a part of the texture with one level of noise.
	patchSide = 32
	// incompressible names the profile whose pixels are random bits.
	incompressible = "noise"
)

// pixels generates the pixel data of a profile with one XOR pass. The texture is a smooth image
// with patches of noise, so that predictors and gzip compress it about as well as a scanner's image.
// The grain changes the low bits, so that an archive cannot deduplicate blocks.
type pixels struct {
	texture, grain []byte
	rowBytes       int
}

// grainBits returns how many low bits of each sample are random. It sets the compression ratio:
// about 3:1 for CT and MR, and about 2:1 for X-ray images and ultrasound.
func grainBits(p Profile) int {
	switch {
	case p.Name == incompressible:
		return p.SampleBits
	case p.Modality == "CR" || p.Modality == "DX" || p.Modality == "MG":
		return 5
	}
	return 2
}

func newPixels(p Profile, seed uint64) pixels {
	dice := rand.New(rand.NewPCG(seed, 0x05e0))
	px := pixels{rowBytes: max(p.Columns*p.SampleBits/8, 1), grain: make([]byte, 0, 4*blockBytes)}
	add := func(b []byte, sample int) []byte {
		if p.SampleBits == 8 {
			return append(b, byte(sample))
		}
		return binary.LittleEndian.AppendUint16(b, uint16(sample))
	}
	for bits := grainBits(p); len(px.grain) < cap(px.grain); {
		px.grain = add(px.grain, int(dice.Uint32())&(1<<bits-1))
	}

	rows := max(min(p.Rows, textureBytes/px.rowBytes), 1)
	top := 1 << min(max(p.Stored, 8), 16)
	across, down := walk(dice, px.rowBytes, top/4), walk(dice, rows, top/4)
	levels := [...]int{0, 0, 0, 2, 3, 3, 4, 5} // bits of noise in a patch
	patches := make([]int, px.rowBytes/patchSide+1)
	for y := range rows {
		for i := 0; y%patchSide == 0 && i < len(patches); i++ {
			patches[i] = levels[dice.IntN(len(levels))]
			if p.SampleBits == 8 {
				patches[i] /= 2
			} else if p.Name == incompressible {
				patches[i] = p.SampleBits
			}
		}
		for x := 0; len(px.texture) < (y+1)*px.rowBytes; x++ {
			noise := int(dice.Uint32()) & (1<<patches[x/patchSide] - 1)
			px.texture = add(px.texture, top/8+across[x]+down[y]+noise)
		}
	}
	px.texture = px.texture[:rows*px.rowBytes]
	return px
}

// walk returns a random walk of n steps between 0 and top. All values are multiples of 4.
func walk(dice *rand.Rand, n, top int) []int {
	values, at := make([]int, n), top/2
	for i := range values {
		at = min(max(at+4*(dice.IntN(5)-2), 0), top)
		values[i] = at
	}
	return values
}

// write writes size bytes of pixels. The same dice give the same bytes.
func (px pixels) write(w io.Writer, size int64, dice *rand.Rand) (written int64, err error) {
	buf := transfers.Get().(*[transferBytes]byte)
	defer transfers.Put(buf)
	at := dice.IntN(len(px.texture)/px.rowBytes) * px.rowBytes
	for written < size && err == nil {
		block := buf[:min(size-written, blockBytes)]
		grain := px.grain[dice.IntN(len(px.grain)-blockBytes)&^1:]
		for done := 0; done < len(block); {
			n := subtle.XORBytes(block[done:], px.texture[at:], grain[done:len(block)])
			done, at = done+n, (at+n)%len(px.texture)
		}
		var n int
		n, err = w.Write(block)
		written += int64(n)
	}
	return written, err
}
