package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/status"
	"osteon/node/config"
	"osteon/node/typed"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file searches an archive whose Patient IDs may mean other people than ours do.

// outsideMatchesMax keeps a broad search from listing a whole archive.
const outsideMatchesMax = 200

// An outsideArchive is a registered AE that this ring can call.
type outsideArchive struct {
	Title    string `json:"title"`
	DICOMweb bool   `json:"dicomweb"`
}

type outsideSearch struct {
	// Keys are those of a FindRequest. At least one is required.
	Keys []string `json:"keys"`
}

type outsideMatches struct {
	Matches []outsideStudy `json:"matches"`
	// More is set if the archive has, or may have, further matches.
	More bool `json:"more"`
}

// An outsideStudy is a study of another archive, with the patients under whom it could be filed.
type outsideStudy struct {
	RemoteStudy
	Description string `json:"description"`
	BirthDate   string `json:"birth_date"`
	Sex         string `json:"sex"`
	// Ours is the patient of this ring who has the same ID, if there is one.
	Ours *ourPatient `json:"ours,omitempty"`
	// Filed is the patient under whom this ring has the study, or a part of it.
	Filed *ourPatient `json:"filed,omitempty"`
	// Apart is the ID and issuer that keep the study apart from this ring's patients.
	Apart string `json:"apart"`

	// named is the patient whom a plain store would choose.
	named, apart catalog.PatientKey
}

type ourPatient struct {
	Patient   string `json:"patient"`
	Name      string `json:"name"`
	BirthDate string `json:"birth_date"`
	Sex       string `json:"sex"`
	// Alike is set if the study's name, birth date and sex agree with these.
	Alike bool `json:"alike"`

	// asked differs from key if it was merged into key.
	key, asked catalog.PatientKey
}

func (s outsideStudy) traits() catalog.Traits {
	return catalog.Traits{Name: s.PatientName, BirthDate: s.BirthDate, Sex: s.Sex}
}

// isSamePerson is for two archives, whose equal IDs prove nothing.
func isSamePerson(rule catalog.Rule, a, b catalog.Traits) bool {
	return rule.Knows(a) && rule.Same(a, b) && a.BirthDate == b.BirthDate
}

func (h *exchangeAPI) archives(call) ([]outsideArchive, error) {
	list := []outsideArchive{}
	for _, ae := range h.registry.AEs() {
		_, err := setting.WebPeers.Key(ae.Title).Get(h.member.Catalog())
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return nil, err
		}
		if isWeb := err == nil; isWeb || len(ae.Addresses) > 0 {
			list = append(list, outsideArchive{ae.Title, isWeb})
		}
	}
	return list, nil
}

func outsideKeys(texts []string) (*dicom.Dataset, error) {
	keys, selects := new(dicom.Dataset), false
	for _, tag := range []dicom.Tag{
		dicom.StudyInstanceUID, dicom.StudyDate, dicom.StudyDescription, dicom.ModalitiesInStudy,
		dicom.AccessionNumber, dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances,
		dicom.PatientID, dicom.IssuerOfPatientID, dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex,
	} {
		keys.SetStrings(tag)
	}
	for _, text := range texts {
		tag, values, err := typed.Key(text)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
		}
		keys.SetStrings(tag, values...)
		selects = selects || len(values) > 0
	}
	if !selects {
		return nil, fmt.Errorf("%w: give something to search for, such as a name, an ID or a date", config.ErrUsage)
	}
	return keys, nil
}

func (h *exchangeAPI) search(c call, req outsideSearch) (outsideMatches, error) {
	found, err := h.searchOutside(c, req.Keys)
	for _, s := range found.Matches {
		for _, p := range []*ourPatient{s.Ours, s.Filed} {
			if p != nil && !slices.Contains(c.visit.subjects, access.Subject{Patient: p.key}) {
				c.visit.subjects = append(c.visit.subjects, access.Subject{Patient: p.key})
			}
		}
	}
	slices.SortStableFunc(found.Matches, func(a, b outsideStudy) int { return cmp.Compare(b.Date, a.Date) })
	return found, err
}

