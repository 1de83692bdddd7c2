package wrap

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"image/png"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"osteon/dicomsvc/dicom"
)

var patient = Target{
	Patient: dicom.ItemWith(dicom.PatientID, "P1", dicom.IssuerOfPatientID, "NORTH", dicom.PatientName, "Müller^Anna"),
	Date:    time.Date(2024, 5, 6, 7, 8, 9, 0, time.UTC),
}

const (
	letter  = "%PDF-1.4\n%%EOF\n"
	summary = `<ClinicalDocument xmlns="urn:hl7-org:v3"><id root="1.2.3" extension="77"/>
<code code="18842-5" codeSystem="2.16.840.1.113883.6.1" displayName="Discharge summary"/>
<title>Größe</title><effectiveTime value="202001021530+0100"/><recordTarget/></ClinicalDocument>`
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func pngOf(m image.Image) []byte {
	var b bytes.Buffer
	must(0, png.Encode(&b, m))
	return b.Bytes()
}

func jpegOf(m image.Image) []byte {
	var b bytes.Buffer
	must(0, jpeg.Encode(&b, m, &jpeg.Options{Quality: 100}))
	return b.Bytes()
}

// withEXIF adds an orientation and the date 2019-03-04 to a JPEG file.
func withEXIF(file []byte, turn byte) []byte {
	body := "Exif\x00\x00MM\x00*\x00\x00\x00\x08\x00\x02" +
		"\x01\x12\x00\x03\x00\x00\x00\x01\x00" + string(rune(turn)) + "\x00\x00" +
		"\x87\x69\x00\x04\x00\x00\x00\x01\x00\x00\x00\x26\x00\x00\x00\x00" +
		"\x00\x01\x90\x03\x00\x02\x00\x00\x00\x14\x00\x00\x00\x38\x00\x00\x00\x00" + "2019:03:04 05:06:07\x00"
	return slices.Concat(file[:2], []byte{0xFF, markAPP1, 0, byte(len(body) + 2)}, []byte(body), file[2:])
}

type sample struct {
	name          string
	file          []byte
	class, syntax string
}

func samples() []sample {
	const native = dicom.ExplicitVRLittleEndian
	read := func(name string) []byte { return must(os.ReadFile("testdata/" + name)) }
	odd := image.Rect(0, 0, 5, 3)
	wide := []byte("\xFF\xFE")
	for _, unit := range utf16.Encode([]rune(`<?xml version="1.0" encoding="UTF-16"?>` + summary)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	latin := `<?xml version="1.0" encoding="ISO-8859-1"?><!-- x -->` + strings.Replace(summary, "öß", "\xF6\xDF", 1)
	list := []sample{
		{"odd.pdf", []byte(letter), encapsulatedPDF, native},
		{strings.Repeat("ü", 200) + "\n.pdf", []byte("\n" + letter), encapsulatedPDF, native},
		{"bom.xml", []byte("\uFEFF" + summary), encapsulatedCDA, native},
		{"utf16.xml", wide, encapsulatedCDA, native},
		{"latin.xml", []byte(latin), encapsulatedCDA, native},
		{"grey.jpg", jpegOf(image.NewGray(odd)), secondaryCapture, dicom.JPEGBaseline8Bit},
		{"trailer.jpg", append(jpegOf(image.NewRGBA(odd)), "a trailer"...), secondaryCapture, dicom.JPEGBaseline8Bit},
		{"turned.jpg", withEXIF(read("444.jpg"), 6), secondaryCapture, native},
		{"grey.png", pngOf(image.NewGray(odd)), secondaryCapture, native},
		{"grey16.png", pngOf(image.NewGray16(odd)), secondaryCapture, native},
		{"alpha.png", pngOf(image.NewNRGBA(odd)), secondaryCapture, native},
		{"deep.png", pngOf(image.NewNRGBA64(odd)), secondaryCapture, native},
		{"palette.png", pngOf(image.NewPaletted(odd, color.Palette{color.Black})), secondaryCapture, native},
		{"brand.heic", bytes.ReplaceAll(read("still.avif"), []byte("avif"), []byte("heic")), rawData, native},
		{"wide.png", pngOf(image.NewGray(image.Rect(0, 0, sideMax+1, 1))), rawData, native},
	}
	for _, s := range []sample{
		{"444.jpg", nil, secondaryCapture, dicom.JPEGBaseline8Bit},
		{"restarts.jpg", nil, secondaryCapture, dicom.JPEGBaseline8Bit},
		{"progressive.jpg", nil, secondaryCapture, native},
		{"rgb.jpg", nil, secondaryCapture, native},
		{"arithmetic.jpg", nil, rawData, native},
		{"h264.mp4", nil, videoPhotographic, dicom.MPEG4HP41},
		{"h264-level42.mp4", nil, videoPhotographic, mpeg4HP42},
		{"hevc.mp4", nil, videoPhotographic, dicom.HEVCMP51},
		{"h264.mov", nil, videoPhotographic, dicom.MPEG4HP41},
		{"main10.mov", nil, videoPhotographic, hevcMain10},
		{"hevc444.mov", nil, rawData, native},
		{"still.avif", nil, rawData, native},
		{"jpeg.tif", nil, secondaryCapture, native},
		{"gray.tif", nil, secondaryCapture, native},
		{"mixed.tif", nil, secondaryCapture, native},
		{"24.bmp", nil, secondaryCapture, native},
		{"gray.bmp", nil, secondaryCapture, native},
		{"fragmented.mp4", nil, rawData, native},
		{"vp9.mp4", nil, rawData, native},
	} {
		s.file = read(s.name)
		list = append(list, s)
	}
	return list
}

func wrapped(target Target, name string, file []byte) (*Object, []byte, error) {
	o, err := New(target, name, bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, nil, err
	}
	r, err := o.DataSet()
	if err != nil {
		return nil, nil, err
	}
	body, err := io.ReadAll(r)
	return o, body, err
}

func header(target Target, file []byte) *dicom.Dataset {
	return must(New(target, "a", bytes.NewReader(file), int64(len(file)))).Header
}

// checkOriginal parses an object as the archive does, and compares the file in it.
func checkOriginal(t *testing.T, o *Object, body, file []byte) {
	t.Helper()
	scanner := dicom.NewScanner(bytes.NewReader(body), o.TransferSyntaxUID, dicom.Limits{})
	d := must(scanner.Header())
	must(0, scanner.Rest())
	must(dicom.ExtractFacts(d))
	original, ok := Find(d, o.TransferSyntaxUID)
	if !ok {
		t.Fatal("the object has no original")
	}
	var got []byte
	if original.Element != nil {
		got = original.Element.Value
	} else {
		for _, e := range must(scanner.Frames().Frame(nil, 0)) {
			got = append(got, body[e.Offset:e.Offset+e.Length]...)
		}
	}
	if len(got)%2 != 0 || !bytes.Equal(got[:original.Size], file) {
		t.Errorf("the object holds %d bytes that are not the file's %d", len(got), len(file))
	}
}

func TestEveryObjectHoldsItsFile(t *testing.T) {
	for _, s := range samples() {
		t.Run(s.name, func(t *testing.T) {
			o, body, err := wrapped(patient, s.name, s.file)
			if err != nil {
				t.Fatal(err)
			}
			if o.SOPClassUID != s.class || o.TransferSyntaxUID != s.syntax {
				t.Errorf("got %s in %s, want %s in %s", o.SOPClassUID, o.TransferSyntaxUID, s.class, s.syntax)
			}
			if (o.Warning() != "") != (s.class == rawData) {
				t.Errorf("got the warning %q, want one for Raw Data only", o.Warning())
			}
			checkOriginal(t, o, body, s.file)
			if _, again, _ := wrapped(patient, s.name, s.file); !bytes.Equal(again, body) {
				t.Error("a second run made other bytes")
			}
			want := map[string]map[dicom.Tag]string{
				encapsulatedCDA:   {dicom.DocumentTitle: "Größe", dicom.HL7InstanceIdentifier: "1.2.3^77", dicom.StudyDate: "20200102", dicom.ContentTime: "153000"},
				videoPhotographic: {dicom.NumberOfFrames: "5", dicom.FrameTime: "100", dicom.StudyDate: "20240506"},
			}[s.class]
			for tag, value := range want {
				if got := o.Header.String(tag); got != value {
					t.Errorf("%v is %q, want %q", tag, got, value)
				}
			}
		})
	}
}

func pixelsOf(t *testing.T, file []byte) (*dicom.Dataset, []byte) {
	t.Helper()
	o, body, err := wrapped(patient, "a", file)
	if err != nil {
		t.Fatal(err)
	}
	n := int(o.content.pixelBytes)
	return o.Header, body[len(body)-n-n%2:][:n]
}

func TestPNGPixelsAreExact(t *testing.T) {
	random := rand.NewChaCha8([32]byte{1})
	for n := 1; n < 20; n++ {
		bounds := image.Rect(0, 0, n, 20-n)
		grey, colour := image.NewGray16(bounds), image.NewRGBA(bounds)
		random.Read(grey.Pix)
		random.Read(colour.Pix)
		var wantGrey, wantColour []byte
		for i := range n * (20 - n) {
			wantGrey = append(wantGrey, grey.Pix[2*i+1], grey.Pix[2*i])
			wantColour = append(wantColour, colour.Pix[4*i:4*i+3]...)
			colour.Pix[4*i+3] = 0xFF
		}
		if _, got := pixelsOf(t, pngOf(grey)); !bytes.Equal(got, wantGrey) {
			t.Errorf("the grey pixels of %v differ", bounds)
		}
		if _, got := pixelsOf(t, pngOf(colour)); !bytes.Equal(got, wantColour) {
			t.Errorf("the colour pixels of %v differ", bounds)
		}
	}
	if _, got := pixelsOf(t, pngOf(image.NewNRGBA(image.Rect(0, 0, 1, 1)))); string(got) != "\xFF\xFF\xFF" {
		t.Errorf("a transparent pixel is %x, want white", got)
	}
}

func TestEXIFTurnsAndDatesThePicture(t *testing.T) {
	// The stored picture has two rows: 0 1 2, and 3 4 5.
	stored := &image.Gray{Pix: []byte{0, 40, 80, 120, 160, 200}, Stride: 3, Rect: image.Rect(0, 0, 3, 2)}
	for turn, want := range map[byte]string{
		2: "210 543", 3: "543 210", 4: "345 012", 5: "03 14 25", 6: "30 41 52", 7: "52 41 30", 8: "25 14 03",
	} {
		d, pixels := pixelsOf(t, withEXIF(jpegOf(stored), turn))
		columns, _ := d.Int(dicom.Columns)
		got := ""
		for i, v := range pixels {
			if i > 0 && i%columns == 0 {
				got += " "
			}
			got += fmt.Sprint((int(v) + 20) / 40)
		}
		if got != want || d.String(dicom.StudyDate) != "20190304" {
			t.Errorf("orientation %d: got %s of %s, want %s", turn, got, d.String(dicom.StudyDate), want)
		}
	}
}

func orderTarget() Target {
	order := dicom.ItemWith(dicom.PatientID, "P2", dicom.StudyInstanceUID, "1.2.9", dicom.AccessionNumber, "A7",
		dicom.RequestedProcedureID, "R1", dicom.RequestedProcedureDescription, "Röntgen")
	dicom.SetItems(order, dicom.ScheduledProcedureStepSequence, dicom.ItemWith(dicom.ScheduledProcedureStepID, "S1"))
	must(0, order.SetCharset("ISO_IR 100"))
	return Target{Order: order}
}

func TestTargets(t *testing.T) {
	file := []byte(letter)
	uid := func(target Target, file []byte) string { return header(target, file).String(dicom.SOPInstanceUID) }
	if uid(Target{Patient: patient.Patient}, file) != uid(patient, file) {
		t.Error("the date changes the UID")
	}
	study := patient
	study.Study = dicom.ItemWith(dicom.StudyInstanceUID, "1.2.8")
	seen := map[string]bool{uid(patient, []byte(letter+" ")): true}
	for _, target := range []Target{patient, study, orderTarget(), {Patient: dicom.ItemWith(dicom.PatientID, "P1")}} {
		seen[uid(target, file)] = true
	}
	if len(seen) != 5 {
		t.Errorf("%d UIDs for 5 different files and targets", len(seen))
	}
	if d := header(study, file); d.String(dicom.StudyInstanceUID) != "1.2.8" || d.String(dicom.StudyDate)+d.String(dicom.StudyDescription) != "" {
		t.Error("the document changes its study")
	}
	_, body, _ := wrapped(orderTarget(), "a", file)
	d := must(dicom.Decode(body, dicom.ExplicitVRLittleEndian, dicom.Limits{}))
	request := dicom.ItemsOf(d, dicom.RequestAttributesSequence)[0]
	got := []string{
		d.String(dicom.PatientID), d.String(dicom.StudyInstanceUID), d.String(dicom.AccessionNumber), d.String(dicom.StudyDescription),
		request.String(dicom.RequestedProcedureDescription), request.String(dicom.ScheduledProcedureStepID),
	}
	if want := []string{"P2", "1.2.9", "A7", "Röntgen", "Röntgen", "S1"}; !slices.Equal(got, want) {
		t.Errorf("an order gives %q, want %q", got, want)
	}
	if _, _, err := wrapped(Target{}, "a", file); !errors.Is(err, ErrTarget) {
		t.Errorf("without a target: %v", err)
	}
}

func TestRefusals(t *testing.T) {
	for _, file := range []string{
		"", "text", "<html>%PDF-", "PK\x03\x04\x14\x00%PDF-1.4", "<ClinicalDocument/>", "\x00\x00\x00\x18ftypM4A ",
		letter + strings.Repeat(" ", 128-len(letter)) + "DICM",
	} {
		if _, _, err := wrapped(patient, "a.pdf", []byte(file)); !errors.Is(err, ErrUnknown) {
			t.Errorf("%q: %v", file, err)
		}
	}
	for _, s := range samples() {
		if kind := Sniff(s.file); kind == PDF || s.name == "fragmented.mp4" || s.name == "wide.png" {
			continue
		}
		if _, _, err := wrapped(patient, s.name, s.file[:len(s.file)*2/3]); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s, cut short: %v", s.name, err)
		}
	}
	if _, err := New(patient, "a", strings.NewReader(letter), 100); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a file that shrank: %v", err)
	}
	if _, err := New(patient, "a", strings.NewReader(letter+strings.Repeat(" ", SniffBytes)), FileBytesMax+1); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a file of 4 GiB: %v", err)
	}
}

// TestVersion1 reads an object that the first version of the private block was written into.
func TestVersion1(t *testing.T) {
	o := &Object{TransferSyntaxUID: dicom.ExplicitVRLittleEndian}
	checkOriginal(t, o, must(os.ReadFile("testdata/original-v1.golden")), must(os.ReadFile("testdata/arithmetic.jpg")))
}

func FuzzWrap(f *testing.F) {
	for _, s := range samples() {
		f.Add(s.name, s.file)
	}
	f.Fuzz(func(t *testing.T, name string, file []byte) {
		o, err := New(patient, name, bytes.NewReader(file), int64(len(file)))
		if err != nil || o.content.pixelBytes > 1<<20 || len(file) > 1<<20 {
			return
		}
		if r, err := o.DataSet(); err == nil {
			checkOriginal(t, o, must(io.ReadAll(r)), file)
		}
	})
}
