package fhir

import (
	"cmp"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

type diagnosticReport struct {
	head
	Identifier    []identifier `json:"identifier"`
	Status        string       `json:"status"`
	Category      []concept    `json:"category"`
	Code          concept      `json:"code"`
	Subject       reference    `json:"subject"`
	Effective     string       `json:"effectiveDateTime,omitempty"`
	Issued        string       `json:"issued,omitempty"`
	ImagingStudy  []reference  `json:"imagingStudy"`
	Conclusion    string       `json:"conclusion,omitempty"`
	PresentedForm []attachment `json:"presentedForm,omitempty"`
}

// The category and the code of every report. Clients of US Core ask for the category by LOINC.
var (
	radiology = []coding{
		{"http://terminology.hl7.org/CodeSystem/v2-0074", "RAD", "Radiology"},
		{codingSchemes["LN"], "LP29684-5", "Radiology"},
	}
	imagingReport = coding{codingSchemes["LN"], "18748-4", "Diagnostic imaging study"}
)

type attachment struct {
	ContentType string `json:"contentType"`
	Data        []byte `json:"data,omitempty"`
	URL         string `json:"url,omitempty"`
}

// A report is the version in force of one procedure's report, or an addendum. Its id is that of the
// first version, so a reference to a preliminary report leads to the final one.
type report struct {
	id string
	reports.Version
}

// currentReports picks the reports from a study's versions, and returns the newest first.
func currentReports(versions []reports.Version) (list []report) {
	for _, v := range slices.Backward(versions) {
		if !v.Superseded {
			list = append(list, report{v.Report, v})
		}
	}
	return list
}

func (q *request) findReports(c criteria) iter.Seq2[match, error] {
	return stream(func(visit func(match) bool) error {
		if !c.admitsAny("category", radiology...) || !c.admitsAny("code", imagingReport) {
			return nil
		}
		var uids selection[string]
		if err := uids.narrowBy(c.tokens["_id"], q.studiesWith(catalog.LevelImage, dicom.SOPInstanceUID)); err != nil {
			return err
		}
		// The last clause keeps the search to studies that have documents.
		c.tokens["modality"] = append(c.tokens["modality"], clause{{value: "SR"}, {value: "DOC"}})
		c.dates["started"] = c.dates["date"]
		return q.eachStudy(c, uids, func(m *catalog.Match) (bool, error) {
			list, err := q.reportsOf(m.StudyInstanceUID)
			for _, r := range list {
				if !c.admits("_id", "", r.id) || !c.admits("status", "http://hl7.org/fhir/diagnostic-report-status", string(r.Status)) {
					continue
				}
				if !c.dates["issued"].hold(instantPeriod(r.Issued.UTC())) {
					continue
				}
				keys := map[string]string{"_id": r.id, "date": instant(q.started(m.Attributes).low), "issued": instant(r.Issued)}
				if !visit(match{
					sortKey: func(param string) string { return keys[param] },
					updated: func() (time.Time, error) { return q.studyUpdated(m) },
					build:   func() (resource, error) { return q.buildReport(m, r) },
				}) {
					return false, nil
				}
			}
			return true, err
		})
	})
}

func (q *request) reportsOf(study string) ([]report, error) {
	cat, done, err := q.cfg.Archive.Backlog().ReaderOf(q.ctx, backlog.AboutStudy(study))
	if err != nil {
		return nil, err
	}
	defer done()
	versions, err := reports.List(q.ctx, cat, study)
	reach := q.cfg.Archive.Queries().Reach(q.who, access.Query)
	current := slices.DeleteFunc(currentReports(versions), func(r report) bool {
		return slices.ContainsFunc(r.Series(), func(series string) bool {
			covered, failed := reach.CoversSeries(q.ctx, study, series)
			err = cmp.Or(err, failed)
			return !covered
		})
	})
	return current, err
}

func (q *request) buildReport(study *catalog.Match, r report) (resource, error) {
	updated, err := q.studyUpdated(study)
	if err != nil {
		return resource{}, err
	}
	uid := study.StudyInstanceUID
	body := &diagnosticReport{
		head: headOf("DiagnosticReport", r.id, updated), Identifier: studyIdentifiers(study), Status: string(r.Status),
		Category: []concept{{Coding: radiology}},
		Code:     concept{Coding: []coding{imagingReport}, Text: clean(r.Procedure)},
		Subject:  q.subjectOf(study), Effective: q.started(study.Attributes).text, Issued: instant(r.Issued),
		ImagingStudy: []reference{{Reference: "ImagingStudy/" + uid}},
	}
	whole, err := q.textOf(uid, r.Text)
	if err != nil {
		return resource{}, err
	}
	if len(whole) <= stringBytesMax {
		body.Conclusion = clean(whole)
	}
	if whole != "" {
		body.PresentedForm = []attachment{{ContentType: "text/plain; charset=utf-8", Data: []byte(whole)}}
	}
	present := func(media string, documents []reports.Object) {
		for _, o := range documents {
			address := fmt.Sprintf("%s/studies/%s/series/%s/instances/%s/rendered", q.dicomweb, uid, o.SeriesInstanceUID, o.SOPInstanceUID)
			body.PresentedForm = append(body.PresentedForm, attachment{ContentType: media, URL: address})
		}
	}
	present("application/pdf", r.PDFs)
	present("text/xml", r.CDAs)
	subject := nonEmpty(body.Subject.Reference)
	return resource{
		ref: body.ref(), body: body, weight: len(whole) / 200,
		refs:     map[string][]string{"patient": subject, "subject": subject},
		subjects: []access.Subject{{Study: uid, Patient: study.PatientKey}},
	}, nil
}

// textOf returns the text of a Basic Text SR, or "" if the report has none.
func (q *request) textOf(study string, sr reports.Object) (string, error) {
	if sr.SOPInstanceUID == "" {
		return "", nil
	}
	one := query.Selection{StudyInstanceUIDs: []string{study}, SeriesInstanceUIDs: []string{sr.SeriesInstanceUID}, SOPInstanceUIDs: []string{sr.SOPInstanceUID}}
	for described, err := range verdict.Aside(q.cfg.Archive.Queries().Headers(q.ctx, q.who, one)) {
		if err != nil {
			return "", err
		}
		header := described.Header
		isLeftOut := func(item *dicom.Dataset) bool { el := item.Get(dicom.TextValue); return el != nil && el.Bulk != nil }
		if slices.ContainsFunc(dicom.ItemsOf(header, dicom.ContentSequence), isLeftOut) {
			if header, err = q.readWhole(described.Instance); err != nil {
				return "", err
			}
		}
		return reports.Text(header), nil
	}
	return "", nil
}

// readWhole decodes an instance with the long values that its header leaves out.
func (q *request) readWhole(in *retrieve.Instance) (*dicom.Dataset, error) {
	object, err := q.cfg.Archive.Retrieval().Open(q.ctx, q.who, retrieve.AsReceived(in))
	if err != nil {
		return nil, err
	}
	defer object.Close()
	data, err := io.ReadAll(object.Section(0, min(object.Size(), reportBytesMax)))
	if err != nil {
		return nil, err
	}
	return dicom.Decode(data, in.TransferSyntaxUID, dicom.Limits{ValueBytes: reportBytesMax, HeaderBytes: reportBytesMax})
}
