package fhir

import (
	"cmp"
	"errors"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

type imagingStudy struct {
	head
	Identifier        []identifier `json:"identifier"`
	Status            string       `json:"status"`
	Modality          []coding     `json:"modality,omitempty"`
	Subject           reference    `json:"subject"`
	Started           string       `json:"started,omitempty"`
	Referrer          reference    `json:"referrer,omitzero"`
	Endpoint          []reference  `json:"endpoint,omitempty"`
	NumberOfSeries    int          `json:"numberOfSeries"`
	NumberOfInstances int          `json:"numberOfInstances"`
	ProcedureCode     []concept    `json:"procedureCode,omitempty"`
	Note              []annotation `json:"note,omitempty"`
	Description       string       `json:"description,omitempty"`
	Series            []*series    `json:"series,omitempty"`
}

type series struct {
	UID               string     `json:"uid"`
	Number            *int       `json:"number,omitempty"`
	Modality          coding     `json:"modality"`
	Description       string     `json:"description,omitempty"`
	NumberOfInstances int        `json:"numberOfInstances"`
	BodySite          coding     `json:"bodySite,omitzero"`
	Laterality        coding     `json:"laterality,omitzero"`
	Started           string     `json:"started,omitempty"`
	Instance          []instance `json:"instance,omitempty"`
}

type instance struct {
	UID      string `json:"uid"`
	SOPClass coding `json:"sopClass"`
	Number   *int   `json:"number,omitempty"`
	Title    string `json:"title,omitempty"`
}

var lateralities = map[string]coding{
	"L": {codingSchemes["SCT"], "419161000", "Unilateral left"},
	"R": {codingSchemes["SCT"], "419465000", "Unilateral right"},
}

func (q *request) findStudies(c criteria) iter.Seq2[match, error] {
	return stream(func(visit func(match) bool) error {
		if !c.admits("endpoint", "", endpointID, endpointRef, q.base+"/"+endpointRef) {
			return nil
		}
		var uids selection[string]
		if err := uids.narrowBy(c.tokens["_id"], func(t token) ([]string, error) { return usable(t.value), nil }); err != nil {
			return err
		}
		if err := cmp.Or(
			uids.narrowBy(c.tokens["series"], q.studiesWith(catalog.LevelSeries, dicom.SeriesInstanceUID)),
			uids.narrowBy(c.tokens["instance"], q.studiesWith(catalog.LevelImage, dicom.SOPInstanceUID)),
		); err != nil {
			return err
		}
		if more, err := q.eachWithdrawn(c, uids, visit); !more || !c.admits("status", systemStudyStatus, "available") {
			return err
		}
		return q.eachStudy(c, uids, func(m *catalog.Match) (bool, error) {
			if ok, err := q.hasContent(c, m); !ok || err != nil {
				return true, err
			}
			return visit(match{
				sortKey: func(param string) string {
					if param == paramID.name {
						return m.StudyInstanceUID
					}
					return instant(q.started(m.Attributes).low)
				},
				updated: func() (time.Time, error) { return q.studyUpdated(m) },
				build:   func() (resource, error) { return q.buildStudy(m) },
			}), nil
		})
	})
}

// studiesWith returns a function that finds the UIDs of the studies with a series or an instance.
func (q *request) studiesWith(level catalog.Level, tag dicom.Tag) func(token) ([]string, error) {
	return func(t token) (uids []string, err error) {
		key := catalog.Key{Tag: tag, VR: dicom.UI, Values: usable(strings.TrimPrefix(t.value, oidPrefix))}
		if key.Values == nil {
			return nil, nil
		}
		query := &catalog.Query{Level: level, Keys: []catalog.Key{key}, Relational: true}
		for m, err := range verdict.Aside(q.cfg.Archive.Queries().Search(q.ctx, q.who, query)) {
			if err != nil {
				return nil, err
			}
			uids = append(uids, m.StudyInstanceUID)
		}
		return uids, nil
	}
}

// hasContent reports whether a study has the SOP classes and body sites that the criteria ask for.
func (q *request) hasContent(c criteria, study *catalog.Match) (bool, error) {
	if c.tokens["dicom-class"] == nil && c.tokens["bodysite"] == nil {
		return true, nil
	}
	if study.Attributes.String(dicom.InstanceAvailability) == "NEARLINE" {
		q.warn("dicom-class and bodysite miss the series that a migration has not copied yet; search without them")
	}
	list, err := q.seriesOf(study.StudyInstanceUID)
	has := map[string]bool{}
	for _, s := range list {
		for _, in := range s.Instance {
			has[in.SOPClass.Code] = true
		}
	}
	hasClass := func(t token) bool { return t.in(systemURI) && (has[t.value] || has[oidPrefix+t.value]) }
	return c.holds("dicom-class", hasClass) && c.holds("bodysite", func(t token) bool { return q.hasSite(list, t) }), err
}

// hasSite reports whether a token is the code or the Body Part Examined of any series.
func (q *request) hasSite(list []*series, t token) bool {
	anyUncoded := false
	for _, s := range list {
		site := s.BodySite
		if t.in(site.System) && (t.value == "" || t.value == site.Code) || t.in("") && strings.EqualFold(t.value, site.Display) {
			return true
		}
		anyUncoded = anyUncoded || site.System == "" && site.Display != ""
	}
	if anyUncoded && (t.system != "" || strings.ContainsAny(t.value, "0123456789")) {
		q.warn("some series name their body part without a code; add DICOM's term, as in bodysite=CODE,CHEST")
	}
	return false
}

// bodySiteOf returns the first code of a series' anatomic region, and its Body Part Examined.
func bodySiteOf(d *dicom.Dataset) (site coding) {
	if regions := conceptsOf(d, dicom.AnatomicRegionSequence); regions != nil && regions[0].Coding != nil {
		site = regions[0].Coding[0]
		site.Display = regions[0].Text
	}
	site.Display = cmp.Or(text(d, dicom.BodyPartExamined), site.Display)
	return site
}

// usable returns uid as a list, or none if no study can have that UID.
func usable(uid string) []string {
	if !dicom.UsableUID(uid) || strings.ContainsAny(uid, "*?") {
		return nil
	}
	return []string{uid}
}

type studyVisitor func(*catalog.Match) (more bool, err error)

// eachStudy visits the studies among uids that meet the criteria and the caller's limits.
func (q *request) eachStudy(c criteria, uids selection[string], visit studyVisitor) error {
	patients, err := q.patientsOf(c)
	if err != nil || patients.empty() {
		return err
	}
	identifiers := slices.Concat(c.tokens["identifier"], c.tokens[orderIdentifier])
	if err := uids.narrowBy(identifiers, q.studiesIdentified); err != nil || uids.empty() {
		return err
	}
	if c.subject != nil {
		return q.eachChained(c, patients.members, uids.members, visit)
	}
	return q.scanStudies(c, patients.members, uids.members, visit)
}

// scanStudies tests the attributes of studies. A nil list of patients or UIDs stands for all.
func (q *request) scanStudies(c criteria, patients []catalog.PatientKey, uids []string, visit studyVisitor) error {
	query := queryOf(catalog.LevelStudy, patients...)
	if uids != nil {
		query.Keys = append(query.Keys, catalog.Key{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: uids})
	}
	// A search without a match asks the other nodes. A chain must not do that for each patient.
	isNarrowed := c.subject == nil || patients == nil
	if days := c.dates["started"].dicomRange(); days != "" && isNarrowed {
		query.Keys = append(query.Keys, catalog.Key{Tag: dicom.StudyDate, VR: dicom.DA, Values: []string{days}})
	}
	if clauses := c.tokens["modality"]; clauses != nil && isNarrowed {
		modalities := catalog.Key{Tag: dicom.ModalitiesInStudy, VR: dicom.CS}
		for _, t := range clauses[0] {
			modalities.Values = append(modalities.Values, cmp.Or(literal(t.value), "*"))
		}
		query.Keys = append(query.Keys, modalities)
	}
	found := q.walkThrough(c.walk, query, c.dates[paramUpdated.name])
	if patients != nil || uids != nil {
		found = q.searchInOrder(query, uids == nil)
	} else if c.dates["started"].spanAtMost(fewDays) {
		found = q.walkThrough(c.walk, query, nil)
	}
	// The keys only narrow the scan: DICOM matching is wider than that of FHIR.
	for m, err := range found {
		if err != nil {
			return err
		}
		d := m.Attributes
		if !c.admits("modality", systemDCM, d.Strings(dicom.ModalitiesInStudy)...) || !c.dates["started"].hold(q.started(d).period) {
			continue
		}
		if !c.admits(encounterIdentifier, "", d.String(dicom.AdmissionID)) {
			continue
		}
		if more, err := visit(m); !more || err != nil {
			return err
		}
	}
	return nil
}

// studiesIdentified returns the UIDs of the studies that have a UID or an accession number.
func (q *request) studiesIdentified(t token) (uids []string, err error) {
	if t.in(systemUID) {
		uids = usable(strings.TrimPrefix(t.value, oidPrefix))
	}
	if t.system == systemUID || strings.HasPrefix(t.value, oidPrefix) {
		return uids, nil
	}
	key := catalog.Key{Tag: dicom.AccessionNumber, VR: dicom.SH, Values: []string{literal(t.value)}}
	for m, err := range verdict.Aside(q.cfg.Archive.Queries().Search(q.ctx, q.who, &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{key}})) {
		if err != nil {
			return nil, err
		}
		d := m.Attributes
		if d.String(dicom.AccessionNumber) != t.value {
			if d, err = q.otherNumber(m, t.value); err != nil {
				return nil, err
			}
		}
		if d != nil && accessionAuthority(d).matches(t) {
			uids = append(uids, m.StudyInstanceUID)
		}
	}
	return uids, nil
}

