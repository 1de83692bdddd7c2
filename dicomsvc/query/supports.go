package query

import (
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// ValidZone reports whether text is an offset from UTC as Extended takes it.
func ValidZone(text string) bool { return catalog.ValidZone(text) }

// Supports reports what Search at a level does with a key for an attribute, whatever became of the instances
// since: whether the key restricts the matches, and whether these give the attribute (PS3.4 §C.4.1.1.4).
func Supports(tag dicom.Tag, level catalog.Level) (matched, returned bool) {
	return catalog.Supports(tag, level)
}

// InHeaders reports whether a key is for an attribute that Search reads from the headers, at IMAGE level.
// A key with a value is matched, or the search fails. A return key is given if QueryStats.Described says so.
func InHeaders(tag dicom.Tag) bool { return catalog.InHeaders(tag) }

// Scopes reports whether the view of an AE can tell studies apart by an attribute.
func Scopes(tag dicom.Tag) bool { return catalog.Scopes(tag) }
