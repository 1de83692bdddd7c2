package dicomweb

import (
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/reports"
)

// markReplaced is Marker.Mark, unless the request asks for originals.
func (r *request) markReplaced(versions *reports.Marker, shown, all *dicom.Dataset) (*dicom.Dataset, error) {
	if !reports.MayBeReplaced(all) || r.selection().Original {
		return shown, nil
	}
	return versions.Mark(r.Context(), shown, all)
}
