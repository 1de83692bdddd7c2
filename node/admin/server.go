package admin

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/audit/replica"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/display"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/hl7/outbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/refusal"
	"osteon/dicomsvc/repair"
	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/verdict"
	"osteon/dicomsvc/workflow"
	"osteon/erasure/place"
	"osteon/node/auth"
	"osteon/node/disks"
	"osteon/node/health"
	"osteon/node/history"
	"osteon/node/idp"
	"osteon/node/internal/alert"
	"osteon/node/internal/copysetting"
	"osteon/node/internal/desk"
	"osteon/node/internal/restore"
	"osteon/node/keys"
	"osteon/node/listen"
	"osteon/node/member"
	"osteon/node/people"
	"osteon/node/safety"
	"osteon/node/transfer"
	"osteon/raft/catalog"
)

// A Server serves the admin API of one node. It is safe for concurrent use.
type Server struct {
	guard    *access.Guard
	standing func() verdict.Verdict
	handlers handlers
	routes   []Route
	demo     bool
}

// Config names the services that the routes call. Every field is required.
type Config struct {
	// Guard authorizes each request.
	Guard *access.Guard

	// The node's services.
	Member    *member.Member
	Health    *health.Reporter
	History   *history.History
	Alerts    *alert.Service
	Assessor  *safety.Assessor
	Policy    *safety.Policy
	Driller   *safety.Driller
	Restorer  *restore.Service
	Duties    *safety.Duties
	Disks     *disks.Manager
	Keys      *keys.Keeper
	Registry  *auth.Registry
	People    *people.Service
	Providers *idp.Service
	Dialer    *auth.Dialer
	Refusals  *refusal.Log

	// The archive's services.
	Ring       *cluster.View
	Backlog    *backlog.Queue
	Query      *query.Service
	Curate     *curate.Service
	Identities *identity.Service
	Sealer     *seal.Sealer
	Warmer     *seal.Warmer
	Repairer   *repair.Repairer
	Scrubber   *repair.Scrubber
	Copier     *offsite.Copier
	Fetcher    *exchange.Fetcher
	Deliverer  *exchange.Deliverer
	Commitment *commitment.Service
	Workflow   *workflow.Service
	Outbox     *outbox.Outbox
	Display    *display.Finder

	HL7 HL7Config
	// ShareURL returns the address with which a new link begins; see listen.Servers.ShareURL.
	ShareURL func(*http.Request) (string, error)
	// ShareObstacle judges a result of ShareURL. It may be nil. ConfiguredShareURL is share.url.
	ShareObstacle      func(base string) share.Obstacle
	ConfiguredShareURL string
	// Addresses is listen.Servers.Addresses.
	Addresses func(called string) listen.Addresses
	// Transfer holds the services for migration and import.
	Transfer *transfer.Services

	// The audit log.
	AuditStore *audit.Store
	Replicas   *replica.Keeper
	Recorder   *recorder.Recorder

	// CopyChoice changes the location of the copy.
	CopyChoice *copysetting.Choice
	// AETitle is the title under which this node calls an AE.
	AETitle string
	// Issuer is the configured issuer of patient IDs, for fetched studies.
	Issuer string
	// PublicRoot is the setting http.public_root. It may be empty.
	PublicRoot string
	// Demo opens the API to anonymous callers, except for the routes that lead to keys.
	Demo bool
	// OHIF is set if the HTTP port serves the OHIF viewer.
	OHIF bool
}

