// Package layout reads from a header how its frames must be shown.
//
// Describe returns a frame's Caption: the shape of its pixels, the patient's directions at its
// edges, the side and the view. Plan returns the Mosaic of a tiled image, which stitches the tiles
// into one picture. A malformed attribute counts as absent, since a wrong label is worse than none.
package layout
