package dicomweb

import (
	"errors"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/dicomsvc/verdict"
)

// recodes lists the syntaxes besides the stored one in which the frames can be sent: native first, then compressed, but not what was lossy before.
func (p *pixels) recodes() (list []string) {
	if p.opaque {
		return nil
	}
	codecs := p.server.cfg.Codecs
	syntaxes := []string{dicom.ExplicitVRLittleEndian}
	if !dicom.SyntaxOf(p.syntax).Lossy() {
		syntaxes = append(syntaxes, codecs.Encodings()...)
	}
	for _, syntax := range syntaxes {
		if transform.Convertible(codecs, p.syntax, syntax) {
			list = append(list, syntax)
		}
	}
	return list
}

// settle goes back to the stored form, when the client takes that too, if the first frame n cannot be decoded or encoded.
func (p *pixels) settle(r *request, form offer, count, n int) offer {
	if form.syntax == p.syntax {
		return form
	}
	if body, err := p.body(r, form, n); err == nil {
		p.settled = &body
	} else if errors.Is(err, pixel.ErrUnsupportedSyntax) || errors.Is(err, pixel.ErrMalformed) {
		p.opaque = true
		if stored, ok := r.accept.choose(p.offers(count)); ok {
			return stored
		}
	}
	return form
}

// body returns frame n, from 1, in the form that was chosen.
func (p *pixels) body(r *request, form offer, n int) (payload, error) {
	if form.syntax == p.syntax {
		return p.payload(n)
	}
	if first := p.settled; first != nil {
		p.settled = nil
		return *first, nil
	}
	if p.image == nil {
		header, err := p.headerOf(r)
		if err != nil {
			return payload{}, err
		}
		if p.image, err = p.server.cfg.Codecs.Open(header, p.table, p.in.TransferSyntaxUID, p.obj); err != nil {
			return payload{}, err
		}
	}
	frame, err := p.recoded(r, form.syntax, n)
	if err != nil {
		return payload{}, err
	}
	return payload{size: int64(len(frame)), ranges: true, copy: func(w io.Writer, off, n int64) error {
		_, err := w.Write(frame[off : off+n])
		return err
	}}, nil
}

// headerOf returns the header of the instance.
func (p *pixels) headerOf(r *request) (*dicom.Dataset, error) {
	only := query.Selection{ // the path may name its study alone
		StudyInstanceUIDs: []string{p.in.StudyInstanceUID}, SeriesInstanceUIDs: []string{p.in.SeriesInstanceUID},
		SOPInstanceUIDs: []string{p.in.SOPInstanceUID},
	}
	for found, err := range verdict.Into(&r.verdict, p.server.archive.Headers(r.Context(), r.who, only)) {
		if err != nil {
			return nil, err
		}
		return found.Header, nil
	}
	return nil, status.ErrNotFound
}

// recoded decodes frame n when its turn has come, and encodes it in the syntax.
func (p *pixels) recoded(r *request, syntax string, n int) ([]byte, error) {
	leave, err := p.server.largeFrames.enter(r.Context(), p.image.Format)
	if err != nil {
		return nil, err
	}
	defer leave()
	select {
	case p.server.painters <- struct{}{}:
		defer func() { <-p.server.painters }()
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	if dicom.SyntaxOf(syntax).Encapsulated {
		return p.image.Encode(r.Context(), n-1, syntax)
	}
	return p.image.NativeFrame(r.Context(), n-1)
}
