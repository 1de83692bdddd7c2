// Package project keeps the ring's de-identification profiles. Each profile is a project with a
// random key of its own, so its UIDs, pseudonyms and date shifts are the same at every node and
// differ from those of every other project.
//
//	p, err := service.Open(ctx, "lung-trial")
//	clean, err := p.Object(ctx, instance, object, "") // remembers the study first
//
// For the way back, the catalog has one small record for each study that left. Service.Reverse finds
// it. The other UIDs are not stored: Service.OriginalUIDs computes them from the study's headers.
//
// Only the changes of profiles pass the guard here. The caller of Project authorizes and audits the
// reading of the studies.
package project

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// edition is the first one in which every node knows profiles.
	edition = 5
	// editionUTF8 is the first edition in which every node takes replacements beyond ASCII.
	editionUTF8 = 6
	// editionTrusted is the first edition in which a profile can trust a device.
	editionTrusted = 8
	// version is that of the stored profiles and records.
	version = 1

	catchUpTimeout = cluster.CatchUpTimeout
)

// Config is what New needs.
type Config struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	Guard   *access.Guard
	// Headers yields the headers of a study as it is served, for the archive's own use.
	Headers func(ctx context.Context, study string) iter.Seq2[*retrieve.Described, error]
	// Applied waits a short time until the catalog has what this node acknowledged of a study.
	Applied func(ctx context.Context, study string)
	// Certain returns an error while the patient of a study is in question. It may be nil.
	Certain func(ctx context.Context, study string) error
	// Linked returns a patient and those who are linked to it. It may be nil.
	Linked func(context.Context, catalog.PatientKey) ([]catalog.PatientKey, error)
	Codecs func() pixel.Codecs
	Rand   io.Reader
}

// A Service holds the profiles, their keys and the way back. It is safe for concurrent use.
type Service struct {
	cfg   Config
	users []func(ctx context.Context, profile string) (string, error)
}

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// prepare makes sure that the ring can take a change, and that this node has all earlier ones.
func (s *Service) prepare(ctx context.Context) error {
	if err := s.cfg.Ring.CatchUp(ctx, cluster.DecideTimeout); err != nil {
		return fmt.Errorf("de-identification needs a quorum of the ring; try again when osteon status shows one: %w", err)
	}
	if !s.cfg.Catalog.Reached(edition) {
		return fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	return nil
}

// key returns the key of a project. The first caller in the ring creates it.
func (s *Service) key(ctx context.Context, name string) ([]byte, error) {
	stored := setting.DeidKey.Key(name)
	key, err := stored.Get(s.cfg.Catalog)
	if !errors.Is(err, catalog.ErrNotFound) {
		return key, err
	}
	if err := s.prepare(ctx); err != nil {
		return nil, err
	}
	err = s.cfg.Catalog.UpdateSetting(ctx, s.cfg.Ring.AsNode(), stored.Name(), func(was []byte) ([]byte, error) {
		if was != nil {
			return nil, catalog.ErrUnchanged
		}
		fresh := make([]byte, deid.KeyBytes)
		_, err := io.ReadFull(s.cfg.Rand, fresh)
		return fresh, err
	})
	if err != nil {
		return nil, fmt.Errorf("create the key of the profile %s: %w", name, err)
	}
	return stored.Get(s.cfg.Catalog)
}
