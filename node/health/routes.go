package health

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// commitmentAlarm is when an open commitment request is worth an admin's look: modalities keep their images until then.
const commitmentAlarm = time.Hour

// Routes adds /healthz, /readyz and /metrics, for load balancers and monitors. No answer names a
// patient.
func (rep *Reporter) Routes(mux *http.ServeMux) {
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if err := rep.member.Ring().Err(); err != nil {
			http.Error(w, "fenced: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := rep.cfg.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
		if note := rep.commitmentNote(r.Context()); note != "" {
			fmt.Fprintln(w, note)
		}
		if note := rep.deliveryNote(r.Context()); note != "" {
			fmt.Fprintln(w, note)
		}
		if note := rep.repairNote(); note != "" {
			fmt.Fprintln(w, note)
		}
	})
	mux.Handle("GET /metrics", rep.metricsHandler())
}

// commitmentNote says when a Storage Commitment request has waited for too long; empty when none has.
func (rep *Reporter) commitmentNote(ctx context.Context) string {
	open, oldest, err := rep.cfg.OldestCommitment(ctx)
	if err != nil || open == 0 || rep.env.Now().Sub(oldest) < commitmentAlarm {
		return ""
	}
	return fmt.Sprintf("storage commitment: %d requests are not answered, and the oldest has waited %s; see osteon commitment list",
		open, rep.env.Now().Sub(oldest).Round(time.Minute))
}

// deliveryNote says when an AE has not taken a study for too long; empty when none has, or that cannot be found out.
func (rep *Reporter) deliveryNote(ctx context.Context) string {
	count, oldest, err := rep.owed(ctx)
	if err != nil || oldest < deliveryAlarm {
		return ""
	}
	return fmt.Sprintf("studies for other AEs: %d are not delivered yet, and the oldest has waited %s; see osteon ae owed", count, oldest.Round(time.Minute))
}

// repairNote says in a line what data would not survive; empty when nothing hurries.
func (rep *Reporter) repairNote() string {
	switch s := rep.cfg.Repairer.Status(); {
	case s.Unreadable > 0:
		return fmt.Sprintf("%d packs cannot be read until a node comes back, or their studies are sent again; see osteon repair", s.Unreadable)
	case s.Urgent > 0:
		return fmt.Sprintf("%d packs would not survive the loss of one more node; see osteon repair", s.Urgent)
	}
	return ""
}
