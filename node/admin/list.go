package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// StudyLine is one study in `study list`.
type StudyLine struct {
	Study       string `json:"study"`
	Date        string `json:"date"`
	Modality    string `json:"modalities"`
	Series      int    `json:"series"`
	Instances   int    `json:"instances"`
	State       string `json:"state"`
	PatientID   string `json:"patient_id"`
	Issuer      string `json:"issuer"`
	PatientName string `json:"patient_name"`
	Accession   string `json:"accession"`
	Description string `json:"description"`
}

// PatientFilter selects patients. An empty field matches every patient.
type PatientFilter struct {
	// Patient is an ID, which matches with any issuer, or ID^^^ISSUER. The ID may hold * and ?.
	Patient string `json:"patient,omitempty"`
	// Name is words in any order and case. Each word must begin a word of the patient's name. When
	// no name matches that way, the words may stand anywhere inside the words of the name.
	Name string `json:"name,omitempty"`
	// Text is a search as in the console's study list: names, parts of IDs and dates of birth in any order. With
	// it, the other fields match as they do there, and the result has no pages.
	Text string `json:"text,omitempty"`
	// Limit is the most results to return, 1 to 10,000.
	Limit int `json:"limit"`
}

// StudyFilter selects studies. An empty field matches every study.
type StudyFilter struct {
	PatientFilter
	// Accession is an accession number; it may hold * and ?.
	Accession string `json:"accession,omitempty"`
	// Date is a day, as 20240131 or 2024-01-31, or a range of days joined by ".." or "-".
	Date string `json:"date,omitempty"`
	// Modality is one or more codes in any case, separated by commas.
	Modality string `json:"modality,omitempty"`
	// Description is a part of the study description, in any case.
	Description string `json:"description,omitempty"`
}

// StudyList holds the studies that match a filter, newest first.
type StudyList struct {
	Studies []StudyLine `json:"studies"`
	// More is set when further studies match.
	More bool `json:"more"`
	// Similar is set if nothing matched the Text as typed; see browse.Page.
	Similar bool `json:"similar,omitempty"`
}

// PatientList holds the patients who match a filter, in order of their names.
type PatientList struct {
	Patients []curate.PatientSummary `json:"patients"`
	// More is set when further patients match.
	More bool `json:"more"`
	// Similar is set if nothing matched the Text as typed; see browse.Page.
	Similar bool `json:"similar,omitempty"`
}

func (h *studyAPI) list(c call) ([]StudyLine, error) {
	text := cmp.Or(c.query.Get("limit"), strconv.Itoa(listDefault))
	limit, err := parse.Number(text)
	if err != nil {
		return nil, fmt.Errorf("%w: limit %.20q: want 1 to %d", config.ErrUsage, text, studiesMax)
	}
	list, err := h.findStudies(c, StudyFilter{PatientFilter: PatientFilter{Limit: int(limit)}})
	return list.Studies, err
}

func (h *studyAPI) findStudies(c call, f StudyFilter) (StudyList, error) {
	if parse.Trim(f.Text) != "" {
		return h.studiesByText(c, f)
	}
	dates, err := parseDateRange(f.Date)
	if err != nil {
		return StudyList{}, err
	}
	if f.Accession, err = filterID("accession", f.Accession); err != nil {
		return StudyList{}, err
	}
	modalities, err := filterModalities(f.Modality)
	if err != nil {
		return StudyList{}, err
	}
	q := catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{
		{Tag: dicom.AccessionNumber, VR: dicom.SH, Values: []string{f.Accession}},
		{Tag: dicom.StudyDate, VR: dicom.DA, Values: []string{dates}},
		{Tag: dicom.ModalitiesInStudy, VR: dicom.CS, Values: modalities},
	}}
	description := strings.ToLower(parse.Trim(f.Description)) // DICOM matching would mind the case
	matches, more, err := h.search(c, q, f.PatientFilter, func(m *catalog.Match) bool {
		return strings.Contains(strings.ToLower(m.Attributes.String(dicom.StudyDescription)), description)
	})
	if err != nil {
		return StudyList{}, err
	}
	lines, err := h.linesOf(c, matches)
	return StudyList{Studies: lines, More: more}, err
}

// linesOf describes some studies, the newest first.
func (h *studyAPI) linesOf(c call, matches []*catalog.Match) ([]StudyLine, error) {
	lines := make([]StudyLine, len(matches))
	for i, m := range matches {
		if m.Absent {
			lines[i] = uncopiedLine(m)
			continue
		}
		study, err := h.backlog.Study(c.ctx, backlog.AboutStudy(m.StudyInstanceUID))
		if err != nil {
			return nil, err
		}
		lines[i] = studyLine(m, study)
	}
	slices.SortStableFunc(lines, func(a, b StudyLine) int { return cmp.Compare(b.Date, a.Date) })
	return lines, nil
}

// uncopiedLine describes a study that a migration has listed, but not copied yet.
func uncopiedLine(m *catalog.Match) StudyLine {
	study := &catalog.Study{Modalities: m.Attributes.Strings(dicom.ModalitiesInStudy)}
	// A count stays zero if the old archive does not give it.
	study.Series, _ = strconv.Atoi(m.Attributes.String(dicom.NumberOfStudyRelatedSeries))
	study.Instances, _ = strconv.Atoi(m.Attributes.String(dicom.NumberOfStudyRelatedInstances))
	line := studyLine(m, study)
	line.State = "not copied"
	return line
}

