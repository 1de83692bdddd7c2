package transform

import (
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// replacedMark begins the titles of a report that has a newer version.
const replacedMark = "Replaced: "

// titleBytesMax is the length of the VR LO.
const titleBytesMax = 64

var reportClasses = []string{"1.2.840.10008.5.1.4.1.1.88.11", "1.2.840.10008.5.1.4.1.1.104.1", "1.2.840.10008.5.1.4.1.1.104.2"}

// MayBeReport reports whether a series with this UID and SOP class can be that of a report from HL7.
func MayBeReport(series, class string) bool {
	return strings.HasPrefix(series, "2.25.") && slices.Contains(reportClasses, class)
}

// IsMarkedReplaced reports whether MarkReplaced has changed some attributes.
func IsMarkedReplaced(d *dicom.Dataset) bool {
	return strings.HasPrefix(d.String(dicom.SeriesDescription), replacedMark)
}

// MarkReplaced makes the titles of a report say that it is replaced. It changes nothing a second time,
// and it adds no time. So every ring serves the same bytes.
func MarkReplaced(d *dicom.Dataset) {
	for _, tag := range []dicom.Tag{dicom.SeriesDescription, dicom.CompletionFlagDescription, dicom.DocumentTitle} {
		if d.Has(tag) {
			title := replacedMark + strings.TrimPrefix(d.String(tag), replacedMark)
			d.SetStrings(tag, strings.ToValidUTF8(title[:min(len(title), titleBytesMax)], ""))
		}
	}
}
