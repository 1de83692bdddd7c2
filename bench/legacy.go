package bench

import (
	"crypto/subtle"
	"encoding/binary"
	"io"
	"math/rand/v2"
)

// legacy returns a generated source as release 33c290f made it. That release wrote the same
// headers and UIDs with other pixels, so verification has to try both forms.
func (s *Source) legacy() *Source {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.older == nil {
		s.older = &Source{Profile: s.Profile, Seed: s.Seed, root: s.root, from: s.from,
			pixels: newLegacyPixels(s.Profile, s.Seed)}
	}
	return s.older
}

// legacyPixels is the generator of release 33c290f. Its output must never change.
type legacyPixels struct{ texture, grain []byte }

const legacyBlockBytes = 64 << 10

func newLegacyPixels(p Profile, seed uint64) legacyPixels {
	px := legacyPixels{make([]byte, 4*legacyBlockBytes), make([]byte, 4*legacyBlockBytes)}
	noise := rand.New(rand.NewPCG(seed, 0x05e0))
	if p.SampleBits == 8 {
		for i := range px.texture {
			px.texture[i] = byte(i>>9)&0x70 | byte(noise.Uint32()&0x0F)
			px.grain[i] = byte(noise.Uint32()) & 0x0F
		}
		return px
	}
	bits := max(p.Stored-4, 4)
	for i := 0; i < len(px.texture); i += 2 {
		binary.LittleEndian.PutUint16(px.texture[i:], uint16(i>>12)<<bits&(1<<p.Stored-1))
		binary.LittleEndian.PutUint16(px.grain[i:], uint16(noise.Uint32())&(1<<bits-1))
	}
	return px
}

func (px legacyPixels) write(w io.Writer, size int64, dice *rand.Rand) (written int64, err error) {
	buf := transfers.Get().(*[transferBytes]byte)
	defer transfers.Put(buf)
	for written < size && err == nil {
		draw := dice.Uint64()
		texture := px.texture[draw%(3*legacyBlockBytes)&^7:]
		grain := px.grain[draw>>32%(3*legacyBlockBytes)&^7:]
		block := buf[:min(size-written, legacyBlockBytes)]
		subtle.XORBytes(block, texture[:len(block)], grain[:len(block)])
		var n int
		n, err = w.Write(block)
		written += int64(n)
	}
	return written, err
}
