package pixel

import (
	"encoding/binary"
	"errors"
	"image"
	"math"
	"testing"

	"osteon/dicomsvc/dicom"
)

// stateFor makes a presentation state for the image of raw.file, with the attributes that edit sets.
func stateFor(r raw, edit func(d *dicom.Dataset)) *dicom.Dataset {
	d := new(dicom.Dataset)
	for tag, v := range map[dicom.Tag]string{
		dicom.SOPClassUID: GrayscaleSoftcopyPresentationState, dicom.SOPInstanceUID: "1.2.3.4.6", dicom.StudyInstanceUID: "1.2.3", dicom.SeriesInstanceUID: "1.2.3.5",
		dicom.Modality: "PR", dicom.PatientName: "A", dicom.PatientID: "1", dicom.PresentationLUTShape: "IDENTITY", dicom.ContentLabel: "X", dicom.InstanceNumber: "1",
		dicom.PresentationCreationDate: "20260101", dicom.PresentationCreationTime: "120000", dicom.SeriesNumber: "1",
	} {
		d.SetStrings(tag, v)
	}
	ref := new(dicom.Dataset)
	ref.SetStrings(dicom.ReferencedSOPClassUID, r.class())
	ref.SetStrings(dicom.ReferencedSOPInstanceUID, "1.2.3.4.5")
	series := new(dicom.Dataset)
	series.SetStrings(dicom.SeriesInstanceUID, "1.2.3.4")
	series.Set(sequence(dicom.ReferencedImageSequence, ref))
	d.Set(sequence(dicom.ReferencedSeriesSequence, series))
	d.Set(sequence(dicom.DisplayedAreaSelectionSequence, area(1, 1, r.Columns, r.Rows)))
	edit(d)
	return d
}

func sequence(tag dicom.Tag, items ...*dicom.Dataset) dicom.Element {
	return dicom.Element{Tag: tag, VR: dicom.SQ, Items: items}
}

func area(corners ...int) *dicom.Dataset {
	d := new(dicom.Dataset)
	for i, tag := range []dicom.Tag{dicom.DisplayedAreaTopLeftHandCorner, dicom.DisplayedAreaBottomRightHandCorner} {
		b := binary.LittleEndian.AppendUint32(nil, uint32(corners[2*i]))
		d.Set(dicom.Element{Tag: tag, VR: dicom.SL, Value: binary.LittleEndian.AppendUint32(b, uint32(corners[2*i+1]))})
	}
	d.SetStrings(dicom.PresentationSizeMode, "SCALE TO FIT")
	d.SetStrings(dicom.PresentationPixelAspectRatio, "1", "1")
	return d
}

func window(center, width string) dicom.Element {
	d := new(dicom.Dataset)
	d.SetStrings(dicom.WindowCenter, center)
	d.SetStrings(dicom.WindowWidth, width)
	return sequence(dicom.SoftcopyVOILUTSequence, d)
}

func singles(tag dicom.Tag, values ...float32) dicom.Element {
	el := dicom.Element{Tag: tag, VR: dicom.FL}
	for _, v := range values {
		el.Value = binary.LittleEndian.AppendUint32(el.Value, math.Float32bits(v))
	}
	return el
}

// bitmap gives the state a shutter over every pixel whose column and row have a bit in common.
func bitmap(d *dicom.Dataset, columns, rows int) {
	d.SetStrings(dicom.ShutterShape, "BITMAP")
	d.SetInt(dicom.ShutterOverlayGroup, 0x6000)
	d.SetInt(dicom.ShutterPresentationValue, 0x4000)
	d.SetInt(dicom.OverlayRows, rows)
	d.SetInt(dicom.OverlayColumns, columns)
	d.SetStrings(dicom.OverlayType, "G")
	d.Set(dicom.Element{Tag: dicom.OverlayOrigin + 0<<16, VR: dicom.SS, Value: []byte{1, 0, 1, 0}})
	d.SetInt(dicom.OverlayBitsAllocated, 1)
	d.SetInt(dicom.OverlayBitPosition, 0)
	bits := make([]byte, (columns*rows+15)/16*2)
	for i := range columns * rows {
		if i%columns&(i/columns) != 0 {
			bits[i/8] |= 1 << (i % 8)
		}
	}
	d.Set(dicom.Element{Tag: dicom.OverlayData + 0<<16, VR: dicom.OW, Value: bits})
}

