package ingest

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/compressor"
	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// Config is what a Service is made with. All fields but Catalogued, Missing and Vault are required.
type Config struct {
	Ring    *cluster.View
	Guard   *access.Guard
	Meter   *load.Meter
	Catalog *catalog.Catalog
	Store   *erasure.Store
	Backlog *backlog.Queue
	Source  *retrieve.Source
	// Compressor says whether objects are compressed on their way into the journals.
	Compressor *compressor.Compressor
	// Finder keeps a sender whose role is limited to the studies within its limits.
	Finder *query.Finder
	// Missing gets the objects whose transfer broke off.
	Missing *missing.Notes
	// Vault checks the vouchers of a rescue.
	Vault *vault.Vault
	// Catalogued makes Put wait until the local catalog has applied the instance. A sender's AE
	// record can override it.
	Catalogued bool
	// SentAgain is called when the content of a stored version arrives in another encoding. It ends
	// the version's rejection if sending it again does that.
	SentAgain func(ctx context.Context, l *catalog.Located, arrival time.Time) error
	Now       func() time.Time
	Log       *slog.Logger
}

// A Service stores the objects that senders bring. It is safe for concurrent use.
type Service struct {
	cfg     Config
	stats   *load.Stats
	intakes intakes
	poison  poison
	refiler atomic.Pointer[Refiler]
	fetches atomic.Pointer[FetchClaim]
	screen  atomic.Pointer[Screen]
}

// New returns a Service. The backlog must have been replayed before the first Put.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, stats: cfg.Meter.Stats()}
	s.poison.init(cfg.Now)
	return s
}
