package migrate

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/migrate/idmap"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/peer"
	"osteon/raft/catalog"
)

// This file finds out who the patients of an ID table are.

func (s *Service) tableConfig() idmap.Config {
	return idmap.Config{Catalog: s.cfg.Catalog, Curate: s.cfg.Curate}
}

// planTable reads and checks the ID table of a request.
func (s *Service) planTable(ctx context.Context, by catalog.Principal, source peer.Archive, issuer string, r Request) (*idmap.Plan, error) {
	table, err := idmap.Parse(r.Mapping, issuer, s.cfg.Issuer)
	if err != nil {
		return nil, err
	}
	lookup := &patientLookup{source: source, issuer: issuer, now: s.cfg.Now}
	plan, err := idmap.NewPlan(ctx, s.tableConfig(), by, idmap.Check{
		Source: r.Source, Table: table, Consent: r.Consent, Describe: s.describePatient, Ask: lookup.ask,
		Watch: func(p idmap.Progress) { s.tables.Store(r.Source, p) },
	})
	if err == nil && plan.Refusal != "" && lookup.stopped != "" {
		plan.Refusal += " (" + lookup.stopped + ")"
	}
	return plan, err
}

// TableProgress tells how far a Start or Preview at this node has come with the ID table of a source.
// The result is zero if none is running. The principal needs access.Observe.
func (s *Service) TableProgress(ctx context.Context, by catalog.Principal, source string) (idmap.Progress, error) {
	if err := s.cfg.Guard.Authorize(ctx, by, access.Observe); err != nil {
		return idmap.Progress{}, err
	}
	stored, _ := s.tables.Load(source)
	p, _ := stored.(idmap.Progress)
	return p, nil
}

// describePatient returns a patient's traits from ADT messages and from studies not yet copied.
func (s *Service) describePatient(ctx context.Context, key catalog.PatientKey) (traits []catalog.Traits, err error) {
	stated, err := registered(ctx, s.cfg.Catalog.Reader, key)
	if err != nil {
		return nil, err
	}
	if stated != (catalog.Traits{}) {
		traits = append(traits, stated)
	}
	for study, err := range s.ledger.Find(ctx, ledger.ByPatientID, key.ID, false) {
		if err != nil {
			return nil, err
		}
		if study.Patient == key {
			traits = append(traits, catalog.TraitsOf(study.Attributes))
		}
	}
	return traits, nil
}

// A patientLookup asks a source for single patients, until a query fails or its limits are reached.
type patientLookup struct {
	source peer.Archive
	issuer string
	now    func() time.Time

	queries int
	took    time.Duration
	stopped string // why the source is no longer asked
}

func (l *patientLookup) ask(ctx context.Context, key catalog.PatientKey) (traits []catalog.Traits) {
	if l.stopped != "" || strings.ContainsAny(key.ID, "*?") { // a query reads these as wildcards
		return nil
	}
	if l.queries++; l.queries > lookupsMax {
		l.stopped = fmt.Sprintf("the source was asked for only %d patients", lookupsMax)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout-l.took)
	defer cancel()
	keys, began := dicom.ItemWith(dicom.PatientID, key.ID), l.now()
	for _, tag := range []dicom.Tag{dicom.StudyInstanceUID, dicom.IssuerOfPatientID, dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex} {
		keys.SetStrings(tag)
	}
	_, err := l.source.Studies(ctx, keys, func(d *dicom.Dataset) error {
		if d.String(dicom.PatientID) == key.ID && cmp.Or(d.String(dicom.IssuerOfPatientID), l.issuer) == key.Issuer {
			traits = append(traits, catalog.TraitsIn(d))
		}
		return nil
	})
	if l.took += l.now().Sub(began); err != nil {
		l.stopped = "the source could not be asked for every patient: " + notify.Reason(err)
		return nil
	}
	return traits
}
