package bench

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"osteon/dicomsvc/dicom"
)

const (
	// headsBytesMax bounds the memory of heads. Further files are parsed whenever they are sent.
	headsBytesMax = 16 << 20
	// stencilBytes is about what a stencil takes beside its header.
	stencilBytes = 1 << 10
)

// heads keeps the encoded headers of the files that were sent. Parsing and encoding them in every
// pass would take processor time from an archive on the same machine. A nil heads keeps nothing.
type heads struct {
	byFile sync.Map // of *file to *stencil
	bytes  atomic.Int64
}

// renamedTags are the elements that change in each pass, in the order of a data set.
var renamedTags = [...]dicom.Tag{dicom.SOPInstanceUID, dicom.AccessionNumber, dicom.PatientID, dicom.StudyInstanceUID, dicom.SeriesInstanceUID}

// newNames returns the values of renamedTags.
func (in *Instance) newNames() [len(renamedTags)]string {
	return [...]string{in.SOPInstanceUID, in.AccessionNumber, in.PatientID, in.StudyInstanceUID, in.SeriesInstanceUID}
}

// stencil is the encoded header of a file without renamedTags.
type stencil struct {
	between [len(renamedTags) + 1][]byte
	restAt  int64 // where the header ends in the file
	info    fs.FileInfo
}

// renamed returns the header of f under the names of the instance, and the rest of its data set.
// r is the file, newly opened.
func (hs *heads) renamed(f *file, r *os.File, in *Instance) (header []byte, rest io.Reader, err error) {
	info, err := r.Stat()
	if err != nil {
		return nil, nil, err
	}
	t := hs.of(f)
	if t != nil && t.info.Size() == info.Size() && t.info.ModTime().Equal(info.ModTime()) {
		header, err = t.fill(in)
		return header, io.NewSectionReader(r, t.restAt, info.Size()-t.restAt), err
	}
	h, err := readHead(r)
	if err != nil {
		return nil, nil, err
	}
	if h.syntax != in.TransferSyntax {
		return nil, nil, errors.New("it is not what it was when the directory was read")
	}
	for i, value := range in.newNames() {
		h.header.SetStrings(renamedTags[i], value)
	}
	if header, err = h.header.Encode(nil, h.syntax); err != nil {
		return nil, nil, err
	}
	if hs != nil && t == nil && h.ahead >= 0 && hs.bytes.Add(int64(len(header))+stencilBytes) <= headsBytesMax {
		if t, err = newStencil(r, info, h); err != nil {
			return nil, nil, err
		}
		// The two differ if the file repeats one of renamedTags.
		if again, err := t.fill(in); err == nil && bytes.Equal(again, header) {
			hs.byFile.Store(f, t)
		}
	}
	return header, h.rest, nil
}

// of returns the stencil of f, or nil.
func (hs *heads) of(f *file) *stencil {
	if hs == nil {
		return nil
	}
	kept, _ := hs.byFile.Load(f)
	t, _ := kept.(*stencil)
	return t
}

// newStencil makes the stencil of a file whose head was just read from r.
func newStencil(r io.Seeker, info fs.FileInfo, h *head) (*stencil, error) {
	at, err := r.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil, err
	}
	t := &stencil{restAt: at - int64(h.ahead), info: info}
	var parts [len(t.between)]dicom.Dataset
	for _, e := range h.header.Elements {
		if i, renamed := slices.BinarySearch(renamedTags[:], e.Tag); !renamed {
			parts[i].Elements = append(parts[i].Elements, e)
		}
	}
	for i := range parts {
		encoded, err := parts[i].Encode(nil, h.syntax)
		if err != nil {
			return nil, err
		}
		t.between[i] = slices.Clone(encoded)
	}
	return t, nil
}

// fill returns the header under the names of the instance.
func (t *stencil) fill(in *Instance) (header []byte, err error) {
	header = make([]byte, 0, t.restAt+512) // enough as a rule
	for i, value := range in.newNames() {
		var one dicom.Dataset
		one.SetStrings(renamedTags[i], value)
		if header, err = one.Encode(append(header, t.between[i]...), in.TransferSyntax); err != nil {
			return nil, err
		}
	}
	return append(header, t.between[len(renamedTags)]...), nil
}