func studyLine(m *catalog.Match, study *catalog.Study) StudyLine {
	line := StudyLine{
		Study: m.StudyInstanceUID, Date: m.Attributes.String(dicom.StudyDate), Modality: strings.Join(study.Modalities, "/"),
		Series: study.Series, Instances: study.Instances, State: "sealed",
		PatientID: m.PatientKey.ID, Issuer: m.PatientKey.Issuer, PatientName: m.Attributes.String(dicom.PatientName),
		Accession: m.Attributes.String(dicom.AccessionNumber), Description: m.Attributes.String(dicom.StudyDescription),
	}
	switch {
	case study.Spooled > 0:
		line.State = "spooled"
	case study.Unsealed > 0:
		line.State = "journalled"
	}
	return line
}

func (h *studyAPI) findPatients(c call, f PatientFilter) (PatientList, error) {
	if parse.Trim(f.Text) != "" {
		return h.patientsByText(c, f)
	}
	matches, more, err := h.search(c, catalog.Query{Level: catalog.LevelPatient}, f, func(*catalog.Match) bool { return true })
	list := PatientList{Patients: make([]curate.PatientSummary, len(matches)), More: more}
	for i, m := range matches {
		list.Patients[i] = curate.SummarizePatient(m)
	}
	slices.SortStableFunc(list.Patients, func(a, b curate.PatientSummary) int {
		return cmp.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name))
	})
	return list, err
}

// search returns up to f.Limit matches of q that f and keep accept, and whether there are more. The
// parameter page-size replaces f.Limit. A page token is the number of a name pattern and the number
// of that pattern's matches to pass over.
func (h *studyAPI) search(c call, q catalog.Query, f PatientFilter, keep func(*catalog.Match) bool) (matches []*catalog.Match, more bool, err error) {
	p, err := c.page()
	if err != nil {
		return nil, false, err
	}
	if c.query.Has(pageSizeParameter) {
		f.Limit = p.size
	}
	patternText, offsetText, _ := strings.Cut(p.token, "-")
	pattern, patternErr := position(patternText)
	if q.Offset, err = position(offsetText); err != nil || patternErr != nil {
		return nil, false, errPageToken
	}
	if f.Limit < 1 || f.Limit > studiesMax {
		return nil, false, fmt.Errorf("%w: limit %d: want 1 to %d", config.ErrUsage, f.Limit, studiesMax)
	}
	if f.Patient, err = filterID("patient", f.Patient); err != nil {
		return nil, false, err
	}
	id, issuer, hasIssuer := strings.Cut(f.Patient, issuerMark)
	id, issuers := parse.Trim(id), []string{parse.Trim(issuer)}
	if pasted, meant, ok := pastedPatient(f.Patient); ok {
		id, issuers, hasIssuer = pasted, meant, len(meant) > 0
	}
	keys := append(q.Keys, catalog.Key{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{id}})
	for i, name := range namePatterns(strings.Join(strings.Fields(parse.Trim(f.Name)), " ")) {
		if p.token != "" && i != pattern {
			continue
		}
		passed := q.Offset
		q.Keys, q.Extended.Names = append(keys, catalog.Key{Tag: dicom.PatientName, VR: dicom.PN, Values: []string{name.key}}), name.how
		for m, err := range verdict.Into(c.verdict, h.query.Search(c.ctx, c.by, &q)) {
			switch {
			case err != nil:
				return nil, false, err
			case hasIssuer && !slices.Contains(issuers, m.PatientKey.Issuer), !keep(m):
			case len(matches) == f.Limit:
				c.linkNext(fmt.Sprintf("%d-%d", i, passed))
				return matches, true, nil
			default:
				matches = append(matches, m)
			}
			passed++
		}
		if len(matches) > 0 {
			break
		}
	}
	return matches, false, nil
}

// A namePattern is a key for Patient's Name, and how it matches.
type namePattern struct {
	key string
	how catalog.NameMatching
}

// namePatterns returns the keys to try in turn for a typed name. The second matches inside words.
func namePatterns(name string) []namePattern {
	words := strings.FieldsFunc(name, func(r rune) bool { return r == ' ' || r == ',' || r == '^' })
	// A star after a word adds nothing, because each word may be a beginning.
	isPattern := func(word string) bool { return strings.ContainsAny(word[:1]+strings.TrimRight(word, "*"), `*?=\`) }
	switch {
	case len(words) == 0:
		return []namePattern{{name, catalog.NamesByPrefix}}
	case slices.ContainsFunc(words, isPattern):
		return []namePattern{{name, catalog.NamesByPrefix}, {"*" + strings.Join(words, "* *") + "*", catalog.NamesByPrefix}}
	}
	return []namePattern{{name, catalog.NamesAsTyped}, {name, catalog.NamesAsTyped | catalog.NamesInWords}}
}

// parseDateRange turns a typed day or range of days into a DICOM range (PS3.4 §C.2.2.2.5). An empty
// text stays empty. Errors: ErrUsage.
func parseDateRange(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	dates, err := parse.DateRange(text)
	if err != nil {
		return "", fmt.Errorf("%w: date: %w", config.ErrUsage, err)
	}
	return dates, nil
}

// filterModalities reads the modalities of a filter. A code may be private or hold * and ?, but an
// everyday name such as Mammo is refused.
func filterModalities(text string) ([]string, error) {
	if text == "" || strings.ContainsAny(text, "*?") {
		return parse.List(strings.ReplaceAll(strings.ToUpper(text), "/", ",")), nil
	}
	codes, err := parse.Modalities(text)
	for _, code := range codes {
		if err == nil && len(parse.MeantModalities(code)) > 0 {
			err = parse.CheckModality(code)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return codes, nil
}

// filterID cleans the ID in a filter. An empty text stays empty, and a blank one is refused.
func filterID(name, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	id, err := parse.ID(text)
	if err != nil {
		return "", fmt.Errorf("%w: %s: %w", config.ErrUsage, name, err)
	}
	return id, nil
}
