package catalog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/erasure/plant"
)

// Relocate gives shards of a pack another place, where they lie already, durable and verified. It is a compare-and-set on the
// pack's encode and placement generation, which it raises by one; refused with CodeRaced when these are others, unless the shards are where it
// wants them already, or when a disk that they moved to is not in use any more, and with CodeUnknown when there is no such pack any more. What the
// old holders have is listed as left behind.
type Relocate struct {
	Pack       place.PackID
	Encode     place.EncodeID
	Generation uint64 // of the placement that the move was planned for
	Moves      []ShardMove
}

// ShardMove is the new place of one shard.
type ShardMove struct {
	Index int
	To    place.Slot
}

// LeftShard is a shard that a node has, or had when it was last heard of, and that has moved elsewhere since. The node removes its file
// and says so with ForgetShards.
type LeftShard struct {
	Pack       place.PackID
	Encode     place.EncodeID
	Index      int
	Generation uint64 // of the placement that was the first without it there
	At         time.Time
}

// ForgetShards tells that Node keeps nothing of shards that moved away from it, or that it never comes back.
type ForgetShards struct {
	Node   place.NodeID
	Shards []LeftShard // at most MaxForgottenShards; their Pack and At do not matter
}

const (
	numberRelocate     commandNumber = 20
	numberForgetShards commandNumber = 21
)

func (Relocate) number() commandNumber     { return numberRelocate }
func (ForgetShards) number() commandNumber { return numberForgetShards }

func (c Relocate) check() error {
	if len(c.Moves) == 0 || len(c.Moves) > maxShards {
		return invalid("Relocate.Moves", "want one for each shard that moves")
	}
	seen := map[int]bool{}
	for _, m := range c.Moves {
		if m.Index < 0 || m.Index >= maxShards || seen[m.Index] || m.To.Node.IsZero() {
			return invalid("Relocate.Moves", "want distinct shards and their new nodes")
		}
		seen[m.Index] = true
		if err := checkText("Slot.Site", string(m.To.Site)); err != nil {
			return err
		}
	}
	return nil
}

func (c ForgetShards) check() error {
	if len(c.Shards) > MaxForgottenShards {
		return invalid("ForgetShards.Shards", "more than one command holds")
	}
	for _, l := range c.Shards {
		if l.Index < 0 || l.Index >= maxShards {
			return invalid("ForgetShards.Shards", "want shard numbers of a placement")
		}
	}
	return nil
}

func (c Relocate) append(b []byte, _ *blobWriter) []byte {
	b = append(append(b, c.Pack[:]...), c.Encode[:]...)
	b = appendUint(appendUint(b, c.Generation), uint64(len(c.Moves)))
	for _, m := range c.Moves {
		b = appendUint(b, uint64(m.Index))
		b = append(append(b, m.To.Node[:]...), m.To.Disk[:]...)
		b = appendString(b, string(m.To.Site))
	}
	return b
}

func (c ForgetShards) append(b []byte, _ *blobWriter) []byte {
	b = appendUint(append(b, c.Node[:]...), uint64(len(c.Shards)))
	for _, l := range c.Shards {
		b = appendUint(appendUint(append(b, l.Encode[:]...), uint64(l.Index)), l.Generation)
	}
	return b
}

// decodeMoveCommand reads the commands of this file.
func decodeMoveCommand(n commandNumber, d *decoder) Command {
	if n == numberRelocate {
		var c Relocate
		d.fixed(c.Pack[:])
		d.fixed(c.Encode[:])
		c.Generation = d.uint()
		c.Moves = make([]ShardMove, d.count(maxShards))
		for i := range c.Moves {
			m := &c.Moves[i]
			m.Index = d.size(maxShards)
			d.fixed(m.To.Node[:])
			d.fixed(m.To.Disk[:])
			m.To.Site = place.SiteID(d.string(maxStringBytes))
		}
		return c
	}
	var c ForgetShards
	d.fixed(c.Node[:])
	for n := d.count(MaxForgottenShards); n > 0 && !d.bad; n-- {
		var l LeftShard
		d.fixed(l.Encode[:])
		l.Index = d.size(maxShards)
		l.Generation = d.uint()
		c.Shards = append(c.Shards, l)
	}
	return c
}

// keyLeft lists the shards that a node has left behind by node, encode and index.
func keyLeft(node place.NodeID, encode place.EncodeID, index int) []byte {
	return append(append(append(keyOf(tableLeft), node[:]...), encode[:]...), byte(index))
}

func (l *LeftShard) encode() []byte {
	return appendTime(appendUint(append([]byte{rowVersion}, l.Pack[:]...), l.Generation), l.At)
}

