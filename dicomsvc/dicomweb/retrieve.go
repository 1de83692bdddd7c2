package dicomweb

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/dicomsvc/verdict"
)

// plan is how the instances of a retrieve request will be sent.
type plan struct {
	forms  map[string]offer // by stored transfer syntax
	single bool             // one instance, not in a multipart
	zip    bool             // files in a ZIP
	many   bool             // the instances belong to several studies
	count  int
	native int64 // as in request
	first  *retrieve.Instance
	etag   string
	refuse map[string]int // instances that cannot be sent, by stored syntax
}

// planRetrieve looks at every instance that r names before any is sent: a client is not left with half a
// study because the other half is in a syntax that it did not ask for.
func (s *Server) planRetrieve(r *request) (*plan, *problem) {
	p := &plan{forms: make(map[string]offer), refuse: make(map[string]int), zip: r.wantsZIP()}
	hash, issuers := sha256.New(), s.archive.Issuers()
	r.confirmed = p.zip // a saved file loses the Warning header
	for in, err := range verdict.Into(&r.verdict, s.archive.Instances(r.Context(), r.who, r.selection())) {
		if err == nil {
			err = noteShared(hash, r, issuers, in)
		}
		if err != nil {
			return nil, failure(err)
		}
		p.many = p.many || p.first != nil && p.first.StudyInstanceUID != in.StudyInstanceUID
		if p.count++; p.count == 1 {
			p.first = in
		}
		form, known := p.forms[in.TransferSyntaxUID]
		if !known {
			var ok bool
			if form, ok = r.instanceForm(s.cfg.Codecs, in.TransferSyntaxUID, p.zip); !ok {
				p.refuse[in.TransferSyntaxUID]++
				continue
			}
			p.forms[in.TransferSyntaxUID] = form
		}
		if isNative(form.syntax) && !p.zip {
			if p.native += in.Size; !isNative(in.TransferSyntaxUID) {
				p.native += lateBytes // the decoded size is not known yet, and may be far larger
			}
		}
		p.single = !form.multipart && !p.zip
		fmt.Fprintf(hash, "%s %x %s\n", in.SOPInstanceUID, in.Revision(), form.syntax)
	}
	switch {
	case p.count == 0:
		return nil, notFound()
	case len(p.refuse) > 0:
		return nil, p.notAcceptable()
	}
	if p.single && !r.selection().Original {
		var err error
		if p.first, err = issuers.Apart(r.Context(), r.who, p.first); err != nil {
			return nil, failure(err)
		}
	}
	fmt.Fprint(hash, p.single, p.zip)
	p.etag = weak(etagOf(hash.Sum(nil), "dicom"))
	return p, nil
}

// noteShared changes the hash of an ETag if an instance leaves with the issuer of its Patient ID.
func noteShared(hash io.Writer, r *request, issuers *query.Issuers, in *retrieve.Instance) error {
	isShared, err := issuers.IsShared(r.Context(), in)
	if isShared {
		fmt.Fprintln(hash, "issuer")
	}
	return err
}

// containers are what instances can be sent in.
func (r *request) containers() []offer {
	one := r.instance != ""
	list := []offer{{media: mediaDICOM, multipart: true, list: !one}}
	if one {
		list = append(list, offer{media: mediaDICOM})
	}
	return append(list, offer{media: mediaZIP})
}

// instanceForm chooses how an instance stored in the given syntax is sent. Without a transfer-syntax
// parameter the client takes Explicit VR Little Endian alone, save that what is stored with loss is sent
// as it is (PS3.18 §8.7.3) and decoded only for a client that names that syntax; a wildcard media range prefers
// that syntax and takes any. What is compressed for the client was not, or without loss.
func (r *request) instanceForm(codecs pixel.Codecs, stored string, zipped bool) (offer, bool) {
	lossy := dicom.SyntaxOf(stored).Lossy()
	others := []string{dicom.ExplicitVRLittleEndian}
	if !lossy {
		others = append(others, codecs.Encodings()...)
	}
	var offers []offer
	add := func(o offer) {
		o.syntax, o.lossy = stored, lossy
		offers = append(offers, o)
		o.lossy = false
		for _, o.syntax = range others {
			if transform.Convertible(codecs, stored, o.syntax) {
				o.recoded = !transform.Rewritable(stored, o.syntax)
				offers = append(offers, o)
			}
		}
	}
	for _, o := range r.containers() {
		if (o.media == mediaZIP) == zipped {
			add(o)
		}
	}
	return r.accept.choose(offers)
}