// otherNumber returns a data set with the issuer of a study's further accession number, or nil.
func (q *request) otherNumber(m *catalog.Match, number string) (d *dicom.Dataset, _ error) {
	err := q.withCatalog(func(r *catalog.Reader) error {
		refs, err := catalog.OrderRefsOf(q.ctx, r, m.StudyInstanceUID)
		for _, n := range refs.Others {
			if n.Number == number {
				if d = m.Attributes.Clone(); n.Issuer != "" {
					dicom.SetItems(d, dicom.IssuerOfAccessionNumberSequence, dicom.ItemWith(dicom.LocalNamespaceEntityID, n.Issuer))
				}
			}
		}
		return err
	})
	if errors.Is(err, catalog.ErrNotFound) { // a migration has not copied it
		return nil, nil
	}
	return d, err
}

func accessionAuthority(d *dicom.Dataset) authority {
	return authorityOf("", d, dicom.IssuerOfAccessionNumberSequence)
}

func (q *request) started(study *dicom.Dataset) moment {
	return q.momentIn(study, dicom.StudyDate, dicom.StudyTime)
}

func (q *request) momentIn(d *dicom.Dataset, date, clock dicom.Tag) moment {
	return momentOf(d.String(date), d.String(clock), d.String(dicom.TimezoneOffsetFromUTC), q.zone)
}

