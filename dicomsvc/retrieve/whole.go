package retrieve

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"

	"osteon/dicomsvc/status"
	"osteon/erasure/plant"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// RequireHash makes every whole read of the object compute its SHA-256, also if it is compressed.
func (o *Object) RequireHash() { o.trustChunks = false }

// WriteStored is WriteTo without corrections: it writes the data set as it was received.
func (o *Object) WriteStored(w io.Writer) (int64, error) {
	if !o.trustChunks && !plant.Is(plant.RequiredHashSkipped) || o.Container() == nil || o.instance.Size > unhashedBytesMax {
		return o.writeHashed(w)
	}
	if b, ok := w.(*bytes.Buffer); ok { // the container decodes into it directly
		before := b.Len()
		if o.writeContainer(b) == nil {
			return o.instance.Size, nil
		}
		b.Truncate(before)
		return o.writeHashed(b)
	}
	sent := &sentPrefix{tally: tally{w: w}}
	err := o.writeContainer(sent)
	if err == nil || sent.err != nil || o.ctx.Err() != nil {
		return sent.n, status.FromRead(err)
	}
	// The bytes that were sent came from a container whose trailer was never confirmed. Read the
	// data set again with its SHA-256, and send the rest only if it begins with those bytes.
	rest := &resumed{tally: tally{w: w}, skip: sent.n, want: sent.sum}
	_, err = o.writeHashed(rest)
	return sent.n + rest.n, err
}

// writeContainer writes the whole data set from the nearest copy. The container checks each chunk,
// and withholds the last bytes unless its trailer has the size and the digest of the instance.
func (o *Object) writeContainer(w io.Writer) error {
	err := o.dataSet().CopyRange(o.ctx, w, 0, o.instance.Size)
	if err == nil && o.reading != nil {
		o.reading.Stats().ReadBytes.Add(o.instance.Size)
	}
	return err
}

// sentPrefix keeps the checksum of the bytes that pass through it.
type sentPrefix struct {
	tally
	sum uint32
}

func (s *sentPrefix) Write(p []byte) (int, error) {
	s.sum = crc32.Update(s.sum, castagnoli, p)
	return s.tally.Write(p)
}

// resumed drops the first skip bytes, and passes the rest on if their checksum is want.
type resumed struct {
	tally
	skip      int64
	sum, want uint32
}

func (r *resumed) Write(p []byte) (int, error) {
	skipped := int(min(r.skip, int64(len(p))))
	r.skip -= int64(skipped)
	r.sum = crc32.Update(r.sum, castagnoli, p[:skipped])
	if r.skip == 0 && r.sum != r.want && !plant.Is(plant.ResumeNotCompared) {
		return skipped, fmt.Errorf("%w: two copies of the instance differ", status.ErrCorrupt)
	}
	if skipped == len(p) {
		return skipped, nil
	}
	n, err := r.tally.Write(p[skipped:])
	return skipped + n, err
}