// notAcceptable tells which syntaxes stand in the way.
func (p *plan) notAcceptable() *problem {
	var stored []string
	total := 0
	for uid, n := range p.refuse {
		stored = append(stored, fmt.Sprintf("%d in %s (%s)", n, uid, dicom.SyntaxOf(uid).Name))
		total += n
	}
	slices.Sort(stored)
	return newProblem(http.StatusNotAcceptable,
		fmt.Sprintf("%d of %d instances cannot be sent in a requested format: they are stored as %s",
			total, p.count, strings.Join(stored, ", ")),
		`ask for multipart/related; type="application/dicom"; transfer-syntax=* to get every instance as it is stored`)
}

// retrieve answers WADO-RS for studies, series and instances (PS3.18 §10.4): PS3.10 files, each streamed
// out of the archive with its digest checked.
func (s *Server) retrieve(w http.ResponseWriter, r *request) *problem {
	if r.Method == http.MethodGet && !r.wantsZIP() && viewerOf(r.Context()) == nil && s.archive.Awaits(r.Context(), r.who, r.selection()) {
		return sendArriving(s, w, r)
	}
	p, bad := s.planRetrieve(r)
	if bad != nil {
		return bad
	}
	if whose := p.first.Whose(); r.instance == "" || whose.Stray || whose.Unconfirmed { // a viewer asks for thousands of single instances
		warnOfPatient(s, w.Header(), r, r.study)
	}
	if notModified(w, r, p.etag) {
		return nil
	}
	r.native = p.native
	switch {
	case p.single:
		return s.retrieveOne(w, r, p)
	case p.zip:
		return s.retrieveZIP(w, r, p)
	}
	return s.sendMultipart(w, r, r.success(), mediaDICOM, func(w io.Writer, parts *partWriter) error {
		return s.sendInstances(r, p, func(in *retrieve.Instance, form offer, size int64) (io.Writer, error) {
			return w, parts.part(w, form.contentType(), instanceURL(r.root, in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID), size)
		})
	})
}

// sendInstances writes every instance as a PS3.10 file to where next says.
func (s *Server) sendInstances(r *request, p *plan, next func(in *retrieve.Instance, form offer, size int64) (io.Writer, error)) error {
	var failed error
	sel, issuers := r.judged(), s.archive.Issuers()
	found := func(yield func(*retrieve.Instance) bool) {
		for in, err := range verdict.Aside(s.archive.Instances(r.Context(), r.who, sel)) {
			if !sel.Original && err == nil {
				in, err = issuers.Apart(r.Context(), r.who, in)
			}
			if failed = err; err != nil || !yield(in) {
				return
			}
		}
	}
	ready := func(ctx context.Context, in *retrieve.Instance) *file {
		form, ok := p.forms[in.TransferSyntaxUID]
		if !ok {
			return &file{err: fmt.Errorf("%w: an instance in another transfer syntax has just arrived; try again", status.ErrConflict)}
		}
		f := s.openFile(ctx, r.who, in, form)
		if errors.Is(f.err, status.ErrUnsupported) && form.syntax != in.TransferSyntaxUID {
			// One that cannot be converted comes as it is stored, which its part says, rather than end the answer.
			f.Close()
			form.syntax = in.TransferSyntaxUID
			f = s.openFile(ctx, r.who, in, form)
		}
		return f
	}
	for f := range retrieve.Ahead(r.Context(), found, ready, (*file).Close) {
		err := f.send(func(size int64) (io.Writer, error) { return next(f.in, f.form, size) })
		f.Close()
		if err != nil {
			return err
		}
	}
	return cmp.Or(failed, r.Context().Err())
}

