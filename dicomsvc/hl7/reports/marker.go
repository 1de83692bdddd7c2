package reports

import (
	"cmp"
	"context"
	"errors"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// A Marker marks the replaced reports in one answer to a caller. Viewers know nothing of versions,
// but they show the Series Description. A Marker is not safe for concurrent use.
type Marker struct {
	// Source must also be a headerSource, or only the reports from HL7 are marked.
	Source Searcher
	Who    catalog.Principal

	// fromHL7 and fromDevices are the results of Replaced and ReplacedByDevices for their studies.
	fromHL7, fromDevices successors
}

// A headerSource can read the headers in which devices name the reports that they replace.
type headerSource interface {
	Backlog() *backlog.Queue
	Source() *retrieve.Source
}

// successors maps the replaced series or instances of a study to the current series.
type successors struct {
	study string
	of    map[string]string
}

// Successor returns the series that replaces an instance, or "".
func (m *Marker) Successor(ctx context.Context, in *retrieve.Instance) (current string, err error) {
	if MayHold(in.SeriesInstanceUID, in.SOPClassUID) {
		current, err = m.successorFromHL7(ctx, in.StudyInstanceUID, in.SeriesInstanceUID)
	}
	if current == "" && err == nil && transform.MayBeReport(in.SOPClassUID) {
		return m.successorFromDevice(ctx, in.StudyInstanceUID, in.SOPInstanceUID)
	}
	return current, err
}

func (m *Marker) successorFromHL7(ctx context.Context, study, series string) (string, error) {
	if study != m.fromHL7.study {
		replaced, err := Replaced(access.Undisclosed(ctx), m.Source, m.Who, study)
		if err != nil && !errors.Is(err, status.ErrDenied) { // a caller may retrieve without the right to search
			return "", err
		}
		m.fromHL7 = successors{study, replaced}
	}
	return m.fromHL7.of[series], nil
}

// successorFromDevice takes the UID of a series or an instance.
func (m *Marker) successorFromDevice(ctx context.Context, study, uid string) (string, error) {
	if archive, ok := m.Source.(headerSource); ok && study != m.fromDevices.study {
		r, done, err := archive.Backlog().ReaderOf(ctx, backlog.AboutStudy(study))
		if err != nil {
			return "", err
		}
		defer done()
		m.fromDevices = successors{study, ReplacedByDevices(ctx, r, archive.Source(), study)}
	}
	return m.fromDevices.of[uid], nil
}

// MayBeReplaced reports whether the attributes of a series or an instance can be those of a report.
func MayBeReplaced(set *dicom.Dataset) bool {
	modality := set.String(dicom.Modality)
	return modality == "SR" || modality == "DOC" || transform.MayBeReport(set.String(dicom.SOPClassUID))
}

// Mark returns shown, which is a part of all, with the mark of a replaced report if it is one.
func (m *Marker) Mark(ctx context.Context, shown, all *dicom.Dataset) (_ *dicom.Dataset, err error) {
	if !MayBeReplaced(all) {
		return shown, nil
	}
	study, series, current := all.String(dicom.StudyInstanceUID), all.String(dicom.SeriesInstanceUID), ""
	if IsReport(all) {
		current, err = m.successorFromHL7(ctx, study, series)
	} else {
		current, err = m.successorFromDevice(ctx, study, cmp.Or(all.String(dicom.SOPInstanceUID), series))
	}
	if current == "" {
		return shown, err
	}
	marked := MarkReplaced(shown, study, current)
	if all.Has(dicom.SeriesDescription) && !shown.Has(dicom.SeriesDescription) { // it was not asked for
		marked.Remove(dicom.SeriesDescription)
	}
	return marked, nil
}

// IsReplacedIn returns a function that reports whether an instance belongs to a replaced report.
func IsReplacedIn(source Searcher) func(context.Context, catalog.Principal, *retrieve.Instance) (bool, error) {
	return func(ctx context.Context, who catalog.Principal, in *retrieve.Instance) (bool, error) {
		successor, err := (&Marker{Source: source, Who: who}).Successor(ctx, in)
		return successor != "", err
	}
}
