package layout

import (
	"context"
	"image"
	"image/color"
	"math"
	"slices"
	"strings"

	"golang.org/x/image/draw"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

// Stitch renders the tiles, one at a time, into a picture that fits the box of v. It uses only the
// box and the window of v. Its errors are those of pixel.Image.Render.
func (m *Mosaic) Stitch(ctx context.Context, img *pixel.Image, v pixel.View) (image.Image, error) {
	columns, rows, err := v.Size(pixel.Format{Columns: m.Size.X, Rows: m.Size.Y})
	if err == nil && v.Window == nil {
		v.Window, err = m.commonWindow(ctx, img)
	}
	if err != nil {
		return nil, err
	}
	model := color.RGBAModel
	if isGrey(img.Format) {
		model = color.GrayModel
	}
	out := newPicture(model, columns, rows)
	if model == color.RGBAModel { // scanners omit the tiles of bare glass
		draw.Draw(out, out.Bounds(), image.White, image.Point{}, draw.Src)
	}
	for _, t := range m.tiles {
		area := m.area(t)
		to := image.Rect(area.Min.X*columns/m.Size.X, area.Min.Y*rows/m.Size.Y,
			area.Max.X*columns/m.Size.X, area.Max.Y*rows/m.Size.Y)
		if to.Empty() {
			continue
		}
		view := pixel.View{Window: v.Window, Columns: 1, Rows: 1}
		if m.step == 1 {
			view.Columns, view.Rows, view.Part = to.Dx(), to.Dy(), area.Sub(t.at)
		}
		part, err := img.Render(ctx, t.frame, view)
		if err != nil {
			return nil, err
		}
		draw.NearestNeighbor.Scale(out, to, part, part.Bounds(), draw.Src, nil)
	}
	return out, nil
}

// commonWindow returns a window over all tiles of a grey image that names none, and otherwise nil.
// Without it, each tile would get a contrast of its own.
func (m *Mosaic) commonWindow(ctx context.Context, img *pixel.Image) (*pixel.Window, error) {
	f := Frame{header: m.header, own: first(m.header, dicom.PerFrameFunctionalGroupsSequence)}
	voi := f.group(dicom.FrameVOILUTSequence)
	isFloat := m.header.Has(dicom.FloatPixelData) || m.header.Has(dicom.DoubleFloatPixelData)
	if !isGrey(img.Format) || isFloat || voi.Has(dicom.WindowCenter) || voi.Has(dicom.VOILUTSequence) {
		return nil, nil
	}
	low, high := math.Inf(1), math.Inf(-1)
	for _, t := range m.tiles {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		frame, err := img.Frame(ctx, t.frame)
		if err != nil {
			return nil, err
		}
		low = min(low, float64(slices.Min(frame.Samples)))
		high = max(high, float64(slices.Max(frame.Samples)))
	}
	w := &pixel.Window{Center: (low + high) / 2, Width: max(high-low, 1), Function: pixel.LinearExact}
	rescale := f.group(dicom.PixelValueTransformationSequence)
	if slope := decimals(rescale, dicom.RescaleSlope); len(slope) > 0 && slope[0] != 0 {
		w.Center, w.Width = w.Center*slope[0], w.Width*math.Abs(slope[0])
	}
	if intercept := decimals(rescale, dicom.RescaleIntercept); len(intercept) > 0 {
		w.Center += intercept[0]
	}
	return w, w.Validate()
}

// Square renders frame i, whose pixels have the given aspect, with square pixels. Like Stitch, it
// uses only the box and the window of v.
func Square(ctx context.Context, img *pixel.Image, i int, aspect float64, v pixel.View) (image.Image, error) {
	shape := pixel.Format{ // enlarged, so that rounding does not distort a small frame
		Columns: img.Format.Columns * aspectMax,
		Rows:    int(math.Round(float64(img.Format.Rows*aspectMax) * aspect)),
	}
	columns, rows, err := v.Size(shape)
	if err != nil {
		return nil, err
	}
	// The frame first shrinks as far as the side with more detail allows.
	scale := max(float64(columns)/float64(img.Format.Columns), float64(rows)/float64(img.Format.Rows))
	width := int(math.Ceil(min(scale, 1) * float64(img.Format.Columns)))
	frame, err := img.Render(ctx, i, pixel.View{Window: v.Window, Columns: width})
	if err != nil {
		return nil, err
	}
	out := newPicture(frame.ColorModel(), columns, rows)
	draw.ApproxBiLinear.Scale(out, out.Bounds(), frame, frame.Bounds(), draw.Src, nil)
	return out, nil
}

func isGrey(f pixel.Format) bool { return strings.HasPrefix(f.Photometric, "MONOCHROME") }

func newPicture(model color.Model, columns, rows int) draw.Image {
	if model == color.GrayModel {
		return image.NewGray(image.Rect(0, 0, columns, rows))
	}
	return image.NewRGBA(image.Rect(0, 0, columns, rows))
}

// SquareTolerance is how far a pixel's aspect may differ from 1 before a thumbnail is stretched.
const SquareTolerance = 0.005
