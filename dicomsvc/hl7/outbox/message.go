package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/raft/catalog"
)

// A notice is the content of a message.
type notice struct {
	event   record
	patient catalog.PatientKey
	// sets are searched in order for each attribute. The order is empty if no worklist entry is known.
	sets       []*dicom.Dataset
	order      *dicom.Dataset
	modality   string
	date, time string // of the start
	stepID     string
	state      catalog.PerformedState
	series     int
	instances  int
}

// get returns the first value that a data set has for the tag.
func (n *notice) get(tag dicom.Tag) string {
	for _, set := range n.sets {
		if value := set.String(tag); value != "" {
			return value
		}
	}
	return ""
}

// describe returns the notice of an event, or nil if its study or step no longer exists.
func (o *Outbox) describe(ctx context.Context, event record) (*notice, error) {
	if event.Kind == Steps {
		return o.describeStep(ctx, event)
	}
	study, err := o.cfg.Catalog.Study(ctx, event.Study)
	if errors.Is(err, catalog.ErrNotFound) || err == nil && study.Instances == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	patient, err1 := decodeSet(study.PatientAttributes)
	set, err2 := decodeSet(study.StudyAttributes)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	n := &notice{
		event: event, patient: study.PatientKey, series: study.Series, instances: study.Instances,
		date: set.String(dicom.StudyDate), time: set.String(dicom.StudyTime),
	}
	if i := slices.IndexFunc(study.Modalities, func(m string) bool { return !slices.Contains(documentModalities, m) }); i >= 0 {
		n.modality = study.Modalities[i]
	}
	if n.order, err = o.orderOf(ctx, event.Study, n.date); err != nil {
		return nil, err
	}
	if err := o.reconcile(ctx, n, patient); err != nil {
		return nil, err
	}
	n.sets = []*dicom.Dataset{patient, set, n.order}
	n.stepID = firstItem(n.order, dicom.ScheduledProcedureStepSequence).String(dicom.ScheduledProcedureStepID)
	return n, nil
}

// reconcile compares the patient of a study with the patient of its order. Many modalities drop the
// issuer, and the order then supplies it, unless the AE did. The order of another patient is left
// out of the notice.
func (o *Outbox) reconcile(ctx context.Context, n *notice, images *dicom.Dataset) error {
	ordered := catalog.PatientKey{ID: n.order.String(dicom.PatientID), Issuer: n.order.String(dicom.IssuerOfPatientID)}
	if ordered.ID == "" || ordered.ID == n.patient.ID && ordered.Issuer == "" {
		return nil
	}
	ordered.Issuer = cmp.Or(ordered.Issuer, o.cfg.Issuer)
	open := images.String(dicom.IssuerOfPatientID) == "" && (n.patient.Issuer == "" || n.patient.Issuer == o.cfg.Issuer) &&
		!catalog.RuleOf(o.cfg.Catalog).Conflict(catalog.TraitsIn(images), catalog.TraitsIn(n.order))
	survivor, err := o.cfg.Catalog.Survivor(ctx, ordered)
	switch {
	case err != nil:
		return err
	case open && (ordered.ID == n.patient.ID || survivor.ID == n.patient.ID):
		n.patient = survivor
	case survivor != n.patient && ordered != n.patient:
		n.order = new(dicom.Dataset)
	}
	return nil
}

var documentModalities = []string{"DOC", "KO", "PR", "SR"}

// orderOf returns a worklist entry of a study that is scheduled near date, or an empty data set.
func (o *Outbox) orderOf(ctx context.Context, study, date string) (*dicom.Dataset, error) {
	const layout = "20060102"
	day, err := time.Parse(layout, date)
	if err != nil {
		day = o.cfg.Now()
	}
	from, to := day.AddDate(0, 0, -orderDays).Format(layout), day.AddDate(0, 0, orderDays).Format(layout)
	var earliest catalog.WorkRecord
	for w, err := range o.cfg.Catalog.Records(ctx, catalog.WorkScheduled, study+"/", "") {
		if err != nil {
			return nil, err
		}
		if from <= w.Index && w.Index <= to && (earliest.Number == 0 || w.Index < earliest.Index) {
			earliest = w
		}
	}
	return decodeSet(earliest.Body)
}

