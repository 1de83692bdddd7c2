package route

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A study is what the rules see of a study: its served instances, corrected and without results.
// Annotations count as results, because a clinician must not decide where a study is sent.
type study struct {
	patient catalog.PatientKey
	fields  map[string]any
	parts   map[source]content
	// hasResults is set if parts leaves out results.
	hasResults bool
}

// A source tells apart the instances that some rules ignore.
type source struct {
	sender    string
	isDerived bool
}

// A content identifies a set of instances, whatever their order.
type content struct {
	count  int64
	sum    [16]byte
	newest time.Time
}

func contentOf(in catalog.Shown) content {
	sum := sha256.Sum256([]byte(in.SOPInstanceUID))
	return content{1, [16]byte(sum[:]), in.Instance.ReceivedAt}
}

func (c content) plus(other content) content {
	for i := range c.sum {
		c.sum[i] ^= other.sum[i]
	}
	if c.count += other.count; other.newest.After(c.newest) {
		c.newest = other.newest
	}
	return c
}

func (c content) String() string { return hex.EncodeToString(c.sum[:]) }

// content returns the instances from the sources that keep selects.
func (st *study) content(keep func(source) bool) (c content) {
	for from, part := range st.parts {
		if keep(from) {
			c = c.plus(part)
		}
	}
	return c
}

func (st *study) all() content { return st.content(func(source) bool { return true }) }

// isFromOldArchive reports whether an old study came from an archive that the ring fetches from, and has got
// no acquired image from elsewhere. A recent one is new work, because scanners may still send to such an archive.
func (st *study) isFromOldArchive(settings setting.Source) (isCopied bool, _ error) {
	if age := st.fields["age_days"].(int64); age >= 0 && age <= setting.NewWorkDays {
		return false, nil
	}
	for from := range st.parts {
		isArchive, err := setting.Archives.Key(from.sender).Get(settings)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return false, err
		} else if !isArchive && !from.isDerived {
			return false, nil
		}
		isCopied = isCopied || isArchive
	}
	return isCopied, nil
}

// lists collects the distinct values of the fields that are lists.
type lists map[string]map[string]bool

func (l lists) add(field, value string) {
	if l[field] == nil {
		l[field] = map[string]bool{}
	}
	if value != "" {
		l[field][value] = true
	}
}

// readStudy returns nil if the study is gone, is a returned copy, or serves only results.
func (s *Service) readStudy(ctx context.Context, uid string) (*study, error) {
	if isCopy, err := s.cfg.IsCopy(ctx, uid); isCopy || err != nil {
		return nil, err
	}
	st, values := &study{parts: map[source]content{}}, lists{}
	series, err := s.readInstances(ctx, uid, st, values)
	if err != nil || len(series) == 0 {
		return nil, err
	}
	query := &catalog.Query{Level: catalog.LevelSeries, Keys: []catalog.Key{
		{Tag: dicom.StudyInstanceUID, VR: dicom.VROf(dicom.StudyInstanceUID), Values: []string{uid}},
	}}
	for m, err := range s.cfg.Catalog.Search(ctx, s.cfg.Ring.AsSystem(), query) {
		if err != nil {
			return nil, err
		}
		if !series[m.SeriesInstanceUID] {
			continue
		}
		if st.fields == nil {
			st.patient, st.fields = m.PatientKey, studyFields(m, st.all().newest)
		}
		addSeries(values.add, m.Attributes)
	}
	if st.fields == nil {
		return nil, nil
	}
	st.fields["series"], st.fields["instances"] = int64(len(series)), st.all().count
	for name, set := range values {
		st.fields[name] = slices.AppendSeq([]string{}, maps.Keys(set))
		slices.Sort(st.fields[name].([]string))
	}
	return st, nil
}

// sites returns the site of each present and former node.
func (s *Service) sites(ctx context.Context) (map[place.NodeID]place.SiteID, error) {
	nodes, err := s.cfg.Catalog.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	sites, err := setting.FormerSites(ctx, s.cfg.Catalog)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		sites[n.ID] = n.Site
	}
	return sites, nil
}

