package layout

import (
	"cmp"
	"context"
	"fmt"
	"image"
	"iter"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

// A Mosaic lists the tiles that make one picture of a tiled image (PS3.3 §C.7.6.17.3). It has the
// first focal plane, optical path and segment.
type Mosaic struct {
	// Size is that of the total pixel matrix.
	Size image.Point

	header   *dicom.Dataset
	tileSize image.Point
	// step is above 1 if the image has too many tiles to decode. One tile then gives its mean colour
	// to a block of step by step tiles.
	step  int
	tiles []tile
}

type tile struct {
	frame int // from 0
	at    image.Point
}

func point(d *dicom.Dataset, x, y dicom.Tag) (p image.Point, ok bool) {
	var hasX, hasY bool
	p.X, hasX = d.Int(x)
	p.Y, hasY = d.Int(y)
	return p, hasX && hasY
}

func sizes(header *dicom.Dataset) (matrix, frame image.Point) {
	matrix, _ = point(header, dicom.TotalPixelMatrixColumns, dicom.TotalPixelMatrixRows)
	frame, _ = point(header, dicom.Columns, dicom.Rows)
	return matrix, frame
}

// IsTiled reports whether an image's frames are tiles of a matrix of another size.
func IsTiled(header *dicom.Dataset) bool {
	matrix, frame := sizes(header)
	valid := image.Rect(1, 1, matrixSideMax, matrixSideMax)
	return matrix.In(valid) && frame.In(valid) && matrix != frame
}

// CompareLevels orders the images of a slide by how well they suit a picture of the given side.
// The tissue comes before photos of the glass and of the label, and a level near that size first.
func CompareLevels(a, b *dicom.Dataset, side int) int {
	rank := func(d *dicom.Dataset) int {
		return slices.IndexFunc([]string{"OVERVIEW", "LABEL"}, func(flavour string) bool {
			return slices.Contains(d.Strings(dicom.ImageType), flavour)
		})
	}
	misfit := func(d *dicom.Dataset) float64 {
		matrix, _ := sizes(d)
		scale := float64(max(matrix.X, matrix.Y, 1)) / float64(side)
		return max(scale, 1/(scale*scale)) // blur is worse than more decoding
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(misfit(a), misfit(b)))
}

// Plan places the frames of an image for which IsTiled holds. It reads streamed functional groups
// through from, and fails with pixel.ErrMalformed if no tile lies in the image.
func Plan(ctx context.Context, header *dicom.Dataset, frames int, from dicom.Sections) (*Mosaic, error) {
	m := &Mosaic{header: header, step: 1}
	m.Size, m.tileSize = sizes(header)
	budget := max(min(stitchedPixelsMax/(m.tileSize.X*m.tileSize.Y), stitchedTilesMax), 1)
	for frames > budget && m.blocks(m.step).X*m.blocks(m.step).Y > budget {
		m.step++
	}
	taken := map[image.Point]bool{}
	for t, err := range m.positions(frames, from) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if block := m.tileSize.Mul(m.step); m.step > 1 {
			t.at = image.Pt(t.at.X/block.X*block.X, t.at.Y/block.Y*block.Y)
		}
		if taken[t.at] || m.area(t).Empty() {
			continue
		}
		if len(m.tiles) == overlapMax*budget {
			return nil, fmt.Errorf("%w: more than %d tiles that overlap", pixel.ErrLimit, len(m.tiles))
		}
		taken[t.at], m.tiles = true, append(m.tiles, t)
	}
	if len(m.tiles) == 0 {
		return nil, fmt.Errorf("%w: no tile has a position in the image", pixel.ErrMalformed)
	}
	return m, nil
}

// Len returns how many tiles Stitch decodes at most.
func (m *Mosaic) Len() int { return len(m.tiles) }

// Coverage returns the value for Caption.Tiles.
func (m *Mosaic) Coverage() string {
	grid := m.blocks(m.step)
	continued := m.header.Has(dicom.ConcatenationUID) || m.isFull()
	switch {
	case continued && len(m.tiles) < grid.X*grid.Y:
		return "some"
	case m.step > 1:
		return "sampled"
	}
	return "all"
}

// blocks returns how many blocks of step by step tiles cover the image, across and down.
func (m *Mosaic) blocks(step int) image.Point {
	block := m.tileSize.Mul(step)
	return image.Pt((m.Size.X+block.X-1)/block.X, (m.Size.Y+block.Y-1)/block.Y)
}

// area returns the part of the image that a tile fills.
func (m *Mosaic) area(t tile) image.Rectangle {
	block := image.Rectangle{Max: m.tileSize.Mul(m.step)}
	return block.Add(t.at).Intersect(image.Rectangle{Max: m.Size})
}

// isFull reports whether the order of the frames gives their positions.
func (m *Mosaic) isFull() bool {
	groups := m.header.Get(dicom.PerFrameFunctionalGroupsSequence)
	return m.header.String(dicom.DimensionOrganizationType) == "TILED_FULL" ||
		groups == nil || groups.ItemCount() == 0
}

func (m *Mosaic) positions(frames int, from dicom.Sections) iter.Seq2[tile, error] {
	if !m.isFull() {
		return m.statedPositions(frames, from)
	}
	return func(yield func(tile, error) bool) {
		grid := m.blocks(1)
		offset, _ := m.header.Int(dicom.ConcatenationFrameOffsetNumber)
		offset = max(offset, 0) % (grid.X * grid.Y)
		for i := range min(frames, grid.X*grid.Y-offset) {
			column, row := (offset+i)%grid.X, (offset+i)/grid.X
			if !yield(tile{i, image.Pt(column*m.tileSize.X, row*m.tileSize.Y)}, nil) {
				return
			}
		}
	}
}

func (m *Mosaic) statedPositions(frames int, from dicom.Sections) iter.Seq2[tile, error] {
	return func(yield func(tile, error) bool) {
		f, shown := Frame{header: m.header}, [2]string{}
		groups := m.header.Get(dicom.PerFrameFunctionalGroupsSequence)
		for own, err := range m.header.Items(groups, from) {
			if err != nil {
				yield(tile{}, err)
				return
			}
			if f.own = own; f.index == 0 {
				shown = f.layer()
			}
			at, ok := point(f.group(dicom.PlanePositionSlideSequence),
				dicom.ColumnPositionInTotalImagePixelMatrix, dicom.RowPositionInTotalImagePixelMatrix)
			if ok && f.layer() == shown && !yield(tile{f.index, at.Sub(image.Pt(1, 1))}, nil) {
				return
			}
			if f.index++; f.index == frames {
				return
			}
		}
	}
}

// layer names the frame's optical path and segment.
func (f Frame) layer() [2]string {
	return [2]string{
		f.group(dicom.OpticalPathIdentificationSequence).String(dicom.OpticalPathIdentifier),
		f.group(dicom.SegmentIdentificationSequence).String(dicom.ReferencedSegmentNumber),
	}
}
