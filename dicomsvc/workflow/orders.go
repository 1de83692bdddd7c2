package workflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// Orders says which orders a study fulfils. An order is a stored worklist entry, finished or not.
// The relation does not compare patients, because the identity check asks about exactly those pairs.
// Only Attachment checks a permission.
type Orders struct{ Service *Service }

// Of returns the entries that have a study's UID, and the others that the study names: by its
// accession number, or in the Request Attributes Sequence of its images.
func (o Orders) Of(ctx context.Context, r *catalog.Reader, study string) (byUID, named []*dicom.Dataset, _ error) {
	refs, err := catalog.OrderRefsOf(ctx, r, study)
	if err != nil {
		return nil, nil, unlessNotFound(err)
	}
	return o.of(ctx, r, study, refs)
}

func unlessNotFound(err error) error {
	if status.IsNotFound(err) {
		return nil
	}
	return err
}

func (o Orders) of(ctx context.Context, r *catalog.Reader, study string, refs catalog.OrderRefs) (byUID, named []*dicom.Dataset, err error) {
	byUID, err = withUID(ctx, r, study)
	// A correction has taken the study from the order that the operator picked.
	byUID = slices.DeleteFunc(byUID, func(entry *dicom.Dataset) bool {
		number := numberOf(entry).Number
		return refs.IsCorrected && number != "" && number == cmp.Or(refs.Former, number) && !refs.Names(number)
	})
	add := func(entries []*dicom.Dataset, failed error) {
		for _, entry := range entries {
			isSame := func(other *dicom.Dataset) bool { return itemOf(other) == itemOf(entry) }
			if !slices.ContainsFunc(byUID, isSame) && !slices.ContainsFunc(named, isSame) {
				named = append(named, entry)
			}
		}
		err = cmp.Or(err, failed)
	}
	for _, uid := range refs.UIDs {
		add(withUID(ctx, r, uid))
	}
	// Numbers are used again over the years, so an old study has an order only by a correction.
	isRecent := func(at time.Time) bool {
		return refs.Arrived.IsZero() || at.Sub(refs.Arrived) <= orderedLateMax
	}
	numbers := refs.Numbers()
	if len(numbers) == 0 || !isRecent(o.Service.cfg.Now().Add(-worklistKept)) || !o.Service.cfg.Ring.Records().Indexed(catalog.WorkScheduled) {
		return byUID, named, err
	}
	for _, number := range numbers {
		entries, failed := o.Numbered(ctx, number.Number)
		add(slices.DeleteFunc(entries, func(entry *dicom.Dataset) bool {
			day, _ := time.Parse("20060102", startOf(entry))
			isMeant, failed := o.isNumberOf(ctx, r, study, number, entry)
			err = cmp.Or(err, failed)
			return !isRecent(day) || !isMeant
		}), failed)
	}
	return byUID, named, unlessNotFound(err)
}

// isNumberOf reports whether a study's accession number is that of an entry, and not an equal
// number of another hospital.
func (o Orders) isNumberOf(ctx context.Context, r *catalog.Reader, study string, number catalog.OrderNumber, entry *dicom.Dataset) (bool, error) {
	claim, err := r.Claim(ctx, study)
	if err != nil {
		return false, err
	}
	patients := []catalog.PatientKey{claim.Named}
	// A merge into another hospital's ID does not make the number one of that hospital.
	isSameID := entry.String(dicom.PatientID) == claim.Patient.ID
	if isSameID {
		patients = append(patients, claim.Patient)
	}
	if claim.Moved() { // nor does a move from one hospital to another
		stored, _, err := r.StudyAsStored(ctx, study)
		if err != nil {
			return false, err
		} else if o.Service.cfg.Guard.Directory().Hospitals()[stored.PatientKey.Issuer] {
			patients = []catalog.PatientKey{stored.PatientKey}
		}
	}
	// Without an issuer, any of several hospitals may have given the number. The patient must fit.
	if patients[0].Issuer == "" && number.Issuer == "" && len(o.Service.cfg.Guard.Directory().Hospitals()) > 1 &&
		(!isSameID || catalog.RuleOf(o.Service.cfg.Catalog).Conflict(catalog.TraitsIn(entry), claim.Own)) {
		return false, nil
	}
	return o.sharesIssuer(entry, number, patients...), nil
}

func withUID(ctx context.Context, r *catalog.Reader, uid string) (entries []*dicom.Dataset, _ error) {
	for w, err := range r.Records(ctx, catalog.WorkScheduled, uid+"/", "") {
		if err != nil {
			return nil, err
		}
		entries = withEntry(entries, w.Body)
	}
	return entries, nil
}

// withEntry leaves out a damaged entry, which the job that indexes records reports.
func withEntry(entries []*dicom.Dataset, body []byte) []*dicom.Dataset {
	if entry, err := decodeSet(body); err == nil && len(dicom.ItemsOf(entry, dicom.ScheduledProcedureStepSequence)) > 0 {
		return append(entries, entry)
	}
	return entries
}

