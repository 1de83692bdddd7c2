package curate

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A revision finds the corrections by which queries agree with the versions that a Resend serves.
type revision struct {
	Resend
	pairs []pair

	patient, study change
	series         map[string]*change
	named          []person // by the further versions
	isSamePerson   bool     // each version describes the person of the served one
	isRedrawn      bool     // a version reads its pixel data in another way
}

// pixelDescription has the attributes that turn the bytes of the pixel data into values.
var pixelDescription = []dicom.Tag{
	dicom.SamplesPerPixel, dicom.PhotometricInterpretation, dicom.PlanarConfiguration, dicom.NumberOfFrames, dicom.Rows, dicom.Columns,
	dicom.BitsAllocated, dicom.BitsStored, dicom.HighBit, dicom.PixelRepresentation, dicom.RescaleIntercept, dicom.RescaleSlope,
	dicom.DoseGridScaling,
}

// isRedrawn reports whether b lacks or changes an attribute of a that decides what the picture shows.
// The header does not have bulk values, so a large palette or overlay counts as changed.
func isRedrawn(a, b *dicom.Dataset) bool {
	return slices.ContainsFunc(a.Elements, func(el dicom.Element) bool {
		isPalette := el.Tag >= dicom.RedPaletteColorLookupTableDescriptor && el.Tag <= dicom.SegmentedAlphaPaletteColorLookupTableData
		isOverlay := el.Tag.Group()&0xFF01 == 0x6000
		if isPalette || isOverlay {
			return el.Bulk != nil || valueOf(&el) != valueOf(b.Get(el.Tag))
		}
		return slices.Contains(pixelDescription, el.Tag) && shortText(a, el.Tag) != shortText(b, el.Tag)
	})
}

// A change is what the further versions say anew about one patient, study or series.
type change struct {
	shownIn string
	now     *dicom.Dataset // the attributes of the newest version
	// tags has the attributes that a version has changed. disputed has those on which instances disagree.
	tags, disputed map[dicom.Tag]bool
	isAmended      bool // an earlier correction applies to the series
}

// valueOf returns an attribute of dicom.Facts in a form that can be compared.
func valueOf(el *dicom.Element) string {
	if el == nil {
		return ""
	}
	text := string(bytes.Trim(el.Value, " \x00"))
	for _, item := range el.Items {
		for i := range item.Elements {
			text += fmt.Sprintf("%v%q", item.Elements[i].Tag, valueOf(&item.Elements[i]))
		}
		text += ";"
	}
	return text
}

// note adds an instance. was is nil for one that stays as it is.
func (c *change) note(level catalog.Level, was, now *dicom.Dataset) {
	if c.now == nil {
		c.now, c.tags, c.disputed = now, map[dicom.Tag]bool{}, map[dicom.Tag]bool{}
	}
	for _, tag := range dicom.IndexedAttributes(int(level)) {
		value := valueOf(now.Get(tag))
		if was != nil && dicom.CorrectableLevel(tag) == int(level) && value != valueOf(was.Get(tag)) {
			c.tags[tag] = true
		}
		c.disputed[tag] = c.disputed[tag] || value != valueOf(c.now.Get(tag))
	}
}

// agreed returns the changed attributes on which all instances agree.
func (c *change) agreed() []dicom.Tag {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.tags)), func(tag dicom.Tag) bool { return c.disputed[tag] })
}

// encode returns an attribute set with the agreed values on top.
func (c *change) encode(base []byte) ([]byte, error) {
	set, err := dicom.Decode(base, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, err
	}
	for _, tag := range c.agreed() {
		set.Set(*cmp.Or(c.now.Get(tag), &dicom.Element{Tag: tag, VR: dicom.VROf(tag)}))
	}
	if charset := c.now.Get(dicom.SpecificCharacterSet); charset != nil {
		set.Set(*charset)
	}
	return set.Encode(nil, dicom.ExplicitVRLittleEndian)
}

