package node

import (
	"context"
	"net/http"

	"osteon/dicomsvc"
	"osteon/node/listen"
	"osteon/raft/catalog"
)

// openAdmin builds the admin API and returns the routes of the node's ports.
func (n *Node) openAdmin() listen.Routes {
	n.api = newAdmin(adminConfig{
		Node: n, Member: n.mem, Guard: n.archive.Guard(),
		Registry: n.registry, Dialer: n.dialer, Refusals: n.servers.Refusals(),
		AETitle: n.cfg.DIMSE.AET, Issuer: n.cfg.Issuer,
	})
	socket := http.NewServeMux()
	n.api.Mount(socket, func(*http.Request) catalog.Principal { return n.admin() })
	n.health.Routes(socket)
	debugRoutes(socket)
	routes := listen.Routes{Socket: socket, Monitor: n.health.Routes}
	if web := n.servers.DICOMweb(); web != nil {
		routes.Admin = n.api.Port(web)
	}
	return routes
}

func (n *Node) admin() dicomsvc.Principal { return SocketCaller(n.id.Node) }

// Warm has one node of a site keep hot copies of studies. It does not wait for them. Errors:
// ErrNotFound, ErrUsage, ErrRing when no node of the site is up, and those of the node.
func (n *Node) Warm(ctx context.Context, req WarmRequest) ([]WarmStudy, error) {
	return n.api.Warm(ctx, n.admin(), req)
}

// PatientStudies lists all studies of a patient, hidden ones too.
func (n *Node) PatientStudies(ctx context.Context, patient string) ([]string, error) {
	return n.api.PatientStudies(ctx, n.admin(), patient)
}

// Safeguards returns the limits on deletion; without a quorum, as this node knows them.
func (n *Node) Safeguards(ctx context.Context) (Safeguards, error) {
	return n.api.Safeguards(ctx, n.admin())
}
