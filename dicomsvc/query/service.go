package query

import (
	"log/slog"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/load"
	"osteon/raft/catalog"
)

// Config is what a Service is made with. All fields but LocalTime and Identities are required.
type Config struct {
	Finder  *Finder
	Catalog *catalog.Catalog
	Ring    *cluster.View
	Meter   *load.Meter
	// Identities holds the links between patients. If it is nil, no query follows links.
	Identities *identity.Service
	// Missing has what devices have announced to this node. It may be nil.
	Missing *missing.Notes
	// LocalTime returns the time zone of stored dates and times that name no offset from UTC. If
	// it is nil or returns nil, that zone is unknown.
	LocalTime func() *time.Location
	Now       func() time.Time
	Log       *slog.Logger
}

// A Service answers queries, lists instances and reads the change feed. Every method checks its
// principal and keeps to the principal's view. It is safe for concurrent use.
type Service struct {
	cfg    Config
	finder *Finder
}

// New returns a Service.
func New(cfg Config) *Service {
	if cfg.Identities != nil {
		cfg.Finder.identities = cfg.Identities
	}
	cfg.Finder.service = &cfg
	return &Service{cfg: cfg, finder: cfg.Finder}
}