// studyUpdated returns the time of a study's last change.
func (q *request) studyUpdated(m *catalog.Match) (time.Time, error) {
	if m.Provisional { // the catalog has not timed the newest instances yet
		return q.cfg.Now(), nil
	}
	cat, done, err := q.cfg.Archive.Backlog().ReaderOf(q.ctx, backlog.OutlineOf(m.StudyInstanceUID))
	if err != nil {
		return time.Time{}, err
	}
	defer done()
	if at, err := catalog.UpdatedAt(q.ctx, cat, m.StudyInstanceUID); !at.IsZero() || err != nil {
		return at, err
	}
	// The study is not copied yet, or was deleted since the search.
	corrected, err := q.correctedAt(cat, m.PatientKey)
	if err != nil {
		return time.Time{}, err
	}
	listed, err := query.ListedAt(q.ctx, q.cfg.Archive.Queries(), m.StudyInstanceUID)
	return later(listed, corrected), err
}

// studyIdentifiers returns the Study Instance UID and the accession number.
func studyIdentifiers(m *catalog.Match) []identifier {
	list := []identifier{{System: systemUID, Value: oidPrefix + m.StudyInstanceUID}}
	if accession := text(m.Attributes, dicom.AccessionNumber); accession != "" {
		list = append(list, accessionAuthority(m.Attributes).identifier("ACSN", accession))
	}
	return list
}

// subjectOf refers to the patient of a study. A patient without an ID has no resource.
func (q *request) subjectOf(m *catalog.Match) reference {
	subject := reference{Display: displayName(m.Attributes.String(dicom.PatientName))}
	if m.PatientKey.ID == "" {
		subject.Display = cmp.Or(subject.Display, "Unidentified patient")
		return subject
	}
	// The ID of a doubted study leads to the resource of somebody else.
	if doubted, err := q.cautions().Doubted(q.ctx, m.StudyInstanceUID); doubted || err != nil {
		return subject
	}
	subject.Reference, subject.Identifier = q.patientRef(m.PatientKey), new(patientIdentifierOf(m.PatientKey, m.Attributes))
	return subject
}

