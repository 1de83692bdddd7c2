package dicomsvc

import (
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/erasure"
)

// Open opens the bytes of a found instance: a journal or hot copy here or at its holders, else any k
// shards. Errors: ErrDenied, ErrUnavailable when too little of it can be reached, ErrNotFound when it is
// gone since it was found. ctx bounds every read of the object.
func (a *Archive) Open(ctx context.Context, p Principal, in *Instance) (*Object, error) {
	if err := a.permitRead(ctx, p); err != nil {
		return nil, err
	}
	o, err := a.open(ctx, in)
	if err != nil {
		return nil, err
	}
	o.reading = &a.meter
	a.meter.BeginRead()
	if _, cold := o.from.(*packCopy); cold {
		a.warming.read(p, in)
	}
	if in.correction == nil {
		return o, nil
	}
	if o.leaves, err = a.correct(ctx, o); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

// Header returns the data set of an instance with long values and pixel data as dicom.Bulk references
// into Object.Section.
func (a *Archive) Header(ctx context.Context, p Principal, in *Instance) (*dicom.Dataset, error) {
	if err := a.permitRead(ctx, p); err != nil {
		return nil, err
	}
	return servedHeader(ctx, a, in, dicom.Limits{})
}

// Frames returns where the frames of an instance are, for Object.Section; nil for one without pixels.
func (a *Archive) Frames(ctx context.Context, p Principal, in *Instance) (*dicom.FrameTable, error) {
	if err := a.permitRead(ctx, p); err != nil {
		return nil, err
	}
	if in.Frames <= 1 && in.PixelOffset <= erasure.HeaderBytesMax {
		return findFrames(ctx, a, in) // cheap, and too many to cache
	}
	o, err := a.manifests.outlines.load(ctx, outlineKey{in.located.Instance.Version, true}, func() (outline, error) {
		frames, err := findFrames(ctx, a, in)
		return framesOutline(frames), err
	})
	return o.frames, err
}

// OpenFrames makes a new instance of some frames, from 0 and ascending, of a stored one (PS3.4 §Y.3.3), in the transfer syntax to: that in which it is stored when it is
// compressed, or one that Rewrite could give it. asked is the key that named the frames, for the Frame Extraction Sequence. The same frames of the same instance have the same
// UID each time. Close the object when the new instance is written. Errors: those of Open and Rewrite, and ErrConflict when the instance lacks the frames.
func (a *Archive) OpenFrames(ctx context.Context, p Principal, codecs pixel.Codecs, in *Instance, frames []int, asked dicom.Element, to string) (o *Object, uid string, cut *Rewritten, err error) {
	table, err := a.Frames(ctx, p, in)
	if err != nil {
		return nil, "", nil, err
	}
	if table == nil || frames[len(frames)-1] >= table.Len() {
		return nil, "", nil, fmt.Errorf("%w: another version of the instance is served now, without these frames", ErrConflict)
	}
	header, err := a.readHeader(ctx, in, nil)
	if err == nil && in.correction != nil {
		err = in.correction.Apply(header)
	}
	if err != nil {
		return nil, "", nil, err
	}
	if o, err = a.open(ctx, in); err != nil {
		return nil, "", nil, err
	}
	uid = uidFor(in.SOPInstanceUID, string(in.Digest[:]), fmt.Sprint(frames))
	x := Extraction{Frames: frames, Asked: asked, SourceUID: in.SOPInstanceUID, UID: uid, From: in.TransferSyntaxUID, To: to}
	if cut, err = ExtractFrames(ctx, codecs, header, table, o.Section, x); err != nil {
		o.Close()
		return nil, "", nil, err
	}
	return o, uid, cut, nil
}

// OpenWithoutBulkData returns an instance without its bulk data (PS3.4 Annex Z) and without what follows the pixel data, in the transfer
// syntax to: that in which it is stored unless that is deflated, or any with Little Endian. Nothing else changes but for corrections. It is made
// of what Headers reads. The object, which bare needs to be written, is nil where that is all; else close it. Errors: those of Open, and ErrUnsupported.
func (a *Archive) OpenWithoutBulkData(ctx context.Context, p Principal, in *Instance, to string) (o *Object, bare *Rewritten, err error) {
	if err := a.permitRead(ctx, p); err != nil {
		return nil, nil, err
	}
	a.fetchHeaders(ctx, []*Instance{in})
	header, err := a.readHeader(ctx, in, nil)
	if err == nil && in.correction != nil {
		err = in.correction.Apply(header)
	}
	if err != nil {
		return nil, nil, err
	}
	var read dicom.Sections
	if RemoveBulkData(header, in.TransferSyntaxUID, to) {
		if o, err = a.open(ctx, in); err != nil {
			return nil, nil, err
		}
		read = o.Section
	}
	if bare, err = EncodeHeader(header, read, in.TransferSyntaxUID, to); err != nil {
		if o != nil {
			o.Close()
		}
		return nil, nil, err
	}
	return o, bare, nil
}
