package curate

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// Config is what a Service is made with. All fields but Identities, Judge, Retrieval and Retention are required.
type Config struct {
	Ring    *cluster.View
	Guard   *access.Guard
	Catalog *catalog.Catalog
	Backlog *backlog.Queue
	Source  *retrieve.Source
	// Ingest stores the rejection notes that the service writes for other archives.
	// Finder keeps a principal whose role is limited to the studies within its limits.
	Finder *query.Finder
	Ingest *ingest.Service
	// Retrieval reads the image that a move copies.
	Retrieval *retrieve.Service
	// Identities judges the studies whose patient is in question.
	Identities *identity.Service
	// Judge returns the verdict on a study.
	Judge func(ctx context.Context, study string) (verdict.Verdict, error)
	// Retention returns the ring's retention rules. Without rules, studies are kept for ever.
	Retention func() []RetentionRule
	Now       func() time.Time
	Rand      io.Reader
	Log       *slog.Logger
}

// A Service corrects, rejects, deletes and holds stored studies. It is safe for concurrent use.
type Service struct {
	cfg     Config
	catalog *catalog.Catalog
	undone  undoHook
	deriver atomic.Pointer[Deriver]
	sought  atomic.Pointer[catalog.CorrectionRecord] // where mayHaveMoves has stopped
}

// An undoHook holds the function of AfterUndo.
type undoHook struct {
	atomic.Pointer[func(context.Context, catalog.PatientKey)]
}

func (h *undoHook) call(ctx context.Context, undone ...*catalog.CorrectionRecord) {
	for _, r := range undone {
		after := h.Load()
		if patient, ok := undonePatient(r); ok && after != nil {
			(*after)(ctx, patient)
		}
	}
}

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg, catalog: cfg.Catalog} }
