package node

import (
	"context"
	"net/http"

	"osteon/node/admin"
	"osteon/node/listen"
	"osteon/raft/catalog"
)

// openAdmin builds the admin API and returns the routes of the node's ports.
func (n *Node) openAdmin() listen.Routes {
	a := n.archive
	n.api = admin.New(admin.Config{
		Guard: a.Guard(), Member: n.mem, Health: n.health, Disks: n.diskManager, Keys: n.keys,
		Assessor: n.assessor, Policy: n.policy, Driller: n.driller, Duties: n.duties,
		Registry: n.registry, Dialer: n.dialer, Refusals: n.servers.Refusals(),
		Archive: a,
		Backlog: a.Backlog(), Query: a.Queries(), Retrieve: a.Retrieval(), Curate: a.Curation(),
		Sealer: a.Sealer(), Warmer: a.Warmer(), Repairer: a.Repairer(), Scrubber: a.Scrubber(),
		Copier: a.Offsite(), CopyTo: n.copyTo, AETitle: n.cfg.DIMSE.AET, Issuer: n.cfg.Issuer,
	})
	socket := http.NewServeMux()
	n.api.Mount(socket, func(*http.Request) catalog.Principal { return n.socketCaller() })
	n.health.Routes(socket)
	debugRoutes(socket)
	routes := listen.Routes{Socket: socket, Monitor: n.health.Routes}
	if web := n.servers.DICOMweb(); web != nil {
		routes.Admin = n.api.Port(web)
	}
	return routes
}

// socketCaller is the principal of the admin socket, and of the released methods that take none.
func (n *Node) socketCaller() catalog.Principal { return admin.SocketCaller(n.id.Node) }

// Warm has one node of a site keep hot copies of studies. It does not wait for them. Errors:
// ErrNotFound, ErrUsage, ErrRing when no node of the site is up, and those of the node.
func (n *Node) Warm(ctx context.Context, req admin.WarmRequest) ([]admin.WarmStudy, error) {
	return n.api.Warm(ctx, n.socketCaller(), req)
}

// PatientStudies lists all studies of a patient, hidden ones too.
func (n *Node) PatientStudies(ctx context.Context, patient string) ([]string, error) {
	return n.api.PatientStudies(ctx, n.socketCaller(), patient)
}

// Safeguards returns the limits on deletion; without a quorum, as this node knows them.
func (n *Node) Safeguards(ctx context.Context) (admin.Safeguards, error) {
	return n.api.Safeguards(ctx, n.socketCaller())
}
