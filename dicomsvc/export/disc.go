package export

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"iter"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/words"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// The files and folders of a disc, besides the DICOMDIR and the folder DICOM.
const (
	DiscReadme    = "README.TXT"
	DiscIndex     = "INDEX.HTM"
	DiscPreviews  = "IHE_PDI"
	DiscDocuments = "DOCS"
)

// A Language translates the texts of a disc, and the labels around a report.
type Language = words.Language

// WithLanguage returns the context of a request whose discs and reports follow choose. That gets the
// language that is stored with a batch, if any. For an unknown language it returns English and an error.
func WithLanguage(ctx context.Context, choose func(stored string) (Language, error)) context.Context {
	return words.WithChooser(ctx, choose)
}

// An Object is an open data set. Its methods behave like those of retrieve.Object.
type Object interface {
	transform.Stored
	Fetch() error
	io.Closer
}

// A Disc is one file set after the IHE profile Portable Data for Imaging. Besides the DICOM files it
// has a page with the reports and previews, which needs neither a network nor a viewer.
type Disc struct {
	By catalog.Principal
	// Instances and Headers yield the same objects, patient by patient and study by study.
	Instances iter.Seq2[*retrieve.Instance, error]
	Headers   iter.Seq2[*retrieve.Described, error]
	Open      func(*retrieve.Instance) (Object, error)
	Frames    func(*retrieve.Instance) (*dicom.FrameTable, error)
	Issuers   *query.Issuers
	Codecs    pixel.Codecs
	// Painters holds a token for each preview that is being rendered, because one can need much memory.
	Painters chan struct{}
	// Chosen is the number of studies. The page says how many of them have nothing on the disc.
	Chosen int
	// Verdicts says what the disc lacks of each study, and under "" what it lacks besides.
	Verdicts map[string]verdict.Verdict
	// Language is a choice for WithLanguage. It may be empty.
	Language string
}

// Write fills a new FileSet and closes it. Errors: status.ErrNotFound, and those of reading.
func (d *Disc) Write(ctx context.Context, set *FileSet) error {
	page := &discPage{Disc: d, out: set.out, sizes: map[[2]string]int{}, Made: set.out.now}
	page.Words, _ = words.For(ctx, d.Language) // a link's holder gets English for an unknown language
	for in, err := range d.Instances {
		if err != nil {
			return err
		}
		page.sizes[seriesOf(in)]++
	}
	for found, err := range d.Headers {
		if err == nil {
			err = page.add(ctx, found)
		}
		if err != nil {
			return err
		}
	}
	if set.out.files == 0 {
		return errNothingLeaves
	}
	if err := page.write(); err != nil {
		return err
	}
	return set.Close()
}

func seriesOf(in *retrieve.Instance) [2]string {
	return [2]string{in.StudyInstanceUID, in.SeriesInstanceUID}
}

// add writes an object, and shows it on the page.
func (p *discPage) add(ctx context.Context, found *retrieve.Described) error {
	in := found.Instance
	header, err := p.Issuers.Complete(ctx, in, found.Header)
	if err != nil {
		return err
	}
	named, err := p.Issuers.Apart(ctx, p.By, in)
	if err != nil {
		return err
	}
	o, err := p.Open(named)
	if err != nil {
		return err
	}
	defer o.Close()
	f := file{series: in.StudyInstanceUID + "/" + in.SeriesInstanceUID, class: in.SOPClassUID, instance: in.SOPInstanceUID, header: dated(header)}
	if f.body, f.syntax, err = p.portable(ctx, found, o); err != nil {
		return err
	}
	f.meta = dicom.AppendMeta(nil, f.class, f.instance, f.syntax, dul.ImplementationClassUID, dul.ImplementationVersion, "")
	if err := p.out.add(f); err != nil {
		return err
	}
	return p.show(ctx, in, header, o)
}

// portable returns an object uncompressed, as the profile asks. A video, a whole slide and what no
// codec here decodes stay as they are stored.
func (p *discPage) portable(ctx context.Context, found *retrieve.Described, o Object) (body, string, error) {
	const plain = dicom.ExplicitVRLittleEndian
	stored := found.Instance.TransferSyntaxUID
	if stored != plain && !found.Header.Has(dicom.TotalPixelMatrixColumns) && transform.Convertible(p.Codecs, stored, plain) {
		if rewritten, err := transform.Rewrite(ctx, p.Codecs, o, stored, plain); !errors.Is(err, status.ErrUnsupported) {
			return rewritten, plain, err
		}
	}
	if stored != plain {
		p.Compressed++
	}
	return o, stored, o.Fetch()
}

// dated returns a header with the date and the time that the DICOMDIR's study record requires.
func dated(header *dicom.Dataset) *dicom.Dataset {
	date, clock := header.String(dicom.StudyDate), header.String(dicom.StudyTime)
	if date != "" && clock != "" {
		return header
	}
	header = header.Clone()
	header.SetStrings(dicom.StudyDate, cmp.Or(date, header.String(dicom.SeriesDate), header.String(dicom.ContentDate)))
	header.SetStrings(dicom.StudyTime, cmp.Or(clock, "000000"))
	return header
}

// A section is a part of an object as a body.
type section struct {
	io.Reader
	size int64
}

func (s section) Size() int64 { return s.size }

func (s section) WriteTo(w io.Writer) (int64, error) { return io.CopyN(w, s.Reader, s.size) }

// documentOf returns the file that an object encapsulates, without its padding.
func documentOf(header *dicom.Dataset, o Object) body {
	el := header.Get(dicom.EncapsulatedDocument)
	whole := section{bytes.NewReader(el.Value), int64(len(el.Value))}
	if el.Bulk != nil {
		whole = section{o.Section(el.Bulk.Offset, el.Bulk.Length), el.Bulk.Length}
	}
	if n, ok := header.Int(dicom.EncapsulatedDocumentLength); ok && int64(n) == whole.size-1 {
		whole.size--
	}
	return whole
}
