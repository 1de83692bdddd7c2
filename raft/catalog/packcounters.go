package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"iter"
	"math"
	"slices"
	"strings"

	"osteon/erasure/place"
)

// Packs are counted by shape: their geometry, whether they are compressed, and how many shards
// share a node and how many nodes a site. A shape names no site, node or disk. Thirty nodes give
// nearly every pack its own set of nodes, but they give only a few shapes.
//
// A holding is one node's part of a pack: the node, its site, that site's part of the shape, and
// the disks. A tag is the CRC-32 of a holding.
//
//	f0 40                     number of the last old pack that was counted; 2^32-1 when all are
//	f0 41 index(u64)          part of the note f0 02: (number, +1 or -1, shape, totals, holdings)...
//	f0 42 shape               totals
//	f0 43 shape holding       totals
//	f0 44 shape number(u32)   totals of one pack, then the tags of its holdings
//	f0 45 study               studyMarks, unless they are the usual ones
//	f0 46 marks(u8)           the number of studies with these marks, as an Amount
const (
	countPackProgress byte = iota + 0x40
	countPackNote
	countShape
	countHolding
	countPackEntry
	countStudyMarks
	countMarked
)

const (
	// packCost is the work of reading and classifying a pack's row, in rows of an index.
	packCost = 10
	// packNotesMax bounds the waiting changes that a reader holds in memory.
	packNotesMax = 20_000
	tagBytes     = 4
)

// PackTotals are the sums over some packs.
type PackTotals struct {
	Packs, Instances                     int64
	PlainBytes, ManifestSize, SavedBytes int64 // as in Pack
	ShardBytes                           int64 // of one shard of each pack, rounded down
}

// TotalsOf returns the totals of one pack.
func TotalsOf(p *Pack) PackTotals {
	shard := p.StreamBytes / int64(max(1, p.Geometry.K))
	if p.Dense { // its manifest has the only copy of the headers, so it counts as data
		return PackTotals{1, int64(p.Instances), p.PlainBytes, 0, p.SavedBytes - p.ManifestSize, shard}
	}
	return PackTotals{1, int64(p.Instances), p.PlainBytes, p.ManifestSize, p.SavedBytes, shard}
}

// ReceivedBytes is the sum of Pack.ReceivedBytes.
func (t PackTotals) ReceivedBytes() int64 { return t.PlainBytes + t.SavedBytes }

func (t *PackTotals) fields() [6]*int64 {
	return [...]*int64{&t.Packs, &t.Instances, &t.PlainBytes, &t.ManifestSize, &t.SavedBytes, &t.ShardBytes}
}

// Plus returns t plus a multiple of u.
func (t PackTotals) Plus(u PackTotals, times int64) PackTotals {
	from := u.fields()
	for i, f := range t.fields() {
		*f += times * *from[i]
	}
	return t
}

// Over returns t divided by n, rounded toward zero.
func (t PackTotals) Over(n int64) PackTotals {
	for _, f := range t.fields() {
		*f /= n
	}
	return t
}

// encode returns nil for no packs.
func (t PackTotals) encode() []byte {
	if t == (PackTotals{}) {
		return nil
	}
	row := []byte{rowVersion}
	for _, f := range t.fields() {
		row = appendInt(row, *f)
	}
	return row
}

func readPackTotals(d *decoder) PackTotals {
	d.version(rowVersion)
	return PackTotals{d.int(), d.int(), d.int(), d.int(), d.int(), d.int()}
}

func decodePackTotals(row []byte) (PackTotals, error) {
	if row == nil {
		return PackTotals{}, nil
	}
	d := &decoder{b: row}
	return readPackTotals(d), rowError("pack counter", d)
}

// A pattern describes a placement without names. Each shard is a rune for the state of its slot.
// The shards of a node, the nodes of a site and the sites are each sorted. A shape is the pattern
// in which all slots have one state.
const (
	endOfNode  = "."
	endOfSite  = "/"
	firstState = 'a'
)

func oneState(place.Slot) rune { return firstState }

func nodePattern(slots place.Placement, state func(place.Slot) rune) string {
	states := make([]rune, len(slots))
	for i, slot := range slots {
		states[i] = state(slot)
	}
	slices.Sort(states)
	return string(states) + endOfNode
}

func sitePattern(slots place.Placement, state func(place.Slot) rune) string {
	var nodes []string
	for node := range slotsByNode(slots) {
		nodes = append(nodes, nodePattern(node, state))
	}
	slices.Sort(nodes)
	return strings.Join(nodes, "") + endOfSite
}

