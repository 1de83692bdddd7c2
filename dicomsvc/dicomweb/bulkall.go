package dicomweb

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"iter"
	"net/http"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
)

// bulkAll answers for all bulk values of a study, series or instance (PS3.18 §10.4.1.1.5), or for the pixel data of a study or series
// (§10.4.1.1.6): one part for each value, under its BulkDataURI, save that pixel data which are compressed, or asked for as such, have one for each
// frame. Like instances they are looked at first, and sent all or not at all, but for frames that
// would have to be decoded and cannot be.
func (s *Server) bulkAll(w http.ResponseWriter, r *request) *problem {
	all := &bulkList{server: s, r: r, frames: map[string]offer{}, chosen: revisions{}}
	if bad := all.plan(); bad != nil {
		return bad
	}
	if notModified(w, r, all.etag) {
		return nil
	}
	all.gaps = &leftOut{w: w, r: r}
	return s.sendMultipart(w, r, http.StatusOK, all.inner, all.write)
}

// bulkList is the bulk data of several instances while they are sent.
type bulkList struct {
	server *Server
	r      *request
	frames map[string]offer // how compressed pixel data are sent, by syntax
	inner  string           // media type of the first part
	chosen revisions        // the instances that have such values
	etag   string
	gaps   *leftOut
}

// bulkValue is one value of an instance.
type bulkValue struct {
	el  *dicom.Element
	uri string
}

// valuesIn yields what is sent of an instance, in the order of the data set.
func (b *bulkList) valuesIn(found *retrieve.Described) iter.Seq2[bulkValue, error] {
	return func(yield func(bulkValue, error) bool) {
		name, stored := bulkNames(b.r.root, found.Instance), b.server.lazyObject(b.r, found.Instance)
		defer stored.Close()
		all := b.r.resource == resBulk // otherwise only the top-level pixel data
		var walk func(d *dicom.Dataset, path []dicom.PathStep) bool
		walk = func(d *dicom.Dataset, path []dicom.PathStep) bool {
			for i := range d.Elements {
				el := &d.Elements[i]
				switch {
				case !all && !isPixels(el.Tag):
				case el.ItemCount() > 0:
					inner := append(path, dicom.PathStep{Tag: el.Tag})
					for item, err := range d.Items(el, stored.Section) {
						if err != nil {
							yield(bulkValue{}, err)
							return false
						}
						if !walk(item, inner) {
							return false
						}
						inner[len(path)].Item++
					}
				case el.Bulk != nil || el.VR.IsBinary() && len(el.Value) > 0:
					if uri := name(path, el); uri != "" && !yield(bulkValue{el, uri}, nil) {
						return false
					}
				}
			}
			return true
		}
		walk(found.Header, nil)
	}
}

// inFrames tells whether a value is sent frame by frame.
func (b *bulkList) inFrames(v bulkValue) bool {
	return v.el.Bulk != nil && (v.el.Bulk.Encapsulated || b.r.resource == resPixels)
}

// plan looks at every value before any is sent.
func (b *bulkList) plan() *problem {
	hash := sha256.New()
	instances, values := 0, 0
	for found, err := range b.r.candidates(b.server.archive, b.r.selection()) {
		if err != nil {
			return failure(err)
		}
		instances++
		before := values
		for v, err := range b.valuesIn(found) {
			if err != nil {
				return failure(err)
			}
			media, bad := b.accept(v, found.Instance.TransferSyntaxUID)
			if bad != nil {
				return bad
			}
			if media == mediaOctets && v.el.Bulk != nil {
				b.r.native += max(0, v.el.Bulk.Length)
			}
			if values++; values == 1 {
				b.inner = media
			}
		}
		if values > before {
			b.chosen[found.Instance.Revision()] = true
		}
		fmt.Fprintf(hash, "%s %x\n", found.Instance.SOPInstanceUID, found.Instance.Revision())
	}
	switch {
	case instances == 0:
		return notFound()
	case values == 0:
		return newProblem(http.StatusNotFound, "the instances at this path have no such bulk data", "ask for the metadata: every bulk value has a BulkDataURI there")
	}
	fmt.Fprint(hash, b.r.root, b.inner)
	b.etag = weak(etagOf(hash.Sum(nil), string(b.r.resource)+"s"))
	return b.r.countIfBodiless(b.server.archive, b.chosen, b.etag)
}

// accept settles the media type of a value.
func (b *bulkList) accept(v bulkValue, syntax string) (string, *problem) {
	octets := offer{media: mediaOctets, multipart: true, list: true}
	if !b.inFrames(v) {
		if _, ok := b.r.accept.choose([]offer{octets}); !ok {
			return "", newProblem(http.StatusNotAcceptable, "the values can only be sent as application/octet-stream", `ask for multipart/related; type="application/octet-stream"; transfer-syntax=*`)
		}
		return mediaOctets, nil
	}
	if form, known := b.frames[syntax]; known {
		return form.media, nil
	}
	p := &pixels{server: b.server, syntax: syntax}
	if !dicom.SyntaxOf(syntax).Encapsulated {
		p.syntax = dicom.ExplicitVRLittleEndian
	}
	form, ok := b.r.accept.choose(p.offers(2))
	if !ok {
		return "", p.notAcceptable()
	}
	b.frames[syntax] = form
	return form.media, nil
}

func (b *bulkList) write(w io.Writer, parts *partWriter) error {
	for found, err := range b.r.countedHeaders(b.server.archive, b.chosen, parts) {
		if err != nil {
			return err
		}
		if err := b.instance(w, parts, found); err != nil {
			return err
		}
	}
	return b.gaps.end(b.server, parts)
}

func (b *bulkList) instance(w io.Writer, parts *partWriter, found *retrieve.Described) error {
	in := found.Instance
	var obj object
	for v, err := range b.valuesIn(found) {
		if err != nil {
			return err
		}
		if b.inFrames(v) {
			if err := b.writeFrames(w, parts, in); err != nil {
				return err
			}
			continue
		}
		body := payload{size: int64(len(v.el.Value)), copy: func(w io.Writer, off, n int64) error {
			_, err := io.Copy(w, bytes.NewReader(v.el.Value))
			return err
		}}
		if v.el.Bulk != nil {
			if obj == nil {
				var err error
				if obj, err = b.server.archive.Open(b.r.Context(), b.r.who, retrieve.AsReceived(in)); err != nil {
					return err
				}
				defer obj.Close()
			}
			body = b.server.bulkPayload(obj, v.el, in.TransferSyntaxUID)
		}
		if err := parts.part(w, mediaOctets, v.uri, body.size); err != nil {
			return err
		}
		if err := body.copy(w, 0, body.size); err != nil {
			return err
		}
	}
	return nil
}

// writeFrames sends the pixel data of in, a part for each frame.
func (b *bulkList) writeFrames(w io.Writer, parts *partWriter, in *retrieve.Instance) error {
	one := *b.r
	one.Request = one.WithContext(access.Undisclosed(one.Context())) // its first part counts the instance
	one.study, one.series, one.instance = in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID
	p, bad := b.server.openPixels(&one, in)
	switch {
	case bad == nil:
	case bad.flaw != nil:
		b.gaps.add(bad.flaw)
		return nil
	case bad.cause != nil:
		return bad.cause
	default:
		return fmt.Errorf("%w: %s", status.ErrUnavailable, bad.what)
	}
	defer p.obj.Close()
	return p.writeFrames(w, &one, parts, b.frames[in.TransferSyntaxUID], nil, p.table.Len(), b.gaps)
}
