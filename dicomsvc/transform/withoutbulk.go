package transform

import (
	"slices"

	"osteon/dicomsvc/dicom"
)

// notIncluded are the attributes without which instances are retrieved (PS3.4 Table Z.1-1); of the retired and repeating ones the first.
var notIncluded = []dicom.Tag{
	dicom.PixelData, dicom.FloatPixelData, dicom.DoubleFloatPixelData, dicom.PixelDataProviderURL, dicom.SpectroscopyData,
	dicom.OverlayData, dicom.CurveData, dicom.AudioSampleData, dicom.EncapsulatedDocument,
}

// isBulkData reports whether an element is one of notIncluded.
func isBulkData(el dicom.Element) bool {
	tag := el.Tag
	if group := tag.Group() & 0xFF00; (group == 0x5000 || group == 0x6000) && !tag.IsPrivate() {
		tag = dicom.NewTag(group, tag.Element())
	}
	return slices.Contains(notIncluded, tag)
}

// RemoveBulkData removes the bulk data (PS3.4 Annex Z) from a header that was read in the transfer
// syntax from and will be sent in the syntax to. It reports whether the header still refers to
// other long values in the stored object.
func RemoveBulkData(header *dicom.Dataset, from, to string) (needsObject bool) {
	header.Elements = slices.DeleteFunc(header.Elements, isBulkData)
	for _, item := range dicom.ItemsOf(header, dicom.WaveformSequence) {
		item.Remove(dicom.WaveformData)
	}
	if from != to {
		dropImages(header) // bulk data too, and compressed as the other syntax does not have it
	}
	return holdsBulk(&dicom.Element{Items: []*dicom.Dataset{header}})
}

// HasBulkData reports whether an element is bulk data, or has a value that was left in the stored
// object, at any depth.
func HasBulkData(el *dicom.Element) bool {
	return el.Bulk != nil || isBulkData(*el) || holdsBulk(el)
}
