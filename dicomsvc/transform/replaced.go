package transform

import (
	"cmp"
	"strings"

	"osteon/dicomsvc/dicom"
)

// replacedMark begins the titles of a report that has a newer version.
const replacedMark = "Replaced: "

// titleBytesMax is the length of the VR LO.
const titleBytesMax = 64

// MayBeReport reports whether a SOP class is that of a Structured Report, a PDF or a CDA document.
func MayBeReport(class string) bool {
	kind := strings.TrimPrefix(class, "1.2.840.10008.5.1.4.1.1.")
	return strings.HasPrefix(kind, "88.") || kind == "104.1" || kind == "104.2"
}

// IsMarkedReplaced reports whether MarkReplaced has changed some attributes.
func IsMarkedReplaced(d *dicom.Dataset) bool {
	return strings.HasPrefix(d.String(dicom.SeriesDescription), replacedMark)
}

// MarkReplaced makes the titles of a report say that it is replaced. It changes nothing a second time,
// and it adds no time. So every ring serves the same bytes. It adds the titles that a device has left out.
func MarkReplaced(d *dicom.Dataset) {
	for _, tag := range []dicom.Tag{dicom.SeriesDescription, dicom.CompletionFlagDescription, dicom.DocumentTitle} {
		if d.Has(tag) || tag == dicom.SeriesDescription || tag == dicom.CompletionFlagDescription && d.Has(dicom.CompletionFlag) {
			title := replacedMark + strings.TrimPrefix(cmp.Or(d.String(tag), "report"), replacedMark)
			d.SetStrings(tag, strings.ToValidUTF8(title[:min(len(title), titleBytesMax)], ""))
		}
	}
}
