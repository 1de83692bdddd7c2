// Package desk lists the open questions of quality control in pages, and answers many of them at once.
//
// Each node keeps the open questions in memory, and reads again only what its catalog has changed. So a page
// and an answer cost the same however many are open. Nothing here is stored. Likely duplicates can be as
// many as the patients, so they stay in the catalog, and a page reads them by their rank.
package desk

import (
	"context"
	"encoding/hex"
	"io"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// Config is what a Desk is made with. All fields are required.
type Config struct {
	Catalog    *catalog.Catalog
	Guard      *access.Guard
	Query      *query.Service
	Curate     *curate.Service
	Identities *identity.Service
	// Expected is workflow.Service.SomeExpectedPatients.
	Expected func(ctx context.Context, ids []string, limit int) ([]catalog.PatientKey, error)
	Now      func() time.Time
	Rand     io.Reader
}

// A Desk is safe for concurrent use.
type Desk struct {
	cfg      Config
	register identity.Register
	turn     chan struct{} // holds a token while a call uses open and watcher
	watcher  *catalog.Watcher
	open     index
	summary  atomic.Pointer[Summary]
}

// New returns a Desk. It reads the catalog at its first use.
func New(cfg Config) *Desk {
	return &Desk{cfg: cfg, register: identity.Register{Service: cfg.Identities}, turn: make(chan struct{}, 1)}
}

// A Summary counts the open questions, without the likely duplicates.
type Summary struct {
	Open   int
	Oldest time.Time
}

// Summary returns the count of the last few seconds. isKnown is false shortly after the node's start.
func (d *Desk) Summary() (_ Summary, isKnown bool) {
	if s := d.summary.Load(); s != nil {
		return *s, true
	}
	return Summary{}, false
}

// Job keeps Summary current.
func (d *Desk) Job() cluster.Job {
	return cluster.Job{Name: "count the open questions", Every: 2 * time.Second, First: time.Second, Step: func(ctx context.Context) error {
		return d.use(ctx, func(*index) {})
	}}
}

// use brings the index up to date, and lends it to read.
func (d *Desk) use(ctx context.Context, read func(*index)) error {
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := (updater{d, &d.open}).update(ctx); err != nil {
		return err
	}
	s := Summary{Open: len(d.open.sorted)}
	if s.Open > 0 {
		s.Oldest = d.open.sorted[0].at
	}
	d.summary.Store(&s)
	read(&d.open)
	return nil
}

// IDOf names a question about an instance or a study: its kind, and the beginning of its Version.
func IDOf(kind catalog.QCKind, v catalog.VersionID) string {
	return kind.String() + "-" + hex.EncodeToString(v[:8])
}
