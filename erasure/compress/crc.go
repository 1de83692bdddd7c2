package compress

import "hash/crc32"

// advance returns by how much two CRC32Cs differ after the same n bytes, if they differed by diff
// before them. It lets one pass over a chunk serve checksums with different starting values.
func advance(diff uint32, n int) uint32 {
	for power := uint32(1) << (31 - 8); n > 0; n >>= 1 { // x^8, which is one byte
		if n&1 != 0 {
			diff = multiply(diff, power)
		}
		power = multiply(power, power)
	}
	return diff
}

// multiply returns a times b modulo the Castagnoli polynomial. The highest bit stands for x^0.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b & -(a >> 31)
		b = b>>1 ^ crc32.Castagnoli&-(b&1)
	}
	return product
}
