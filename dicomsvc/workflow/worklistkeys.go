package workflow

import (
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// This file holds the rules by which worklist queries differ from queries for studies.

// selectsEntry reports whether a key with a value excludes the entries that lack the attribute. These
// are the required matching keys (PS3.4 Table K.6-1) and the keys that identify a patient or an order.
// Modalities also fill in other keys, which few entries have.
func selectsEntry(tag dicom.Tag) bool {
	switch tag {
	case dicom.ScheduledPerformingPhysicianName, dicom.PatientBirthDate, dicom.OtherPatientIDs,
		dicom.AccessionNumber, dicom.AdmissionID, dicom.StudyInstanceUID, dicom.RequestedProcedureID, dicom.ScheduledProcedureStepID,
		dicom.PlacerOrderNumberImagingServiceRequest, dicom.FillerOrderNumberImagingServiceRequest:
		return true
	}
	return slices.Contains(worklistRequired, tag) || slices.Contains(stepRequired, tag)
}

// withoutPlaceholders drops the keys whose value means "unknown".
func withoutPlaceholders(keys []catalog.Key) []catalog.Key {
	return slices.DeleteFunc(slices.Clone(keys), func(k catalog.Key) bool {
		n, err := strconv.ParseFloat(strings.TrimSpace(onlyValue(k)), 64)
		switch k.Tag {
		case dicom.PatientWeight, dicom.PatientSize:
			return err == nil && n == 0
		case dicom.PregnancyStatus:
			return err == nil && (n == 0 || n == 4) // 0 is no defined value
		}
		return false
	})
}

// startPeriod is the time in which a step must start. Each bound is a date followed by the digits of
// a time, and an empty bound is open. The zero value holds every step.
type startPeriod struct{ from, until string }

// splitPeriod takes a range of start times out of the keys when they also have a range of start dates.
// Together they are one period (PS3.4 Table K.6-1). The key of the date stays.
func splitPeriod(keys []catalog.Key) (others []catalog.Key, period startPeriod) {
	at := slices.IndexFunc(keys, func(k catalog.Key) bool { return k.Tag == dicom.ScheduledProcedureStepSequence })
	if at < 0 {
		return keys, period
	}
	var dates, times string
	var rest []catalog.Key
	for _, k := range keys[at].Item {
		switch k.Tag {
		case dicom.ScheduledProcedureStepStartTime:
			times = onlyValue(k)
			continue
		case dicom.ScheduledProcedureStepStartDate:
			dates = onlyValue(k)
		}
		rest = append(rest, k)
	}
	firstDay, lastDay, dateRange := strings.Cut(dates, "-")
	firstTime, lastTime, timeRange := strings.Cut(times, "-")
	if !dateRange || !timeRange || strings.ContainsAny(dates+times, "*?") {
		return keys, period
	}
	if day := plainDate(firstDay); day != "" {
		period.from = strings.TrimRight(day+timeDigits(firstTime), "0")
	}
	if day := plainDate(lastDay); day != "" {
		period.until = day + timeDigits(lastTime) + "~" // after every time that begins with these digits
	}
	others = slices.Clone(keys)
	others[at].Item = rest
	return others, period
}

// holds reports whether a step starts within the period.
func (p startPeriod) holds(step *dicom.Dataset) bool {
	start := plainDate(step.String(dicom.ScheduledProcedureStepStartDate)) + timeDigits(step.String(dicom.ScheduledProcedureStepStartTime))
	start += "000000000000" // a time may end after its hour, minute or second
	return start >= p.from && (p.until == "" || start < p.until)
}

// timeDigits returns a TM value without its separators and padding.
func timeDigits(s string) string {
	return strings.ReplaceAll(plainDate(s), ":", "")
}

// onlyValue returns the value of a key, or "" if it has none or several.
func onlyValue(k catalog.Key) string {
	if len(k.Values) == 1 {
		return k.Values[0]
	}
	return ""
}
