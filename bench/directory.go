package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// Directory is a list of DICOM files whose instances are sent in the place of generated ones: as they are, names and pixels included, but under
// other Study, Series and SOP Instance UIDs, Patient IDs and accession numbers in each pass over the list, so that an archive takes them for
// new. What belongs together stays together; references from one instance to another are not changed.
//
// A file is read whenever it is sent: memory holds the list and at most 16 MiB of headers. No error names a file, whose name may be a patient's.
type Directory struct {
	// Bytes is the size of the files on the list. LeftOut counts the other ones: no DICOM instance of a study, or not readable. Notes
	// counts rejection notes, which are left out because they would hide what they name.
	Bytes          int64
	LeftOut, Notes int

	files    []file // by study and series, else in the order of their paths
	studies  []folder
	patients int
	kinds    []kind
	digest   uint32 // of the UIDs on the list
	heads    heads
}

// file is an instance on the list.
type file struct {
	path                string
	study, series, kind int // numbers; that of the series is within its study
	image               bool
	heads               *heads // of its directory
}

// folder is a study on the list. Name, date and modality are those of its first instance; "" where no query can ask for them.
type folder struct {
	first, count         int
	series               []int // where each begins
	patient              int
	name, date, modality string
}

// kind is what a presentation context is for.
type kind struct{ class, syntax string }

// listed is a file while the list is made.
type listed struct {
	file
	patient, study, series, instance string
	of                               folder
}

// ReadDirectory lists the DICOM files below dir. It reads them up to their pixel data.
func ReadDirectory(ctx context.Context, dir string) (*Directory, error) {
	root, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	d := new(Directory)
	var found []listed
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if ctx.Err() != nil || err != nil && path == root {
			return cmp.Or(context.Cause(ctx), err)
		}
		if err == nil && entry.IsDir() {
			return nil
		}
		var f *listed
		if err == nil {
			f, err = d.read(path)
		}
		switch {
		case err != nil:
			d.LeftOut++
		case f == nil:
			d.Notes++
		default:
			found = append(found, *f)
		}
		return nil
	})
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("no DICOM instance in %s: %d files are something else or cannot be read", dir, d.LeftOut)
	}
	if err != nil {
		return nil, err
	}
	d.arrange(found)
	return d, nil
}

// read returns what the list needs of a file, nil for a rejection note.
func (d *Directory) read(path string) (*listed, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("no regular file")
	}
	r, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	head, err := readHead(r)
	if err != nil {
		return nil, err
	}
	facts, err := dicom.ExtractFacts(head.header)
	if err != nil {
		return nil, err
	}
	if _, err = head.header.Encode(nil, head.syntax); err != nil { // as will be done whenever it is sent
		return nil, err
	}
	if rejects(head.header) {
		return nil, nil
	}
	d.Bytes += info.Size()
	f := &listed{file: file{path: path, heads: &d.heads, kind: slices.Index(d.kinds, kind{facts.SOPClassUID, head.syntax}), image: head.image},
		patient: facts.Issuer + "\\" + facts.PatientID, study: facts.StudyInstanceUID, series: facts.SeriesInstanceUID, instance: facts.SOPInstanceUID,
		of: folder{name: head.header.String(dicom.PatientName), date: head.header.String(dicom.StudyDate), modality: head.header.String(dicom.Modality)}}
	if _, err := time.Parse("20060102", f.of.date); err != nil {
		f.of.date = ""
	}
	if facts.PatientID == "" {
		f.patient = facts.StudyInstanceUID
	}
	if f.kind < 0 {
		f.kind = len(d.kinds)
		d.kinds = append(d.kinds, kind{facts.SOPClassUID, head.syntax})
	}
	return f, nil
}

// rejects reports whether an object is a rejection note (IHE RAD, Imaging Object Change Management).
func rejects(header *dicom.Dataset) bool {
	title := header.Get(dicom.ConceptNameCodeSequence)
	return title != nil && len(title.Items) == 1 && title.Items[0].String(dicom.CodingSchemeDesignator) == "DCM" &&
		catalog.ReasonOf(title.Items[0].String(dicom.CodeValue)) != 0
}

