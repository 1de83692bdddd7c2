package node

import (
	"net/http"
	"net/http/pprof"

	"osteon/dicomsvc/access"
	"osteon/node/admin"
	"osteon/node/console/ohif"
	"osteon/node/idp"
	"osteon/node/listen"
	"osteon/raft/catalog"
)

// openAdmin builds the admin API and returns the routes of the node's ports.
func (n *Node) openAdmin() listen.Routes {
	a := n.archive
	n.api = admin.New(admin.Config{
		Guard: a.Guard(), Member: n.member, Health: n.health, History: n.history, Disks: n.disks, Keys: n.keys,
		Assessor: n.assessor, Policy: n.policy, Driller: n.driller, Duties: n.duties, Restorer: n.restorer,
		Registry: n.registry, People: n.people, Dialer: n.dialer, Refusals: n.servers.Refusals(),
		Providers: idp.NewService(n.providers, n.member, n.people),
		Fetcher:   a.Fetcher(), Deliverer: a.Deliverer(), Commitment: a.Commitment(), Workflow: a.Workflow(),
		Ring: a.Ring(), Backlog: a.Backlog(), Query: a.Queries(), Curate: a.Curation(), Identities: a.Identities(),
		Sealer: a.Sealer(), Warmer: a.Warmer(), Repairer: a.Repairer(), Scrubber: a.Scrubber(),
		Outbox: n.hospital.Outbox(), Display: n.hospital.Display(),
		OHIF:       ohif.Included(),
		AuditStore: n.audit.store, Replicas: n.audit.replicas, Recorder: n.audit.recorder,
		Copier: a.Offsite(), AETitle: n.cfg.DIMSE.AET, Issuer: n.cfg.Issuer, PublicRoot: n.cfg.HTTP.PublicRoot,
		Demo:     n.cfg.HTTP.Demo,
		Transfer: n.transfer,
		ShareURL: n.servers.ShareURL, Addresses: n.servers.Addresses,
		Alerts: n.alerts, CopyChoice: n.offRing, ShareObstacle: n.servers.ShareObstacle, ConfiguredShareURL: n.cfg.Share.URL,
		HL7: admin.HL7Config{
			Senders: n.hospital.Senders(), Inbox: n.hospital.Inbox(), Addresses: n.servers.HL7Addresses, AnySender: n.cfg.HL7.AnySender,
		},
	})
	socket := http.NewServeMux()
	n.api.Mount(socket, func(r *http.Request) catalog.Principal { return socketUser(r, n.socketCaller()) })
	n.health.Routes(socket)
	debugRoutes(socket)
	routes := listen.Routes{Socket: socket, Monitor: n.health.Routes}
	if web := n.servers.DICOMweb(); web != nil {
		routes.Admin = n.api.Port(web)
		routes.API = n.api.API(n.people.Authenticate, n.env.Now)
	}
	return routes
}

// socketCaller is the principal of the admin socket, and of the released methods that take none.
func (n *Node) socketCaller() catalog.Principal { return admin.SocketCaller(n.member.Self().Node) }

// socketUser gives caller the name of the operating-system user who sent r to the admin socket, if
// the system tells. The prefix keeps that user from passing for a user of the ring.
func socketUser(r *http.Request, caller catalog.Principal) catalog.Principal {
	caller.Door = access.DoorSocket
	if peer, known := listen.PeerOf(r.Context()); known {
		caller.Name = "unix:" + peer.User
		if peer.Login != "" {
			caller.User = "unix:" + peer.Login
		}
	}
	return caller
}

// debugRoutes belong on the admin socket only.
func debugRoutes(mux *http.ServeMux) {
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
}
