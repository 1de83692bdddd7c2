// Package direct moves bulk bytes between memory and a disk past the kernel's page cache (O_DIRECT).
//
// Through the cache every byte of a journal or a shard costs a fresh page, a copy and the bookkeeping of write-back, which together is more
// than its encryption; it pushes the catalog out of memory; and a shard that is "read again" comes from memory and proves nothing of the disk.
//
//	f = direct.Appender(f) // a new file, written from its beginning to its end
//
//	r, err := direct.Open(fs, name)
//	buf := direct.Borrow(n + direct.Slack)
//	defer buf.Return()
//	b, err := r.Range(buf.B, off, n)
//
// Both work on the files of the file system seam, so that whatever wraps these sees every call. They leave the cache only on ext4 and XFS under Linux,
// whose direct I/O is known to keep room that was reserved and to agree with reads through the cache; everywhere else, in memory too, they do
// what the file itself would.
package direct

import "unsafe"

const (
	// Align is what address, offset and length of a transfer are multiples of: the largest sector and block that is taken.
	Align = 4 << 10
	// Slack is what a buffer for Reader.Range needs beyond the bytes that are wanted.
	Slack = 2 * Align

	// leastBytes is the shortest read, and the shortest file, that goes past the cache: for less the kernel's read-ahead and its merging
	// of writes save more than the pages cost.
	leastBytes = 64 << 10
	// crowdedStageBytes is what an appender gathers for one write when it gets no huge page.
	crowdedStageBytes = 256 << 10
)

// Alloc returns n bytes that begin at a multiple of Align.
func Alloc(n int) []byte {
	b := make([]byte, n)
	if past(b, Align) == 0 { // as Go gives all that are large
		return b
	}
	b = make([]byte, n+Align)
	at := (Align - past(b, Align)) % Align
	return b[at : at+n : at+n]
}

// past returns how far b begins behind a multiple of n.
func past(b []byte, n uintptr) int { return int(uintptr(unsafe.Pointer(unsafe.SliceData(b))) % n) }

func down[T int | int64](n T) T { return n &^ (Align - 1) }
func up[T int | int64](n T) T   { return down(n + Align - 1) }
