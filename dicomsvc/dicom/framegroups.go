package dicom

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"iter"
	"slices"
	"sort"
)

// Sections returns a reader of n bytes at offset off of a data set stream, in the offsets of Bulk.
type Sections = func(off, n int64) io.Reader

// An ItemIndex locates the items of a sequence that a Scanner checked and left in the stream. Only
// the top-level Per-frame Functional Groups Sequence is treated so, because it grows with the number
// of frames. Read the items with Dataset.Items and Dataset.ItemAt. An ItemIndex is immutable.
type ItemIndex struct {
	count int
	marks []itemMark // the first item, and then one item in every itemMarkBytes
	end   int64      // offset of the first byte after the sequence

	// The parser's state at the start of the sequence.
	explicit, big, signed, bare bool

	stream []byte                 // the start of the data set, if it is in memory anyway
	only   []int                  // the selected items in ascending order; nil selects all
	edits  []func(*Dataset) error // applied to each item when it is read
}

// MemoryBytes estimates the memory of the index, for caches.
func (x *ItemIndex) MemoryBytes() int { return 16*cap(x.marks) + cap(x.stream) }

type itemMark struct {
	item int
	off  int64
}

// frameGroups is the parser's state inside the top-level Per-frame Functional Groups Sequence.
type frameGroups struct {
	index          ItemIndex
	start          int64
	elements, held int      // the parser's counts before the sequence
	dropped        bool     // the items are not kept
	digest         *content // receives each item for ContentDigest; otherwise nil
}

// beginGroups starts an index for the sequence s, which was just opened.
func (p *parser) beginGroups(s *level) error {
	if s.end-p.src.off > frameGroupBytesMax {
		return p.over(s.tag, "more than %d bytes", int64(frameGroupBytesMax))
	}
	p.groups = &frameGroups{
		index: ItemIndex{explicit: s.explicit, big: s.big, signed: p.signed, bare: p.bare},
		start: p.src.off, elements: p.elements, held: p.held,
	}
	if p.sum != nil {
		p.groups.digest = &content{hash: sha256.New()}
	}
	return nil
}

// beginGroup notes the item whose header is next in the stream.
func (p *parser) beginGroup(s *level) error {
	x := &p.groups.index
	if x.count == frameGroupsMax {
		return p.over(s.tag, "more than %d items", frameGroupsMax)
	}
	if p.src.off-p.groups.start > frameGroupBytesMax {
		return p.over(s.tag, "more than %d bytes", int64(frameGroupBytesMax))
	}
	if len(x.marks) == 0 || p.src.off-x.marks[len(x.marks)-1].off >= itemMarkBytes {
		x.marks = append(x.marks, itemMark{x.count, p.src.off})
	}
	x.count++
	return nil
}

// endGroup drops the items read so far once they are too many to hold. From then on the limits on
// elements and bytes apply to each item alone.
func (p *parser) endGroup(s *level) {
	g := p.groups
	if g.digest != nil {
		g.digest.dataset(p.items[s.mark])
	} else if !g.dropped && !p.holdsTooMuch() {
		return
	}
	g.dropped, p.skimming = true, g.digest == nil
	clear(p.items[s.mark:])
	p.items = p.items[:s.mark]
	p.elements, p.held = g.elements, g.held
}

// holdsTooMuch reports whether the items so far pass their own limit or crowd the whole header's.
func (p *parser) holdsTooMuch() bool {
	g, most := p.groups, p.lim.FrameGroupElements
	return p.elements-g.elements > most || p.held-g.held > most*frameGroupValueBytes || p.elements > frameGroupElementsMax
}

// endGroups closes the sequence. It reports false if the items were kept.
func (p *parser) endGroups(s *level) bool {
	g := p.groups
	p.groups, p.skimming = nil, false
	if !g.dropped {
		return false
	}
	g.index.end = p.src.off
	el := Element{Tag: s.tag, VR: SQ, Bulk: &Bulk{Offset: g.start, Length: p.src.off - g.start, Items: &g.index}}
	if g.digest != nil {
		el.Value = g.digest.hash.Sum(nil)
	}
	p.open = append(p.open, el)
	return true
}

// Streamed reports whether the element is a sequence whose items were left in the stream.
func (e *Element) Streamed() bool { return e.Bulk != nil && e.Bulk.Items != nil }

// ItemCount returns the number of items of a sequence, whether they are in memory or streamed.
func (e *Element) ItemCount() int {
	switch {
	case !e.Streamed():
		return len(e.Items)
	case e.Bulk.Items.only != nil:
		return len(e.Bulk.Items.only)
	}
	return e.Bulk.Items.count
}

