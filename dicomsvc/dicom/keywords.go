package dicom

import (
	"iter"
	"maps"
)

// Keywords yields each keyword of the dictionary with its tag, in no particular order.
func Keywords() iter.Seq2[string, Tag] { return maps.All(keywords()) }
