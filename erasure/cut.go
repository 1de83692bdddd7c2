package erasure

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"osteon/erasure/journal"
	"osteon/erasure/shard"
	"osteon/raft/link"
)

// A node that has a pack's instances in its journal cuts its own shard from them. Instead of cells,
// its shard write stream then carries a recipe for the pack's plaintext, in these frames:
//
//	opCutBegin     the pack's key 32; it is the first frame
//	opCutCopy      journal key 32, size of that record u64, offset u64, length u64, CRC32C u32
//	opCutLiteral   plaintext that no journal has
//	opCutManifest  empty; the data sets end, and the manifest follows as literals
//
// The commit and its answer are those of any shard. The sealer still computes the shard itself and
// compares the roots, so a copy that differs in any bit fails the attempt. The node checks each
// range before it encrypts it, so that other bytes do not get the same key and nonce.
const (
	opCutBegin    = 3
	opCutCopy     = 4
	opCutLiteral  = 5
	opCutManifest = 6

	cutCopyBytes = 32 + 3*8 + 4
	// cutLiteralMax bounds one frame of plaintext.
	cutLiteralMax = 64 << 10
	// cutLagMax is how much plaintext the sealer describes before it sends the recipe.
	cutLagMax = 512 << 10
)

// ErrNotCut means that a node could not cut its shard from its journal. It may still take cells.
var ErrNotCut = errors.New("the node did not cut its shard from its journal")

var errRecipe = errors.New("shard write: malformed recipe")

// A recordRange is a part of a journal record.
type recordRange struct {
	key                  journal.Key
	size, offset, length int64
	sum                  uint32
}

// FromJournal announces that the next size bytes equal the whole journal record of key. The nodes
// of SealSpec.Cutters then take them from their own journals.
func (w *PackWriter) FromJournal(key journal.Key, size int64) {
	for _, c := range w.cutters {
		c.noteCopy()
		c.record = recordRange{key: key, size: size}
	}
}

// cutSink is the sealer's end of a recipe. The PackWriter describes the plaintext to it.
type cutSink struct {
	*remoteSink
	index  int
	record recordRange // the part of the current record that is written and not yet in recipe
	recipe []byte      // frames that are not sent yet
	lag    int         // bytes of plaintext since the recipe was last sent
}

func newCutSink(to *remoteSink, index int, key PackKey) *cutSink {
	c := &cutSink{remoteSink: to, index: index}
	c.note(opCutBegin, key[:])
	return c
}

func (c *cutSink) note(op byte, payload []byte) {
	c.recipe = binary.LittleEndian.AppendUint32(append(c.recipe, op), uint32(len(payload)))
	c.recipe = append(c.recipe, payload...)
}

func (c *cutSink) noteCopy() {
	r := &c.record
	if r.length == 0 {
		return
	}
	payload := append(make([]byte, 0, cutCopyBytes), r.key[:]...)
	for _, n := range []int64{r.size, r.offset, r.length} {
		payload = binary.LittleEndian.AppendUint64(payload, uint64(n))
	}
	c.note(opCutCopy, binary.LittleEndian.AppendUint32(payload, r.sum))
	r.offset, r.length, r.sum = r.offset+r.length, 0, 0
}

// describe adds the next bytes of plaintext to the recipe.
func (c *cutSink) describe(p []byte) error {
	for len(p) > 0 {
		n := int(min(int64(min(len(p), cutLagMax-c.lag)), c.record.size-c.record.offset-c.record.length))
		c.record.sum = crc32.Update(c.record.sum, castagnoli, p[:n])
		if c.record.length += int64(n); n == 0 {
			n = min(len(p), cutLiteralMax)
			c.noteCopy()
			c.note(opCutLiteral, p[:n])
		}
		if p, c.lag = p[n:], c.lag+n; c.lag >= cutLagMax {
			if err := c.flush(); err != nil {
				return &SinkError{c.index, notCut(err)}
			}
		}
	}
	return nil
}

// beginManifest ends the data sets.
func (c *cutSink) beginManifest() {
	c.noteCopy()
	c.record = recordRange{}
	c.note(opCutManifest, nil)
}

