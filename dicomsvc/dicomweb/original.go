package dicomweb

import (
	"mime"
	"net/http"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
	"osteon/dicomsvc/wrap"
)

// sendOriginal sends the file from which an instance was imported, whole or in ranges. The resource
// is our own, and has one representation whatever the client accepts.
func sendOriginal(s *Server, w http.ResponseWriter, r *request) *problem {
	selection := r.selection()
	in, header, bad := firstHeader(s, r, selection)
	if bad != nil {
		return bad
	}
	if uid := wrap.FirstPage(header); uid != "" {
		selection.SOPInstanceUIDs = []string{uid}
		if in, header, bad = firstHeader(s, r, selection); bad != nil && bad.status == http.StatusNotFound {
			return newProblem(http.StatusNotFound, "the series lacks the first page, which holds the imported file",
				"retrieve the instance itself, or its /rendered resource")
		} else if bad != nil {
			return bad
		}
	}
	file, ok := wrap.Find(header, in.TransferSyntaxUID)
	if !ok {
		return newProblem(http.StatusNotFound, "the instance holds no imported file", "retrieve the instance itself, or its /rendered resource")
	}
	if bad := checkPages(s, r, selection.SOPInstanceUIDs[0], wrap.LaterPages(header)); bad != nil {
		return bad
	}
	return sendWrapped(s, w, r, in, file)
}

// checkPages refuses a file unless the caller may retrieve all of its pages. A page may have been
// rejected because it is another patient's.
func checkPages(s *Server, r *request, first string, later []string) *problem {
	if len(later) == 0 {
		return nil
	}
	selection := r.selection()
	selection.SOPInstanceUIDs = append(later, first) // one listing, so the audit log counts every page
	missing := len(selection.SOPInstanceUIDs)
	for _, err := range verdict.Into(&r.verdict, s.archive.Instances(r.Context(), r.who, selection)) {
		if err != nil {
			return failure(err)
		}
		missing--
	}
	if missing > 0 {
		return newProblem(http.StatusNotFound, "the imported file has a page that was rejected, deleted or not stored",
			"retrieve the /rendered resource of the other pages, or have the page restored")
	}
	return nil
}

func firstHeader(s *Server, r *request, of query.Selection) (*retrieve.Instance, *dicom.Dataset, *problem) {
	for found, err := range verdict.Into(&r.verdict, s.archive.Headers(r.Context(), r.who, of)) {
		if err != nil {
			return nil, nil, failure(err)
		}
		return found.Instance, found.Header, nil
	}
	return nil, nil, notFound()
}

func sendWrapped(s *Server, w http.ResponseWriter, r *request, in *retrieve.Instance, file wrap.Original) *problem {
	source := in
	if file.Element == nil {
		source = retrieve.AsReceived(in) // the frame table counts from the received bytes
	}
	obj, err := s.archive.Open(r.Context(), r.who, source)
	if err != nil {
		return failure(err)
	}
	defer obj.Close()
	var body payload
	switch {
	case file.Element == nil:
		table, err := s.archive.Frames(r.Context(), r.who, in)
		if err == nil && table != nil {
			stored := pixels{server: s, in: in, table: table, obj: obj, syntax: in.TransferSyntaxUID, width: 1}
			body, err = stored.payload(1)
		}
		if err != nil {
			return failure(err)
		}
	case file.Element.Bulk != nil:
		body = s.bulkPayload(obj, file.Element, in.TransferSyntaxUID)
	default:
		body = inMemory(file.Element.Value)
	}
	if body.copy == nil || body.size != file.Size && body.size != file.Size+file.Size%2 {
		return newProblem(http.StatusNotFound, "another system has changed the imported file in this instance", "retrieve the instance itself")
	}
	body.size = file.Size
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": file.Name}))
	return s.sendPayload(w, r, file.Kind.MediaType(), etagOf(in.Digest[:], "original"), body)
}
