package scp

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/transform"
	"osteon/dicomsvc/verdict"
)

// frameCut is what a retrieval at FRAME level wants of an instance (PS3.4 §Y.3.2): frames from 0, ascending, and the key that names them.
type frameCut struct {
	frames []int
	key    dicom.Element
}

// frameError is why no new instance is made of frames, with its status (PS3.4 Table Y.4-1).
type frameError struct {
	status uint16
	text   string
}

func (e *frameError) Error() string { return e.text }

var errFrameKeys = &frameError{dimse.StatusInvalidFrames, "give one frame list or time range, in ascending order"}

// frameKey returns the one key of an identifier that names frames.
func frameKey(id *dicom.Dataset) (key *dicom.Element, err error) {
	for _, tag := range []dicom.Tag{dicom.SimpleFrameList, dicom.CalculatedFrameList, dicom.TimeRange} {
		if !id.Has(tag) {
			continue
		}
		if key != nil {
			return nil, errFrameKeys
		}
		key = id.Get(tag)
	}
	if key == nil {
		return nil, errFrameKeys
	}
	return key, nil
}

// frames finds the frames that key names of the one instance that sel does.
func (t *transfer) frames(ctx context.Context, sel query.Selection, key dicom.Element) (*frameCut, error) {
	archive, who := t.server.cfg.Archive, t.caller.principal
	for in, err := range verdict.Aside(archive.Instances(ctx, who, sel)) {
		if err != nil {
			return nil, err
		}
		table, err := archive.Frames(ctx, who, in)
		if err != nil {
			return nil, err
		}
		header, err := archive.Header(ctx, who, in)
		if err != nil {
			return nil, err
		}
		if table != nil && table.Len() > framesMax {
			return nil, &frameError{dimse.StatusNoNewObject, "the instance has too many frames for frame extraction"}
		}
		if table == nil || table.Video() || table.Len() == 0 || !header.Has(dicom.NumberOfFrames) {
			return nil, &frameError{dimse.StatusNoNewObject, "the instance has no frames that can be extracted"}
		}
		at := transform.FrameTimes(header, table.Len())
		if key.Tag == dicom.TimeRange && at == nil {
			return nil, &frameError{dimse.StatusNoFrameTimes, "the instance has no frame timing"}
		}
		frames, err := frameList(key, table.Len(), at)
		if err != nil {
			return nil, err
		}
		return &frameCut{frames, key}, nil
	}
	return nil, &frameError{dimse.StatusNoFrames, "there is no such instance"}
}

// frameList returns the frames, from 0, that a key names of total, the n-th taken at[n] milliseconds after the first (PS3.4 §Y.3.2.1).
func frameList(key dicom.Element, total int, at []float64) (frames []int, err error) {
	var values []int
	if key.Tag != dicom.TimeRange {
		for b := key.Value; len(b) >= 4; b = b[4:] {
			values = append(values, int(binary.LittleEndian.Uint32(b)))
		}
	}
	last := 0 // the frame numbered last, from 1
	switch {
	case key.Tag == dicom.TimeRange && len(key.Value) == 16:
		from, to := math.Float64frombits(binary.LittleEndian.Uint64(key.Value)), math.Float64frombits(binary.LittleEndian.Uint64(key.Value[8:]))
		for i, ms := range at {
			if ms >= from*1000 && ms <= to*1000 {
				frames = append(frames, i)
			}
		}
	case key.Tag == dicom.SimpleFrameList:
		for _, n := range values {
			if n <= last {
				return nil, errFrameKeys
			}
			if last = n; n <= total {
				frames = append(frames, n-1)
			}
		}
	case key.Tag == dicom.CalculatedFrameList && len(values)%3 == 0:
		for triple := range slices.Chunk(values, 3) {
			first, end, step := triple[0], triple[1], triple[2]
			if first <= last || end < first || step == 0 {
				return nil, errFrameKeys
			}
			for n := first; n <= min(end, total); n += step {
				frames = append(frames, n-1)
			}
			last = end
		}
	default:
		return nil, errFrameKeys
	}
	if len(frames) == 0 {
		return nil, &frameError{dimse.StatusNoFrames, "none of these frames is in the instance"}
	}
	return frames, nil
}
