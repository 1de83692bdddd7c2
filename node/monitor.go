package node

import (
	"fmt"
	"net/http"
	"net/http/pprof"
)

// healthRoutes answers what load balancers and monitors ask; none of it names a patient.
func (n *Node) healthRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if err := n.ring.Err(); err != nil {
			http.Error(w, "fenced: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := n.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
		if note := n.commitmentNote(r.Context()); note != "" {
			fmt.Fprintln(w, note)
		}
		if note := n.deliveryNote(r.Context()); note != "" {
			fmt.Fprintln(w, note)
		}
		if note := n.repairNote(); note != "" {
			fmt.Fprintln(w, note)
		}
	})
	mux.Handle("GET /metrics", n.metricsHandler())
}

// debugRoutes belong on the admin socket only.
func debugRoutes(mux *http.ServeMux) {
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
}
