package transform

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// WrongValue checks a value against the rules of its VR (PS3.5 §6.2). It returns "" for a valid
// value, and otherwise the expected form, such as "a date as YYYYMMDD".
func WrongValue(vr dicom.VR, value string) string {
	if !utf8.ValidString(value) || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r == 0x7F }) {
		return "text in UTF-8 without control characters"
	}
	most := map[dicom.VR]int{dicom.SH: 16, dicom.CS: 16, dicom.LO: 64, dicom.LT: 10240, dicom.ST: 1024, dicom.UI: 64, dicom.PN: 64 * 3}[vr]
	if most > 0 && utf8.RuneCountInString(value) > most {
		return "at most " + strconv.Itoa(most) + " characters"
	}
	switch vr {
	case dicom.DA:
		if _, err := time.Parse("20060102", value); err != nil {
			return "a date as YYYYMMDD"
		}
	case dicom.TM:
		whole, _, _ := strings.Cut(value, ".")
		if _, err := time.Parse("150405"[:min(len(whole), 6)], whole); err != nil || len(whole)%2 == 1 || strings.Trim(value, "0123456789.") != "" {
			return "a time as HHMMSS"
		}
	case dicom.DT:
		moment, zone := value, ""
		if at := strings.LastIndexAny(value, "+-"); at >= 0 {
			moment, zone = value[:at], value[at:]
		}
		whole, fraction, _ := strings.Cut(moment, ".")
		_, err := time.Parse("20060102150405"[:min(len(whole), 14)], whole)
		if err != nil || len(whole) < 8 || len(whole)%2 == 1 || strings.Trim(fraction, "0123456789") != "" || zone != "" && !catalog.ValidZone(zone) {
			return "a date and time as YYYYMMDDHHMMSS"
		}
	case dicom.UI:
		if !dicom.UsableUID(value) {
			return "a UID"
		}
	case dicom.CS:
		if strings.Trim(value, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_ ") != "" {
			return "capital letters, digits, spaces and underscores"
		}
	case dicom.AS:
		if len(value) != 4 || strings.Trim(value[:3], "0123456789") != "" || !strings.Contains("DWMY", value[3:]) {
			return "an age as 045Y"
		}
	case dicom.DS, dicom.IS:
		if _, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil || len(value) > 16 {
			return "a number"
		}
	}
	return ""
}
