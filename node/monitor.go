package node

import (
	"net/http"
	"net/http/pprof"

	"osteon/node/health"
)

// debugRoutes belong on the admin socket only.
func debugRoutes(mux *http.ServeMux) {
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
}

// newReporter wires the Reporter to the jobs that it reports on.
func (n *Node) newReporter() *health.Reporter {
	a := n.archive
	return health.New(health.Config{
		Member: n.mem, AETitle: n.cfg.DIMSE.AET, LinkAddress: n.cfg.Link.Advertise, Trial: n.cfg.HTTP.Trial,
		Ready: n.Ready, Storing: n.storing,
		Policy: n.policy, Assessor: n.assessor, Driller: n.driller, Disks: n.diskManager, Keys: n.keys,
		Registry: n.registry, Users: n.users, Servers: n.servers,
		Store: a.Store(), Stats: a.Stats(), Backlog: a.Backlog(),
		Ring: a.Ring(), Warmer: a.Warmer(), Repairer: a.Repairer(), Scrubber: a.Scrubber(), Copier: a.Offsite(),
		Poison: a.Poison, Holds: a.Holds, OldestCommitment: a.Commitment().Oldest, CountDeliveries: a.CountDeliveries,
		Instances: a.Instances, Open: a.Open,
	})
}

// Health returns the job that reports on the node and its ring.
func (n *Node) Health() *health.Reporter { return n.health }