func packPattern(p *Pack, state func(place.Slot) rune) string {
	var sites []string
	for site := range slotsBySite(p.Placement) {
		sites = append(sites, sitePattern(site, state))
	}
	slices.Sort(sites)
	head := []byte{byte(p.Geometry.K), byte(p.Geometry.M), 0}
	if p.IsCompressed() {
		head[2] = 1
	}
	return string(head) + strings.Join(sites, "")
}

func slotsBySite(p place.Placement) iter.Seq[place.Placement] {
	p = slices.Clone(p)
	slices.SortFunc(p, func(a, b place.Slot) int {
		return cmp.Or(cmp.Compare(a.Site, b.Site),
			bytes.Compare(a.Node[:], b.Node[:]), bytes.Compare(a.Disk[:], b.Disk[:]))
	})
	return slotRuns(p, func(a, b place.Slot) bool { return a.Site == b.Site })
}

// slotsByNode divides one result of slotsBySite.
func slotsByNode(site place.Placement) iter.Seq[place.Placement] {
	return slotRuns(site, func(a, b place.Slot) bool { return a.Node == b.Node })
}

func slotRuns(p place.Placement, same func(a, b place.Slot) bool) iter.Seq[place.Placement] {
	return func(yield func(place.Placement) bool) {
		for from, to := 0, 0; from < len(p); from = to {
			for to < len(p) && same(p[from], p[to]) {
				to++
			}
			if !yield(p[from:to]) {
				return
			}
		}
	}
}

// A packHolding is a decoded counter of a holding.
type packHolding struct {
	PackTotals
	k     int // data shards of the shape
	tag   uint32
	site  string // its pattern
	slots place.Placement
}

func decodePackHolding(key, row []byte) (h packHolding, err error) {
	d := &decoder{b: key[2:]}
	if shape := d.string(len(key)); shape != "" {
		h.k = int(shape[0])
	}
	h.tag = crc32.ChecksumIEEE(d.b)
	h.site = d.string(len(key))
	slot := place.Slot{Site: place.SiteID(d.string(len(key)))}
	d.fixed(slot.Node[:])
	for len(h.slots) == 0 || len(d.b) > 0 {
		d.fixed(slot.Disk[:])
		h.slots = append(h.slots, slot)
	}
	h.PackTotals, err = decodePackTotals(row)
	return h, firstError(err, rowError("holding", d))
}

// appendPackChange adds to a note that a pack came (+1) or went (-1).
func appendPackChange(note []byte, p *NumberedPack, times int64) []byte {
	note = appendInt(appendUint(note, uint64(p.Number)), times)
	note = append(appendString(note, packPattern(&p.Pack, oneState)), TotalsOf(&p.Pack).encode()...)
	for site := range slotsBySite(p.Placement) {
		head := appendString(appendString(nil, sitePattern(site, oneState)), string(site[0].Site))
		for node := range slotsByNode(site) {
			holding := append(slices.Clip(head), node[0].Node[:]...)
			for _, slot := range node {
				holding = append(holding, slot.Disk[:]...)
			}
			note = appendBytes(note, holding)
		}
	}
	return appendBytes(note, nil)
}