// New returns a Server. From then on the node answers the calls that other nodes make for their
// admins: for hot copies, for its refused callers, and for its disks and backups.
func New(cfg Config) *Server {
	m, env := cfg.Member, cfg.Member.Env()
	owners := owners{ring: cfg.Ring, cat: m.Catalog(), people: cfg.People}
	h := handlers{
		ring:        &ringAPI{member: m, cat: m.Catalog(), health: cfg.Health, duties: cfg.Duties},
		compression: &compressionAPI{member: m, health: cfg.Health, sealer: cfg.Sealer},
		storage: &storageAPI{
			member: m, disks: cfg.Disks, repairer: cfg.Repairer, scrubber: cfg.Scrubber,
			copier: cfg.Copier, copyChoice: cfg.CopyChoice, duties: cfg.Duties,
		},
		copies: &replicaAPI{replicas: cfg.Replicas, recorder: cfg.Recorder},
		trail:  &trailAPI{member: m, store: cfg.AuditStore, recorder: cfg.Recorder, now: env.Now},
		safe:   &safetyAPI{member: m, assessor: cfg.Assessor, policy: cfg.Policy, driller: cfg.Driller, duties: cfg.Duties},
		study: &studyAPI{
			member: m, cat: m.Catalog(), health: cfg.Health, backlog: cfg.Backlog, query: cfg.Query,
			sealer: cfg.Sealer, warmer: cfg.Warmer, lister: cfg.Transfer.Lister,
		},
		browse: newBrowseAPI(cfg),
		fix:    &correctionAPI{member: m, cat: m.Catalog(), query: cfg.Query, curate: cfg.Curate, orders: workflow.Orders{Service: cfg.Workflow}},
		removal: &removalAPI{
			member: m, cat: m.Catalog(), guard: cfg.Guard, policy: cfg.Policy, backlog: cfg.Backlog,
			curate: cfg.Curate, query: cfg.Query, now: env.Now, log: env.Log,
			uncopied: cfg.Transfer.Migrations().AllUncopied, identities: cfg.Identities,
		},
		key:   &keyAPI{member: m, cat: m.Catalog(), keys: cfg.Keys, log: env.Log},
		token: &tokenAPI{member: m, cat: m.Catalog(), owners: owners, now: env.Now, log: env.Log},
		ae: &aeAPI{
			member: m, registry: cfg.Registry, dialer: cfg.Dialer, refusals: cfg.Refusals, trail: cfg.AuditStore, recorder: cfg.Recorder,
			title: cfg.AETitle, web: cfg.Transfer.Web, now: env.Now, log: env.Log,
		},
		peer: &exchangeAPI{
			member: m, query: cfg.Query, backlog: cfg.Backlog, fetcher: cfg.Fetcher, deliverer: cfg.Deliverer,
			commitment: cfg.Commitment, issuer: cfg.Issuer, web: cfg.Transfer.Web, now: env.Now, log: env.Log,
			registry: cfg.Registry, identities: cfg.Identities, importer: cfg.Transfer.Importer, moves: cfg.Transfer.Moves,
		},
		history:   &historyAPI{history: cfg.History, cat: m.Catalog()},
		emergency: &emergencyAPI{member: m, guard: cfg.Guard, registry: cfg.Registry},
		idp:       &providerAPI{providers: cfg.Providers, rand: env.Rand},
		people:    &peopleAPI{member: m, people: cfg.People, owners: owners},
		work:      &workAPI{member: m, workflow: cfg.Workflow},
	}
	h.links = &identityAPI{member: m, identities: cfg.Identities, fix: h.fix, guard: cfg.Guard, inbox: cfg.HL7.Inbox}
	h.out = &outgoingAPI{outbox: cfg.Outbox, display: cfg.Display}
	h.hl7 = &hl7API{HL7Config: cfg.HL7, member: m, people: cfg.People, now: env.Now, log: env.Log}
	h.trail.uncopied = cfg.Transfer.Migrations().Uncopied
	h.trail.linked, h.trail.links, h.trail.replicas = cfg.Identities.Linked, cfg.Transfer.Links, cfg.Replicas
	h.buttons = &buttonAPI{m, cfg.Guard, cfg.Query, cfg.People, cfg.PublicRoot}
	h.migrate = &migrationAPI{jobs: cfg.Transfer.Migrations()}
	h.fix.trail = h.trail
	h.fix.desk = desk.New(desk.Config{
		Catalog: m.Catalog(), Guard: cfg.Guard, Query: cfg.Query, Curate: cfg.Curate, Identities: cfg.Identities,
		Expected: cfg.Workflow.SomeExpectedPatients, Now: env.Now, Rand: env.Rand,
	})
	h.setup = &setupAPI{tokens: h.token, ports: cfg.Addresses}
	h.restore = &restoreAPI{cfg.Restorer}
	h.rules = &ruleAPI{rules: cfg.Transfer.Routes, ofDevices: cfg.Transfer.DeviceRules, profiles: cfg.Transfer.Projects}
	h.shares = &shareAPI{links: cfg.Transfer.Links, base: cfg.ShareURL, obstacle: cfg.ShareObstacle}
	if cfg.ShareObstacle == nil {
		h.shares.obstacle = func(string) share.Obstacle { return "" }
	}
	h.checklist = &checklistAPI{member: m, shares: h.shares, configuredURL: cfg.ConfiguredShareURL}
	h.webhook = &webhookAPI{hosts: cfg.Transfer.WebhookHosts}
	h.alerts = &alertAPI{cfg.Alerts}
	h.check = &checkAPI{verify: cfg.Transfer.Verify}
	h.exports = &exportAPI{member: m, exports: cfg.Transfer.Exports, projects: cfg.Transfer.Projects, queries: cfg.Query, log: env.Log}
	h.uploads = &uploadAPI{uploads: cfg.Transfer.Uploads, shares: h.shares}
	h.imports = &importAPI{importer: cfg.Transfer.Importer}
	h.batches = &batchAPI{batches: cfg.Transfer.Batches, shares: h.shares}
	h.send = &sendAPI{queue: cfg.Transfer.Dispatch}
	h.queue = &queueAPI{all: sendAPI{cfg.Transfer.Dispatch.All()}, health: cfg.Health, guard: cfg.Guard}
	h.relay = &relayAPI{member: m, storage: h.storage, health: cfg.Health}
	m.Handle(member.CallErrand, h.relay.answerErrand)
	h.access = &accessAPI{
		member: m, guard: cfg.Guard, registry: cfg.Registry, people: cfg.People, providers: cfg.Providers,
		demo: cfg.Demo, ohif: cfg.OHIF,
	}
	m.Handle(member.CallWarm, h.study.answerWarm)
	m.Handle(member.CallRefusals, h.ae.answerRefusals)
	return &Server{guard: cfg.Guard, standing: cfg.Ring.Standing, handlers: h, demo: cfg.Demo, routes: confine(cfg.Guard, table(h))}
}