func decodeLeftRow(key, value []byte) (node place.NodeID, l LeftShard, err error) {
	if len(key) != 2+16+16+1 {
		return node, l, fmt.Errorf("%w key of a shard left behind", ErrMalformed)
	}
	copy(node[:], key[2:])
	copy(l.Encode[:], key[18:])
	l.Index = int(key[34])
	d := &decoder{b: value}
	d.version(rowVersion)
	d.fixed(l.Pack[:])
	l.Generation, l.At = d.uint(), d.time()
	return node, l, rowError("shard left behind", d)
}

func (c Relocate) applyTo(s *state) (Result, error) {
	pack, key, err := s.packByID(c.Pack)
	if err != nil {
		return Result{}, err
	}
	if pack == nil {
		return refuse(CodeUnknown, "the pack is gone"), nil
	}
	if pack.Encode != c.Encode {
		return refuse(CodeRaced, "the pack was resealed"), nil
	}
	if slices.ContainsFunc(c.Moves, func(m ShardMove) bool { return m.Index >= len(pack.Placement) }) {
		return refuse(CodeInvalid, "the pack has fewer shards"), nil
	}
	if !slices.ContainsFunc(c.Moves, func(m ShardMove) bool { return pack.Placement[m.Index] != m.To }) {
		return Result{}, nil
	}
	if pack.Generation != c.Generation && !plant.Is(plant.MoveOfOldPlacement) {
		return refuse(CodeRaced, "the pack's shards were moved meanwhile"), nil
	}
	for _, m := range c.Moves {
		disk, err := s.disk(m.To.Disk)
		if err != nil {
			return Result{}, err
		}
		if disk != nil && disk.State != DiskActive && pack.Placement[m.Index] != m.To { // it may count as empty already
			return refuse(CodeRaced, fmt.Sprintf("disk %s is %s", m.To.Disk, disk.State)), nil
		}
	}
	pack.Generation++
	for _, m := range c.Moves {
		from := pack.Placement[m.Index]
		pack.Placement[m.Index] = m.To
		s.delete(keyLeft(m.To.Node, c.Encode, m.Index))
		if from.Node == m.To.Node {
			continue
		}
		node, err := s.node(from.Node)
		if err != nil {
			return Result{}, err
		}
		if node != nil && node.State == NodeRemoved {
			continue
		}
		left := LeftShard{Pack: c.Pack, Generation: pack.Generation, At: s.now}
		s.set(keyLeft(from.Node, c.Encode, m.Index), left.encode())
	}
	s.set(key, pack.encode())
	encode, err := s.encodeRow(c.Encode)
	if encode == nil || err != nil {
		return Result{}, err
	}
	encode.Placement, encode.Generation = pack.Placement, pack.Generation // whose holders collect it one day
	s.putEncode(encode)
	return Result{}, nil
}

// packByID returns a pack to change and the key of its row, nil when there is none.
func (s *state) packByID(id place.PackID) (*packRow, []byte, error) {
	v, err := s.get(keyID(tablePackID, id))
	if v == nil || err != nil {
		return nil, nil, err
	}
	d := &decoder{b: v}
	seq := uint32(d.uint())
	if err := rowError("number of a pack", d); err != nil {
		return nil, nil, s.fault(err)
	}
	pack, err := s.sealed.pack(seq)
	if err != nil {
		return nil, nil, s.fault(err)
	}
	return pack, keyPack(seq), nil
}

func (c ForgetShards) applyTo(s *state) (Result, error) {
	for _, l := range c.Shards {
		key := keyLeft(c.Node, l.Encode, l.Index)
		v, err := s.get(key)
		if err != nil {
			return Result{}, err
		}
		if v == nil {
			continue
		}
		_, known, err := decodeLeftRow(key, v)
		if err != nil {
			return Result{}, s.fault(err)
		}
		if known.Generation == l.Generation { // else it came back and moved away again
			s.delete(key)
		}
	}
	return Result{}, nil
}

// LeftShards returns up to MaxForgottenShards shards that moved away from a node and that it has not said to have removed, in the
// order of their encodes.
func (r *Reader) LeftShards(ctx context.Context, node place.NodeID) (left []LeftShard, err error) {
	err = r.read(ctx, func(v *view) error {
		c, err := v.scanPrefix(append(keyOf(tableLeft), node[:]...))
		if err != nil {
			return err
		}
		defer c.close()
		for len(left) < MaxForgottenShards && c.next() {
			_, l, err := decodeLeftRow(c.key, c.value)
			if err != nil {
				return err
			}
			left = append(left, l)
		}
		return c.err
	})
	return left, err
}
