package deid

import (
	"errors"
	"io"

	"osteon/dicomsvc/deid/internal/mp4"
	"osteon/dicomsvc/dicom"
)

// inspectVideo plans the cleaning of a video in an MP4 or QuickTime container. It returns nil for
// other pixel data.
func (s *source) inspectVideo() (*mp4.Plan, error) {
	if !dicom.SyntaxOf(s.syntax).Video {
		return nil, nil
	}
	extents, err := s.frames.Frame(nil, 0)
	if err != nil {
		return nil, heldBack(Unreadable, "its video cannot be inspected: %v", err)
	}
	var size int64
	for _, e := range extents {
		size += e.Length
	}
	plan, err := mp4.Inspect(videoFile{s, extents}, size)
	if errors.Is(err, mp4.ErrUnreadable) {
		return nil, heldBack(Unreadable, "%v; convert the video to a plain MP4 file, and import that", err)
	}
	return plan, err
}

// A videoFile reads the fragments of a video as one file.
type videoFile struct {
	source  *source
	extents []dicom.Extent
}

func (f videoFile) ReadAt(p []byte, off int64) (done int, err error) {
	for _, e := range f.extents {
		if off >= e.Length {
			off -= e.Length
			continue
		}
		want := min(e.Length-off, int64(len(p)-done))
		n, err := io.ReadFull(f.source.Section(e.Offset+off, want), p[done:][:want])
		if done, off = done+n, 0; err != nil || done == len(p) {
			return done, err
		}
	}
	return done, io.EOF
}

// A videoStream cleans a video, to which the borders of fragments mean nothing.
type videoStream func([]byte)

func (v videoStream) clean(p []byte) { v(p) }
func (videoStream) nextFragment()    {}
