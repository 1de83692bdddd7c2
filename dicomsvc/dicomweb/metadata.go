package dicomweb

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
)

// metadata answers with the data sets of a study, series or instance without their bulk values
// (PS3.18 §10.4.1.1.2). Every bulk value gets a BulkDataURI that this server resolves.
func (s *Server) metadata(w http.ResponseWriter, r *request) *problem {
	docs, bad := s.describe(r)
	if bad != nil {
		return bad
	}
	etag, bad := s.metadataTag(r, docs)
	if bad != nil {
		return bad
	}
	h := w.Header()
	warnOfPatient(s, h, r, r.study)
	code := r.success()
	if notModified(w, r, etag) {
		return nil
	}
	h.Set("Content-Type", docs.contentType())
	if r.Method == http.MethodHead {
		w.WriteHeader(code)
		return nil
	}
	out := &reply{w: w, status: code}
	err := s.zipped(out, r, func(w io.Writer) error { return s.writeMetadata(w, r, docs) })
	if err == nil {
		err = out.finish()
	}
	switch {
	case err == nil:
		return nil
	case !out.committed:
		return failure(err)
	}
	s.abort(r, err)
	return nil
}

// metadataTag names the state of what r selects: every version in it, and the root that its URIs have.
func (s *Server) metadataTag(r *request, docs documents) (string, *problem) {
	hash, issuers := sha256.New(), s.archive.Issuers()
	n, line := 0, make([]byte, 0, 256)
	versions := &reports.Marker{Source: s.archive, Who: r.who}
	for in, err := range verdict.Into(&r.verdict, s.archive.Instances(r.Context(), r.who, r.selection())) {
		if err == nil {
			err = noteShared(hash, r, issuers, in)
		}
		if err != nil {
			return "", failure(err)
		}
		n++
		revision := in.Revision()
		line = hex.AppendEncode(append(append(line[:0], in.SOPInstanceUID...), ' '), revision[:])
		state, err := versions.Successor(r.Context(), in)
		if err != nil {
			return "", failure(err)
		}
		hash.Write(append(append(line, state...), '\n'))
	}
	if n == 0 {
		return "", notFound()
	}
	representation := "xml"
	if array, ok := docs.(*jsonArray); ok {
		representation = "json"
		fmt.Fprint(hash, array.media)
	}
	fmt.Fprint(hash, r.root, answersVersion)
	return weak(etagOf(hash.Sum(nil), representation)), nil
}

func (s *Server) writeMetadata(w io.Writer, r *request, docs documents) error {
	if err := docs.begin(w); err != nil {
		return err
	}
	var body []byte
	var set dicom.Dataset
	versions := &reports.Marker{Source: s.archive, Who: r.who}
	sel, issuers := r.judged(), s.archive.Issuers()
	for found, err := range verdict.Aside(s.archive.Headers(r.Context(), r.who, sel)) {
		var isShared bool
		if err == nil && !sel.Original {
			isShared, err = issuers.IsShared(r.Context(), found.Instance)
		}
		if isShared {
			found = new(*found)
			found.Header, err = issuers.Complete(r.Context(), found.Instance, found.Header)
		}
		if err != nil {
			return err
		}
		if hasStreamed(found.Header) {
			if err := s.streamDocument(w, r, docs, found.Instance, describedSet(&set, found)); err != nil {
				return err
			}
			continue
		}
		shown, err := r.markReplaced(versions, describedSet(&set, found), found.Header)
		if err != nil {
			return err
		}
		uri := bulkNames(r.root, found.Instance)
		if body, err = appendDocument(body[:0], docs, shown, uri); err != nil {
			return err
		}
		if err := docs.document(w, body); err != nil {
			return err
		}
	}
	return docs.end(w)
}

// describedSet makes out the data set that is sent for one instance: its own, with the transfer syntax in which
// it is stored (PS3.18 §10.4.3.3.2), and the character set in which it is sent.
func describedSet(out *dicom.Dataset, found *retrieve.Described) *dicom.Dataset {
	set := found.Header
	*out = dicom.Dataset{Elements: append(out.Elements[:0], set.Elements...)}
	if set.Get(dicom.AvailableTransferSyntaxUID) == nil {
		out.SetStrings(dicom.AvailableTransferSyntaxUID, found.Instance.TransferSyntaxUID)
	}
	return out
}

// bulkNames returns what names the bulk values of in, and the binary values too long to be sent inline.
func bulkNames(root string, in *retrieve.Instance) bulkURI {
	base := instanceURL(root, in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID) + "/bulkdata/"
	return func(path []dicom.PathStep, el *dicom.Element) string {
		if el.Bulk == nil && len(el.Value) <= inlineBytesMax {
			return ""
		}
		var b strings.Builder
		b.WriteString(base)
		for _, step := range path {
			b.WriteString(step.Tag.Hex() + "/" + strconv.Itoa(step.Item+1) + "/")
		}
		b.WriteString(el.Tag.Hex())
		return b.String()
	}
}