// Warm has a site keep hot copies of studies, as POST /v1/warm does.
func (s *Server) Warm(ctx context.Context, by catalog.Principal, req WarmRequest) ([]WarmStudy, error) {
	if err := s.guard.Authorize(ctx, by, access.Retrieve); err != nil {
		return nil, err
	}
	return s.handlers.study.warm(call{ctx: ctx, verdict: new(verdict.Verdict), by: by}, req)
}

// PatientStudies lists all studies of a patient, as GET /v1/patient/studies does.
func (s *Server) PatientStudies(ctx context.Context, by catalog.Principal, patient string) ([]string, error) {
	if err := s.guard.Authorize(ctx, by, access.Erase); err != nil {
		return nil, err
	}
	return s.handlers.removal.patientStudies(call{ctx: ctx, verdict: new(verdict.Verdict), by: by, query: url.Values{"id": {patient}}})
}

// Safeguards reports the limits on deletion and the requests, as GET /v1/requests does.
func (s *Server) Safeguards(ctx context.Context, by catalog.Principal) (Safeguards, error) {
	if err := s.guard.Authorize(ctx, by, access.Admin); err != nil {
		return Safeguards{}, err
	}
	return s.handlers.removal.requests(call{ctx: ctx, verdict: new(verdict.Verdict), by: by})
}

// SocketCaller returns the principal of whoever opens the admin socket of a node.
func SocketCaller(node place.NodeID) catalog.Principal {
	return catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket", Node: node}
}

// Routes returns the table of routes.
func (s *Server) Routes() []Route { return slices.Clone(s.routes) }

// Mount adds every route to mux. caller names the principal who sent a request.
func (s *Server) Mount(mux *http.ServeMux, caller func(*http.Request) catalog.Principal) {
	for _, route := range s.routes {
		mux.Handle(route.Method+" "+route.Path, s.dispatch(route, caller))
	}
}

// Port returns the handler of /admin/ on the HTTP port. It serves the routes that are marked OnPort.
// web authenticates the caller, who needs the action admin as well as the action of the route.
func (s *Server) Port(web *dicomweb.Server) http.Handler {
	type callerKey struct{}
	caller := func(r *http.Request) catalog.Principal { return r.Context().Value(callerKey{}).(catalog.Principal) }
	mux := http.NewServeMux()
	for _, route := range s.routes {
		if route.OnPort {
			mux.Handle(route.Method+" "+route.Path, s.dispatch(route, caller))
		}
	}
	return web.Guard(access.Admin, func(w http.ResponseWriter, r *http.Request, p catalog.Principal) {
		http.StripPrefix("/admin", mux).ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, p)))
	})
}

// Desk returns the node's view of the open questions. The node runs its job.
func (s *Server) Desk() *desk.Desk { return s.handlers.fix.desk }
