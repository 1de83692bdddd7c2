// Package transfer composes the services that bring studies into the ring and send them out.
package transfer

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/browse"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/migrate"
	"osteon/dicomsvc/migrate/verify"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/route"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/webhook"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/local"
)

// Config is what New needs.
type Config struct {
	Archive *dicomsvc.Archive
	Catalog *catalog.Catalog
	// Local is the node's own database. If it is nil, sending needs a quorum.
	Local *local.DB
	// Mesh connects the nodes. If it is nil, there are no upload links.
	Mesh *link.Link
	// Node and Site are the names of this node and its site.
	Node, Site string
	// LocalTime returns the time zone of this node, or nil if it has none.
	LocalTime func() *time.Location
	Settings  *config.Config
	Env       config.Env
	// AskDistance is that of migrate.Config. It may be nil.
	AskDistance func(ctx context.Context, at place.NodeID, title string) (time.Duration, error)
	// Signer signs the summaries of migration reports.
	Signer verify.Signer
	// Codecs returns the frame codecs. It may be called once the node serves requests.
	Codecs func() pixel.Codecs
	// Ship sends instances to an AE by C-STORE. It may be called once the node serves requests.
	Ship func(context.Context, exchange.Shipment) error
}

// proxy returns the function that chooses the HTTP proxy, or nil if the node uses none.
func (cfg Config) proxy() func(*http.Request) (*url.URL, error) {
	if cfg.Settings == nil || !cfg.Settings.UseHTTPProxy {
		return nil
	}
	return cfg.Env.Proxy
}

// Services are the transfer services of one node.
type Services struct {
	// Lister finds the studies of a search, and keeps their labels.
	Lister *browse.Lister
	// Peers opens other archives.
	Peers *peer.Opener
	// Web makes the clients of DICOMweb servers.
	Web *webclient.Pool
	// Importer stores uploaded files.
	Importer *importer.Service
	// Moves gives the files of a fetch by C-MOVE their patient.
	Moves *importer.Moves
	// Verify makes the inventory and the report of a migration.
	Verify *verify.Service
	// Projects holds the de-identification profiles.
	Projects *project.Service
	// Exports writes studies as archives of files.
	Exports *export.Service
	// Dispatch queues studies for their destinations, and sends them.
	Dispatch *dispatch.Queue
	// Batches acts on many studies as one job.
	Batches *route.Batches
	// Routes holds the rules that queue new studies.
	Routes *route.Service
	// DeviceRules changes or refuses what a device sends or receives.
	DeviceRules *route.Devices
	// WebhookHosts lists the hosts that webhooks may call.
	WebhookHosts *webhook.Hosts
	// Holders keep records that the erasure of a patient must remove.
	Holders []identity.Holder
	// Links keeps the links that open studies without an account.
	Links *share.Service
	// Uploads keeps the links that take files, and those files.
	Uploads *share.Uploads

	migrations *migrate.Service
	loops      []func(context.Context)
}

// New connects the services. Their background work begins with Run.
func New(cfg Config) *Services {
	s := &Services{Web: &webclient.Pool{Dial: cfg.Env.Dial, Proxy: cfg.proxy(), Log: cfg.Env.Log}}
	if cfg.Settings != nil {
		s.Web.Command = tokenCommands(cfg.Settings.TokenCommands).run
	}
	s.Lister = newLister(cfg)
	s.loops = append(s.loops, s.Lister.Labels().Run)
	s.Peers = peer.NewOpener(peer.Config{Guard: cfg.Archive.Guard(), Fetcher: cfg.Archive.Fetcher(), Settings: cfg.Catalog, Web: s.Web})
	s.openMigrations(cfg)
	s.openReadThrough(cfg)
	s.Projects = newProjects(cfg)
	s.Exports = newExports(cfg, s.Projects)
	s.Holders = append(s.Holders, s.migrations, s.Projects)
	s.openDispatch(cfg)
	s.openWebhooks(cfg)
	s.openResults(cfg)
	s.Verify = newVerify(cfg, s.Peers)
	s.Importer = newImporter(cfg)
	s.Moves = importer.NewMoves(s.Importer, cfg.Archive.Ring(), cfg.Archive.Identities().Traits)
	cfg.Archive.FileFetchedWith(s.Moves.Claim)
	cfg.Archive.Fetcher().CheckMovesWith(s.Moves.AllowPlain)
	s.openLinks(cfg)
	s.openRoutes(cfg)
	s.openBatches(cfg)
	return s
}

// Run does the background work until ctx ends.
func (s *Services) Run(ctx context.Context) {
	var running sync.WaitGroup
	for _, loop := range s.loops {
		running.Go(func() { loop(ctx) })
	}
	running.Wait()
}
