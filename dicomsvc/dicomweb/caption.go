package dicomweb

import (
	"context"
	"errors"
	"image"
	"math"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/layout"
	"osteon/dicomsvc/pixel"
)

// captionField is the header field that describes a bare rendered image. It travels with the
// pixels, so a viewer cannot show one frame under the labels of another.
const captionField = "Osteon-Caption"

// caption describes the first picture that is sent.
func (g *rendering) caption() (layout.Caption, error) {
	frame, err := layout.FrameOf(g.header, g.frames[0]-1, g.obj.Section)
	if err != nil {
		return layout.Caption{}, err
	}
	var state *dicom.Dataset
	if g.state != nil {
		state = g.state.header
	}
	c := layout.Describe(frame, g.in.TransferSyntaxUID, state).Turned(g.look.view)
	if g.mosaic != nil {
		c.Tiles = g.mosaic.Coverage()
	}
	if g.stretch != 0 {
		c.Aspect = 1
	}
	return c, nil
}

// planThumbnail decides whether a thumbnail is stitched or stretched.
func (g *rendering) planThumbnail(r *request) (err error) {
	v := g.look.view
	whole := v == pixel.View{Window: v.Window, Columns: v.Columns, Rows: v.Rows}
	if r.resource != resThumbnail || !whole {
		return nil
	}
	if r.list == "" && layout.IsTiled(g.header) {
		g.mosaic, err = layout.Plan(r.Context(), g.header, g.img.Len(), g.obj.Section)
		if errors.Is(err, pixel.ErrMalformed) {
			return nil // the caption says that only one tile is shown
		}
		return err
	}
	c, err := g.caption()
	if err == nil && math.Abs(c.Aspect-1) > layout.SquareTolerance {
		g.stretch = c.Aspect
	}
	return err
}

// workload returns a frame that costs as much to decode as one picture. A large slide thus waits
// with the large frames, and cannot take all painters.
func (g *rendering) workload() pixel.Format {
	f := g.img.Format
	if g.mosaic != nil {
		f.Rows *= g.mosaic.Len()
	}
	return f
}

// render returns the picture of frame n, from 1.
func (g *rendering) render(ctx context.Context, n int) (image.Image, error) {
	switch {
	case g.mosaic != nil:
		return g.mosaic.Stitch(ctx, g.img, g.look.view)
	case g.stretch != 0:
		return layout.Square(ctx, g.img, n-1, g.stretch, g.look.view)
	}
	return g.img.Render(ctx, n-1, g.look.view)
}

// chooseLevel replaces an image of a slide with the one of its series that suits the thumbnail best.
func (g *rendering) chooseLevel(r *request) error {
	series := r.selection()
	series.SeriesInstanceUIDs = []string{g.in.SeriesInstanceUID}
	side := max(g.look.view.Columns, g.look.view.Rows)
	for found, err := range r.candidates(g.server.archive, series) {
		if err != nil {
			return err
		}
		if isSlide(found.Header) && layout.CompareLevels(found.Header, g.header, side) < 0 {
			g.in, g.header = found.Instance, found.Header
		}
	}
	return nil
}

func isSlide(header *dicom.Dataset) bool { return header.Has(dicom.TotalPixelMatrixColumns) }
