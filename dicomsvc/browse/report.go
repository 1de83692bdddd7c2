package browse

import (
	"context"
	"regexp"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

// reportClasses are the SOP classes that can hold a physician's report. The value is true if an
// object of the class usually is one. The others often hold measurements or scanned forms.
var reportClasses = map[string]bool{
	"1.2.840.10008.5.1.4.1.1.88.1":  true,  // Text SR, retired
	"1.2.840.10008.5.1.4.1.1.88.3":  false, // Detail SR, retired
	"1.2.840.10008.5.1.4.1.1.88.4":  false, // Comprehensive SR, retired
	"1.2.840.10008.5.1.4.1.1.88.11": true,  // Basic Text SR
	"1.2.840.10008.5.1.4.1.1.88.22": false, // Enhanced SR
	"1.2.840.10008.5.1.4.1.1.88.33": false, // Comprehensive SR
	"1.2.840.10008.5.1.4.1.1.88.34": false, // Comprehensive 3D SR
	"1.2.840.10008.5.1.4.1.1.88.35": false, // Extensible SR
	"1.2.840.10008.5.1.4.1.1.104.1": false, // Encapsulated PDF
	"1.2.840.10008.5.1.4.1.1.104.2": true,  // Encapsulated CDA
}

// reportTitles says for document titles of the scheme DCM whether they name a physician's report.
var reportTitles = map[string]bool{
	"111400": true, "121362": true, "128005": true, // breast imaging, preliminary and final
	"113500": false, "113701": false, "128401": false, // radiation dose
	"126000": false, "126001": false, "126002": false, "126003": false, // measurements, CID 7021
}

// These patterns match searchable titles.
var (
	reportWords = regexp.MustCompile(` (report|findings|compte rendu|informe|referto|laudo)\b|befund|bericht|verslag`)
	otherWords  = regexp.MustCompile(` (dose|dosis|measurement|cad\b|consent|referral)`)
	lowDose     = regexp.MustCompile(` low dose`) // a kind of CT
)

// hasReport reports whether a study has a physician's report that was not withdrawn, and whether
// all such reports came as preliminary ones over HL7.
func hasReport(ctx context.Context, r *catalog.Reader, uid string, series []*catalog.Match) (has, isDraft bool, _ error) {
	study, err := r.Study(ctx, uid)
	if status.IsNotFound(err) {
		return false, false, nil // a migration has not copied it
	}
	if err != nil || !slices.ContainsFunc(study.SOPClasses, canHoldReport) {
		return false, false, err
	}
	versions, err := reports.List(ctx, r, uid)
	if err != nil {
		return false, false, err
	}
	judged := map[string]bool{}
	for _, v := range versions {
		if isCurrent := !v.Superseded && v.Status != reports.Cancelled; isCurrent && v.Status != reports.Preliminary {
			return true, false, nil
		} else if isCurrent {
			isDraft = true
		}
		for _, object := range slices.Concat(v.PDFs, v.CDAs, []reports.Object{v.Text}) {
			judged[object.SeriesInstanceUID] = true
		}
	}
	for _, m := range series {
		if judged[m.SeriesInstanceUID] {
			continue
		}
		if found, err := seriesHasReport(ctx, r, m); found || err != nil {
			return found, false, err
		}
	}
	return isDraft, isDraft, nil
}

func canHoldReport(class string) bool {
	_, can := reportClasses[class]
	return can
}

func seriesHasReport(ctx context.Context, r *catalog.Reader, series *catalog.Match) (bool, error) {
	for in, err := range r.Served(ctx, series.StudyInstanceUID, series.SeriesInstanceUID) {
		class := in.Instance.SOPClassUID
		if err != nil || !canHoldReport(class) && !isNote(series) { // a series of images is not read
			return false, err
		}
		d, err := attributes(in.Instance.Attributes)
		if err != nil {
			return false, err
		}
		if !in.Whose.Stray && isReport(class, d, series.Attributes.String(dicom.SeriesDescription)) {
			return true, nil
		}
	}
	return false, nil
}

// isReport judges an object by its class, its title and the description of its series.
func isReport(class string, d *dicom.Dataset, description string) bool {
	code := &dicom.Dataset{}
	if items := dicom.ItemsOf(d, dicom.ConceptNameCodeSequence); len(items) > 0 {
		code = items[0]
	}
	scheme := code.String(dicom.CodingSchemeDesignator)
	verdict, known := reportTitles[code.String(dicom.CodeValue)]
	title := studyindex.Searchable(code.String(dicom.CodeMeaning) + " " + d.String(dicom.DocumentTitle) + " " + description)
	switch {
	case !canHoldReport(class):
		return false
	case scheme == "DCM" && known:
		return verdict
	case otherWords.MatchString(lowDose.ReplaceAllString(title, "")):
		return false
	case reportClasses[class] || d.String(dicom.VerificationFlag) == "VERIFIED":
		return true
	}
	// A scanner calls its measurements a report too, under a code of the scheme DCM.
	return scheme == "LN" || scheme != "DCM" && reportWords.MatchString(title)
}
