package erasure

import (
	"sync"
	"sync/atomic"
)

// parcel is a stretch of an object on its way into journals. Once it is full nobody changes it, so this node's journal and the partner's stream take it from
// the same memory. One that is not released by all is left to the garbage collector.
type parcel struct {
	data  []byte
	users atomic.Int32
}

var parcels = sync.Pool{New: func() any { return &parcel{data: make([]byte, parcelBytes)} }}

// newParcel returns an empty parcel, which the caller releases.
func newParcel() *parcel {
	p := parcels.Get().(*parcel)
	p.data = p.data[:0]
	p.users.Store(1)
	return p
}

// share returns the parcel for one more who releases it.
func (p *parcel) share() *parcel {
	p.users.Add(1)
	return p
}

// bytes returns the parcel's data. A nil parcel has none.
func (p *parcel) bytes() []byte {
	if p == nil {
		return nil
	}
	return p.data
}

func (p *parcel) release() {
	if p.users.Add(-1) == 0 {
		parcels.Put(p)
	}
}

// parcelWriter cuts what is written to it into parcels.
type parcelWriter struct {
	send func(*parcel) error // shares what it keeps
	open *parcel
}

// Write takes all of b, or fails with the error of send.
func (k *parcelWriter) Write(b []byte) (int, error) {
	for done := 0; done < len(b); {
		room := k.room()
		n := copy(room, b[done:])
		if err := k.filled(n); err != nil {
			return done, err
		}
		done += n
	}
	return len(b), nil
}

// room returns where the next bytes go; filled says how many came.
func (k *parcelWriter) room() []byte {
	if k.open == nil {
		k.open = newParcel()
	}
	return k.open.data[len(k.open.data):parcelBytes]
}

func (k *parcelWriter) filled(n int) error {
	if k.open.data = k.open.data[:len(k.open.data)+n]; len(k.open.data) < parcelBytes {
		return nil
	}
	return k.flush()
}

// flush sends a parcel that is not full.
func (k *parcelWriter) flush() error {
	if k.open == nil {
		return nil
	}
	defer k.drop()
	return k.send(k.open)
}

// drop forgets what was not sent.
func (k *parcelWriter) drop() {
	if k.open != nil {
		k.open.release()
		k.open = nil
	}
}