func (c *cutSink) flush() error {
	if c.noteCopy(); len(c.recipe) == 0 {
		return nil
	}
	if err := c.stream.SetWriteDeadline(c.store.cfg.Now().Add(appendIdle)); err != nil {
		return err
	}
	_, err := c.stream.Write(c.recipe)
	c.recipe, c.lag = c.recipe[:0], 0
	return err
}

func (c *cutSink) WriteCell(context.Context, []byte) error { return nil }

func (c *cutSink) Commit(ctx context.Context, streamBytes int64) (root shard.Root, err error) {
	c.sent = 2 * streamBytes // the node may still have to read all records, and then its shard
	if err = c.flush(); err == nil {
		root, err = c.remoteSink.Commit(ctx, streamBytes)
	}
	return root, notCut(err)
}

// notCut marks an error with ErrNotCut, unless the node is gone or silent.
func notCut(err error) error {
	if err == nil || errors.Is(err, link.ErrLost) || errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotCut, err)
}

// cutShard follows a recipe from the key of its first frame on, and commits the shard of h to sink.
func cutShard(ctx context.Context, j *journal.Journal, codec *Codec, h shard.Header, recipe io.Reader, sink ShardSink) (shard.Root, error) {
	var key PackKey
	if _, err := io.ReadFull(recipe, key[:]); err != nil {
		return shard.Root{}, fmt.Errorf("read recipe: %w", err)
	}
	sinks := make([]ShardSink, h.Geometry.N())
	sinks[h.Index] = sink
	e, err := newEncoder(EncodeSpec{
		Ring: h.Ring, Pack: h.Pack, Encode: h.Encode, Geometry: h.Geometry, Keys: []PackKey{key},
		CellBytes: h.CellBytes, BlockBytes: h.BlockBytes, Codec: codec,
	}, sinks)
	if err != nil {
		return shard.Root{}, err
	}
	e.cut = &h
	w, err := e.run(ctx, func(w *PackWriter) error { return followRecipe(w, j, recipe) })
	if err != nil {
		return shard.Root{}, err
	}
	e.recycle()
	return sink.Commit(ctx, w.streamBytes)
}

// followRecipe writes the plaintext of a pack of one section, and returns at the commit frame.
func followRecipe(w *PackWriter, j *journal.Journal, recipe io.Reader) error {
	room := w.e.spec.Codec.slabs.get(cutLagMax)
	defer w.e.spec.Codec.slabs.put(room)
	for inManifest := false; ; {
		var head [5]byte
		if _, err := io.ReadFull(recipe, head[:]); err != nil {
			return fmt.Errorf("read recipe: %w", err)
		}
		op, length := head[0], binary.LittleEndian.Uint32(head[1:])
		if length > cutLiteralMax {
			return errRecipe
		}
		payload := (*room)[:length]
		_, err := io.ReadFull(recipe, payload)
		switch {
		case err != nil:
			return fmt.Errorf("read recipe: %w", err)
		case op == opCutLiteral:
			err = w.write(payload)
		case op == opCutCopy && length == cutCopyBytes && !inManifest:
			number := func(at int) int64 { return int64(binary.LittleEndian.Uint64(payload[at:])) }
			part := recordRange{journal.Key(payload[:32]), number(32), number(40), number(48), binary.LittleEndian.Uint32(payload[56:])}
			err = part.copyTo(w, j, *room)
		case op == opCutManifest && !inManifest:
			inManifest, err = true, w.endRegion(regionData)
		case op == opShardCommit && inManifest:
			return w.endRegion(regionManifest)
		default:
			return errRecipe
		}
		if err != nil {
			return err
		}
	}
}

// copyTo reads the range into room, checks it, and writes it to w.
func (r recordRange) copyTo(w *PackWriter, j *journal.Journal, room []byte) error {
	if r.length < 0 || r.length > cutLagMax {
		return errRecipe
	}
	object, err := j.OpenObject(r.key)
	if err != nil {
		return fmt.Errorf("cut shard: %w", err)
	}
	defer object.Close()
	room = room[:r.length]
	if _, err := object.ReadAt(room, r.offset); err != nil {
		return fmt.Errorf("cut shard: %w", err)
	}
	if object.Size() != r.size || checksum(room) != r.sum {
		return errors.New("cut shard: this journal has the instance in another form")
	}
	return w.write(room)
}
