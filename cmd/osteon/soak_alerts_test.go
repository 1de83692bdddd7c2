//go:build full && long && linux

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// soakWebhook is where each node reaches the receiver of alerts, also on an island.
const soakWebhook = "127.0.0.1:9099"

// A soakIncident is an incident as a webhook gets it.
type soakIncident struct {
	Key, Found         string
	Critical, Flapping bool
	Ended              time.Time
	// told adds the earlier critical texts. A node that fails again while its outage flaps gets no new message.
	told string
}

// soakAlerts has what the admin believes: the last word on each incident.
type soakAlerts struct {
	mu   sync.Mutex
	open map[string]soakIncident
}

func (s *soak) receiveAlerts() {
	s.alerts.open = map[string]soakIncident{}
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct {
			Type string
			Data struct {
				Node      string
				Incidents []soakIncident
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil || message.Type == "alert.summary" {
			return // a node may die while it sends
		}
		for _, in := range message.Data.Incidents {
			s.hear(message.Data.Node, in)
		}
	})}
	s.t.Cleanup(func() { server.Close() })
	for _, n := range s.nodes {
		go server.Serve(s.listen(n, soakWebhook)) // until the server is closed
	}
}

func (s *soak) hear(from string, in soakIncident) {
	s.alerts.mu.Lock()
	defer s.alerts.mu.Unlock()
	if !in.Ended.IsZero() {
		s.logf("ALERT from %s: %s is resolved", from, in.Key)
		delete(s.alerts.open, in.Key)
		return
	}
	s.logf("ALERT from %s: %s (critical: %t, flapping: %t): %s", from, in.Key, in.Critical, in.Flapping, in.Found)
	before, isOpen := s.alerts.open[in.Key]
	if in.told = in.Found; in.Critical && before.Critical {
		in.told += "; " + before.told
	}
	s.alerts.open[in.Key] = in
	isRepeated := isOpen && in.Found == before.Found && in.Critical == before.Critical
	if !isRepeated && !isSoakStanding(in) && !s.isExplained(in) {
		s.fail("an alert without a fault", "%s: %s", in.Key, in.Found)
	}
}

// isExplained reports whether an incident comes from a fault that lasts, or has just ended. The
// rebuild after a lost site takes longer.
func (s *soak) isExplained(in soakIncident) bool {
	return s.history.has(time.Now().Add(-soakAlertDue), func(f *soakFault) bool { return f.explains(in) }) ||
		isRebuild(in) && s.history.has(time.Now().Add(-soakTidy), (*soakFault).isLoss)
}

// soakStanding matches the warnings that are true all day, because the disks are 80 % full.
var soakStanding = regexp.MustCompile(`^((shard )?space@|capacity)`)

func isSoakStanding(in soakIncident) bool { return !in.Critical && soakStanding.MatchString(in.Key) }

// isRebuild reports whether an incident says that the redundancy is not back yet.
func isRebuild(in soakIncident) bool {
	return matchesKey(`^(rebuild|repair|redundancy)`, in) || strings.HasPrefix(in.Found, "redundancy is reduced")
}

// explains reports whether a fault is the cause of an incident.
func (f *soakFault) explains(in soakIncident) bool {
	switch {
	case f.causes(in, in.Found) || matchesKey(f.follows, in):
		return true
	case f.isSteady():
		return false
	case matchesKey(`^(ready|stores)`, in): // the other nodes must be ready, and store
		return f.isNamed(in.Key + in.Found)
	}
	return isRebuild(in) || matchesKey(`^(link/|commitment)`, in)
}

func matchesKey(pattern string, in soakIncident) bool {
	return pattern != "" && regexp.MustCompile(pattern).MatchString(in.Key)
}

// causes reports whether an incident is the fault's own, and its text names the place.
func (f *soakFault) causes(in soakIncident, text string) bool {
	return matchesKey(f.alert, in) && (f.effect == soakOldArchive || f.isNamed(text))
}

func (f *soakFault) isNamed(text string) bool {
	return slices.ContainsFunc(f.hit, func(n *testNode) bool { return strings.Contains(text, n.ID) })
}

// wantAlert wants the admin to know of a fault that has lasted.
func (s *soak) wantAlert(f *soakFault) {
	s.alerts.mu.Lock()
	defer s.alerts.mu.Unlock()
	for _, in := range s.alerts.open {
		if f.causes(in, in.told) && !isSoakStanding(in) {
			return
		}
	}
	s.fail("a lasting fault without an alert", "%s; the open incidents are %+v", f, s.alerts.open)
}

// checkAlerts wants every incident to be resolved. One that has flapped may stay for half an hour.
func (s *soak) checkAlerts() {
	s.awaitTidy("an alert outlasts its fault", func() string {
		s.alerts.mu.Lock()
		defer s.alerts.mu.Unlock()
		for _, in := range s.alerts.open {
			if !isSoakStanding(in) && !in.Flapping {
				return fmt.Sprintf("%+v", in)
			}
		}
		return ""
	})
}
