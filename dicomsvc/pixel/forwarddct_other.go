//go:build !amd64 || purego

package pixel

const hasVectors = false

func quantizeVectors(*[64]int16, *uint8, int, *[64]float32) uint64 {
	panic("pixel: no vectors on this machine") // cannot happen: see hasVectors
}
