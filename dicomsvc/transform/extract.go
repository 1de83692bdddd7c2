package transform

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

// An Extraction describes a new instance made of some frames of a stored one (PS3.4 §Y.3.3).
type Extraction struct {
	Frames         []int         // from 0, ascending
	Asked          dicom.Element // the key that named the frames, for the Frame Extraction Sequence
	SourceUID, UID string        // the SOP Instance UIDs of the stored and of the new instance
	From, To       string        // their transfer syntaxes
}

// ExtractFrames encodes the instance that x describes. header and table belong to the stored
// instance, and read reads its bytes. ExtractFrames changes header. Errors are those of Rewrite.
func ExtractFrames(ctx context.Context, codecs pixel.Codecs, header *dicom.Dataset, table *dicom.FrameTable, read dicom.Sections, x Extraction) (*Rewritten, error) {
	from, to := x.From, x.To
	img, err := codecs.Open(header, table, from, sections(read))
	if err != nil {
		return nil, recodeError(err)
	}
	describeFrames(header, x.SourceUID, x.UID, x.Asked, x.Frames, table.Len())
	b := rewriter{to: to, explicit: dicom.SyntaxOf(to).Explicit, swaps: dicom.SyntaxOf(from), out: &Rewritten{sections: read}}
	if b.pixels, err = recodeImage(ctx, img.Only(x.Frames), header, from, to); err != nil {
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
	extraction := dicom.ItemWith(dicom.MultiFrameSourceSOPInstanceUID, source)
	extraction.Set(asked)
	dicom.AddItem(d, dicom.FrameExtractionSequence, extraction)
	equipment := dicom.ItemWith(dicom.Manufacturer, "Osteon", dicom.ContributionDescription, "Frames extracted for a retrieval")
	dicom.SetItems(equipment, dicom.PurposeOfReferenceCodeSequence,
		dicom.ItemWith(dicom.CodeValue, "109105", dicom.CodingSchemeDesignator, "DCM", dicom.CodeMeaning, "Frame Extracting Equipment"))
	dicom.AddItem(d, dicom.ContributingEquipmentSequence, equipment)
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
