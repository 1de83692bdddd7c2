package transfer

import (
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/migrate"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// openMigrations connects the jobs that copy other archives.
func (s *Services) openMigrations(cfg Config) {
	a := cfg.Archive
	s.migrations = migrate.New(migrate.Config{
		Catalog: cfg.Catalog, Ring: a.Ring(), Guard: a.Guard(), Curate: a.Curation(), Open: s.Peers.For(a.Ring().AsSystem()).Open,
		Ready: a.Backlog().Ready, Expected: cfg.expectedIDs, SetIssuer: cfg.setIssuer, Issuer: cfg.Settings.Issuer,
		Applied: a.Backlog().AwaitStudy, AskDistance: cfg.AskDistance, Zone: cfg.LocalTime, Now: cfg.Env.Now, Log: cfg.Env.Log,
	})
	s.loops = append(s.loops, s.migrations.Run)
}

// Migrations returns the service that copies other archives.
func (s *Services) Migrations() *migrate.Service { return s.migrations }

// expectedIDs returns the Patient IDs on the worklist, each followed by those linked to it.
func (cfg Config) expectedIDs(ctx context.Context) (ids []string, err error) {
	patients, err := cfg.Archive.Workflow().ExpectedPatients(ctx)
	for _, patient := range patients {
		ids = append(ids, patient.ID)
		keys := []catalog.PatientKey{patient}
		if patient.Issuer == "" && cfg.Settings.Issuer != "" {
			keys = append(keys, catalog.PatientKey{Issuer: cfg.Settings.Issuer, ID: patient.ID})
		}
		for _, key := range keys {
			linked, err := cfg.Archive.Identities().Linked(ctx, key)
			if err != nil {
				return nil, err
			}
			for _, other := range linked {
				if other.ID != patient.ID {
					ids = append(ids, other.ID)
				}
			}
		}
	}
	return ids, err
}

// setIssuer writes an issuer into the ring's record of an AE.
func (cfg Config) setIssuer(ctx context.Context, by catalog.Principal, title, issuer string) error {
	all, err := cfg.Catalog.AEs(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(ae catalog.AE) bool { return ae.Title == title })
	if i < 0 {
		return fmt.Errorf("%w: %s is registered in this node's configuration; set its issuer there", status.ErrConflict, title)
	}
	all[i].Issuer = issuer
	return cfg.Archive.Ring().ProposeAs(ctx, by, catalog.PutAE{AE: all[i]})
}