// arrange makes the list of what was found.
func (d *Directory) arrange(found []listed) {
	slices.SortStableFunc(found, func(a, b listed) int {
		return cmp.Or(strings.Compare(a.study, b.study), strings.Compare(a.series, b.series))
	})
	patients, digest := map[string]int{}, fnv.New32a()
	for i, f := range found {
		opens := i == 0 || f.study != found[i-1].study
		if opens {
			patient, ok := patients[f.patient]
			if !ok {
				patient = len(patients)
				patients[f.patient] = patient
			}
			f.of.first, f.of.patient = i, patient
			d.studies = append(d.studies, f.of)
		}
		study := &d.studies[len(d.studies)-1]
		if opens || f.series != found[i-1].series {
			study.series = append(study.series, i)
		}
		study.count++
		f.file.study, f.file.series = len(d.studies)-1, len(study.series)-1
		d.files = append(d.files, f.file)
		io.WriteString(digest, f.instance+"\\")
	}
	d.patients, d.digest = len(patients), digest.Sum32()
}

// String says what is sent, without any name.
func (d *Directory) String() string {
	s := fmt.Sprintf("%d instances of %d studies, %.1f MB", len(d.files), len(d.studies), float64(d.Bytes)/1e6)
	if d.LeftOut > 0 {
		s += fmt.Sprintf("; files left out, being no DICOM instance or not readable: %d", d.LeftOut)
	}
	if d.Notes > 0 {
		s += fmt.Sprintf("; rejection notes left out: %d", d.Notes)
	}
	return s
}

// Source returns a source of the directory's instances. Sources of different seeds share no UID, patient or accession number.
func (d *Directory) Source(seed uint64) *Source {
	return &Source{Profile: Profile{Name: "files"}, Seed: seed, root: rootOf(d.digest, seed), files: d}
}

// whole is how many whole studies the first stored instances of a source are.
func (d *Directory) whole(stored int) int {
	left := stored % len(d.files)
	whole, _ := slices.BinarySearchFunc(d.studies, left+1, func(f folder, end int) int { return cmp.Compare(f.first+f.count, end) })
	return stored/len(d.files)*len(d.studies) + whole
}

// span is Source.span.
func (d *Directory) span(study int, series bool, n int) (first, count int) {
	of, before := &d.studies[study%len(d.studies)], study/len(d.studies)*len(d.files)
	if !series {
		return before + of.first, of.count
	}
	n %= len(of.series)
	end := of.first + of.count
	if n+1 < len(of.series) {
		end = of.series[n+1]
	}
	return before + of.series[n], end - of.series[n]
}

// instance returns the n-th instance of a source of the directory.
func (d *Directory) instance(s *Source, n int) *Instance {
	f, pass := &d.files[n%len(d.files)], n/len(d.files)
	of := &d.studies[f.study]
	study := pass*len(d.studies) + f.study
	in := &Instance{
		SOPClass: d.kinds[f.kind].class, TransferSyntax: d.kinds[f.kind].syntax, Modality: of.modality, PatientName: of.name, StudyDate: of.date, Study: study,
		SOPInstanceUID: s.uid(study, f.series, n), StudyInstanceUID: s.uid(study), SeriesInstanceUID: s.uid(study, f.series),
		PatientID: fmt.Sprintf("D%d-%d-%06d", d.digest, s.Seed, pass*d.patients+of.patient), AccessionNumber: fmt.Sprintf("%dD%07d", s.Seed, study),
		kind: f.kind, source: s, number: uint64(n), file: f,
	}
	return in
}

// head is what a file has up to its pixel data.
type head struct {
	header *dicom.Dataset
	syntax string
	image  bool
	ahead  int       // how many bytes of rest were already read from the file; -1: not known
	rest   io.Reader // what follows, as it is in the file; nothing where that is deflated, since header then is all there is
}

