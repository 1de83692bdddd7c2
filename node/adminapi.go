package node

import (
	"context"
	"net/http"
	"net/url"

	"osteon/dicomsvc"
	"osteon/raft/catalog"
)

func (n *Node) adminAPI() *adminServer {
	return &adminServer{guard: n.archive, routes: table(handlers{&ringAPI{n}, &storageAPI{n}, &safetyAPI{n}, &studyAPI{n}, &correctionAPI{n}, &removalAPI{n}, &keyAPI{n}, &tokenAPI{n}, &aeAPI{n}, &exchangeAPI{n}, &workAPI{n}})}
}

// adminHandler serves the admin socket. Whoever may open the socket (mode 0600) is an admin.
func (n *Node) adminHandler() http.Handler {
	n.refused.Store(&refusalRecord{log: n.servers.Refusals(), kept: n.started})
	mux := http.NewServeMux()
	n.adminAPI().Mount(mux, func(*http.Request) dicomsvc.Principal { return n.admin() })
	n.healthRoutes(mux)
	debugRoutes(mux)
	return mux
}

func (n *Node) guardedRoutes() http.Handler { return n.adminAPI().Port(n.servers.DICOMweb()) }

func (n *Node) admin() dicomsvc.Principal { return SocketCaller(n.id.Node) }

func (n *Node) showAE(title string) (ListedAE, error) { return (&aeAPI{n}).showAE(title) }

func (n *Node) cas() []CA { return (&aeAPI{n}).cas() }

// doAs is do on behalf of a caller.
func (n *Node) doAs(ctx context.Context, by catalog.Principal, commands ...catalog.Command) error {
	results, index, err := n.cat.Do(ctx, by, commands...)
	if err != nil {
		return err
	}
	for _, r := range results {
		if err := r.Err(); err != nil {
			return err
		}
	}
	return n.cat.WaitApplied(ctx, index)
}

// Warm has one node of a site keep hot copies of studies. It does not wait for them. Errors:
// ErrNotFound, ErrUsage, ErrRing when no node of the site is up, and those of the node.
func (n *Node) Warm(ctx context.Context, req WarmRequest) ([]WarmStudy, error) {
	return (&studyAPI{n}).warm(call{ctx: ctx, by: n.admin()}, req)
}

// PatientStudies lists all studies of a patient, hidden ones too.
func (n *Node) PatientStudies(ctx context.Context, patient string) ([]string, error) {
	return (&removalAPI{n}).patientStudies(call{ctx: ctx, by: n.admin(), query: url.Values{"id": {patient}}})
}

// Safeguards returns the limits on deletion; without a quorum, as this node knows them.
func (n *Node) Safeguards(ctx context.Context) (Safeguards, error) {
	return (&removalAPI{n}).requests(call{ctx: ctx, by: n.admin()})
}
