package dicomweb

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
)

// bulkdata answers with one bulk value (PS3.18 §10.4.1.1.5), named as metadata names it. It is never said to
// be anything but octets to save: a document or a script stored in an instance must not run in the
// browser of whoever opens it. Compressed pixel data are answered as frames.
func (s *Server) bulkdata(w http.ResponseWriter, r *request) *problem {
	in, bad := s.find(r)
	if bad != nil {
		return bad
	}
	header, bad := s.header(r)
	if bad != nil {
		return bad
	}
	stored := s.lazyObject(r, in)
	defer stored.Close()
	el, err := walk(header, r.path, stored.Section)
	if err != nil {
		return failure(err)
	}
	if el == nil || el.IsEmpty() || el.ItemCount() > 0 {
		return newProblem(http.StatusNotFound, "the instance has no value at that path", "use a BulkDataURI from the metadata")
	}
	if el.Bulk != nil && el.Bulk.Encapsulated {
		p, bad := s.openPixels(r, in)
		if bad != nil {
			return bad
		}
		defer p.obj.Close()
		return p.send(w, r, nil)
	}
	form, ok := r.accept.choose([]offer{{media: mediaOctets}, {media: mediaOctets, multipart: true}})
	if !ok {
		return newProblem(http.StatusNotAcceptable, "the value can only be sent as application/octet-stream",
			`ask for application/octet-stream, or multipart/related; type="application/octet-stream"`)
	}
	body := payload{size: int64(len(el.Value)), ranges: true, copy: func(w io.Writer, off, n int64) error {
		_, err := io.Copy(w, bytes.NewReader(el.Value[off:off+n]))
		return err
	}}
	if el.Bulk != nil {
		obj, err := s.archive.Open(r.Context(), r.who, retrieve.AsReceived(in))
		if err != nil {
			return failure(err)
		}
		defer obj.Close()
		body = s.bulkPayload(obj, el, in.TransferSyntaxUID)
	}
	r.native = body.size
	w.Header().Set("Content-Disposition", "attachment")
	if form.multipart {
		return s.sendBulkPart(w, r, in, body)
	}
	return s.sendPayload(w, r, mediaOctets, etagOf(revision(in), "bulk-"+pathTag(r.path)), body)
}

// walk follows path into d; nil when it leads nowhere.
func walk(d *dicom.Dataset, path []pathStep, from dicom.Sections) (el *dicom.Element, err error) {
	for _, step := range path {
		if el = d.Get(step.tag); el == nil || step.item == 0 {
			return el, nil
		}
		if d, err = d.ItemAt(el, step.item-1, from); d == nil || err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// bulkPayload is a value that was left in the stream, turned to Little Endian.
func (s *Server) bulkPayload(obj object, el *dicom.Element, syntax string) payload {
	width := dicom.SyntaxOf(syntax).SwapWidth(el)
	at := el.Bulk.Offset
	return payload{size: el.Bulk.Length, ranges: width == 1, copy: func(w io.Writer, off, n int64) error {
		return s.copySwapped(w, obj.Section(at+off, n), n, width)
	}}
}

func (s *Server) sendBulkPart(w http.ResponseWriter, r *request, in *retrieve.Instance, body payload) *problem {
	if notModified(w, r, weak(etagOf(revision(in), "bulk-"+pathTag(r.path)))) {
		return nil
	}
	_, path, _ := strings.Cut(r.URL.Path, "/bulkdata/")
	location := instanceURL(r.root, in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID) + "/bulkdata/" + path
	return s.sendMultipart(w, r, http.StatusOK, mediaOctets, func(w io.Writer, parts *partWriter) error {
		if err := parts.part(w, mediaOctets, location, body.size); err != nil {
			return err
		}
		return body.copy(w, 0, body.size)
	})
}

// pathTag writes a path for an entity tag.
func pathTag(path []pathStep) string {
	var b strings.Builder
	for _, step := range path {
		fmt.Fprintf(&b, "%08X.%d.", uint32(step.tag), step.item)
	}
	return b.String()
}
