package direct

import (
	"math/bits"
	"sync"
)

// Buffer is memory for transfers.
type Buffer struct {
	B    []byte     // begins at a multiple of Align
	pool *sync.Pool // nil: it is one of the huge ones
}

const (
	// hugeBytes is a huge page. The kernel pins it in one step and the disk gets it as one segment, which halves the time of a transfer.
	hugeBytes = 2 << 20
	// hugeMax bounds the huge pages of a process, which keeps them: enough for as many transfers as keep a disk busy.
	hugeMax = 12
	// hugeFrom is the shortest buffer that is worth one.
	hugeFrom = 384 << 10
)

var (
	huge struct {
		sync.Mutex
		free []*Buffer
		made int
	}
	// pools has the other buffers, each of a power of two and room for Slack and for the checksums in a round payload.
	pools [bits.UintSize]sync.Pool
)

// Borrow returns at least n bytes, a multiple of Align, with whatever was in them. The caller returns them.
func Borrow(n int) *Buffer {
	if n >= hugeFrom && n <= hugeBytes {
		if b := borrowHuge(); b != nil {
			return b
		}
	}
	class := bits.Len(uint(max(n-2*Slack, Align) - 1))
	if b, ok := pools[class].Get().(*Buffer); ok {
		return b
	}
	return &Buffer{B: Alloc(1<<class + 2*Slack), pool: &pools[class]}
}

func borrowHuge() *Buffer {
	huge.Lock()
	defer huge.Unlock()
	if n := len(huge.free); n > 0 { // the last one is the likeliest to be in the processor's cache
		b := huge.free[n-1]
		huge.free = huge.free[:n-1]
		return b
	}
	if huge.made == hugeMax {
		return nil
	}
	page := hugePage()
	if page == nil {
		return nil
	}
	huge.made++
	return &Buffer{B: page}
}

// Return gives the buffer back.
func (b *Buffer) Return() {
	if b.pool != nil {
		b.pool.Put(b)
		return
	}
	huge.Lock()
	defer huge.Unlock()
	huge.free = append(huge.free, b)
}
