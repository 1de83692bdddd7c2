package workflow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A record of work keeps the patient as its sender named them. Each read applies the merges and
// corrections in force, so undoing one needs no change to the record.

// unknownName stands in for a deleted name, because a modality refuses an entry without one.
const unknownName = "UNKNOWN"

var (
	demographicTags = []dicom.Tag{dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex}
	patientTags     = append([]dicom.Tag{dicom.PatientID, dicom.IssuerOfPatientID}, demographicTags...)
)

// A Registry knows what the hospital last said of a patient. An Overlay may implement it.
type Registry interface {
	// Demographics returns the name, birth date and sex, as far as they are known.
	Demographics(ctx context.Context, patient catalog.PatientKey) (map[dicom.Tag]string, error)
}

// A RetiredRegistry knows who had an ID before its merge. An Overlay may implement it.
type RetiredRegistry interface {
	Retired(ctx context.Context, patient catalog.PatientKey) (catalog.Traits, error)
}

// A patient is the person behind the ID that a record names.
type patient struct {
	named, now catalog.PatientKey
	// corrected has the demographics from merges and corrections, registered those of the Registry.
	corrected, registered map[dicom.Tag]string
}

// A resolver looks up the patients of one call.
type resolver struct {
	svc   *Service
	cache map[catalog.PatientKey]*patient
}

func (svc *Service) newResolver() resolver {
	return resolver{svc, map[catalog.PatientKey]*patient{}}
}

// issuerAt returns the issuer of the IDs that an AE sends without one.
func (svc *Service) issuerAt(title string) string {
	ae, _ := svc.cfg.Guard.Directory().Lookup(title)
	return cmp.Or(ae.Issuer, svc.cfg.Issuer)
}

// stamp gives a Patient ID an issuer, unless it has one.
func stamp(set *dicom.Dataset, issuer string) {
	if issuer != "" && set.String(dicom.PatientID) != "" && set.String(dicom.IssuerOfPatientID) == "" {
		set.SetStrings(dicom.IssuerOfPatientID, issuer)
	}
}

// of returns the patient of a record. The label of a fetched entry is the title of its source.
func (r resolver) of(ctx context.Context, text func(dicom.Tag) string) (*patient, error) {
	named := catalog.PatientKey{ID: text(dicom.PatientID), Issuer: text(dicom.IssuerOfPatientID)}
	if named.ID == "" {
		return &patient{named: named, now: named}, nil
	}
	if named.Issuer == "" {
		named.Issuer = r.svc.issuerAt(text(dicom.WorklistLabel))
	}
	if p := r.cache[named]; p != nil {
		return p, nil
	}
	now, err := r.svc.cfg.Catalog.CorrectedPatient(ctx, named)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", status.ErrResources, err)
	}
	p := &patient{named: named, now: now.Key}
	if p.corrected, err = demographicsOf(now); err != nil {
		return nil, err
	}
	if len(r.cache) == patientsCachedMax {
		clear(r.cache)
	}
	r.cache[named] = p
	return p, nil
}

// ofBody is of for an encoded record. It allocates nothing for a cached patient.
func (r resolver) ofBody(ctx context.Context, body []byte) (*patient, error) {
	id, issuer := catalog.TextIn(body, dicom.PatientID), catalog.TextIn(body, dicom.IssuerOfPatientID)
	if p := r.cache[catalog.PatientKey{ID: string(id), Issuer: string(issuer)}]; p != nil && len(issuer) > 0 {
		return p, nil
	}
	return r.of(ctx, textsOf(body))
}

func textsOf(body []byte) func(dicom.Tag) string {
	return func(tag dicom.Tag) string { return string(catalog.TextIn(body, tag)) }
}

func demographicsOf(p catalog.CorrectedPatient) (map[dicom.Tag]string, error) {
	if len(p.Attributes) == 0 {
		return nil, nil
	}
	set, err := decodeSet(p.Attributes)
	if err != nil {
		return nil, err
	}
	values := map[dicom.Tag]string{}
	for _, tag := range demographicTags {
		if p.Whole || set.Get(tag) != nil {
			values[tag] = string(catalog.TextIn(p.Attributes, tag))
		}
	}
	return values, nil
}

// values returns the patientTags that a record of p shows now.
func (r resolver) values(ctx context.Context, p *patient, text func(dicom.Tag) string) (_ map[dicom.Tag]string, err error) {
	if o := r.svc.overlay.Load(); o != nil && p.registered == nil && p.now.ID != "" {
		if registry, ok := (*o).(Registry); ok {
			if p.registered, err = registry.Demographics(ctx, p.now); err != nil {
				return nil, fmt.Errorf("%w: %w", status.ErrResources, err)
			}
		}
	}
	values := map[dicom.Tag]string{dicom.PatientID: p.now.ID, dicom.IssuerOfPatientID: p.now.Issuer}
	for _, tag := range demographicTags {
		values[tag] = text(tag)
	}
	if len(p.corrected)+len(p.registered) == 0 {
		return values, nil
	}
	own := maps.Clone(values)
	maps.Copy(values, p.corrected)
	maps.Copy(values, p.registered)
	if other, err := r.otherPerson(ctx, p, traitsIn(own), traitsIn(values)); other || err != nil {
		return own, err
	}
	if values[dicom.PatientName] == "" && text(dicom.PatientName) != "" {
		values[dicom.PatientName] = unknownName
	}
	return values, nil
}

