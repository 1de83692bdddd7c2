// Package route decides which studies are sent on. A rule is a condition in the Common Expression
// Language (CEL) and a destination. Rules are evaluated whenever a study becomes stable.
//
// Each rule that is on has a cursor in the catalog's change feed. The cursor is stored only after
// the studies before it are queued, so the loss of a node can repeat a study but cannot skip one.
// Backups hold rules but no cursors. The rules of a restored ring are therefore off, and do not send
// the whole archive out again while it is being restored.
//
// Rules are JSON documents in setting.Route. The other records are JSON in catalog.WorkRouted, and
// their index starts with a shelf:
//
//	c RULE       the cursor
//	m TIME       a mark: what a study held when a rule last queued it
//	f RULE TIME  a fault: the condition could not be evaluated for a study
//
// A DeviceRule changes or refuses what one device sends or receives. These rules share the cursor ":",
// and RULE is a colon and the name in their faults. The cursor "!" follows the corrections of studies.
package route

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/raft/catalog"
)

// Config is what New needs. All fields are required.
type Config struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	Guard   *access.Guard
	// Check returns an error if a rule's destination or profile cannot be used.
	Check func(context.Context, Rule) error
	// Queue durably queues the studies that a rule selected. It may get the same change twice.
	Queue func(context.Context, Rule, []catalog.ChangeEntry) error
	// Follow durably queues what a correction or a rejection means for a destination that may have the study.
	// The rule has only a name and a destination. Follow may get the same change twice.
	Follow func(context.Context, Rule, catalog.ChangeEntry) error
	// Cancel drops the studies that a rule has queued, once the rule is off.
	Cancel func(ctx context.Context, rule string) error
	// IsResult reports whether an instance with this calling AE came back from a destination.
	IsResult func(callingAE string) bool
	// IsCopy reports whether a study is a de-identified copy that came back. Routing it would loop.
	IsCopy func(ctx context.Context, study string) (bool, error)
	Now    func() time.Time
	Log    *slog.Logger
}

// A Service keeps the rules and applies them. It is safe for concurrent use.
type Service struct {
	cfg Config

	devices *Devices // nil until NewDevices

	changing sync.Mutex // held over a whole change of a rule, including its proposal
}

// New returns a Service that routes nothing until Run is called.
func New(cfg Config) *Service { return &Service{cfg: cfg} }