// ownIndex gives a streamed sequence a copy of its index to change, because clones share a Bulk.
func (e *Element) ownIndex() *ItemIndex {
	bulk, index := *e.Bulk, *e.Bulk.Items
	bulk.Items, e.Bulk = &index, &bulk
	return &index
}

// EditItems arranges for edit to change each item of a streamed sequence when the item is read.
func (e *Element) EditItems(edit func(item *Dataset) error) {
	x := e.ownIndex()
	x.edits = append(slices.Clip(x.edits), edit)
}

// SelectItems reduces a streamed sequence to some of its stored items, from 0 and ascending.
func (e *Element) SelectItems(items []int) { e.ownIndex().only = items }

// ReadItemsFrom makes a streamed sequence read its items from stream, the start of its data set.
// The caller must not change stream afterwards.
func (e *Element) ReadItemsFrom(stream []byte) { e.ownIndex().stream = stream }

// Items yields the items of el, a sequence of d. Streamed items are read through from, a few at a
// time. Errors are those of the reader and of Scanner.Header.
func (d *Dataset) Items(el *Element, from Sections) iter.Seq2[*Dataset, error] {
	return func(yield func(*Dataset, error) bool) {
		if !el.Streamed() {
			for _, item := range el.Items {
				if !yield(item, nil) {
					return
				}
			}
			return
		}
		x := el.Bulk.Items
		r := x.section(from, x.marks[0].off, x.end)
		var p parser
		for m, mark := range x.marks {
			items, err := x.parse(&p, r, m)
			if err != nil {
				yield(nil, err)
				return
			}
			for n, item := range items {
				if _, selected := slices.BinarySearch(x.only, mark.item+n); !selected && x.only != nil {
					continue
				}
				if err := x.finish(item, d); !yield(item, err) || err != nil {
					return
				}
			}
		}
	}
}

// ItemAt returns item i, from 0, of el, a sequence of d, or nil if there is no such item. It reads
// only the neighbourhood of a streamed item.
func (d *Dataset) ItemAt(el *Element, i int, from Sections) (*Dataset, error) {
	if i < 0 || i >= el.ItemCount() {
		return nil, nil
	}
	if !el.Streamed() {
		return el.Items[i], nil
	}
	x := el.Bulk.Items
	if x.only != nil {
		i = x.only[i]
	}
	m := sort.Search(len(x.marks), func(m int) bool { return x.marks[m].item > i }) - 1
	items, err := x.parse(new(parser), x.section(from, x.marks[m].off, x.after(m).off), m)
	if err != nil {
		return nil, err
	}
	item := items[i-x.marks[m].item]
	return item, x.finish(item, d)
}

func (x *ItemIndex) section(from Sections, start, end int64) io.Reader {
	if end <= int64(len(x.stream)) {
		return bytes.NewReader(x.stream[start:end])
	}
	return from(start, end-start)
}

// after returns the mark that follows mark m, or the end of the sequence.
func (x *ItemIndex) after(m int) itemMark {
	if m+1 < len(x.marks) {
		return x.marks[m+1]
	}
	return itemMark{x.count, x.end}
}

// parse reads the items between mark m and the next mark from r.
func (x *ItemIndex) parse(p *parser, r io.Reader, m int) ([]*Dataset, error) {
	first, next := x.marks[m], x.after(m)
	p.src.reset(io.LimitReader(r, next.off-first.off))
	p.src.off = first.off
	p.start(Syntax{}, Limits{Elements: elementsMax + itemMarkBytes}) // the largest item and its neighbours
	p.signed, p.bare = x.signed, x.bare
	p.stack = append(p.stack, level{
		sequence: true, explicit: x.explicit, big: x.big, tag: PerFrameFunctionalGroupsSequence, end: next.off, bound: next.off,
	})
	if err := p.run(nil); err != nil {
		return nil, err
	}
	items := p.root.Elements[0].Items
	if len(items) != next.item-first.item {
		return nil, p.bad(PerFrameFunctionalGroupsSequence, fmt.Sprintf("%d items differ from the index", len(items)))
	}
	return items, nil
}

// finish makes an item that was just read inherit from parent, and applies the edits.
func (x *ItemIndex) finish(item, parent *Dataset) error {
	item.parent = parent
	for _, edit := range x.edits {
		if err := edit(item); err != nil {
			return err
		}
	}
	return nil
}

// recodeStreamed arranges for the items of a streamed sequence, which are stored in the character
// set from, to be converted to the character set target when they are read.
func (e *Element) recodeStreamed(from, target string) {
	stored := &Dataset{Elements: []Element{{Tag: SpecificCharacterSet, VR: CS, Value: []byte(from)}}}
	to := charsetOf(target)
	e.EditItems(func(item *Dataset) error {
		parent := item.parent
		item.parent = stored
		err := item.recodeItem(to, target, new(bool))
		item.parent = parent
		return err
	})
}
