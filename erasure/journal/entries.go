package journal

import (
	"hash/maphash"
	"slices"
)

// entries is a map from Key to entry whose size follows what it has. Go's own keeps a mark where a key was removed, and doubles over these: with hot
// copies that come and go it takes 360 bytes an entry after ten million, this one some 80. Rows lie side by side, and are found by linear probing
// without such marks (Knuth, TAOCP vol. 3, §6.4, algorithms L and R). Not safe for concurrent use.
type entries struct {
	seed  maphash.Seed // senders have a say in keys
	rows  []row
	slots []uint32 // number of a row, from 1; 0: free. A power of two of them, and at least twice as many as rows
}

type row struct {
	key Key
	entry
}

const slotsMin = 16

func newEntries() entries { return entries{seed: maphash.MakeSeed(), slots: make([]uint32, slotsMin)} }

// home is the slot at which the search for a key begins.
func (m *entries) home(key *Key) int {
	return int(maphash.Bytes(m.seed, key[:]) & uint64(len(m.slots)-1))
}

func (m *entries) next(slot int) int { return (slot + 1) & (len(m.slots) - 1) }

// find returns the slot of a key, or the free one that it would get.
func (m *entries) find(key *Key) int {
	slot := m.home(key)
	for m.slots[slot] != 0 && m.rows[m.slots[slot]-1].key != *key {
		slot = m.next(slot)
	}
	return slot
}

func (m *entries) get(key Key) (e entry, ok bool) {
	if n := m.slots[m.find(&key)]; n != 0 {
		return m.rows[n-1].entry, true
	}
	return e, false
}

func (m *entries) set(key Key, e entry) {
	slot := m.find(&key)
	if n := m.slots[slot]; n != 0 {
		m.rows[n-1].entry = e
		return
	}
	m.rows = append(m.rows, row{key, e})
	m.slots[slot] = uint32(len(m.rows))
	if 2*len(m.rows) > len(m.slots) {
		m.resize(2 * len(m.slots))
	}
}

// remove removes a key, if it is there. The last row takes the place of its row.
func (m *entries) remove(key Key) {
	slot := m.find(&key)
	n := m.slots[slot]
	if n == 0 {
		return
	}
	m.free(slot)
	last := len(m.rows) - 1
	if int(n-1) != last {
		m.slots[m.find(&m.rows[last].key)] = n
		m.rows[n-1] = m.rows[last]
	}
	m.rows = m.rows[:last]
	if len(m.slots) > slotsMin && 16*len(m.rows) < len(m.slots) {
		m.rows = slices.Clone(m.rows)
		m.resize(len(m.slots) / 2)
	}
}

// free frees a slot, and moves up those behind it whose search would end there too early.
func (m *entries) free(gap int) {
	mask := len(m.slots) - 1
	for slot := m.next(gap); m.slots[slot] != 0; slot = m.next(slot) {
		if home := m.home(&m.rows[m.slots[slot]-1].key); (slot-home)&mask >= (slot-gap)&mask {
			m.slots[gap], gap = m.slots[slot], slot
		}
	}
	m.slots[gap] = 0
}

func (m *entries) resize(slots int) {
	m.slots = make([]uint32, slots)
	for i := range m.rows {
		m.slots[m.find(&m.rows[i].key)] = uint32(i + 1)
	}
}

// all yields every entry once. The one that is yielded may be removed, and no other.
func (m *entries) all(yield func(Key, entry) bool) {
	for i := len(m.rows) - 1; i >= 0; i-- {
		if !yield(m.rows[i].key, m.rows[i].entry) {
			return
		}
	}
}
