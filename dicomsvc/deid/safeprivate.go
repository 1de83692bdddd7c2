package deid

import (
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
)

// A privateBlock lists elements of one private creator, as hexadecimal numbers and ranges.
type privateBlock struct {
	creator  string
	group    uint16
	elements string
}

// safeValues are the numbers, terms and sequences of PS3.15 table E.3.10-1, in tableEdition. These
// rows of the table are left out:
//   - Values of VR OB and OW, and Hologic's block. They hold pixels or files that no mask covers.
//   - Free text of VR ST and LT.
//   - Philips' workflow IDs and Siemens' timestamps, which could lead back to the examination.
var safeValues = []privateBlock{
	{"ELSCINT1", 0x00E1, "21 50"},
	{"ELSCINT1", 0x01E1, "26"},
	{"ELSCINT1", 0x01F1, "01 07 26 27"},
	{"GEIIS PACS", 0x0903, "10-12"},
	{"GEMS_ACQU_01", 0x0019, "23 24 27 9E"},
	{"GEMS_HELIOS_01", 0x0045, "01 02"},
	{"GEMS_PARM_01", 0x0043, "27 39 6F"},
	{"GEMS_SERS_01", 0x0025, "07"},
	{"NQHeader", 0x0099, "04 10 20 21"},
	{"NQLeft", 0x0199, "01-16"},
	{"NQRight", 0x0299, "01-16"},
	{"Philips Imaging DD 001", 0x2001, `01-0C 0E-1F 21-51 53-59 5F-6B 6D-6F 71-77 79-7C 7E-8C 90-94
		9A 9B 9D 9F A1-A5 C0-C3 C5-C7 CA CB D0-DF E9 F1-F7 F9 FB-FD`},
	{"Philips Imaging DD 002", 0x2001, "01-40 50 53 57 58 5A 5D-5F 64-68 6B 71-75"},
	{"Philips Imaging DD 097", 0x2001, `01-08 0A 0B 0D-0F 12 17-1F 21-28 2A-2E 30-32 36-3E 40-42
		44-46 49 4B 4C A1-A6 A8-AB`},
	{"Philips Imaging DD 129", 0x2001, "00-09"},
	{"Philips MR Imaging DD 001", 0x2005, "0D 0E"},
	{"Philips PET Private Group", 0x7053, "00 09"},
	{"SIEMENS MR HEADER", 0x0019, "0C-0E 27"},
	{"SIEMENS Ultrasound SC2000", 0x0119, "00 02 03 05-09 10-13 21"},
	{"SIEMENS Ultrasound SC2000", 0x0129, "00 03-06 09 11 20 30"},
	{"SIEMENS Ultrasound SC2000", 0x0139, "01"},
	{"SIEMENS Ultrasound SC2000", 0x0149, "01"},
}

// safeUIDs are the rows of that table whose VR is UI.
var safeUIDs = []privateBlock{
	{"NQHeader", 0x0099, "01 02"},
	{"SIEMENS SYNGO ULTRA-SOUND TOYON DATA STREAMING", 0x7FD1, "09"},
	{"SIEMENS Ultrasound SC2000", 0x0129, "02 07 12"},
	{"SIEMENS Ultrasound SC2000", 0x7FD1, "09"},
}

// addedValues are not in the table. They hold numbers that diffusion and mosaic images need.
var addedValues = []privateBlock{
	{"GEMS_ACQU_01", 0x0019, "BB-BD"},
	{"Philips MR Imaging DD 001", 0x2005, "B0-B2"},
	{"SIEMENS MR HEADER", 0x0019, "0A 29"},
}

// addedDateTimes are not in the table. SUV needs them: GE's times of the scan, the injection and
// the two assays, and Siemens' time of decay correction. GDCM's dictionary gives them the VR DT.
var addedDateTimes = []privateBlock{
	{"GEMS_PETD_01", 0x0009, "0D 39 3B 3D"},
	{"SIEMENS MED PT", 0x0071, "22"},
}

// safePrivate holds the attributes of the lists above. The VR is UI or DT if the value must be
// treated as such, and UN otherwise. An object in Implicit VR does not tell.
var safePrivate = func() map[attribute]dicom.VR {
	all := map[attribute]dicom.VR{}
	add := func(blocks []privateBlock, vr dicom.VR) {
		for _, b := range blocks {
			for span := range strings.FieldsSeq(b.elements) {
				for n := hexByte(span[:2]); n <= hexByte(span[len(span)-2:]); n++ {
					all[attribute{dicom.NewTag(b.group, n), b.creator}] = vr
				}
			}
		}
	}
	add(safeValues, dicom.UN)
	add(safeUIDs, dicom.UI)
	add(addedValues, dicom.UN)
	add(addedDateTimes, dicom.DT)
	return all
}()

func hexByte(digits string) uint16 {
	n, err := strconv.ParseUint(digits, 16, 8)
	if err != nil {
		panic(err) // a mistake in the lists above
	}
	return uint16(n)
}