func (o *Outbox) describeStep(ctx context.Context, event record) (*notice, error) {
	created, ended, err := o.performed(ctx, event.Step)
	if err != nil || ended == nil || event.Item >= len(created.Steps) {
		return nil, err
	}
	step := created.Steps[event.Item]
	entry, err := o.cfg.Catalog.Work(ctx, catalog.WorkScheduled, step.StudyInstanceUID+"/"+step.ID)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, err
	}
	order, err1 := decodeSet(entry.Body)
	set, err2 := decodeSet(created.Body)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	n := &notice{
		event: event, order: order, sets: []*dicom.Dataset{order, set}, stepID: step.ID, state: ended.State,
		modality: set.String(dicom.Modality),
		date:     set.String(dicom.PerformedProcedureStepStartDate), time: set.String(dicom.PerformedProcedureStepStartTime),
	}
	if scheduled := set.Get(dicom.ScheduledStepAttributesSequence); scheduled != nil {
		for _, item := range scheduled.Items {
			if item.String(dicom.StudyInstanceUID) == step.StudyInstanceUID && item.String(dicom.ScheduledProcedureStepID) == step.ID {
				n.sets = append(n.sets, item)
			}
		}
	}
	// The worklist entry comes first, because many modalities drop the issuer.
	named := set
	if order.String(dicom.PatientID) != "" {
		named = order
	}
	if set.String(dicom.PatientID) != named.String(dicom.PatientID) { // the step may describe somebody else
		set.Remove(dicom.PatientBirthDate)
		set.Remove(dicom.PatientSex)
	}
	if o.cfg.FollowPatient != nil {
		if err := o.cfg.FollowPatient(ctx, named); err != nil {
			return nil, err
		}
		for _, tag := range []dicom.Tag{dicom.PatientBirthDate, dicom.PatientSex} {
			if named.Get(tag) != nil { // an emptied value must not come back from the step
				set.SetStrings(tag, named.String(tag))
			}
		}
	}
	n.patient = catalog.PatientKey{ID: named.String(dicom.PatientID), Issuer: cmp.Or(named.String(dicom.IssuerOfPatientID), o.cfg.Issuer)}
	if n.patient.ID != "" {
		n.patient, err = o.cfg.Catalog.Survivor(ctx, n.patient)
	}
	return n, err
}

// decodeSet decodes attributes from the catalog, which are always in UTF-8.
func decodeSet(b []byte) (*dicom.Dataset, error) {
	set, err := dicom.Decode(b, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, fmt.Errorf("read attributes for an HL7 message: %w", err)
	}
	set.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
	return set, nil
}

func firstItem(set *dicom.Dataset, tag dicom.Tag) *dicom.Dataset {
	if sequence := set.Get(tag); sequence != nil && len(sequence.Items) > 0 {
		return sequence.Items[0]
	}
	return new(dicom.Dataset)
}

// concerns reports whether a receiver may hear of a patient. It must not hear of the patients of
// other hospitals. A patient without an issuer belongs to no other hospital.
func (o *Outbox) concerns(r receiver, patient catalog.PatientKey) bool {
	return patient.Issuer == "" || patient.Issuer == cmp.Or(r.Issuer, o.cfg.Issuer) ||
		slices.Contains(r.Issuers, patient.Issuer) || slices.Contains(r.Issuers, inbox.AnyIssuer)
}

