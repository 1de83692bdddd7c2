package layout

const (
	// aspectMax bounds the ratio of a pixel's sides. Reformatted thick slices reach about 30.
	aspectMax = 100
	// viewRunesMax bounds the name of a view with its modifiers, which is sent in a header field.
	viewRunesMax = 128
	// stitchedPixelsMax and stitchedTilesMax bound the decoding for one picture to a few seconds.
	stitchedPixelsMax = 1 << 28
	stitchedTilesMax  = 1 << 14
	// overlapMax multiplies those bounds for tiles that lie off the grid and overlap.
	overlapMax = 4
	// matrixSideMax bounds a tiled image. A slide at 100x has under a million pixels on a side.
	matrixSideMax = 1 << 24
)
