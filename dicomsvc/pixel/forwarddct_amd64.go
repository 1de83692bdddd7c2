//go:build !purego

package pixel

import "golang.org/x/sys/cpu"

var hasVectors = cpu.X86.HasAVX2

// quantizeVectors is quantizePlain for eight rows or columns at once, operation for operation. It reads 8 bytes at pix and at 7 strides behind it.
//
//go:noescape
func quantizeVectors(to *[64]int16, pix *uint8, stride int, scale *[64]float32) (present uint64)
