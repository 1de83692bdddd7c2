//go:build !amd64 || purego

package gradient

const hasVector = false

func (p *plane) encodeVector(b int, widths, packed []byte) int {
	return p.encodePortable(b, widths, packed)
}

func (p *plane) decodeVector(b int, widths, packed []byte) (done, used int) {
	return p.decodePortable(b, widths, packed)
}