// readInstances fills in what the instances say, and returns the UIDs of their series.
func (s *Service) readInstances(ctx context.Context, uid string, st *study, values lists) (map[string]bool, error) {
	sites, err := s.sites(ctx)
	if err != nil {
		return nil, err
	}
	series := map[string]bool{}
	for in, err := range s.cfg.Catalog.Served(ctx, uid, "") {
		if errors.Is(err, catalog.ErrNotFound) {
			break
		}
		if err != nil {
			return nil, err
		}
		if s.cfg.IsResult(in.Instance.CallingAE) || in.Instance.IsAnnotation() {
			st.hasResults = true
			continue
		}
		sender := in.Instance.Sender()
		from := source{sender, isDerived(in.Instance.SOPClassUID)}
		st.parts[from] = st.parts[from].plus(contentOf(in))
		series[in.Instance.SeriesInstanceUID] = true
		values.add("sop_classes", in.Instance.SOPClassUID)
		values.add("senders", sender)
		values.add("sites", string(sites[in.Instance.ReceivedBy]))
	}
	return series, nil
}

// isDerived reports whether a SOP class is one that readers and programs add to a finished study:
// secondary captures, presentation states, segmentations, reports, documents and structure sets.
func isDerived(class string) bool {
	rest := strings.TrimPrefix(class, "1.2.840.10008.5.1.4.1.1.")
	family, _, _ := strings.Cut(rest, ".")
	return slices.Contains([]string{"7", "11", "30", "66", "88", "104"}, family) || rest == "481.3"
}

func addSeries(add func(field, value string), d *dicom.Dataset) {
	add("modalities", d.String(dicom.Modality))
	add("body_parts", d.String(dicom.BodyPartExamined))
	add("series_descriptions", d.String(dicom.SeriesDescription))
	add("protocols", d.String(dicom.ProtocolName))
	add("stations", d.String(dicom.StationName))
	add("manufacturers", d.String(dicom.Manufacturer))
	add("models", d.String(dicom.ManufacturerModelName))
	add("procedure_codes", "")
	for _, item := range dicom.ItemsOf(d, dicom.ProcedureCodeSequence) {
		add("procedure_codes", item.String(dicom.CodeValue))
	}
}

func studyFields(m *catalog.Match, arrived time.Time) map[string]any {
	d := m.Attributes
	studyDate, ageDays := dayOf(d, dicom.StudyDate), int64(-1)
	if date, err := time.Parse(dateLayout, studyDate); err == nil {
		ageDays = max(0, (arrived.Unix()-date.Unix())/(24*60*60))
	}
	return map[string]any{
		"description": d.String(dicom.StudyDescription), "accession": d.String(dicom.AccessionNumber),
		"date": studyDate, "age_days": ageDays,
		"institution": d.String(dicom.InstitutionName), "department": d.String(dicom.InstitutionalDepartmentName),
		"referring_physician": d.String(dicom.ReferringPhysicianName),
		"patient_id":          m.PatientKey.ID, "issuer": m.PatientKey.Issuer, "patient_sex": d.String(dicom.PatientSex),
		"patient_age": patientAge(dayOf(d, dicom.PatientBirthDate), studyDate, d.String(dicom.PatientAge)),
	}
}

const dateLayout = "20060102"

// dayOf returns a date as YYYYMMDD. Old devices write 2024.01.31, which would compare wrongly.
func dayOf(d *dicom.Dataset, tag dicom.Tag) string {
	if day, err := parse.Date(d.String(tag)); err == nil {
		return day.Format(dateLayout)
	}
	return d.String(tag)
}

// patientAge returns full years from the two dates, or else from Patient's Age, or -1.
func patientAge(birthDate, studyDate, age string) int64 {
	born, err1 := time.Parse(dateLayout, birthDate)
	examined, err2 := time.Parse(dateLayout, studyDate)
	if err1 == nil && err2 == nil && !examined.Before(born) {
		years := examined.Year() - born.Year()
		if studyDate[4:] < birthDate[4:] {
			years--
		}
		return int64(years)
	}
	if len(age) == 4 {
		perYear := map[byte]uint64{'D': 365, 'W': 52, 'M': 12, 'Y': 1}[age[3]]
		if n, err := strconv.ParseUint(age[:3], 10, 16); err == nil && perYear > 0 {
			return int64(n / perYear)
		}
	}
	return -1
}
