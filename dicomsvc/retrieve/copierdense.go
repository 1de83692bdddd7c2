package retrieve

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"

	"osteon/dicomsvc/compressor"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/dense"
)

// undescribedBytesMax is the largest object whose encoded frames a dense pack codes although the manifest
// has no table of them. A request for one frame then decodes all to find it.
const undescribedBytesMax = 32 << 20

// denseStep returns how much of an instance in a dense pack is decoded at once, or 0 for little. A
// reader with smaller steps may decode an encoded frame again for each of them.
func denseStep(in *Instance) int64 {
	if in.located.Entry.Offset < dense.Base || !compressor.CodesWholeFrames(in.TransferSyntaxUID) {
		return 0
	}
	return min(in.Size/int64(max(1, in.Frames)), dense.FrameBytesMax)
}

// CopyDense is Copy for a dense pack. If the manifest can keep the description, the object's header
// is stored only there. key then names it to dense.Writer.Finish.
func (c *Copier) CopyDense(w *dense.Writer, key int, p *Prepared) ([]byte, error) {
	if p.err != nil {
		return nil, status.FromRead(p.err)
	}
	o, in := p.object, p.object.instance
	if p.container != nil {
		o = NewObject(o.ctx, in.located, unowned{readContainer(p.container.Bytes())})
	}
	var plan compressor.DensePlan
	err := c.scan(skipping{&ranged{o: o, n: in.Size, step: headerStep}}, o, func(s *dicom.Scanner) { plan = compressor.PlanDense(s) })
	if err != nil {
		return nil, err
	}
	blob, hash := c.describe(o), sha256.New()
	isDescribed := len(blob) > 0 && len(blob) <= erasure.HeaderBytesMax
	if c.scanErr == nil && (isDescribed || in.Size <= undescribedBytesMax || !c.scanner.Syntax().Encapsulated) {
		plan.Frames = c.scanner.Frames()
	}
	data, end := pull(o.ctx, o.from, in.Size, func(b []byte) error { return c.Pace(len(b)) })
	defer end()
	data.tee = hash
	header, at := sharedHeader(blob, in.TransferSyntaxUID, plan.PixelsAt)
	again := make([]byte, len(header))
	if _, err = io.ReadFull(data, again); err == nil {
		w.Header(key, at, len(header))
		err = plan.Write(w, data, in.located.Instance.SeriesInstanceUID, int64(len(header)), in.Size)
	}
	if err != nil {
		return nil, status.FromRead(err)
	}
	if [sha256.Size]byte(hash.Sum(nil)) != in.Digest || !bytes.Equal(again, header) {
		return nil, fmt.Errorf("%w: SHA-256 differs from the one recorded at arrival", status.ErrCorrupt)
	}
	return blob, nil
}

// sharedHeader returns the beginning of a data set that its description holds, and where it lies in
// the description. It ends before the first pixel.
func sharedHeader(blob []byte, syntax string, pixelsAt int64) (header []byte, at int) {
	d, err := parseDescription(blob, syntax)
	if err != nil || len(blob) > erasure.HeaderBytesMax || dicom.SyntaxOf(syntax).Deflated {
		return nil, 0
	}
	if header = d.header; pixelsAt > 0 {
		header = header[:min(int64(len(header)), pixelsAt)]
	}
	return header, cap(blob) - cap(header)
}
