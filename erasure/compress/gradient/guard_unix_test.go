//go:build unix

package gradient

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// guarded returns memory between two pages that may not be touched.
func guarded(t *testing.T, n int) []byte {
	t.Helper()
	page := os.Getpagesize()
	n = (n + page - 1) / page * page
	all, err := unix.Mmap(-1, 0, n+2*page, unix.PROT_NONE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Munmap(all); err != nil {
			t.Error(err)
		}
	})
	if err := unix.Mprotect(all[page:page+n], unix.PROT_READ|unix.PROT_WRITE); err != nil {
		t.Fatal(err)
	}
	return all[page : page+n : page+n]
}

// A kernel that reads or writes one byte outside its slices crashes this test.
func TestKernelsStayInsideTheirSlices(t *testing.T) {
	pixelPages, packedPages := guarded(t, 16<<10), guarded(t, 16<<10)
	r := rand.New(rand.NewPCG(7, 7))
	for range 2000 {
		l := randomLayout(r)
		n := r.IntN(3*l.RowBytes + 400)
		if r.IntN(2) == 0 {
			n -= n % 64 // the vector kernel then runs up to the last byte
		}
		src, noise := image(r, n, l, r.IntN(17)), make([]byte, n+1)
		for i := range noise {
			noise[i] = byte(r.Uint32())
		}
		if r.IntN(4) == 0 {
			src = noise[:n]
		}
		for _, atEnd := range []bool{false, true} {
			place := func(pages, data []byte) []byte {
				if atEnd {
					pages = pages[len(pages)-len(data):]
				}
				return pages[:copy(pages, data)]
			}
			packed := place(packedPages, dirty(Bound(n)))
			packed = bytes.Clone(packed[:Encode(packed, place(pixelPages, src), l)])
			back := place(pixelPages, dirty(n))
			if err := Decode(back, place(packedPages, packed), l); err != nil || !bytes.Equal(back, src) {
				t.Fatalf("%+v, %d bytes: the round trip failed: %v", l, n, err)
			}
			forged := fitted(noise, n, l)
			if err := checkAnyInput(t, back, place(packedPages, forged), l); err != nil {
				t.Fatalf("%+v, %d bytes: input of the right length is refused: %v", l, n, err)
			}
			if n > 0 && checkAnyInput(t, back, place(packedPages, forged[:r.IntN(len(forged))]), l) == nil {
				t.Fatalf("%+v, %d bytes: truncated input is accepted", l, n)
			}
		}
	}
}
