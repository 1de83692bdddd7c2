package dicomweb

import (
	"context"
	"io"
	"iter"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
)

// Headers leaves long per-frame groups in the stored object, so that no request holds them.
func (o opened) Headers(ctx context.Context, p dicomsvc.Principal, sel query.Selection) iter.Seq2[*retrieve.Described, error] {
	return o.Archive.LeanHeaders(ctx, p, sel)
}

// lazyObject opens a stored object when its first section is read. Close it.
type lazyObject struct {
	open func() (object, error)
	obj  object
}

func (s *Server) lazyObject(r *request, in *retrieve.Instance) *lazyObject {
	return &lazyObject{open: func() (object, error) {
		return s.archive.Open(r.Context(), r.who, retrieve.AsReceived(in))
	}}
}

// Section implements dicom.Sections.
func (l *lazyObject) Section(off, n int64) io.Reader {
	if l.obj == nil {
		obj, err := l.open()
		if err != nil {
			return unreadable{err}
		}
		l.obj = obj
	}
	return l.obj.Section(off, n)
}

func (l *lazyObject) Close() {
	if l.obj != nil {
		l.obj.Close()
	}
}

type unreadable struct{ err error }

func (u unreadable) Read([]byte) (int, error) { return 0, u.err }

// hasStreamed reports whether the per-frame groups of a header are still in the stored object.
func hasStreamed(header *dicom.Dataset) bool {
	el := header.Get(dicom.PerFrameFunctionalGroupsSequence)
	return el != nil && el.Streamed()
}

// streamDocument sends the metadata of one instance while it reads the per-frame groups.
func (s *Server) streamDocument(w io.Writer, r *request, docs documents, in *retrieve.Instance, d *dicom.Dataset) error {
	stored, uri := s.lazyObject(r, in), bulkNames(r.root, in)
	defer stored.Close()
	if parts, ok := docs.(*partWriter); ok {
		if err := parts.part(w, parts.inner, "", -1); err != nil {
			return err
		}
		return writeXML(w, d, uri, stored.Section)
	}
	if err := docs.document(w, nil); err != nil { // the separator
		return err
	}
	return dicom.WriteJSON(w, d, uri, stored.Section)
}