func traitsIn(values map[dicom.Tag]string) catalog.Traits {
	return catalog.Traits{Name: values[dicom.PatientName], BirthDate: values[dicom.PatientBirthDate], Sex: values[dicom.PatientSex]}
}

// otherPerson reports whether a record describes somebody else than the patient whom its ID names.
// The ID may be mistyped, and renaming would hide that. The patient's studies tell who they were
// before a correction or a merge.
func (r resolver) otherPerson(ctx context.Context, p *patient, stated, present catalog.Traits) (bool, error) {
	rule := catalog.RuleOf(r.svc.cfg.Catalog)
	if !rule.Conflict(stated, present) {
		return false, nil
	}
	claims, err := r.svc.cfg.Catalog.Claims(ctx, p.now)
	if err != nil {
		return false, fmt.Errorf("%w: %w", status.ErrResources, err)
	}
	other := p.now == p.named
	if o := r.svc.overlay.Load(); o != nil && !other {
		if registry, ok := (*o).(RetiredRegistry); ok {
			former, err := registry.Retired(ctx, p.named)
			if err != nil {
				return false, fmt.Errorf("%w: %w", status.ErrResources, err)
			}
			if other = rule.Conflict(former, stated); former.Name != "" && rule.Same(former, stated) {
				return false, nil
			}
		}
	}
	for _, c := range claims {
		if c.Doubt.Kind != 0 || c.Named != p.named || !rule.Knows(c.Own) {
			continue
		}
		if other = rule.Conflict(c.Own, stated); !other {
			break
		}
	}
	return other, nil
}

// follow writes the present patient into a data set.
func (r resolver) follow(ctx context.Context, set *dicom.Dataset) (*patient, error) {
	p, err := r.of(ctx, set.String)
	if err != nil {
		return nil, err
	}
	values, err := r.values(ctx, p, set.String)
	for tag, text := range values {
		if set.String(tag) != text {
			set.SetStrings(tag, text)
		}
	}
	if p.now.Issuer != p.named.Issuer {
		set.Remove(dicom.IssuerOfPatientIDQualifiersSequence)
	}
	return p, err
}

// FollowPatient writes the present ID, issuer, name, birth date and sex into the data set of a
// stored record. It serves the ring's own work, so it checks no permission.
func (svc *Service) FollowPatient(ctx context.Context, set *dicom.Dataset) error {
	_, err := svc.newResolver().follow(ctx, set)
	return err
}

// keepNamed restores the stored values that a client only sent back as a read showed them.
// Otherwise the record would stay with the survivor when a merge is undone.
func (r resolver) keepNamed(ctx context.Context, stored, changed *dicom.Dataset) error {
	shown := stored.Clone()
	was, err := r.follow(ctx, shown)
	if err != nil {
		return err
	}
	is, err := r.of(ctx, changed.String)
	if err != nil || is.named != was.now {
		return err
	}
	tags := patientTags
	if was.named == was.now {
		tags = demographicTags
	}
	for _, tag := range tags {
		if text := changed.String(tag); text == shown.String(tag) && text != stored.String(tag) {
			changed.SetStrings(tag, stored.String(tag))
		}
	}
	return nil
}

// issuedBy reports whether the patient's first or present ID may be one of an issuer.
func (p *patient) issuedBy(issuer string) bool {
	return issuer == "" || p.now.Issuer == "" || p.now.Issuer == issuer || p.named.Issuer == issuer
}

// foreignTo reports whether two patients are different people of different hospitals.
func (p *patient) foreignTo(other *patient) bool {
	return !p.issuedBy(other.named.Issuer) && !p.issuedBy(other.now.Issuer)
}

// A patientFilter matches the patientTags of a query against the present patient of a record.
type patientFilter struct {
	resolver
	filter *catalog.Filter // nil if the query asks nothing about the patient
	// ids caches which IDs match, so that most records are ruled out without further work.
	ids map[string]bool
}

// splitPatient takes the patientTags out of the keys. required is as for catalog.Filter.Optional.
func (r resolver) splitPatient(keys []catalog.Key, how catalog.Extended, required func(dicom.Tag) bool) (others []catalog.Key, f patientFilter, err error) {
	var own []catalog.Key
	for _, k := range keys {
		if !slices.Contains(patientTags, k.Tag) {
			others = append(others, k)
		} else if len(k.Values) > 0 {
			own = append(own, k)
		}
	}
	if len(own) == 0 {
		return others, f, nil
	}
	filter, err := catalog.NewExtendedFilter(own, how)
	if err != nil {
		return nil, f, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	return others, patientFilter{r, filter.Optional(required), map[string]bool{}}, nil
}

func (f patientFilter) match(ctx context.Context, body []byte) (bool, error) {
	if f.filter == nil {
		return true, nil
	}
	p, err := f.ofBody(ctx, body)
	if err != nil {
		return false, err
	}
	ok, known := f.ids[p.now.ID]
	if !known {
		if ok = f.filter.MatchText(dicom.PatientID, p.now.ID); len(f.ids) < patientsCachedMax {
			f.ids[p.now.ID] = ok
		}
	}
	if !ok {
		return false, nil
	}
	values, err := f.values(ctx, p, textsOf(body))
	for tag, text := range values {
		ok = ok && f.filter.MatchText(tag, text)
	}
	return ok, err
}
