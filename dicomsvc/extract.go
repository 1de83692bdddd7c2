package dicomsvc

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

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
		err = in.correction.apply(header)
	}
	if err != nil {
		return nil, "", nil, err
	}
	if o, err = a.open(ctx, in); err != nil {
		return nil, "", nil, err
	}
	uid = uidFor(in.SOPInstanceUID, string(in.Digest[:]), fmt.Sprint(frames))
	if cut, err = cutFrames(ctx, codecs, o, header, table, frames, in.TransferSyntaxUID, to, func() { describeFrames(header, in.SOPInstanceUID, uid, asked, frames, table.Len()) }); err != nil {
		o.Close()
		return nil, "", nil, err
	}
	return o, uid, cut, nil
}

// cutFrames encodes a data set with some of its frames; describe changes its header once that was read.
func cutFrames(ctx context.Context, codecs pixel.Codecs, o *Object, header *dicom.Dataset, table *dicom.FrameTable, frames []int, from, to string, describe func()) (*Rewritten, error) {
	img, err := codecs.Open(header, table, from, sections(o.Section))
	if err != nil {
		return nil, recodeError(err)
	}
	describe()
	b := rewriter{to: to, explicit: dicom.SyntaxOf(to).Explicit, big: dicom.SyntaxOf(from).BigEndian, out: &Rewritten{sections: o.Section}}
	if b.pixels, err = recodeImage(ctx, img.Only(frames), header, from, to); err != nil {
		return nil, err
	}
	b.stored = header.Get(dicom.PixelData)
	b.rewriteImages(ctx, codecs, from)
	if err := b.elements(header); err != nil {
		return nil, err
	}
	b.cut(nil, 1, 0)
	return b.out, nil
}

// notExtracted are attributes that a new instance of some frames does not have: what numbers frames, places it in a concatenation, or signs the whole.
var notExtracted = []dicom.Tag{
	dicom.ConcatenationUID, dicom.InConcatenationNumber, dicom.InConcatenationTotalNumber, dicom.ConcatenationFrameOffsetNumber, dicom.SOPInstanceUIDOfConcatenationSource,
	dicom.PixelDataProviderURL, dicom.ExtendedOffsetTable, dicom.ExtendedOffsetTableLengths, dicom.DigitalSignaturesSequence, dicom.MACParametersSequence,
	dicom.RepresentativeFrameNumber, dicom.StartTrim, dicom.StopTrim, dicom.EffectiveDuration, dicom.MaskSubtractionSequence, dicom.FrameNumbersOfInterest, dicom.FrameOfInterestDescription, dicom.FrameOfInterestType,
}

// describeFrames makes of the header of an instance with total frames that of a new one with some of them.
func describeFrames(d *dicom.Dataset, source, uid string, asked dicom.Element, frames []int, total int) {
	cutOverlays := make(map[uint16]bool)
	for _, el := range d.Elements {
		if group := el.Tag.Group(); group&0xFF00 == 0x6000 && el.Tag == dicom.NewTag(group, dicom.NumberOfFramesInOverlay.Element()) {
			cutOverlays[group] = true
		}
	}
	d.Elements = slices.DeleteFunc(d.Elements, func(el dicom.Element) bool {
		return el.Tag.IsPrivate() || cutOverlays[el.Tag.Group()] || slices.Contains(notExtracted, el.Tag)
	})
	if groups := d.Get(dicom.PerFrameFunctionalGroupsSequence); groups != nil && len(groups.Items) == total {
		groups.Items = pick(groups.Items, frames)
	} else if groups != nil && groups.Streamed() && groups.ItemCount() == total {
		groups.SelectItems(frames)
	}
	cutTimes(d, frames, total)
	if pointer := d.Get(dicom.FrameIncrementPointer); pointer != nil {
		for at := range slices.Chunk(pointer.Value, 4) {
			if len(at) == 4 {
				cutVector(d, dicom.NewTag(binary.LittleEndian.Uint16(at), binary.LittleEndian.Uint16(at[2:])), frames, total)
			}
		}
	}
	d.SetStrings(dicom.SOPInstanceUID, uid)
	d.SetStrings(dicom.NumberOfFrames, strconv.Itoa(len(frames)))
	extraction := itemWith(dicom.MultiFrameSourceSOPInstanceUID, source)
	extraction.Set(asked)
	addItem(d, dicom.FrameExtractionSequence, extraction)
	equipment := itemWith(dicom.Manufacturer, "Osteon", dicom.ContributionDescription, "Frames extracted for a retrieval")
	setItems(equipment, dicom.PurposeOfReferenceCodeSequence,
		itemWith(dicom.CodeValue, "109105", dicom.CodingSchemeDesignator, "DCM", dicom.CodeMeaning, "Frame Extracting Equipment"))
	addItem(d, dicom.ContributingEquipmentSequence, equipment)
}

