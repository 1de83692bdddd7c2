package export

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"html/template"
	"image"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/layout"
	"osteon/dicomsvc/internal/srtext"
	"osteon/dicomsvc/internal/words"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
)

// This file writes what people read on a disc.

const (
	// previewsMax is how many images of a series the page shows. Four are all views of a mammogram.
	previewsMax = 4
	previewSide = 768
	// pageTextBytesMax bounds the reports on the page, which is kept in memory until the disc ends.
	pageTextBytesMax = 16 << 20
)

//go:embed disc.html
var discHTML string

var discTemplate = template.Must(template.New("disc").Parse(discHTML))

// A discPage collects what the page and the README of a disc say.
type discPage struct {
	*Disc
	words.Words
	out       *archive
	sizes     map[[2]string]int // of the series
	textBytes int

	Made         time.Time
	Institutions []string
	Studies      []*discStudy
	// Compressed counts the objects that are not in Explicit VR Little Endian.
	Compressed int
	// Empty counts the studies of which nothing leaves.
	Empty int
	// Lacks says why the disc is incomplete.
	Lacks []string
}

type discStudy struct {
	uid            string
	Patient, Title string
	Lacks          []string
	Reports        []discReport
	Series         []*discSeries
}

// A discReport has either the lines of its text, or a File. If it has neither, it needs a viewer.
type discReport struct {
	Title, File string
	Lines       []string
}

type discSeries struct {
	uid      string
	Title    string
	Files    int
	Previews []discPreview
}

type discPreview struct{ File, Caption string }

// line joins the values that are not empty.
func line(values ...string) string {
	values = slices.DeleteFunc(values, func(v string) bool { return v == "" })
	return strings.Join(strings.Fields(srtext.Legible(strings.Join(values, ", "))), " ")
}

// labelled fills the one placeholder of a translated text. It returns nothing if the value is empty.
func labelled(text, value string) string {
	if value == "" {
		return ""
	}
	return placeholder.ReplaceAllLiteralString(text, value)
}

var placeholder = regexp.MustCompile(`\{\{\w+\}\}`)

func (p *discPage) studyOf(in *retrieve.Instance, d *dicom.Dataset) *discStudy {
	if name := line(d.String(dicom.InstitutionName)); name != "" && !slices.Contains(p.Institutions, name) {
		p.Institutions = append(p.Institutions, name)
	}
	if n := len(p.Studies); n == 0 || p.Studies[n-1].uid != in.StudyInstanceUID {
		p.Studies = append(p.Studies, &discStudy{
			uid: in.StudyInstanceUID,
			Patient: line(cmp.Or(srtext.PersonName(d.String(dicom.PatientName)), p.T("Unnamed patient")),
				labelled(p.T("born {{date}}"), p.Date(d.String(dicom.PatientBirthDate))), labelled(p.T("ID {{id}}"), d.String(dicom.PatientID))),
			Title: line(p.Date(d.String(dicom.StudyDate)), cmp.Or(d.String(dicom.StudyDescription), p.T("Study")),
				labelled(p.T("accession number {{number}}"), d.String(dicom.AccessionNumber))),
		})
	}
	return p.Studies[len(p.Studies)-1]
}

// show adds the latest file to the page.
func (p *discPage) show(ctx context.Context, in *retrieve.Instance, d *dicom.Dataset, o Object) error {
	study := p.studyOf(in, d)
	report := discReport{Title: cmp.Or(line(srtext.Title(d, dicom.SeriesDescription, p.Words)), line(srtext.Title(d, dicom.DocumentTitle, p.Words)), p.T("Report"))}
	switch {
	case in.SOPClassUID == encapsulatedPDF && d.Has(dicom.EncapsulatedDocument):
		report.File = fmt.Sprintf("%s/D%07d.PDF", DiscDocuments, p.out.files)
		study.Reports = append(study.Reports, report)
		return p.out.write(report.File, file{body: documentOf(d, o)})
	case d.String(dicom.ValueType) == "CONTAINER" && d.Get(dicom.PixelData) == nil:
		if text := srtext.Text(d, p.Words); p.textBytes+len(text) <= pageTextBytesMax && !d.Has(dicom.EncapsulatedDocument) {
			report.Lines, p.textBytes = strings.Split(strings.TrimSpace(string(text)), "\n"), p.textBytes+len(text)
		}
		fallthrough
	case d.Has(dicom.EncapsulatedDocument):
		study.Reports = append(study.Reports, report)
		return nil
	}
	if n := len(study.Series); n == 0 || study.Series[n-1].uid != in.SeriesInstanceUID {
		title := line(labelled(p.T("Series {{number}}"), d.String(dicom.SeriesNumber)), d.String(dicom.Modality), d.String(dicom.SeriesDescription))
		study.Series = append(study.Series, &discSeries{uid: in.SeriesInstanceUID, Title: cmp.Or(title, p.T("Unnamed series"))})
	}
	series, size := study.Series[len(study.Series)-1], p.sizes[seriesOf(in)]
	// The previews are spread evenly. One that fails gives its place to the next image.
	shown := min(size, previewsMax)
	isDue := len(series.Previews) < shown && series.Files >= (2*len(series.Previews)+1)*size/(2*shown)
	if series.Files++; !isDue || !d.Has(dicom.Rows) {
		return nil
	}
	picture, err := p.preview(ctx, in, d, o)
	if err != nil { // the file is whole, and the page says if its series has no preview
		return ctx.Err()
	}
	preview := discPreview{
		File: fmt.Sprintf("%s/P%07d.JPG", DiscPreviews, p.out.files),
		Caption: line(p.T("Image {{number}} of {{total}}", "number", strconv.Itoa(series.Files), "total", strconv.Itoa(max(size, series.Files))),
			cmp.Or(d.String(dicom.ImageLaterality), d.String(dicom.Laterality)), d.String(dicom.ViewPosition)),
	}
	series.Previews = append(series.Previews, preview)
	return p.out.write(preview.File, file{body: bytes.NewReader(picture)})
}