// encode returns the message for a receiver: ORU^R01 for images, and ORM^O01 for a step.
func (n *notice) encode(r receiver) ([]byte, error) {
	zone, err := r.Location()
	if err != nil {
		return nil, err
	}
	at := hl7.FormatTime(n.event.At.In(zone))
	accession := hl7.Escape(n.get(dicom.AccessionNumber))
	placer := hl7.Escape(n.get(dicom.PlacerOrderNumberImagingServiceRequest))
	filler := cmp.Or(hl7.Escape(n.get(dicom.FillerOrderNumberImagingServiceRequest)), accession)
	messageType, orderStatus := "ORM^O01^ORM_O01", "CM"
	orc := hl7.Fields{1: "SC", 2: placer, 3: filler, 9: at}
	obr := hl7.Fields{
		1: "1", 2: placer, 3: filler, 4: n.procedure(), 7: timestamp(n.date, n.time), 18: accession,
		19: hl7.Escape(n.get(dicom.RequestedProcedureID)), 20: hl7.Escape(n.stepID), 24: hl7.Escape(n.modality),
	}
	switch {
	case n.event.Kind == Images:
		messageType, obr[25] = "ORU^R01^ORU_R01", "I" // there is no report yet
	case n.state == catalog.PerformedDiscontinued:
		orderStatus = "DC"
	}
	orc[5] = orderStatus

	var b hl7.Builder
	b.Add("MSH", hl7.Fields{
		3: "OSTEON", 5: address(r.Application), 6: address(r.Facility), 7: at, 9: messageType, 10: n.event.controlID(),
		11: cmp.Or(strings.Trim(r.ProcessingID, inbox.AnyProcessingID), "P"), 12: "2.5.1", 18: charsetName(r.Charset),
	})
	b.Add("PID", hl7.Fields{
		1: "1", 3: hl7.Components(n.patient.ID, "", "", n.patient.Issuer), 5: personName(n.get(dicom.PatientName)),
		7: timestamp(n.get(dicom.PatientBirthDate), ""), 8: hl7.Escape(n.get(dicom.PatientSex)),
	})
	b.Add("ORC", orc)
	b.Add("OBR", obr)
	study := hl7.Escape(n.event.Study)
	if n.event.Kind == Images {
		b.Add("OBX", hl7.Fields{1: "1", 2: "ST", 3: "110180^Study Instance UID^DCM", 5: study, 11: "F"})
		b.Add("OBX", hl7.Fields{1: "2", 2: "NM", 3: "SERIES^Number of series^L", 5: strconv.Itoa(n.series), 11: "F"})
		b.Add("OBX", hl7.Fields{1: "3", 2: "NM", 3: "INSTANCES^Number of instances^L", 5: strconv.Itoa(n.instances), 11: "F"})
	}
	b.Add("ZDS", hl7.Fields{1: study + "^OSTEON^Application^DICOM"})
	return b.Encode(r.Charset)
}

// procedure returns OBR-4, which is required: the ordered code, or else a description.
func (n *notice) procedure() string {
	code := firstItem(n.order, dicom.RequestedProcedureCodeSequence)
	if value := code.String(dicom.CodeValue); value != "" {
		return hl7.Components(value, code.String(dicom.CodeMeaning), code.String(dicom.CodingSchemeDesignator))
	}
	return hl7.Components("", cmp.Or(n.get(dicom.RequestedProcedureDescription), n.get(dicom.StudyDescription), n.modality, "Imaging"))
}

// address returns a registered application or facility for MSH-5 or MSH-6.
func address(registered string) string {
	return hl7.Components(strings.Split(strings.Trim(registered, "*"), "^")...)
}

// charsetName returns MSH-18. It spells the common character sets as HL7 table 0211 does.
func charsetName(name string) string {
	switch plain := strings.NewReplacer("-", "", " ", "", "_", "", "/", "").Replace(strings.ToUpper(name)); {
	case plain == "", plain == "UTF8", strings.HasSuffix(plain, "ASCII"):
		return "UNICODE UTF-8"
	case plain == "LATIN1":
		return "8859/1"
	case strings.HasPrefix(plain, "ISO8859"):
		return "8859/" + strings.TrimPrefix(plain, "ISO8859")
	}
	return hl7.Escape(name)
}

// personName turns a DICOM PN into an XPN, in which prefix and suffix change places.
func personName(pn string) string {
	first, _, _ := strings.Cut(strings.TrimLeft(pn, "="), "=")
	part := strings.Split(first+"^^^^", "^")
	return hl7.Components(part[0], part[1], part[2], part[4], part[3])
}

// timestamp joins a DICOM date and time into a DTM. It is empty unless the date is valid.
func timestamp(da, tm string) string {
	da = strings.ReplaceAll(da, ".", "")
	if _, err := time.Parse("20060102", da); err != nil {
		return ""
	}
	tm, _, _ = strings.Cut(strings.ReplaceAll(tm, ":", ""), ".")
	if len(tm)%2 != 0 || len(tm) > len("150405") || strings.Trim(tm, "0123456789") != "" {
		return da
	}
	return da + tm
}