// TestPresentedParts: the displayed area, shutters and annotations of a presentation state, what of it is about which image and frame, and what is refused.
// Behaviour 65.
func TestPresentedParts(t *testing.T) {
	r := raw{Format: Format{Rows: 40, Columns: 60, Samples: 1, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Photometric: Monochrome2}, frames: 2}
	r.value = func(int, int) int32 { return 100 }
	im, _, err := load(t, r.file(t))
	if err != nil {
		t.Fatal(err)
	}
	graphic := func(kind, units string, points ...float32) dicom.Element {
		object, note := new(dicom.Dataset), new(dicom.Dataset)
		object.SetStrings(dicom.GraphicAnnotationUnits, units)
		object.SetStrings(dicom.GraphicType, kind)
		object.Set(singles(dicom.GraphicData, points...))
		note.Set(sequence(dicom.GraphicObjectSequence, object))
		return sequence(dicom.GraphicAnnotationSequence, note)
	}
	for _, tt := range []struct {
		name string
		edit func(d *dicom.Dataset)
		size image.Point
		at   map[image.Point]int // gray values
	}{
		{"all of it", func(*dicom.Dataset) {}, image.Pt(60, 40), map[image.Point]int{{}: 100}},
		{"area, corners by how it is turned", func(d *dicom.Dataset) {
			d.Set(sequence(dicom.DisplayedAreaSelectionSequence, area(1, 20, 30, 1)))
			d.SetInt(dicom.ImageRotation, 90)
		}, image.Pt(20, 30), map[image.Point]int{{}: 100}},
		{"window of another frame", func(d *dicom.Dataset) {
			el, ref := window("1", "1"), new(dicom.Dataset)
			ref.SetStrings(dicom.ReferencedSOPInstanceUID, "1.2.3.4.5")
			ref.SetStrings(dicom.ReferencedFrameNumber, "2")
			el.Items[0].Set(sequence(dicom.ReferencedImageSequence, ref))
			d.Set(el)
		}, image.Pt(60, 40), map[image.Point]int{{}: 100}},
		{"shutters", func(d *dicom.Dataset) {
			d.SetStrings(dicom.ShutterShape, "RECTANGULAR", "CIRCULAR", "POLYGONAL")
			for tag, v := range map[dicom.Tag]string{
				dicom.ShutterLeftVerticalEdge: "11", dicom.ShutterRightVerticalEdge: "50", dicom.ShutterUpperHorizontalEdge: "1", dicom.ShutterLowerHorizontalEdge: "40",
				dicom.RadiusOfCircularShutter: "30",
			} {
				d.SetStrings(tag, v)
			}
			d.SetStrings(dicom.CenterOfCircularShutter, "20", "30")
			d.SetStrings(dicom.VerticesOfThePolygonalShutter, "1", "1", "1", "61", "31", "61", "31", "1")
			d.SetInt(dicom.ShutterPresentationValue, 0x4000)
		}, image.Pt(60, 40), map[image.Point]int{{9, 20}: 64, {10, 20}: 100, {49, 20}: 100, {50, 20}: 64, {30, 29}: 100, {30, 30}: 64}},
		{"line, turned", func(d *dicom.Dataset) {
			d.SetInt(dicom.ImageRotation, 90)
			d.Set(graphic("POLYLINE", "PIXEL", 10.5, 0.5, 10.5, 5.5))
		}, image.Pt(40, 60), map[image.Point]int{{39, 10}: 255, {35, 10}: 255, {33, 10}: 100, {38, 11}: 100}},
		{"circle on the display, and far beyond", func(d *dicom.Dataset) {
			d.Set(graphic("CIRCLE", "DISPLAY", 0.5, 0.5, 0.5, 0.75))
		}, image.Pt(60, 40), map[image.Point]int{{30, 20}: 100, {30, 30}: 255}},
		{"beyond everything", func(d *dicom.Dataset) {
			d.Set(graphic("POLYLINE", "PIXEL", -1e38, -1e38, 1e38, 1e38, float32(math.Inf(1)), 3))
		}, image.Pt(60, 40), nil},
	} {
		shown, view, err := im.Presented(stateFor(r, tt.edit), 0)
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		m, err := shown.Render(t.Context(), 0, view)
		if err != nil || m.Bounds().Size() != tt.size {
			t.Errorf("%s: %v, want %v: %v", tt.name, m, tt.size, err)
			continue
		}
		for p, want := range tt.at {
			if got := int(m.(*image.Gray).GrayAt(p.X, p.Y).Y); got != want {
				t.Errorf("%s: %v is %d, want %d", tt.name, p, got, want)
			}
		}
	}
	for name, edit := range map[string]func(d *dicom.Dataset){
		"another class":                     func(d *dicom.Dataset) { d.SetStrings(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.11.2") },
		"mask of nothing":                   func(d *dicom.Dataset) { d.Set(sequence(dicom.MaskSubtractionSequence, new(dicom.Dataset))) },
		"mask of frames that are not there": func(d *dicom.Dataset) { d.Set(masked("AVG_SUB", dicom.MaskFrameNumbers, 1, 3)) },
		"bitmap without overlay":            func(d *dicom.Dataset) { bitmap(d, 60, 40); d.Remove(dicom.OverlayData) },
		"bitmap that is cut off":            func(d *dicom.Dataset) { bitmap(d, 60, 40); d.SetInt(dicom.OverlayRows, 4000) },
		"bitmap elsewhere":                  func(d *dicom.Dataset) { bitmap(d, 60, 40); d.SetInt(dicom.ShutterOverlayGroup, 0x5000) },
		"area elsewhere": func(d *dicom.Dataset) {
			d.Set(sequence(dicom.DisplayedAreaSelectionSequence, area(100, 100, 200, 200)))
		},
		"no corners":      func(d *dicom.Dataset) { d.Set(sequence(dicom.DisplayedAreaSelectionSequence, new(dicom.Dataset))) },
		"shutter of none": func(d *dicom.Dataset) { d.SetStrings(dicom.ShutterShape, "POLYGONAL") },
		"endless figure":  func(d *dicom.Dataset) { d.Set(graphic("POLYLINE", "PIXEL", make([]float32, 2*markSizeMax+2)...)) },
	} {
		if _, _, err := im.Presented(stateFor(r, edit), 0); !errors.Is(err, ErrUnsupportedSyntax) && !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrLimit) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// masked subtracts by an operation and the numbers that it needs.
func masked(operation string, tag dicom.Tag, numbers ...uint16) dicom.Element {
	d, el := new(dicom.Dataset), dicom.Element{Tag: tag, VR: dicom.VROf(tag)}
	for _, n := range numbers {
		el.Value = binary.LittleEndian.AppendUint16(el.Value, n)
	}
	d.SetStrings(dicom.MaskOperation, operation)
	d.Set(el)
	return sequence(dicom.MaskSubtractionSequence, d)
}

// TestPresentedDifferences: a presentation state shows frames less others of the image, after the modality transformation and before the window.
// Behaviour 65.
func TestPresentedDifferences(t *testing.T) {
	r := raw{Format: Format{Rows: 4, Columns: 6, Samples: 1, BitsAllocated: 16, BitsStored: 12, HighBit: 11, Photometric: Monochrome2}, frames: 4}
	r.value = func(frame, _ int) int32 { return []int32{100, 120, 200, 50}[frame] }
	im, _, err := load(t, r.file(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name  string
		mask  dicom.Element
		frame int // from 0
		want  uint8
	}{
		{"one frame", masked("AVG_SUB", dicom.MaskFrameNumbers, 1), 2, 227},                 // 2 * (200 - 100) of 510 around 0
		{"mean of two", masked("AVG_SUB", dicom.MaskFrameNumbers, 1, 2), 2, 218},            // 2 * (200 - 110)
		{"the frame before", masked("TID", dicom.TIDOffset, 1), 3, 0},                       // 2 * (50 - 200)
		{"no frame before", masked("TID", dicom.TIDOffset, 1), 0, 227},                      // 2 * 100
		{"other frames", masked("AVG_SUB", dicom.ApplicableFrameRange, 1, 1, 3, 4), 1, 248}, // 2 * 120
	} {
		state := stateFor(r, func(d *dicom.Dataset) {
			d.SetStrings(dicom.RescaleSlope, "2")
			d.SetStrings(dicom.RescaleIntercept, "0")
			voi := window("0", "510")
			voi.Items[0].SetStrings(dicom.VOILUTFunction, LinearExact)
			d.Set(voi)
			d.Set(tt.mask)
		})
		shown, view, err := im.Presented(state, tt.frame)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		m, err := shown.Render(t.Context(), tt.frame, view)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.(*image.Gray).Pix[7]; got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}