// Numbered returns the entries with an accession number, of any issuer.
func (o Orders) Numbered(ctx context.Context, number string) (entries []*dicom.Dataset, _ error) {
	if number == "" || strings.ContainsAny(number[:1], `*?"\`) { // no index serves these
		return nil, nil
	}
	stored, err := o.Service.searchEntries([]catalog.Key{{Tag: dicom.AccessionNumber, Values: []string{number}}}, catalog.Extended{}, "", "")
	if err != nil {
		return nil, err
	}
	for row, err := range stored.rows(ctx) {
		if err != nil {
			return nil, err
		}
		if string(catalog.TextIn(row.Body, dicom.AccessionNumber)) == number {
			if entries = withEntry(entries, row.Body); len(entries) == numberedMax {
				break
			}
		}
	}
	return entries, nil
}

func startOf(entry *dicom.Dataset) string {
	return plainDate(stepOf(entry).String(dicom.ScheduledProcedureStepStartDate))
}

// kindOf returns a modality, with one name for the two that orders and devices mix up.
var kindOf = strings.NewReplacer("CR", "DX").Replace

// NumberOf returns the accession number of an entry.
func NumberOf(entry *dicom.Dataset) catalog.OrderNumber { return numberOf(entry) }

func numberOf(set *dicom.Dataset) catalog.OrderNumber {
	issuers := valuesAt(set, dicom.IssuerOfAccessionNumberSequence, dicom.LocalNamespaceEntityID)
	return catalog.OrderNumber{Number: set.String(dicom.AccessionNumber), Issuer: cmp.Or(issuers...)}
}

// sharesIssuer reports whether an entry's accession number has the issuer of an equal number. Unless
// both name one, the issuers of the Patient IDs decide. A missing issuer fits any.
func (o Orders) sharesIssuer(entry *dicom.Dataset, number catalog.OrderNumber, patients ...catalog.PatientKey) bool {
	if own := numberOf(entry).Issuer; own != "" && number.Issuer != "" {
		return own == number.Issuer
	}
	issuer := cmp.Or(entry.String(dicom.IssuerOfPatientID), o.Service.issuerAt(entry.String(dicom.WorklistLabel)))
	return slices.ContainsFunc(patients, func(p catalog.PatientKey) bool { return issuer == "" || p.Issuer == "" || p.Issuer == issuer })
}

// performedFor returns the step that an item of a performed step means, if it has the scanner's own
// Study Instance UID. It returns nothing unless one order of the patient fits.
func (r resolver) performedFor(ctx context.Context, performed, item *dicom.Dataset) (steps []catalog.StepID, _ error) {
	orders, number := Orders{r.svc}, numberOf(item)
	entries, err1 := orders.Numbered(ctx, number.Number)
	examined, err2 := r.of(ctx, performed.String)
	for _, entry := range entries {
		ordered, err := r.of(ctx, entry.String)
		if err = cmp.Or(err2, err); err != nil {
			return nil, err
		}
		fits := func(tag dicom.Tag, in *dicom.Dataset) bool {
			return item.String(tag) == "" || item.String(tag) == in.String(tag)
		}
		isMeant := item.String(dicom.ScheduledProcedureStepID) != "" || kindOf(performed.String(dicom.Modality)) == kindOf(stepOf(entry).String(dicom.Modality))
		if isMeant && catalog.SameID(ordered.now, examined.now) && orders.sharesIssuer(entry, number, examined.named, examined.now) &&
			fits(dicom.RequestedProcedureID, entry) && fits(dicom.ScheduledProcedureStepID, stepOf(entry)) {
			steps = append(steps, catalog.StepID{StudyInstanceUID: itemOf(entry).StudyInstanceUID, ID: itemOf(entry).ScheduledProcedureStepID})
		}
	}
	if len(steps) > 1 {
		steps = nil
	}
	return steps, cmp.Or(err1, err2)
}

// Attachment returns the values of the correction that attaches a study to an order of its patient.
// The principal needs access.Worklist. Errors: ErrDenied, ErrNotFound, ErrConflict.
func (o Orders) Attachment(ctx context.Context, p catalog.Principal, uid, number string) (map[string]string, error) {
	svc := o.Service
	if err := svc.cfg.Guard.Authorize(ctx, p, access.Worklist); err != nil {
		return nil, err
	}
	if err := svc.cfg.Ring.PrepareDecision(ctx, p, uid); err != nil {
		return nil, err
	}
	study, err1 := svc.cfg.Catalog.Study(ctx, uid)
	entries, err2 := o.Numbered(ctx, number)
	if status.IsNotFound(err1) {
		return nil, status.ErrNoStudy
	} else if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	refusal := fmt.Errorf("%w: no order has this accession number; see osteon worklist list --all", status.ErrNotFound)
	for _, entry := range entries {
		if isCovered, err := svc.scopeOf(p, access.Worklist).show(ctx, entry); err != nil {
			return nil, err
		} else if !isCovered {
			continue
		}
		ordered := catalog.PatientKey{ID: entry.String(dicom.PatientID), Issuer: entry.String(dicom.IssuerOfPatientID)}
		isOther := catalog.RuleOf(svc.cfg.Catalog).Conflict(catalog.TraitsIn(entry), catalog.TraitsOf(study.PatientAttributes))
		if catalog.SameID(ordered, study.PatientKey) && !isOther {
			return supplied(entry, study)
		}
		refusal = fmt.Errorf("%w: the order is for another patient; if the study is theirs, first move it with osteon study move", status.ErrConflict)
	}
	return nil, refusal
}

// supplied returns the accession number of an order, and the attributes that its study lacks.
func supplied(entry *dicom.Dataset, study *catalog.Study) (map[string]string, error) {
	own, err := decodeSet(study.StudyAttributes)
	if err != nil {
		return nil, err
	}
	values := map[string]string{dicom.AccessionNumber.Keyword(): entry.String(dicom.AccessionNumber)}
	for tag, from := range map[dicom.Tag]dicom.Tag{
		dicom.ReferringPhysicianName: dicom.ReferringPhysicianName, dicom.StudyDescription: dicom.RequestedProcedureDescription,
	} {
		if text := entry.String(from); text != "" && own.String(tag) == "" && transform.WrongValue(dicom.VROf(tag), text) == "" {
			values[tag.Keyword()] = text
		}
	}
	return values, nil
}