const encapsulatedPDF = "1.2.840.10008.5.1.4.1.1.104.1"

// preview returns the middle frame of an image as a JPEG file with square pixels.
func (p *discPage) preview(ctx context.Context, in *retrieve.Instance, d *dicom.Dataset, o Object) ([]byte, error) {
	if layout.IsTiled(d) { // one tile would mislead
		return nil, pixel.ErrLimit
	}
	select {
	case p.Painters <- struct{}{}:
		defer func() { <-p.Painters }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	frames, err := p.Frames(in)
	if err != nil {
		return nil, err
	}
	img, err := p.Codecs.Open(d, frames, in.TransferSyntaxUID, o)
	if err != nil {
		return nil, err
	}
	middle, view := img.Len()/2, pixel.View{Columns: previewSide, Rows: previewSide}
	frame, err := layout.FrameOf(d, middle, o.Section)
	if err != nil {
		return nil, err
	}
	var m image.Image
	if aspect := layout.Describe(frame, in.TransferSyntaxUID, nil).Aspect; math.Abs(aspect-1) > layout.SquareTolerance {
		m, err = layout.Square(ctx, img, middle, aspect, view)
	} else {
		m, err = img.Render(ctx, middle, view)
	}
	var out bytes.Buffer
	if err == nil {
		err = pixel.WriteJPEG(&out, m, 0, nil)
	}
	return out.Bytes(), err
}

// Day returns the day on which the disc was made.
func (p *discPage) Day() string { return p.Date(p.Made.Format("20060102")) }

// readme returns the text of the README, which names no patient.
func (p *discPage) readme() string {
	lines := []string{
		p.T("This disc holds medical images and their reports. It was made on {{date}} by Osteon.", "date", p.Day()),
		"",
		p.T("To read the reports and to see previews, open INDEX.HTM in a web browser. You need no network."),
		p.T("If you have a ZIP file, unpack all of it first."),
		"",
		p.T("The previews are not for diagnosis."),
		p.T("A physician opens the file DICOMDIR in a DICOM viewer, or imports the disc."),
		p.T("The disc has no viewer, and is not encrypted."),
		"",
		"DICOMDIR    " + p.T("the list of the DICOM files"),
		"DICOM       " + p.T("the images and reports as DICOM files"),
		"INDEX.HTM   " + p.T("the page with the reports and previews"),
		"IHE_PDI     " + p.T("the previews"),
		"DOCS        " + p.T("the PDF documents, if there are any"),
		"",
		p.T("The layout follows the IHE profile Portable Data for Imaging."),
	}
	if len(p.Lacks) > 0 {
		lines = slices.Concat([]string{p.T("This disc is incomplete. Ask the hospital for a new one.")}, p.Lacks, []string{""}, lines)
	}
	if p.Compressed > 0 {
		lines = append(lines, p.N(p.Compressed, "{{count}} DICOM file stays compressed. Some viewers cannot open it.",
			"{{count}} DICOM files stay compressed. Some viewers cannot open them."))
	}
	if len(p.Institutions) > 0 {
		lines = slices.Concat(lines, []string{"", p.T("The images come from:")}, p.Institutions)
	}
	text := strings.ReplaceAll(srtext.Legible(strings.Join(lines, "\n")+"\n"), "\n", "\r\n")
	if utf8.RuneCountInString(text) < len(text) { // or an older Notepad may take it for Windows-1252
		return "\ufeff" + text
	}
	return text
}

// write adds the README and the page.
func (p *discPage) write() error {
	var page bytes.Buffer
	p.Empty = max(p.Chosen-len(p.Studies), 0)
	var all verdict.Verdict
	for _, uid := range slices.Sorted(maps.Keys(p.Verdicts)) {
		all.Add(p.Verdicts[uid])
		p.out.note(uid, p.Verdicts[uid])
	}
	p.Lacks = lacks(p.Words, all)
	for _, study := range p.Studies {
		study.Lacks = lacks(p.Words, p.Verdicts[study.uid])
	}
	if err := discTemplate.Execute(&page, p); err != nil {
		return err
	}
	if err := p.out.write(DiscReadme, file{body: strings.NewReader(p.readme())}); err != nil {
		return err
	}
	return p.out.write(DiscIndex, file{body: bytes.NewReader(page.Bytes())})
}