func (q *request) buildStudy(m *catalog.Match) (resource, error) {
	lacks, err := q.judge(m.StudyInstanceUID)
	if err != nil {
		return resource{}, err
	}
	updated, err := q.studyUpdated(m)
	if err != nil {
		return resource{}, err
	}
	d := m.Attributes
	body := &imagingStudy{
		head: headOf("ImagingStudy", m.StudyInstanceUID, updated), Identifier: studyIdentifiers(m), Status: "available",
		Subject: q.subjectOf(m), Started: q.started(d).text, Endpoint: []reference{{Reference: endpointRef}},
		Referrer:      reference{Display: displayName(d.String(dicom.ReferringPhysicianName))},
		ProcedureCode: conceptsOf(d, dicom.ProcedureCodeSequence), Description: text(d, dicom.StudyDescription),
	}
	for _, modality := range d.Strings(dicom.ModalitiesInStudy) {
		if modality = code(modality); modality != "" {
			body.Modality = append(body.Modality, coding{System: systemDCM, Code: modality})
		}
	}
	if body.Series, err = q.seriesOf(m.StudyInstanceUID); err != nil {
		return resource{}, err
	}
	if body.Note, err = q.notesOn(m.StudyInstanceUID); err != nil {
		return resource{}, err
	}
	body.Note, body.NumberOfSeries = append(body.Note, lacks...), len(body.Series)
	for _, s := range body.Series {
		body.NumberOfInstances += s.NumberOfInstances
	}
	// A study that a migration has not copied yet has the old archive's counts, and fewer series.
	if d.String(dicom.InstanceAvailability) == "NEARLINE" {
		for tag, count := range map[dicom.Tag]*int{dicom.NumberOfStudyRelatedSeries: &body.NumberOfSeries, dicom.NumberOfStudyRelatedInstances: &body.NumberOfInstances} {
			n, _ := strconv.Atoi(d.String(tag)) // the catalog wrote it
			*count = max(*count, n)
		}
	}
	subject := nonEmpty(body.Subject.Reference)
	return resource{
		ref: body.ref(), body: body, weight: body.NumberOfInstances,
		refs:     map[string][]string{"patient": subject, "subject": subject, "endpoint": {endpointRef}},
		subjects: []access.Subject{{Study: m.StudyInstanceUID, Patient: m.PatientKey}},
	}, nil
}

// seriesOf lists the series and instances of a study that the caller may see, by their numbers.
func (q *request) seriesOf(study string) (list []*series, err error) {
	cat, done, err := q.cfg.Archive.Backlog().ReaderOf(q.ctx, backlog.AboutStudy(study))
	if err != nil {
		return nil, err
	}
	defer done()
	byUID := map[string]*series{}
	var replaced map[string]string
	keys := []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}}}
	for m, err := range cat.Search(q.ctx, q.who, &catalog.Query{Level: catalog.LevelImage, Keys: keys, Relational: true}) {
		if err != nil {
			return nil, err
		}
		if m.Stray {
			if seen, err := q.cautions().SeesStray(q.ctx, study, m.PatientKey); err != nil {
				return nil, err
			} else if !seen {
				continue
			}
		}
		d, s := m.Attributes, byUID[m.SeriesInstanceUID]
		if s == nil {
			if replaced == nil && reports.MayBeReplaced(m.Attributes) {
				if replaced, err = reports.Replaced(q.ctx, cat, q.who, study); err != nil {
					return nil, err
				}
				maps.Copy(replaced, reports.ReplacedByDevices(q.ctx, cat, q.cfg.Archive.Source(), study))
			}
			if current := replaced[m.SeriesInstanceUID]; current != "" {
				d = reports.MarkReplaced(d, study, current)
			}
			s = &series{
				UID: m.SeriesInstanceUID, Number: unsigned(d, dicom.SeriesNumber), Description: text(d, dicom.SeriesDescription),
				Modality: coding{System: systemDCM, Code: cmp.Or(code(d.String(dicom.Modality)), "OT")},
				BodySite: bodySiteOf(d), Laterality: lateralities[d.String(dicom.Laterality)],
				Started: q.momentIn(d, dicom.SeriesDate, dicom.SeriesTime).text,
			}
			byUID[s.UID], list = s, append(list, s)
		}
		s.NumberOfInstances++
		s.Instance = append(s.Instance, instance{
			UID: m.SOPInstanceUID, SOPClass: coding{System: systemURI, Code: oidPrefix + d.String(dicom.SOPClassUID)},
			Number: unsigned(d, dicom.InstanceNumber), Title: text(d, dicom.DocumentTitle),
		})
	}
	slices.SortStableFunc(list, func(a, b *series) int { return compareNumbers(a.Number, b.Number) })
	for _, s := range list {
		slices.SortStableFunc(s.Instance, func(a, b instance) int { return compareNumbers(a.Number, b.Number) })
	}
	return list, nil
}

// unsigned returns an attribute as a FHIR unsignedInt, or nil if it is none.
func unsigned(d *dicom.Dataset, tag dicom.Tag) *int {
	if n, ok := d.Int(tag); ok && n >= 0 && n <= math.MaxInt32 {
		return &n
	}
	return nil
}

// compareNumbers puts missing numbers last.
func compareNumbers(a, b *int) int {
	last := math.MaxInt
	return cmp.Compare(*cmp.Or(a, &last), *cmp.Or(b, &last))
}
