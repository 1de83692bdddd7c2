package catalog

import (
	"context"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// cardFields maps DICOM attributes to the fields of a study's card.
var cardFields = map[dicom.Tag]studyindex.Field{
	dicom.PatientName: studyindex.Name, dicom.PatientID: studyindex.ID,
	dicom.IssuerOfPatientID: studyindex.Issuer, dicom.PatientBirthDate: studyindex.Birth,
	dicom.PatientSex: studyindex.Sex, dicom.StudyDate: studyindex.Date, dicom.StudyTime: studyindex.Time,
	dicom.AccessionNumber: studyindex.Accession, dicom.StudyID: studyindex.StudyID,
	dicom.StudyDescription: studyindex.Description, dicom.ReferringPhysicianName: studyindex.Referrer,
	dicom.InstitutionName: studyindex.Institution, dicom.ModalitiesInStudy: studyindex.Modalities,
}

// cardOf returns the card of a study, or nil if it shows nothing. The fields Node, Devices and
// OtherAccessions cost further reads, so they are set only if wants accepts them.
func (v *view) cardOf(study *studyRow, wants func(studyindex.Field) bool) (_ *studyindex.Card, err error) {
	if study == nil || study.instances == 0 {
		return nil, nil
	}
	c, r := &studyindex.Card{studyindex.UID: study.uid}, &record{v: v, study: study}
	for tag, f := range cardFields {
		a, _, err := r.find(tag)
		if err != nil {
			return nil, err
		}
		text := strings.Trim(string(a.value), " \x00")
		if f == studyindex.Date || f == studyindex.Time || f == studyindex.Birth {
			c.Set(f, firstOf(text))
		} else {
			c.Set(f, text)
		}
		isOneValue := f == studyindex.ID || f == studyindex.Accession || f == studyindex.StudyID
		if isOneValue && strings.Contains(text, `\`) || f == studyindex.Birth && c[f] != plainTime(dicom.DA, text) {
			c[studyindex.Odd] = "y"
		}
	}
	c[studyindex.Issuer] = study.patient.Issuer
	c.SetCounts(study.instances, study.last)
	if c.Set(studyindex.Day, ""); study.date() != "" {
		c.Set(studyindex.Day, dayMark(study.modalities.names()...))
	}
	if wants(studyindex.Accession) {
		o, err := v.orderRefs(study)
		if err != nil {
			return nil, err
		}
		for _, n := range o.Others {
			c.AddAccession(n.Number)
		}
	}
	if wants(studyindex.Node) {
		if c[studyindex.Node], err = v.firstNode(study.uid); err != nil {
			return nil, err
		}
	}
	if wants(studyindex.Devices) {
		var devices []string
		devices, err = v.devicesOf(study.uid)
		for i := range devices {
			devices[i] = studyindex.Searchable(devices[i])
		}
		c[studyindex.Devices] = strings.Join(devices, "\n")
	}
	return c, err
}

// dayMark is the original of the field Day for a study with a valid date.
func dayMark(modalities ...string) string { return `\` + strings.Join(modalities, `\`) + `\` }

func usedBy(clauses []studyindex.Clause) func(studyindex.Field) bool {
	return func(f studyindex.Field) bool { return studyindex.Uses(clauses, f) }
}

// firstNode returns the bytes of the ID of the node that received a study's oldest version.
func (v *view) firstNode(uid string) (node string, err error) {
	first, err := v.firstArrival(uid)
	if first.SOPInstanceUID != "" {
		node = string(first.ReceivedBy[:])
	}
	return node, err
}

// FirstArrival returns the oldest version of a study that is no annotation, or zero.
func FirstArrival(ctx context.Context, r *Reader, uid string) (first Instance, err error) {
	err = r.read(ctx, func(v *view) error {
		first, err = v.firstArrival(uid)
		return err
	})
	return first, err
}

func (v *view) firstArrival(uid string) (first Instance, err error) {
	err = v.eachSeries(uid, "", func(series *seriesRow) (bool, error) {
		return true, v.eachVersion(series, func(l Located, _ int32) bool {
			if !l.Instance.IsAnnotation() && (first.SOPInstanceUID == "" || l.Instance.ReceivedAt.Before(first.ReceivedAt)) {
				first = l.Instance
			}
			return true
		})
	})
	return first, err
}

// StudyDevices describes each device of a study by its station name, the AE title that sent its
// first series, and its make. Reports and other notes count only in a study without images.
func StudyDevices(ctx context.Context, r *Reader, uid string) (devices []string, err error) {
	err = r.read(ctx, func(v *view) error {
		devices, err = v.devicesOf(uid)
		return err
	})
	return devices, err
}

func (v *view) devicesOf(uid string) (devices []string, err error) {
	var images, notes []*seriesRow
	err = v.eachShown(uid, "", func(series *seriesRow) (bool, error) {
		switch {
		case series.instances == 0:
		case IsNote(series.modality):
			notes = append(notes, series)
		default:
			images = append(images, series)
		}
		return true, nil
	})
	if len(images) == 0 {
		images = notes
	}
	seen := map[[3]string]bool{}
	for _, series := range images {
		text := func(tag dicom.Tag) string { return strings.TrimSpace(firstOf(textOf(series.set, tag))) }
		station := text(dicom.StationName)
		model := strings.TrimSpace(text(dicom.Manufacturer) + " " + text(dicom.ManufacturerModelName))
		key := [3]string{station, model, series.modality}
		if seen[key] || err != nil {
			continue
		}
		seen[key] = true
		failed := v.eachServed(series, nil, func(l Located, _ int32) bool {
			var whose Whose
			if whose, err = v.whose(&l.Instance); !whose.Stray {
				sender := strings.TrimSuffix(l.Instance.Sender(), AnnotationMark)
				devices = append(devices, strings.Join(distinctTexts(station, sender, model), ", "))
			}
			return whose.Stray && err == nil
		})
		err = firstError(err, failed)
	}
	slices.Sort(devices)
	return distinctTexts(devices...), err
}

// distinctTexts drops empty texts, and those that repeat the text before them.
func distinctTexts(texts ...string) []string {
	texts = slices.DeleteFunc(texts, func(text string) bool { return text == "" })
	return slices.CompactFunc(texts, strings.EqualFold)
}

// relist replaces the rows of a study in the indexes of studies.
func (r *countRun) relist(uid string) error {
	study, err := r.v.studyRow(uid)
	if err != nil {
		return err
	}
	card, err := r.v.cardOf(study, func(studyindex.Field) bool { return true })
	if err != nil {
		return err
	}
	store := studyindex.Store{Get: r.out.get, Set: r.out.set}
	return firstError(studyindex.Replace(store, uid, card), r.retime(uid, study))
}

// StudyCard returns a card of a study on which the clauses can be tested, or nil if the study shows
// nothing. It serves Osteon's own study list.
func StudyCard(ctx context.Context, r *Reader, uid string, need []studyindex.Clause) (c *studyindex.Card, err error) {
	err = r.read(ctx, func(v *view) error {
		c, err = v.readCard(uid, need)
		return err
	})
	return c, err
}

func (v *view) readCard(uid string, need []studyindex.Clause) (*studyindex.Card, error) {
	study, err := v.studyRow(uid)
	if err != nil {
		return nil, err
	}
	return v.cardOf(study, usedBy(need))
}

// ReadStudyIndex lends use the index of the studies that r sees, for searches with the clauses in
// need. It serves Osteon's own study list. Errors: ErrStudiesNotIndexed.
func ReadStudyIndex(ctx context.Context, r *Reader, need []studyindex.Clause, use func(*studyindex.Index) error) error {
	return r.read(ctx, func(v *view) error { return v.withIndex(need, use) })
}

func (v *view) withIndex(need []studyindex.Clause, use func(*studyindex.Index) error) error {
	return v.withIndexBehind(unindexedMax, need, use)
}

// withIndexBehind gives up if more than some studies have changed since the index was updated.
func (v *view) withIndexBehind(most int, need []studyindex.Clause, use func(*studyindex.Index) error) error {
	changed, ready, err := v.uncounted(most)
	if !ready || v.quality { // the cards leave out what was rejected for quality
		return firstError(err, ErrStudiesNotIndexed)
	}
	x := &studyindex.Index{Changed: make(map[string]*studyindex.Card, len(changed))}
	for uid := range changed {
		if x.Changed[uid], err = v.readCard(uid, need); err != nil {
			return err
		}
	}
	return v.openIndex(x, use)
}

// openIndex lets x read the rows of the index during use.
func (v *view) openIndex(x *studyindex.Index, use func(*studyindex.Index) error) error {
	x.Examine = v.examine
	lower, upper := studyindex.Bounds()
	for _, into := range []*studyindex.Iterator{&x.Lists, &x.Cards} {
		iter, err := v.shared.snapshot.NewIterWithContext(v.ctx, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		if err != nil {
			return err
		}
		defer iter.Close()
		*into = iter
	}
	return use(x)
}