// headLimits bound what a file may have before its pixel data, and a deflated one in all: so much is in memory while it is sent.
var headLimits = dicom.Limits{ValueBytes: 64 << 20, HeaderBytes: 64 << 20, InflateBytes: 64 << 20}

func readHead(r io.Reader) (*head, error) {
	_, syntax, body, err := dicom.ReadPart10(r)
	if err != nil {
		return nil, err
	}
	h := &head{syntax: syntax, ahead: -1}
	if dicom.SyntaxOf(syntax).Deflated {
		whole, err := io.ReadAll(io.LimitReader(body, headLimits.InflateBytes))
		if err == nil {
			h.header, err = dicom.Decode(whole, syntax, headLimits)
		}
		if err != nil {
			return nil, err
		}
		h.image, h.rest = h.header.Has(dicom.PixelData), strings.NewReader("")
		return h, nil
	}
	var read bytes.Buffer
	scanner := dicom.NewScanner(io.TeeReader(body, &read), syntax, headLimits)
	if h.header, err = scanner.Header(); err != nil {
		return nil, err
	}
	read.Next(int(scanner.Offset()))
	h.image, h.rest = read.Len() > 0, io.MultiReader(&read, body)
	if buffered, ok := body.(*bufio.Reader); ok {
		h.ahead = read.Len() + buffered.Buffered()
	}
	return h, nil
}

// writeTo writes the data set of a file under the names of the instance.
func (f *file) writeTo(w io.Writer, in *Instance) (int64, error) {
	r, err := os.Open(f.path)
	if err != nil {
		return 0, nameless(err)
	}
	defer r.Close()
	b, body, err := f.heads.renamed(f, r, in)
	if err != nil {
		return 0, nameless(err)
	}
	n, err := w.Write(b)
	if err != nil {
		return int64(n), err
	}
	rest, err := pour(w, body)
	return int64(n) + rest, nameless(err)
}

// frame writes the first frame as it is in the file. It returns false when an archive may rightly send it otherwise: in another byte order,
// inflated, or without the bits of the next one.
func (f *file) frame(w io.Writer) (same bool, err error) {
	r, err := os.Open(f.path)
	if err != nil {
		return false, nameless(err)
	}
	defer r.Close()
	_, uid, body, err := dicom.ReadPart10(r)
	syntax := dicom.SyntaxOf(uid)
	if err != nil || syntax.BigEndian || syntax.Deflated {
		return false, nameless(err)
	}
	scanner := dicom.NewScanner(body, uid, headLimits)
	if syntax.Encapsulated {
		err = scanner.Rest()
	} else {
		_, err = scanner.PixelReference()
	}
	if err != nil || scanner.Frames() == nil {
		return false, nameless(err)
	}
	if bits, _ := scanner.Frames().FrameBits(0); bits%8 != 0 {
		return false, nil
	}
	extents, err := scanner.Frames().Frame(nil, 0)
	if err != nil {
		return false, err
	}
	if _, err = r.Seek(0, io.SeekStart); err == nil {
		_, _, body, err = dicom.ReadPart10(r)
	}
	at := int64(0)
	for _, e := range extents {
		if err == nil {
			_, err = io.CopyN(io.Discard, body, e.Offset-at)
		}
		if err == nil {
			_, err = io.CopyN(w, body, e.Length)
		}
		at = e.Offset + e.Length
	}
	return true, nameless(err)
}

// nameless takes out of an error the name of a file, and the address of a request, which may ask for a patient.
func nameless(err error) error {
	if at := new(url.Error); errors.As(err, &at) {
		err = fmt.Errorf("%s: %w", at.Op, at.Err)
	}
	if at := new(fs.PathError); errors.As(err, &at) {
		return fmt.Errorf("%s a file of the directory: %w", at.Op, at.Err)
	}
	return err
}