func (v *revision) read(ctx context.Context) error {
	v.series, v.isSamePerson = map[string]*change{}, true
	rule := catalog.RuleOf(v.service.catalog)
	return v.compare(ctx, v.pairs, func(p pair, before, after *dicom.Dataset) error {
		was, err1 := dicom.ExtractFacts(before)
		now, err2 := dicom.ExtractFacts(after)
		if err := cmp.Or(err1, err2); err != nil {
			return fmt.Errorf("%w: %w", status.ErrMalformed, err)
		}
		old, named := catalog.TraitsIn(was.Patient), person{p.now.Instance.PatientKey, catalog.TraitsIn(now.Patient)}
		if len(v.named) < 2 && !slices.Contains(v.named, named) {
			v.named = append(v.named, named)
		}
		v.isSamePerson = v.isSamePerson && !p.isRenamed && named.PatientKey == p.was.Instance.PatientKey &&
			(old == named.Traits || rule.Same(old, named.Traits))
		v.isRedrawn = v.isRedrawn || isRedrawn(before, after) || isRedrawn(after, before)
		if p.now.StudyInstanceUID == p.item.StudyInstanceUID { // a moved series says nothing about its new study
			v.patient.note(catalog.LevelPatient, was.Patient, now.Patient)
			v.study.note(catalog.LevelStudy, was.Study, now.Study)
		}
		if was.SeriesInstanceUID != now.SeriesInstanceUID { // a new series describes itself
			return nil
		}
		series := cmp.Or(v.series[now.SeriesInstanceUID], &change{shownIn: p.now.StudyInstanceUID})
		series.isAmended = p.now.Amendment != nil && len(p.now.Amendment.SeriesAttributes) > 0
		series.note(catalog.LevelSeries, was.Series, now.Series)
		v.series[now.SeriesInstanceUID] = series
		return nil
	})
}

// eachKept calls f with the served instances that the Resend does not replace, until f returns false.
func (v *revision) eachKept(ctx context.Context, study, series string, f func(catalog.Shown) (bool, error)) error {
	replaced := map[string]bool{}
	for _, p := range v.pairs {
		replaced[p.now.SOPInstanceUID] = true
	}
	for in, err := range v.service.catalog.Served(ctx, study, series) {
		more := err == nil
		if more && !replaced[in.SOPInstanceUID] {
			more, err = f(in)
		}
		if !more || err != nil {
			return err
		}
	}
	return nil
}

// addTo adds the corrections to a Decision that serves the versions.
func (v *revision) addTo(ctx context.Context, d *Decision) error {
	if err := v.read(ctx); err != nil {
		return err
	}
	var disputed []string
	var overrules, overrulesPerson bool
	add := func(c *change, made catalog.Correction) (err error) {
		for tag := range c.tags {
			if c.disputed[tag] && c.isAmended {
				return fmt.Errorf("%w: only a part of a corrected series has a new %s; send the whole series again, or undo its correction",
					status.ErrConflict, tag.Keyword())
			} else if c.disputed[tag] {
				disputed = append(disputed, tag.Keyword())
			}
		}
		if len(c.agreed()) > 0 {
			isRuled, err1 := catalog.HasRuled(ctx, v.service.catalog.Reader, made.Study, made.Series, c.agreed())
			isDecided, err2 := catalog.HasDecided(ctx, v.service.catalog.Reader, made.Study, made.Series, c.agreed())
			if err = cmp.Or(err1, err2); err == nil {
				made.Attributes, err = c.encode(nil)
			}
			d.with, overrules, overrulesPerson = append(d.with, made), overrules || isRuled, overrulesPerson || isDecided
		}
		return err
	}
	err := add(&v.study, catalog.Correction{Kind: catalog.CorrectStudy, Study: v.items[0].StudyInstanceUID})
	for _, uid := range slices.Sorted(maps.Keys(v.series)) {
		c := v.series[uid]
		if err == nil && len(c.agreed()) > 0 {
			err = v.noteKept(ctx, uid, c)
		}
		err = cmp.Or(err, add(c, catalog.Correction{Kind: catalog.CorrectSeries, Study: c.shownIn, Series: uid}))
	}
	if slices.Sort(disputed); len(disputed) > 0 {
		d.warnings = append(d.warnings, "The images now disagree on these attributes, and searches keep the earlier value: "+
			strings.Join(slices.Compact(disputed), ", ")+".")
	}
	if err == nil && !overrules {
		overrules, err = v.changesRuledPatient(ctx)
	}
	if overrules {
		d.warnings = append(d.warnings, "The new values replace those of a rule for the device, and the rule does not apply again. "+
			"Check them, and use osteon study correct if they need the rule's repair.")
	}
	d.isPlain = v.isSamePerson && !v.isRedrawn && len(disputed) == 0 && !overrules && !overrulesPerson
	return cmp.Or(err, v.addMove(ctx, d))
}

// changesRuledPatient reports whether the versions change an attribute of the patient that a rule has changed.
func (v *revision) changesRuledPatient(ctx context.Context) (bool, error) {
	stored, move, err := v.service.catalog.StudyAsStored(ctx, v.items[0].StudyInstanceUID)
	if move == nil || !move.IsAutomatic() || !strings.HasPrefix(move.Why, catalog.RuleReason) {
		return false, err
	}
	return slices.ContainsFunc(v.patient.agreed(), func(tag dicom.Tag) bool {
		return !bytes.Equal(catalog.TextIn(stored.PatientAttributes, tag), catalog.TextIn(move.PatientAttributes, tag))
	}), nil
}

