package retrieve

import (
	"compress/flate"
	"context"
	"errors"
	"io"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/transform"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// What was corrected leaves with another header: that is read, changed and encoded anew in the stored transfer syntax; pixel data and what
// is behind them follow as they are stored, with the digest of the whole compared. Only a deflated data set is deflated anew.

// corrected is an object on its way out with another header.
type corrected struct {
	head     *transform.Rewritten
	from     int64 // where what follows as it is stored begins
	deflated bool  // head is the whole object, inflated
	size     int64
}

// Corrected opens a data set that no archive serves any more as corrections have it leave. from has its bytes, stored says what it is: its transfer
// syntax, size and digest, and where its pixel data begin. study and instance are the UIDs under which it is served, change says what else
// differs. Close closes from, which is the caller's after an error.
func Corrected(ctx context.Context, from erasure.Object, stored Instance, study, instance string, change *catalog.Amendment) (o *Object, err error) {
	stored.correction = &transform.Correction{Change: change, Study: study, Instance: instance, KeepsCharset: true}
	o = &Object{ctx: ctx, instance: &stored, from: from}
	o.leaves, err = correctWith(ctx, o, func() (*dicom.Dataset, error) {
		return headerOf(headerReader(o), stored.TransferSyntaxUID, dicom.LeanLimits)
	})
	if err != nil {
		return nil, err
	}
	return o, nil
}

// OpenCorrected is Open for an object whose WriteTo applies the corrections of in.
func (src *Source) OpenCorrected(ctx context.Context, in *Instance) (*Object, error) {
	o, err := src.Open(ctx, in)
	if err != nil || in.correction == nil {
		return o, err
	}
	if o.leaves, err = src.correct(ctx, o); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

// correct prepares o, whose instance was corrected, to leave.
func (src *Source) correct(ctx context.Context, o *Object) (*corrected, error) {
	return correctWith(ctx, o, func() (*dicom.Dataset, error) { return src.storedHeader(ctx, o.instance, o) })
}

func correctWith(ctx context.Context, o *Object, stored func() (*dicom.Dataset, error)) (*corrected, error) {
	in := o.instance
	if dicom.SyntaxOf(in.TransferSyntaxUID).Deflated {
		return correctDeflated(ctx, o)
	}
	header, err := stored()
	if err != nil {
		return nil, err
	}
	from := in.PixelOffset
	if from == 0 { // without pixel data
		from = in.Size
	}
	header.Elements = slices.DeleteFunc(header.Elements, func(el dicom.Element) bool { // pixel data
		return el.Bulk != nil && el.Bulk.Offset >= from
	})
	if err := in.correction.Apply(header); err != nil {
		return nil, err
	}
	head, err := transform.EncodeHeader(header, o.Section, in.TransferSyntaxUID, in.TransferSyntaxUID)
	if err != nil {
		return nil, err
	}
	return &corrected{head: head, from: from, size: head.Size() + in.Size - from}, nil
}

func correctDeflated(ctx context.Context, o *Object) (*corrected, error) {
	whole, err := transform.Inflate(ctx, o, o.instance.TransferSyntaxUID)
	if err != nil {
		return nil, err
	}
	c := &corrected{head: whole, deflated: true}
	c.size, err = c.deflate(io.Discard)
	return c, err
}

var _ transform.Correctable = (*Object)(nil)

// Uncorrected returns the object as it was received, and the correction that WriteTo applies to
// it, or nil if there is none. The result is valid until o is closed.
func (o *Object) Uncorrected() (transform.Stored, *transform.Correction) {
	if o.instance.correction == nil {
		return o, nil
	}
	plain := *o
	plain.leaves = nil
	return &plain, o.instance.correction
}

// deflate writes the object as PS3.5 §A.5 has it. The same object gives the same bytes.
func (c *corrected) deflate(w io.Writer) (int64, error) {
	out := &tally{w: w}
	z, err := flate.NewWriter(out, flate.DefaultCompression)
	if err != nil {
		return 0, err
	}
	if _, err = c.head.WriteTo(z); err == nil {
		err = z.Close()
	}
	if err == nil && out.n%2 == 1 {
		_, err = out.Write([]byte{0})
	}
	return out.n, err
}

// writeTo writes o as it leaves.
func (c *corrected) writeTo(o *Object, w io.Writer) (int64, error) {
	if c.deflated {
		return c.deflate(w)
	}
	if c.from == o.instance.Size { // nothing follows that could be withheld: look first
		if _, err := o.WriteStored(io.Discard); err != nil {
			return 0, err
		}
		return c.head.WriteTo(w)
	}
	n, err := c.head.WriteTo(w)
	if err != nil {
		return n, err
	}
	rest := &behind{w: w, skip: c.from}
	_, err = o.WriteStored(rest)
	return n + rest.n, err
}

// behind passes on what comes after the first skip bytes.
type behind struct {
	w       io.Writer
	skip, n int64
}

func (b *behind) Write(p []byte) (int, error) {
	skipped := int(min(b.skip, int64(len(p))))
	b.skip -= int64(skipped)
	if skipped == len(p) {
		return len(p), nil
	}
	n, err := b.w.Write(p[skipped:])
	b.n += int64(n)
	return skipped + n, err
}