func pick[T any](all []T, frames []int) []T {
	out := make([]T, len(frames))
	for i, n := range frames {
		out[i] = all[n]
	}
	return out
}

// cutVector leaves the values of frames in an attribute that has one for each.
func cutVector(d *dicom.Dataset, tag dicom.Tag, frames []int, total int) {
	el := d.Get(tag)
	if el == nil || el.Bulk != nil || tag == dicom.FrameTimeVector || len(el.Items) > 0 {
		return
	}
	if n := el.VR.Width(); n > 1 && len(el.Value) == n*total {
		el.Value = bytes.Join(pick(slices.Collect(slices.Chunk(el.Value, n)), frames), nil)
	} else if values := strings.Split(string(el.Value), "\\"); n == 1 && len(values) == total {
		d.SetStrings(tag, pick(values, frames)...)
	}
}

// cutTimes keeps the times between frames: a Frame Time that is still the same between all of them, or a Frame Time Vector (PS3.3 §C.7.6.5).
func cutTimes(d *dicom.Dataset, frames []int, total int) {
	at := stepTimes(d, total)
	if at == nil {
		return
	}
	vector, even := []string{"0"}, true
	text := func(ms float64) string { return strconv.FormatFloat(ms, 'g', 10, 64) }
	for i := 1; i < len(frames); i++ {
		vector = append(vector, text(at[frames[i]]-at[frames[i-1]]))
		even = even && vector[i] == vector[1]
	}
	if d.Has(dicom.FrameTimeVector) || !even {
		d.Remove(dicom.FrameTime)
		d.SetStrings(dicom.FrameTimeVector, vector...)
		if pointer := d.Get(dicom.FrameIncrementPointer); pointer != nil { // among others, perhaps
			pointer.Value = bytes.ReplaceAll(pointer.Value, tagBytes(dicom.FrameTime), tagBytes(dicom.FrameTimeVector))
		}
		return
	}
	if len(frames) > 1 {
		d.SetStrings(dicom.FrameTime, vector[1])
	}
}

// tagBytes is a tag as a value of VR AT.
func tagBytes(tag dicom.Tag) []byte {
	return binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(nil, tag.Group()), tag.Element())
}

// FrameTimes returns when each frame was taken, in milliseconds after the Content Time, which is that of the first where Frame Time Vector or Frame Time tell; else by the Frame
// Reference DateTime of each. It is nil when none of these tells.
func FrameTimes(d *dicom.Dataset, total int) []float64 {
	if at := stepTimes(d, total); at != nil {
		return at
	}
	begin, ok := momentOf(d.String(dicom.ContentDate) + d.String(dicom.ContentTime))
	groups := d.Get(dicom.PerFrameFunctionalGroupsSequence)
	if !ok || groups == nil || len(groups.Items) != total {
		return nil
	}
	at := make([]float64, total)
	for i, item := range groups.Items {
		content := item.Get(dicom.FrameContentSequence)
		if content == nil || len(content.Items) == 0 {
			return nil
		}
		taken, ok := momentOf(content.Items[0].String(dicom.FrameReferenceDateTime))
		if !ok {
			return nil
		}
		at[i] = float64(taken.Sub(begin)) / float64(time.Millisecond)
	}
	return at
}

// momentOf reads a date and time that is known to the second, without its offset from UTC: all times of an instance have the same.
func momentOf(text string) (time.Time, bool) {
	if i := strings.IndexAny(text, "+-"); i >= 0 {
		text = text[:i]
	}
	at, err := time.Parse("20060102150405", text) // takes a fraction, too
	return at, err == nil
}

// stepTimes is FrameTimes by the times between frames alone.
func stepTimes(d *dicom.Dataset, total int) []float64 {
	at := make([]float64, total)
	vector := d.Strings(dicom.FrameTimeVector)
	step, ok := dicom.ParseDecimal(d.String(dicom.FrameTime))
	if len(vector) != total && (!ok || step <= 0) {
		return nil
	}
	for i := 1; i < total; i++ {
		if len(vector) == total {
			if step, ok = dicom.ParseDecimal(vector[i]); !ok {
				return nil
			}
		}
		at[i] = at[i-1] + step
	}
	return at
}
