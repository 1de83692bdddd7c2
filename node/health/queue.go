package health

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"osteon/dicomsvc/dispatch"
)

const (
	// sendAlarm is how long a destination may be unreachable, or refuse, before an admin should look.
	sendAlarm = 15 * time.Minute
	// waitAlarm is the same for any other wait. It outlasts an archive that commits once a night.
	waitAlarm = 26 * time.Hour
)

// A Destination is a part of the outgoing queue. Its Kind is one that a filter takes, and its To
// holds no secret.
type Destination struct {
	dispatch.Backlog
	// Problem says why an admin should look. It is empty if there is no need.
	Problem string `json:"problem,omitempty"`

	remedy string
}

// Destinations returns the destinations that have waiting or failed entries, or are on hold.
func (rep *Reporter) Destinations(ctx context.Context) ([]Destination, error) {
	backlogs := rep.sendBacklogs
	if rep.cfg.Queue != nil {
		backlogs = rep.cfg.Queue.Backlogs
	}
	all, err := backlogs(ctx)
	list := []Destination{}
	for _, b := range all {
		b.Kind, b.To = cmp.Or(b.Kind, dispatch.KindSend), b.Name()
		problem, remedy := judgeBacklog(b, rep.env.Now())
		list = append(list, Destination{b, problem, remedy})
	}
	return list, err
}

func judgeBacklog(b dispatch.Backlog, now time.Time) (problem, remedy string) {
	filter := fmt.Sprintf("--kind %s --to %q", b.Kind, b.To)
	since := func(t time.Time) string { return " since " + t.Local().Format(time.DateTime) }
	switch waited := age(b.Oldest, now); {
	case b.OnHold:
		return "on hold since the ring was restored",
			"When the images are back, cancel the entries that the destination does not need. Then release it with osteon queue retry " + filter + "."
	case age(b.Unreachable, now) >= sendAlarm:
		return "unreachable" + since(b.Unreachable) + ": " + b.Error,
			"Check that the destination is up. The queue retries by itself; osteon queue retry " + filter + " retries now."
	case b.Refusal != "" && age(b.Refused, now) >= sendAlarm:
		return "refuses an entry" + since(b.Refused) + ": " + b.Refusal,
			"Run osteon queue list " + filter + " to see the reason. Remove the cause, or cancel the entry."
	case b.Failed > 0:
		return "failed entries need a retry or a cancellation",
			"Run osteon queue list --state failed to see the causes, then osteon queue retry or osteon queue cancel."
	case waited >= waitAlarm, b.Kind == "hl7" && waited >= hl7QueueAlarm:
		return "an entry has waited" + since(b.Oldest), "Run osteon queue list " + filter + " to see what it waits for."
	}
	return "", ""
}

// age returns the time since t, or zero if t is not set.
func age(t, now time.Time) time.Duration {
	if t.IsZero() {
		return 0
	}
	return max(0, now.Sub(t))
}

// queueHasAll reports whether HL7 messages are in the outgoing queue, as they are from edition 6 on.
func (rep *Reporter) queueHasAll() bool {
	return rep.cfg.Queue != nil && len(rep.cfg.Queue.Lacks()) == 0
}

// queueConcerns reports each destination of the outgoing queue.
func (rep *Reporter) queueConcerns(ctx context.Context) (findings []Finding) {
	const check = "send queue" // a released label of osteon_node_concern
	if !rep.queueHasAll() {
		findings = rep.hl7QueueConcerns(ctx)
	}
	all, err := rep.Destinations(ctx)
	if err != nil {
		return append(findings, Finding{Check: check, Health: HealthWarn, Found: fmt.Sprintf("the queue cannot be read: %v", err), Remedy: "Check this node's log."})
	}
	for _, d := range all {
		f := Finding{Check: check, Health: HealthGood, Found: fmt.Sprintf("%s (%s): %d waiting, %d failed", d.To, d.Kind, d.Waiting, d.Failed)}
		if d.Problem != "" {
			f.Health, f.Found, f.Remedy = HealthWarn, f.Found+"; "+d.Problem, d.remedy
			f.Key = check + "/" + d.Kind + "/" + d.To
			_, f.quote, _ = strings.Cut(d.Problem, ": ")
		}
		findings = append(findings, f)
	}
	return findings
}

// An OtherQueue is outgoing work that keeps a queue of its own, and cannot be retried or cancelled.
type OtherQueue struct {
	// Kind is "commitment" or "syslog", and What describes the entries to a person.
	Kind    string    `json:"kind"`
	What    string    `json:"what"`
	Waiting int64     `json:"waiting"`
	Oldest  time.Time `json:"oldest,omitzero"`
	Error   string    `json:"error,omitempty"`
}

// OtherQueues counts the Storage Commitment reports that the ring owes, and the audit records that
// this node has yet to send to its repository.
func (rep *Reporter) OtherQueues(ctx context.Context) (list []OtherQueue) {
	add := func(q OtherQueue, err error) {
		if err != nil {
			q.Error = err.Error()
		}
		list = append(list, q)
	}
	open, oldest, err := rep.cfg.OldestCommitment(ctx)
	add(OtherQueue{Kind: "commitment", What: "Storage Commitment reports", Waiting: int64(open), Oldest: oldest}, err)
	if rep.cfg.Syslog != nil && rep.cfg.SyslogWaiting != nil {
		waiting, err := rep.cfg.SyslogWaiting()
		add(OtherQueue{Kind: "syslog", What: "Audit records of " + rep.id.Name + " for syslog", Waiting: waiting}, cmp.Or(err, rep.cfg.Syslog.Failure()))
	}
	return list
}

func queueDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"kind", "destination"}, nil)
}

var queueGauges = []struct {
	desc  *prometheus.Desc
	value func(d Destination, now time.Time) float64
}{
	{
		queueDesc("osteon_queue_waiting_entries", "Entries that wait for a destination or are being sent."),
		func(d Destination, _ time.Time) float64 { return float64(d.Waiting) },
	}, {
		queueDesc("osteon_queue_failed_entries", "Entries that wait for a retry or a cancellation."),
		func(d Destination, _ time.Time) float64 { return float64(d.Failed) },
	}, {
		queueDesc("osteon_queue_oldest_seconds", "How long the oldest entry has waited."),
		func(d Destination, now time.Time) float64 { return age(d.Oldest, now).Seconds() },
	}, {
		queueDesc("osteon_queue_unreachable_seconds", "How long a destination has been unreachable."),
		func(d Destination, now time.Time) float64 { return age(d.Unreachable, now).Seconds() },
	}, {
		queueDesc("osteon_queue_on_hold", "1 from a restore until the destination is released."),
		func(d Destination, _ time.Time) float64 { return flag(d.OnHold) },
	}, {
		queueDesc("osteon_queue_needs_attention", "1 while osteon doctor warns about a destination."),
		func(d Destination, _ time.Time) float64 { return flag(d.Problem != "") },
	},
}

// queueMetrics exports the figures of each destination.
type queueMetrics struct{ rep *Reporter }

func (queueMetrics) Describe(to chan<- *prometheus.Desc) {
	for _, g := range queueGauges {
		to <- g.desc
	}
}

func (m queueMetrics) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), concernsTimeout)
	defer cancel()
	all, _ := m.rep.Destinations(ctx) // osteon_node_concern reports a queue that cannot be read
	for _, d := range all {
		for _, g := range queueGauges {
			to <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, g.value(d, m.rep.env.Now()), d.Kind, d.To)
		}
	}
}