// packNote describes how the commit changes packs. It returns nil if no counter changes.
func (s *state) packNote() ([]byte, error) {
	var keys []string
	for key := range s.writes {
		if key[0] == ringGroup && table(key[1]) == tablePack {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	note := []byte{rowVersion}
	for _, key := range keys {
		old, err := s.find([]byte(key))
		var packs [2]*NumberedPack // before and after
		for i, row := range [...][]byte{old, s.writes[key]} {
			if row != nil && err == nil {
				packs[i], err = decodeNumberedPack([]byte(key), row)
			}
		}
		if err != nil {
			return nil, err
		}
		was, is := packs[0], packs[1]
		if was != nil && is != nil && bytes.Equal(appendPackChange(nil, was, 1), appendPackChange(nil, is, 1)) {
			continue // a key rotation
		}
		if was != nil {
			note = appendPackChange(note, was, -1)
		}
		if is != nil {
			note = appendPackChange(note, is, 1)
		}
	}
	if len(note) == 1 {
		return nil, nil
	}
	return note, nil
}

func keyPackNote(index uint64) []byte {
	return binary.BigEndian.AppendUint64(keyCount(countPackNote), index)
}

func keyOfShape(kind byte, shape string) []byte { return appendString(keyCount(kind), shape) }

func keyPackEntry(shape string, number uint32) []byte {
	return binary.BigEndian.AppendUint32(keyOfShape(countPackEntry, shape), number)
}

// A packTally turns notes into changed rows.
type packTally struct {
	counted uint32 // packs with higher numbers are left to oldPacks
	changes int
	gains   map[string]PackTotals
	rows    map[string][]byte
}

func newPackTally(v *view) (*packTally, error) {
	t := &packTally{gains: map[string]PackTotals{}, rows: map[string][]byte{}}
	row, err := v.get(keyCount(countPackProgress))
	if row == nil || err != nil {
		return t, err
	}
	d := &decoder{b: row}
	d.version(rowVersion)
	t.counted = uint32(d.uint())
	return t, rowError("pack progress", d)
}

func (t *packTally) isComplete() bool { return t.counted == math.MaxUint32 }

func (t *packTally) add(note []byte) error {
	d := &decoder{b: note}
	for d.version(rowVersion); len(d.b) > 0; t.changes++ {
		number, times, shape, totals := uint32(d.uint()), d.int(), d.string(len(note)), readPackTotals(d)
		entry, counters := totals.encode(), [][]byte{keyOfShape(countShape, shape)}
		for holding := d.bytes(len(note)); len(holding) > 0; holding = d.bytes(len(note)) {
			entry = binary.LittleEndian.AppendUint32(entry, crc32.ChecksumIEEE(holding))
			counters = append(counters, append(keyOfShape(countHolding, shape), holding...))
		}
		if number > t.counted {
			continue
		}
		for _, key := range counters {
			t.gains[string(key)] = t.gains[string(key)].Plus(totals, times)
		}
		if times < 0 {
			entry = nil
		}
		t.rows[string(keyPackEntry(shape, number))] = entry
	}
	return rowError("pack note", d)
}

// finish adds the gains to the counters of v, and completes t.rows.
func (t *packTally) finish(v *view) error {
	for key, gain := range t.gains {
		row, err1 := v.get([]byte(key))
		sum, err2 := decodePackTotals(row)
		if err := firstError(err1, err2); err != nil {
			return err
		}
		t.rows[key] = sum.Plus(gain, 1).encode()
	}
	return nil
}

// takePackNote counts the changes of packs in one commit.
func (r *countRun) takePackNote(index uint64) error {
	note, err := r.out.get(keyPackNote(index))
	if note == nil || err != nil {
		return err
	}
	r.out.delete(keyPackNote(index))
	return r.packs.add(note)
}

// oldPacks counts the packs that were sealed before the counters began. A note holds differences,
// so no note of the snapshot may still wait when the rows of that snapshot are counted.
func (r *countRun) oldPacks() error {
	t, from := r.packs, r.packs.counted
	if t.isComplete() {
		return nil
	}
	if err := r.changes(); r.more || err != nil {
		return err
	}
	err := r.v.walk(keyPack(from+1), after(keyOf(tablePack)), func(key, row []byte) (bool, error) {
		p, err := decodeNumberedPack(key, row)
		if err != nil || t.counted > from && r.isSpent() {
			return false, err
		}
		t.counted = p.Number
		return true, t.add(appendPackChange([]byte{rowVersion}, p, 1))
	})
	if !r.more {
		t.counted = math.MaxUint32
	}
	r.out.set(keyCount(countPackProgress), appendUint([]byte{rowVersion}, uint64(t.counted)))
	return err
}

// usePackCounters makes v see the rows of packs as if the waiting notes had been counted. It
// reports false if the counters cannot be used.
func (v *view) usePackCounters() (bool, error) {
	t, err1 := newPackTally(v)
	progress, err2 := readCountProgress(v)
	if err := firstError(err1, err2); err != nil || !t.isComplete() {
		return false, err
	}
	err := v.walk(keyPackNote(progress.note+1), keyCount(countPackNote+1), func(_, note []byte) (bool, error) {
		err := t.add(note)
		return t.changes <= packNotesMax, err
	})
	if err != nil || t.changes > packNotesMax {
		return false, err
	}
	if err := t.finish(v); err != nil {
		return false, err
	}
	over := *v.over
	over.writes, over.sorted = merged(v.over, t.rows)
	v.over = &over
	return true, nil
}