// noteKept keeps a correction from overwriting the instances of a series that were not sent again.
func (v *revision) noteKept(ctx context.Context, series string, c *change) error {
	return v.eachKept(ctx, c.shownIn, series, func(in catalog.Shown) (bool, error) {
		header, err := v.service.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(in.Located))
		if err != nil {
			return false, err
		}
		facts, err := dicom.ExtractFacts(header)
		if err == nil {
			c.note(catalog.LevelSeries, nil, facts.Series)
		}
		return len(c.agreed()) > 0, err
	})
}

// addMove gives the study the patient whom the versions describe. Where that is not plainly right,
// it leaves their questions about the patient open.
func (v *revision) addMove(ctx context.Context, d *Decision) error {
	s, uid := v.service, v.items[0].StudyInstanceUID
	stray := slices.IndexFunc(v.pairs, func(p pair) bool { return p.isRenamed && !p.isOutdated && p.now.Whose.Stray })
	if len(v.named) == 0 {
		return nil
	} else if stray < 0 {
		if err := v.refuseFormerPatient(ctx, uid); err != nil || len(v.patient.agreed()) == 0 {
			return err
		}
	}
	study, err1 := s.catalog.Study(ctx, uid)
	verdict, err2 := s.verdict(ctx, uid)
	claim, err3 := s.catalog.Claim(ctx, uid)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return err
	}
	to := v.named[0]
	move := catalog.Correction{Kind: catalog.MoveStudy, Study: uid, To: to.PatientKey, Why: d.Why}
	isRight, err := len(v.named) == 1 && to.ID != "" && v.patient.now != nil, error(nil)
	switch {
	case isRight && stray >= 0:
		move.QC, move.Version = catalog.QCPatient, v.pairs[stray].item.Version
		move.PatientAttributes, err1 = v.patient.now.Encode(nil, dicom.ExplicitVRLittleEndian)
		isRight, err2 = v.isWhollyOf(ctx, uid, to)
		err = cmp.Or(err1, err2)
	case isRight:
		if claim.Doubt.Move != [16]byte{} && !claim.Moved() { // a rule has replaced the ID that the device sends
			move.To = claim.Named
		}
		isRight = move.To == study.PatientKey && verdict.Kind == 0
		move.PatientAttributes, err = v.patient.encode(study.PatientAttributes)
	}
	if isRight {
		d.move = &Decision{Correction: move, New: true}
	} else if stray >= 0 {
		d.warnings = append(d.warnings, "The study keeps its patient, because not all of it is plainly the other person's. "+
			"Quality control asks about these images next.")
	} else {
		d.warnings = append(d.warnings, "The study keeps the name, birth date and sex that it has. Use osteon patient correct to change them.")
	}
	return err
}

// refuseFormerPatient refuses versions that name the patient whom an earlier decision took the study from.
// They would be served under the wrong name.
func (v *revision) refuseFormerPatient(ctx context.Context, uid string) error {
	c := v.service.catalog
	i := slices.IndexFunc(v.pairs, func(p pair) bool {
		return p.was != nil && !p.isRenamed && p.now.Instance.PatientKey.ID != "" && !catalog.SameID(p.now.Instance.PatientKey, p.was.Instance.PatientKey)
	})
	if i < 0 {
		return nil
	}
	study, err1 := c.Study(ctx, uid)
	named, err2 := c.Survivor(ctx, v.pairs[i].now.Instance.PatientKey)
	if err := cmp.Or(err1, err2); err != nil || catalog.SameID(named, study.PatientKey) {
		return err
	}
	return fmt.Errorf("%w: these images name the study's former patient; if that is right, undo the earlier answer or move the study first", status.ErrConflict)
}

// isWhollyOf reports whether all images of a study are replaced, and the ID of their person is not
// known as somebody else's.
func (v *revision) isWhollyOf(ctx context.Context, study string, to person) (bool, error) {
	c := v.service.catalog
	refs, err1 := catalog.OrderRefsOf(ctx, c.Reader, study)
	isTaken, err2 := isAnothersID(ctx, c.Reader, study, to)
	series, err3 := v.service.matchesOf(ctx, c.Reader, catalog.LevelSeries, study)
	isWhole := refs.Images > 0
	err4 := v.eachKept(ctx, study, "", func(in catalog.Shown) (bool, error) {
		isWhole = isWhole && slices.ContainsFunc(series, func(m *catalog.Match) bool {
			return m.SeriesInstanceUID == in.Instance.SeriesInstanceUID && catalog.IsNote(m.Attributes.String(dicom.Modality))
		})
		return isWhole, nil
	})
	return isWhole && !isTaken, cmp.Or(err1, err2, err3, err4)
}
