package layout

import (
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

// attrs is a data set. A value is text, a number, one item or a list of items.
type attrs map[dicom.Tag]any

func (a attrs) set() *dicom.Dataset {
	d := &dicom.Dataset{}
	for tag, value := range a {
		if item, ok := value.(attrs); ok {
			value = []attrs{item}
		}
		switch v := value.(type) {
		case string:
			d.SetStrings(tag, strings.Split(v, `\`)...)
		case int:
			d.SetInt(tag, v)
		case []attrs:
			el := dicom.Element{Tag: tag, VR: dicom.SQ}
			for _, item := range v {
				el.Items = append(el.Items, item.set())
			}
			d.Set(el)
		}
	}
	return d
}

func TestCaptionOfSecondFrame(t *testing.T) {
	const nothing, axial = "aspect=1", "aspect=1&bottom=P&left=R&right=L&top=A"
	plane := func(cosines string) attrs { return attrs{dicom.ImageOrientationPatient: cosines} }
	for name, tt := range map[string]struct {
		header attrs
		want   string
	}{
		"axial":         {plane(`1\0\0\0\1\0`), axial},
		"barely tilted": {plane(`1\0\0\0\0.999\0.04`), axial},
		"oblique":       {plane(`0.6\-0.8\0\0\0\-1`), "aspect=1&bottom=F&left=PR&right=AL&top=H"},
		"zero cosines":  {plane(`0\0\0\0\0\0`), nothing},
		"parallel axes": {plane(`1\0\0\1\0\0`), nothing},
		"five cosines":  {plane(`1\0\0\0\1`), nothing},
		"words":         {attrs{dicom.PatientOrientation: `LR\FOOT`}, nothing},
		"moving arm":    {attrs{dicom.PatientOrientation: `L\F`, dicom.PositionerMotion: "DYNAMIC"}, nothing},
		"unpaired":      {attrs{dicom.ImageLaterality: "U"}, nothing},
		"series side":   {attrs{dicom.Laterality: "R"}, "aspect=1&side=R"},
		"spacing":       {attrs{dicom.PixelSpacing: `3\1`, dicom.PixelAspectRatio: `1\1`}, "aspect=3"},
		"zero spacing":  {attrs{dicom.PixelSpacing: `0\0`, dicom.PixelAspectRatio: `4\3`}, "aspect=1.3333"},
		"imager":        {attrs{dicom.ImagerPixelSpacing: `0.1\0.2`}, "aspect=0.5"},
		"projections":   {attrs{dicom.DetectorInformationSequence: plane(`1\0\0\0\1\0`)}, nothing},
		"one axis":      {attrs{dicom.PatientOrientation: `L\R`}, nothing},
		"front and back": {attrs{
			dicom.PatientOrientation: `L\F`, dicom.NumberOfFrames: 2, dicom.NumberOfDetectors: 2,
		}, nothing},
		"turning camera": {attrs{
			dicom.ImageType: `ORIGINAL\PRIMARY\TOMO`, dicom.NumberOfFrames: 2, dicom.NumberOfDetectors: 1,
			dicom.ImageOrientationPatient: `1\0\0\0\0\-1`,
		}, nothing},
		"still camera": {attrs{
			dicom.PatientOrientation: `L\P`, dicom.NumberOfFrames: 2, dicom.NumberOfDetectors: 1,
		}, axial},
		"SPECT": {attrs{
			dicom.ImageType: `DERIVED\PRIMARY\RECON TOMO`, dicom.DetectorInformationSequence: plane(`1\0\0\0\1\0`),
			dicom.NumberOfFrames: 2, dicom.NumberOfDetectors: 2,
		}, axial},
		"animal": {attrs{
			dicom.AnatomicalOrientationType: "QUADRUPED", dicom.PatientOrientation: `R\V`,
		}, "aspect=1&bottom=V&right=R"},
		"mammogram": {attrs{
			dicom.PatientOrientation: `A\FR`, dicom.ImageLaterality: "L", dicom.Laterality: "R",
			dicom.ViewCodeSequence: attrs{
				dicom.CodeMeaning: "oblique", dicom.ViewModifierCodeSequence: attrs{dicom.CodeMeaning: "spot"},
			},
		}, "aspect=1&bottom=FR&left=P&right=A&side=L&top=HL&view=oblique%2C+spot"},
		"enhanced": {attrs{
			dicom.SharedFunctionalGroupsSequence: attrs{dicom.FrameAnatomySequence: attrs{dicom.FrameLaterality: "R"}},
			dicom.PerFrameFunctionalGroupsSequence: []attrs{
				{dicom.PlaneOrientationSequence: plane(`1\0\0\0\1\0`)},
				{dicom.PlaneOrientationSequence: plane(`0\1\0\0\0\-1`)},
			},
		}, "aspect=1&bottom=F&left=A&right=P&side=R&top=H"},
	} {
		f, err := FrameOf(tt.header.set(), 1, nil)
		if got := Describe(f, dicom.ExplicitVRLittleEndian, nil).String(); got != tt.want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, tt.want)
		}
	}
}

func TestLossy(t *testing.T) {
	for _, tt := range []struct{ syntax, said, want string }{
		{dicom.ExplicitVRLittleEndian, "", ""}, {dicom.ExplicitVRLittleEndian, "01", "yes"},
		{dicom.JPEGBaseline8Bit, "", "yes"}, {dicom.JPEGBaseline8Bit, "00", "yes"}, {dicom.JPEGLossless, "", ""},
		{dicom.JPEG2000, "", "maybe"}, {dicom.JPEG2000, "00", ""}, {dicom.JPEG2000, "01", "yes"},
	} {
		if got := lossy(attrs{dicom.LossyImageCompression: tt.said}.set(), tt.syntax); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

// Each edge of the image has its letter as a pixel value, so the rendered pixels judge the caption.
func TestLettersFollowThePixels(t *testing.T) {
	header, img := open(t, attrs{dicom.PatientOrientation: `L\P`}, 3, 3, []byte(".A.R.L.P."))
	for turn := range 16 {
		v := pixel.View{Window: identity, Quarters: turn % 4, Mirror: turn&4 != 0, Flip: turn&8 != 0}
		m, err := img.Render(t.Context(), 0, v)
		pix := string(greys(t, m, err))
		want := Edges{pix[1:2], pix[5:6], pix[7:8], pix[3:4]}
		if got := Describe(Frame{header: header}, "", nil).Turned(v).Edges; got != want {
			t.Errorf("%+v: got %v, want %v", v, got, want)
		}
	}
}
