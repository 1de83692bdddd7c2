package fhir

import (
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// This file handles the studies whose patient is in question, or that are not whole.

type annotation struct {
	Text string `json:"text"`
}

func (q *request) cautions() *query.Cautions {
	if q.cautioned == nil {
		q.cautioned = q.cfg.Archive.Queries().Cautions(q.who, access.Query)
	}
	return q.cautioned
}

// notesOn returns the warnings about a study.
func (q *request) notesOn(study string) (notes []annotation, err error) {
	caution, err := q.cautions().Of(q.ctx, study, "")
	for _, text := range caution.Texts() {
		notes = append(notes, annotation{text})
	}
	return notes, err
}

// judge adds the verdict on a study to the answer, and returns the notes that say what it lacks.
// Call it before the study's instances are listed.
func (q *request) judge(study string) (notes []annotation, _ error) {
	v, err := q.panel.Judge(q.ctx, study)
	q.verdict.Add(v)
	v.Behind = 0
	for _, r := range v.Reasons() {
		if r.Code == verdict.CodeUncopied { // FHIR does not ask the old archive for it
			r.Text = "A migration has not copied this study yet, so series may be left out. Retrieve it over DICOMweb to get them."
		}
		notes = append(notes, annotation{r.Text})
		q.warn("ImagingStudy/" + study + ": " + r.Text)
	}
	return notes, err
}

// traitsOf returns the name, birth date and sex of a patient. None comes from a doubted study.
func (q *request) traitsOf(p *patient) (catalog.Traits, error) {
	if p.traits == nil {
		traits, err := q.readTraits(p)
		if err != nil {
			return traits, err
		}
		p.traits = &traits
	}
	return *p.traits, nil
}

func (q *request) readTraits(p *patient) (catalog.Traits, error) {
	d := p.attributes
	shown := catalog.TraitsIn(d)
	known, err := q.cfg.Archive.Identities().Traits(q.ctx, p.key)
	if known == shown || err != nil { // a doubt would change nothing, so no study is judged
		return shown, err
	}
	var claims []catalog.Claim
	err = q.withCatalog(func(r *catalog.Reader) (err error) {
		claims, err = r.Claims(q.ctx, p.key)
		return err
	})
	anyDoubted := err == nil && slices.ContainsFunc(claims, func(c catalog.Claim) (doubted bool) {
		doubted, err = q.cautions().Doubted(q.ctx, c.Doubt.Study)
		return doubted || err != nil
	})
	if anyDoubted && err == nil {
		return known, nil
	}
	return shown, err
}
