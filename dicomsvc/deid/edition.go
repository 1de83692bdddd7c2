package deid

import (
	"maps"

	"osteon/dicomsvc/dicom"
)

// tableEdition is the edition of PS3.15 whose tables E.1-1 and E.3.10-1 the package follows.
// docs/deidentification-rules.md names the sources. The dictionary must not be newer, because a
// known attribute that the table lacks may leave unchanged.
const tableEdition = "2026d"

// table is table E.1-1 of tableEdition, without the rows for ranges of tags.
var table = func() map[dicom.Tag]row {
	rows := maps.Clone(generatedRows)
	maps.Copy(rows, newerRows)
	return rows
}()

// newerRows are the rows that the table has gained since the source of gen.go.
var newerRows = map[dicom.Tag]row{
	0x00081301: {"X", 0, 0},                          // Principal Diagnosis Code Sequence
	0x00081302: {"X", 0, 0},                          // Primary Diagnosis Code Sequence
	0x00081303: {"X", 0, 0},                          // Secondary Diagnoses Code Sequence
	0x00081304: {"X", 0, 0},                          // Histological Diagnoses Code Sequence
	0x00100011: {"X", 0, 0},                          // Person Names to Use Sequence
	0x00100012: {"X", 0, 0},                          // Name to Use
	0x00100013: {"X", 0, 0},                          // Name to Use Comment
	0x00100014: {"X", 0, 0},                          // Third Person Pronouns Sequence
	0x00100015: {"X", 0, 0},                          // Pronoun Code Sequence
	0x00100016: {"X", 0, 0},                          // Pronoun Comment
	0x00100041: {"X", 0, 0},                          // Gender Identity Sequence
	0x00100042: {"X", 0, optPatient},                 // Sex Parameters ... Comment
	0x00100043: {"X", optPatient, 0},                 // Sex Parameters ... Sequence
	0x00100044: {"X", 0, 0},                          // Gender Identity Code Sequence
	0x00100045: {"X", 0, 0},                          // Gender Identity Comment
	0x00100046: {"X", optPatient, 0},                 // Sex Parameters ... Code Sequence
	0x00100047: {"X", optPatient, 0},                 // Sex Parameters ... Reference
	0x00102161: {"X", optPatient, 0},                 // Ethnic Group Code Sequence
	0x00102162: {"X", optPatient, 0},                 // Ethnic Groups
	0x00181010: {"X", optDevice, 0},                  // Secondary Capture Device ID
	0x00181011: {"X", optDevice, 0},                  // Hardcopy Creation Device ID
	0x003A0020: {"X", 0, 0},                          // Multiplex Group Label
	0x003A0203: {"X", 0, 0},                          // Channel Label
	0x003A020C: {"X", 0, 0},                          // Channel Derivation Description
	0x00400556: {"X", 0, 0},                          // Acquisition Context Description
	0x0040A034: {"X", optFullDates, optShiftedDates}, // Effective Start DateTime
	0x0040A035: {"X", optFullDates, optShiftedDates}, // Effective Stop DateTime
	0x0040B020: {"X/D", 0, 0},                        // Waveform Annotation Sequence
	0x0040B034: {"X", optFullDates, optShiftedDates}, // Annotation DateTime
	0x0040B036: {"X", optFullDates, optShiftedDates}, // Segment Definition DateTime
	0x0040B03B: {"X", 0, 0},                          // Montage Name
	0x0040B03F: {"X", 0, 0},                          // Montage Channel Label
	0x0040E012: {"X", 0, 0},                          // Display URI
	0x00700006: {"D", 0, 0},                          // Unformatted Text Value
	0x3004007F: {"X", 0, 0},                          // Dose Calculation Model Name
	0x300A0054: {"U", optUIDs, 0},                    // Table Top Position Alignment UID
}

// vrOf is dicom.VROf, and also knows the dates and UIDs of newerRows that the dictionary lacks.
func vrOf(tag dicom.Tag) dicom.VR {
	switch tag {
	case 0x0040A034, 0x0040A035, 0x0040B034, 0x0040B036:
		return dicom.DT
	case 0x300A0054:
		return dicom.UI
	}
	return dicom.VROf(tag)
}
