package workflow

import (
	"bytes"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// Unassigned is the Scheduled Station AE Title of a step that any station may perform. A query
// for one station finds such a step, and the answer names that station.
const Unassigned = "UNASSIGNED"

// A stationFilter finds the unassigned steps for a query that names one station. The zero value
// finds nothing.
type stationFilter struct {
	title string
	// unassigned is the query with Unassigned in the place of the title.
	unassigned *workFilter
}

func (svc *Service) newStationFilter(keys []catalog.Key, how catalog.Extended) (f stationFilter, err error) {
	for i, step := range keys {
		at := slices.IndexFunc(step.Item, func(k catalog.Key) bool { return k.Tag == dicom.ScheduledStationAETitle })
		if step.Tag != dicom.ScheduledProcedureStepSequence || at < 0 {
			continue
		}
		title := strings.TrimSpace(onlyValue(step.Item[at]))
		if title == "" || strings.ContainsAny(title, `*?"`) {
			break
		}
		keys = slices.Clone(keys)
		keys[i].Item = slices.Clone(step.Item)
		keys[i].Item[at].Values = []string{Unassigned}
		filter, err := svc.newWorkFilter(keys, how)
		if err != nil {
			return f, err
		}
		filter.filter = filter.filter.Optional(selectsEntry)
		return stationFilter{title, filter}, nil
	}
	return f, nil
}

func (f stationFilter) match(body []byte) (bool, error) {
	if f.title == "" || !bytes.Contains(body, []byte(Unassigned)) {
		return false, nil
	}
	return f.unassigned.match(body)
}

// assign puts the station of the query into an unassigned step.
func (f stationFilter) assign(step *dicom.Dataset) {
	if f.title != "" && step.String(dicom.ScheduledStationAETitle) == Unassigned {
		step.SetStrings(dicom.ScheduledStationAETitle, f.title)
	}
}
