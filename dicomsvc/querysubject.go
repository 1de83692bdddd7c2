package dicomsvc

import (
	"slices"

	"osteon/dicomsvc/dicom"
)

// subjectOf returns what a query names by UIDs.
func subjectOf(q *Query) (about subject) {
	for _, k := range q.Keys {
		switch {
		case slices.Contains(k.Values, "*"):
		case k.Tag == keyStudy.tag && q.Level != LevelPatient:
			about.Studies = k.Values
		case k.Tag == dicom.SOPInstanceUID && q.Level == LevelImage:
			about.Instances = k.Values
		}
	}
	return about
}
