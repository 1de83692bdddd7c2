package listen

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"osteon/dicomsvc/refusal"
	"osteon/node/config"
)

// sealedMetrics makes the alert on a node that is not ready fire for a sealed node too.
const sealedMetrics = "# TYPE osteon_node_ready gauge\nosteon_node_ready 0\n"

// ServeSealed stands in for the servers of a node that cannot get its root key, until stop is called.
// The admin socket and the HTTP port answer with status 503 and the cause that why returns. Callers
// on the port are unknown, so they get only the brief cause. The DICOM ports stay closed, so that
// devices turn to another node. Of cfg, only Dir, HTTP, Proxies, Issued and Env are used.
func ServeSealed(cfg Config, why func() (brief, whole string)) (stop func(), err error) {
	s := &Servers{cfg: cfg, refusals: refusal.NewLog(refusal.Config{Now: cfg.Env.Now, Log: cfg.Env.Log})}
	if s.admin, err = s.listenAdmin(); err != nil {
		return nil, err
	}
	s.adminHTTP = newHTTPServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, whole := why()
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		json.NewEncoder(w).Encode(map[string]string{"code": "ring", "error": "this node is sealed, and keeps asking for its root key: " + whole})
	}))
	if cfg.HTTP.Listen != config.Off {
		if s.http, err = s.listenHTTP(); err != nil {
			s.close()
			return nil, fmt.Errorf("http.listen: %w", err)
		}
		s.web = newHTTPServer(sealedPort(why))
	}
	s.Start(context.Background(), nil)
	return func() {
		s.Shutdown()
		s.close()
	}, nil
}

func sealedPort(why func() (brief, whole string)) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		io.WriteString(w, sealedMetrics)
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		brief, _ := why()
		w.Header().Set("Retry-After", "15")
		http.Error(w, "sealed: "+brief+"; use another node, and run osteon status on this machine for details", http.StatusServiceUnavailable)
	})
	return mux
}