// retrieveOne sends one instance that is not in a multipart.
func (s *Server) retrieveOne(w http.ResponseWriter, r *request, p *plan) *problem {
	form := p.forms[p.first.TransferSyntaxUID]
	h := w.Header()
	h.Set("Content-Disposition", `attachment; filename="`+p.first.SOPInstanceUID+`.dcm"`)
	if form.syntax == p.first.TransferSyntaxUID && p.first.Revision() == p.first.Digest && !dicom.SyntaxOf(form.syntax).Deflated {
		return s.retrieveStored(w, r, p, form)
	}
	h.Set("Content-Type", form.contentType())
	return s.stream(w, r, http.StatusOK, func(w io.Writer) error {
		f := s.openFile(r.Context(), r.who, p.first, form)
		defer f.Close()
		return f.send(func(size int64) (io.Writer, error) {
			h.Set("Content-Length", strconv.FormatInt(size, 10))
			return w, nil
		})
	})
}

// retrieveStored sends one instance as it is stored, or the range of its file that the client asks for, to go on where it was cut off.
func (s *Server) retrieveStored(w http.ResponseWriter, r *request, p *plan, form offer) *problem {
	obj, err := s.archive.Open(r.Context(), r.who, p.first)
	if err != nil {
		return failure(err)
	}
	defer obj.Close()
	meta := fileMeta(p.first, form)
	head := int64(len(meta))
	file := payload{size: head + obj.Size(), ranges: true}
	file.copy = func(w io.Writer, off, n int64) error {
		if off < head {
			front := meta[off:min(head, off+n)]
			if _, err := w.Write(front); err != nil {
				return err
			}
			if off, n = off+int64(len(front)), n-int64(len(front)); n == 0 {
				return nil
			}
		}
		if n == obj.Size() { // all of it, with its digest compared
			_, err := obj.WriteTo(w)
			return err
		}
		return s.copyExact(w, obj.Section(off-head, n), n)
	}
	return s.sendPayload(w, r, form.contentType(), strings.TrimPrefix(p.etag, "W/"), file)
}

// fileMeta is what a PS3.10 file has in front of the data set.
func fileMeta(in *retrieve.Instance, form offer) []byte {
	return dicom.AppendMeta(nil, in.SOPClassUID, in.SOPInstanceUID, form.syntax, implementationClassUID, implementationVersion, "")
}

// file is one instance that is ready to be sent as a PS3.10 file, or why it is not.
type file struct {
	in     *retrieve.Instance
	form   offer
	object object
	data   interface {
		io.WriterTo
		Size() int64
	}
	err error
}

// openFile makes an instance ready. The caller closes the file.
func (s *Server) openFile(ctx context.Context, who dicomsvc.Principal, in *retrieve.Instance, form offer) *file {
	f := &file{in: in, form: form}
	if f.object, f.err = s.archive.Open(ctx, who, in); f.err != nil {
		return f
	}
	if form.syntax != in.TransferSyntaxUID {
		f.data, f.err = transform.Rewrite(ctx, s.cfg.Codecs, f.object, in.TransferSyntaxUID, form.syntax)
	} else {
		f.data, f.err = f.object, f.object.Fetch()
	}
	return f
}

// send writes the file. begin is called with its length and returns where it goes.
func (f *file) send(begin func(size int64) (io.Writer, error)) error {
	if f.err != nil {
		return f.err
	}
	meta := fileMeta(f.in, f.form)
	w, err := begin(int64(len(meta)) + f.data.Size())
	if err != nil {
		return err
	}
	if _, err := w.Write(meta); err != nil {
		return err
	}
	_, err = f.data.WriteTo(w)
	return err
}

func (f *file) Close() {
	if f.object != nil {
		f.object.Close()
	}
}

// Implementation identification of files made here (PS3.10 §7.1), the same as on associations.
const (
	implementationClassUID = "2.25.191147412569828771770245159889088008107"
	implementationVersion  = "OSTEON_0"
)
