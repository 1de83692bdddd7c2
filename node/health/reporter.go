package health

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/audit/atna"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/hl7/outbox"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/migrate"
	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/prefetch"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/repair"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/internal/alert"
	"osteon/node/internal/copysetting"
	"osteon/node/keys"
	"osteon/node/listen"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// Config is the input of New. It names every job that the Reporter reports on.
type Config struct {
	Member *member.Member
	// AETitle, LinkAddress and Trial are the settings dimse.aet, link.advertise and http.trial.
	AETitle, LinkAddress string
	Trial                bool
	// PlainKey and CACovers are the settings root_key.plain and ca.covers.
	PlainKey bool
	CACovers []string
	// LinkBulk is the setting link.bulk.
	LinkBulk string
	// CertificateHosts are the hosts that each listener's certificate should name, by its setting.
	CertificateHosts map[string][]string
	// LanguageFaults name the hospital's translations that are not used.
	LanguageFaults []string
	// Ready returns why the node is not ready, and Storing why it refuses stores.
	Ready, Storing func() error
	// BackedUp returns when the node's continuous backup was last current. It may be nil. ProveEvery is
	// the setting drill.every.
	BackedUp   func() time.Time
	ProveEvery time.Duration
	// CopyChoice says where the location of the off-ring copy is set. It may be nil.
	CopyChoice *copysetting.Choice
	// Following says how far a node is that follows a recovered ring. It may be nil.
	Following func() (found, remedy string)

	Policy   *safety.Policy
	Assessor *safety.Assessor
	Driller  *safety.Driller
	Disks    *disks.Manager
	Keys     *keys.Keeper
	Registry *auth.Registry
	Users    *auth.Users
	Servers  *listen.Servers

	Store    *erasure.Store
	Stats    *load.Stats
	Backlog  *backlog.Queue
	Ring     *cluster.View
	Warmer   *seal.Warmer
	Repairer *repair.Repairer
	Scrubber *repair.Scrubber
	Copier   *offsite.Copier
	Recorder *recorder.Recorder
	// Syslog is nil if there is no audit repository.
	Syslog *atna.Sender
	// SyslogWaiting counts the records that Syslog has yet to send. It may be nil.
	SyslogWaiting func() (int64, error)
	// Queue is the view of the whole outgoing queue. If it is nil, Sends stands for it.
	Queue *dispatch.Queue
	// HL7Inbox may be nil.
	HL7Inbox *inbox.Inbox
	// Alerts may be nil.
	Alerts *alert.Service

	// Poison lists the objects that made this node fail, and Holds the legal holds on a study.
	Poison func() []ingest.Poisoned
	Holds  func(ctx context.Context, study string) ([]curate.Hold, error)
	// OldestCommitment counts the open Storage Commitment requests, and CountDeliveries the studies
	// that AEs are owed. Both also return the time of the oldest.
	OldestCommitment, CountDeliveries func(context.Context) (int, time.Time, error)
	// HL7Queues returns the queues of outgoing HL7 messages. It may be nil.
	HL7Queues func(context.Context) ([]outbox.Queue, error)
	// RouteFaults counts the studies for which the condition of each route failed. A name that
	// begins with a colon is that of a device's rule.
	RouteFaults func(context.Context) (map[string]int, error)
	// RouteMistakes describes the mistake in the condition of each route that has one.
	RouteMistakes func(context.Context) (map[string]string, error)
	// Migrations returns the state of each migration. It may be nil.
	Migrations func(context.Context) ([]migrate.Status, error)
	// Sends returns the backlog of each destination. It may be nil.
	Sends func(context.Context) ([]dispatch.Backlog, error)
	// Questions counts the open questions of quality control, or returns nil. It may be nil.
	Questions func() *Questions
	// Prefetch counts the earlier studies for appointments. It may be nil.
	Prefetch func() prefetch.Status
	// Instances and Open read a study for Verify. They check the caller's permissions.
	Instances func(context.Context, catalog.Principal, query.Selection) iter.Seq2[*retrieve.Instance, error]
	Open      func(context.Context, catalog.Principal, *retrieve.Instance) (*retrieve.Object, error)
}

// A Reporter describes the state of one node and of the ring as that node sees it. It is safe for
// concurrent use.
type Reporter struct {
	cfg    Config
	member *member.Member
	cat    *catalog.Catalog
	topo   *member.Topology
	env    config.Env
	id     member.Self

	lastOwed    atomic.Pointer[owedCount]
	lastPeers   atomic.Pointer[findings]
	address     addressWatch
	quick       quickCache
	packKeys    *packKeyCheck
	codecSearch atomic.Pointer[codecSearch]
	// syncTest is held while doctorFile exists, so that two checkups do not share the file.
	syncTest sync.Mutex
}

// New returns the Reporter of a node whose archive and servers are open.
func New(cfg Config) *Reporter {
	m := cfg.Member
	rep := &Reporter{cfg: cfg, member: m, cat: m.Catalog(), topo: m.Topology(), env: m.Env(), id: m.Self()}
	rep.quick.now, rep.quick.check = rep.env.Now, rep.quickChecks
	rep.packKeys = &packKeyCheck{cat: rep.cat, atOnce: packKeysAtOnce, open: func(p *catalog.Pack) error {
		_, err := retrieve.PackKey(m.Vault(), rep.id.Ring, p)
		return err
	}}
	m.Handle(member.CallFindings, rep.answerFindings)
	rep.address.member, rep.address.advertised = m, cfg.LinkAddress
	m.Handle(member.CallReach, rep.address.answer)
	return rep
}

// Run does the Reporter's background checks until ctx ends.
func (rep *Reporter) Run(ctx context.Context) {
	peers := peerWatch{rep, map[place.NodeID]peerState{}}
	rep.member.Jobs().Run(ctx, nil, rep.certificateJob(), rep.packKeys.job(),
		cluster.Job{Name: "watch clocks and links", Every: watchEvery, Step: peers.step},
		cluster.Job{Name: "watch link.advertise", Every: watchEvery, Step: rep.address.step},
		cluster.Job{Name: "refresh slow checks", Every: watchEvery, Step: rep.quick.refresh})
}