func (h *exchangeAPI) searchOutside(c call, texts []string) (outsideMatches, error) {
	keys, err := outsideKeys(texts)
	if err != nil {
		return outsideMatches{}, err
	}
	source, err := h.session(c)
	if err != nil {
		return outsideMatches{}, err
	}
	defer source.Close(c.ctx)
	ae, _ := h.registry.AE(c.path("title"))
	matches := []outsideStudy{}
	for set, err := range findWithIssuer(c.ctx, source, keys, ae.Issuer) {
		if len(matches) == outsideMatchesMax || errors.As(err, new(*exchange.UnprovenError)) {
			return outsideMatches{matches, true}, nil
		}
		var study outsideStudy
		if err == nil {
			study, err = h.outsideStudy(c.ctx, ae, set)
		}
		if err != nil {
			return outsideMatches{}, err
		}
		matches = append(matches, study)
	}
	return outsideMatches{Matches: matches}, nil
}

func (h *exchangeAPI) outsideStudy(ctx context.Context, ae catalog.AE, set *dicom.Dataset) (s outsideStudy, err error) {
	s.Description = set.String(dicom.StudyDescription)
	s.BirthDate, s.Sex = set.String(dicom.PatientBirthDate), set.String(dicom.PatientSex)
	if s.RemoteStudy, err = h.remoteStudy(ctx, set); err == nil {
		s.Filed, err = h.filedUnder(ctx, s)
	}
	if err != nil || s.PatientID == "" {
		return s, err
	}
	issuer := cmp.Or(set.String(dicom.IssuerOfPatientID), ae.Issuer)
	s.named = catalog.PatientKey{ID: s.PatientID, Issuer: cmp.Or(issuer, h.issuer)}
	s.Ours, err = h.ourPatient(ctx, s.named, s.traits())
	// An ID without an issuer stays apart even if it is free, because we may give it out later.
	if s.apart = s.named; err == nil && (issuer == "" || s.Ours != nil) {
		err = h.setApart(ctx, &s, ae.Title)
	}
	s.Apart = patientText(s.apart)
	return s, err
}

// setApart finds an issuer under which the study's ID is neither another person's, nor merged into
// one of our patients. It offers the survivor of such a merge as Ours.
func (h *exchangeAPI) setApart(ctx context.Context, s *outsideStudy, title string) error {
	s.apart.Issuer = "FROM-" + title // a hospital may use one word as its issuer and as an AE title
	for n := 2; ; n++ {
		p, err := h.ourPatient(ctx, s.apart, s.traits())
		if err != nil || p == nil {
			return err
		}
		isUnchanged := s.traits() == catalog.Traits{Name: p.Name, BirthDate: p.BirthDate, Sex: p.Sex}
		if p.key == s.apart && (p.Alike || isUnchanged) {
			return nil
		}
		if p.Alike && (s.Ours == nil || !s.Ours.Alike) {
			s.Ours = p
		}
		s.apart.Issuer = fmt.Sprintf("FROM-%s-%d", title, n)
	}
}

// filedUnder returns nil if the ring has nothing of the study.
func (h *exchangeAPI) filedUnder(ctx context.Context, s outsideStudy) (*ourPatient, error) {
	stored, err := h.backlog.Study(ctx, backlog.AboutStudy(s.Study))
	if status.IsNotFound(err) || err == nil && stored.Versions == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	key, t := stored.PatientKey, catalog.TraitsOf(stored.PatientAttributes)
	alike := t == s.traits() || isSamePerson(h.identities.Rule(), t, s.traits())
	return &ourPatient{patientText(key), t.Name, t.BirthDate, t.Sex, alike, key, key}, nil
}

// ourPatient returns nil if neither a study nor the patient registry knows the key.
func (h *exchangeAPI) ourPatient(ctx context.Context, asked catalog.PatientKey, theirs catalog.Traits) (*ourPatient, error) {
	key, err := h.member.Catalog().Survivor(ctx, asked)
	if err != nil {
		return nil, err
	}
	studies, attributes, err := h.member.Catalog().Patient(ctx, key)
	if err != nil && !status.IsNotFound(err) {
		return nil, err
	}
	t, err := h.identities.Traits(ctx, key)
	if err != nil || studies == 0 && key == asked && t == (catalog.Traits{}) {
		return nil, err
	}
	t = cmp.Or(t, catalog.TraitsOf(attributes))
	return &ourPatient{patientText(key), t.Name, t.BirthDate, t.Sex, isSamePerson(h.identities.Rule(), t, theirs), key, asked}, nil
}
