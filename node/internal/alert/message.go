package alert

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// The types of messages.
const (
	typeFault    = "alert.fault"
	typeResolved = "alert.resolved"
	typeSummary  = "alert.summary"
	typeTest     = "alert.test"
)

// A message is a mail, or the body of a webhook's request.
type message struct {
	// ID stays the same when the message is sent again.
	ID      string    `json:"id"`
	Type    string    `json:"type"`
	Time    time.Time `json:"timestamp"`
	Subject string    `json:"subject"`
	Text    string    `json:"text"`
	Data    details   `json:"data"`

	// Only limits a mail to the recipients that were deferred. Zero means all.
	Only recipients `json:"only,omitempty"`
	// Worsened has that count of each incident. It is no part of a webhook's body.
	Worsened map[string]int `json:"worsened,omitempty"`

	// announces holds the revisions that the receiver has once the message is delivered.
	announces map[string]incident
}

type details struct {
	Ring      string   `json:"ring"`
	Node      string   `json:"node"`
	Incidents []report `json:"incidents"`
}

// A report is an incident as receivers see it.
type report struct {
	Fault
	Began        time.Time `json:"began"`
	Ended        time.Time `json:"ended,omitzero"`
	Flapping     bool      `json:"flapping,omitempty"`
	Consequences []Fault   `json:"consequences,omitempty"`
}

// nextMessage returns all news for a receiver, or else a summary that is due, or else nil.
func nextMessage(l *ledger, r record, v view) *message {
	news, open, pages := map[string]incident{}, l.open(), r.format().page != nil
	for key, in := range l.Incidents {
		switch {
		case slices.Contains(in.Notified, r.ID):
		case key == faultKey(r.Name): // a receiver that gets the message has no such fault
		case in.isOpen() && !in.flaps() && !v.shows(key, in): // about to end, which is the news then
		case key != outageKey && slices.Contains(in.Parts, rebuildPart): // its end is the news
		case !in.isOpen() && in.Changed.Before(r.Added):
		default:
			news[key] = in
		}
	}
	if pages && len(news) > pagesMax {
		for _, later := range reportsOf(news)[pagesMax:] {
			delete(news, later.Key)
		}
	}
	switch {
	case len(news) > 0:
		return newsMessage(r, v, news, open)
	case pages: // a summary would wake somebody
		return nil
	}
	last := cmp.Or(l.Deliveries[r.ID].Summarized, r.Added)
	due := lastSummaryHour(v.now)
	if last.Before(due) || last.After(due.AddDate(0, 0, 2)) { // a wrong clock wrote the second
		return summaryMessage(r, v, open, due)
	}
	return nil
}

func lastSummaryHour(now time.Time) time.Time {
	year, month, day := now.Date()
	if now.Hour() < summaryHour {
		day--
	}
	return time.Date(year, month, day, summaryHour, 0, 0, 0, now.Location())
}

func newsMessage(r record, v view, news, open map[string]incident) *message {
	reports := reportsOf(news)
	kind, subject := typeFault, shorten(reports[0].title(), subjectBytesMax)
	if !reports[0].Ended.IsZero() {
		kind = typeResolved
	}
	if len(reports) > 1 {
		subject += fmt.Sprintf(" (and %d more)", len(reports)-1)
	}
	closing := v.census()
	for _, other := range reportsOf(open) {
		if _, isNews := news[other.Key]; !isNews && other.Key != faultKey(r.Name) {
			closing += "\nReported earlier, and still open: " + other.Found
		}
	}
	m := v.compose(kind, subject, reports, closing)
	m.Worsened = map[string]int{}
	var changes []string
	for _, key := range slices.Sorted(maps.Keys(news)) {
		changes = append(changes, fmt.Sprint(key, news[key].Revision, news[key].Changed.UnixNano()))
		m.Worsened[key] = news[key].Worsened
	}
	m.ID, m.announces = messageID(r, changes), news
	return m
}

func summaryMessage(r record, v view, open map[string]incident, due time.Time) *message {
	for key, in := range open { // today's figures replace those of the first message
		if i := slices.IndexFunc(v.faults, func(f Fault) bool { return f.Key == key }); i >= 0 {
			in.Faults = v.faults[i : i+1]
		} else if key == outageKey && v.shows(key, in) {
			in.Faults = v.outage(in.Parts)
		}
		open[key] = in
	}
	state := "no open problems"
	switch {
	case len(open) == 1:
		state = "1 open problem"
	case len(open) > 1:
		state = fmt.Sprintf("%d open problems", len(open))
	case len(v.down) > 0:
		state = "no answer from " + list(names(v.down))
	}
	m := v.compose(typeSummary, "Daily summary: "+state, reportsOf(open), v.census()+fmt.Sprintf(
		"\nThis summary comes every day at %02d:00. If it is missing, check the ring.", summaryHour))
	m.ID = messageID(r, due.Unix())
	return m
}

func testMessage(r record, o origin) *message {
	next := "You will get a message when a fault begins and ends, and a summary every day."
	if r.format().page != nil {
		next = "This incident closes by itself."
	}
	m := o.compose(typeTest, "Test message", []report{}, fmt.Sprintf(
		"An admin has tested the receiver %s. You need not do anything.\n%s", r.Name, next))
	m.ID = messageID(r, o.now.UnixNano())
	return m
}

func messageID(r record, about any) string {
	return fmt.Sprintf("alert-%.16x", sha256.Sum256(fmt.Append(nil, r.ID, about)))
}

// reportsOf puts open incidents first, and among them the outage and other critical ones.
func reportsOf(incidents map[string]incident) []report {
	reports := []report{}
	for _, in := range incidents {
		r := report{Fault: in.Faults[0], Began: in.Began, Ended: cmp.Or(in.Ended, in.Changed)}
		if in.isOpen() {
			r.Ended, r.Flapping, r.Consequences = time.Time{}, in.flaps(), in.Faults[1:]
		}
		reports = append(reports, r)
	}
	slices.SortFunc(reports, func(a, b report) int {
		return cmp.Or(trueFirst(a.Ended.IsZero(), b.Ended.IsZero()),
			trueFirst(a.Key == outageKey, b.Key == outageKey), compareFaults(a.Fault, b.Fault))
	})
	return reports
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func (o origin) compose(kind, subject string, reports []report, closing string) *message {
	var text strings.Builder
	for _, r := range reports {
		r.write(&text, o)
	}
	fmt.Fprintf(&text, "%s\n\nSeen from node %s at site %s, %s.\n",
		closing, o.self.Name, o.self.Site, o.format(o.now))
	return &message{
		Type: kind, Time: o.now, Text: text.String(), Data: details{o.ring, o.self.Name, reports},
		Subject: subjectOf(o.ring, subject),
	}
}

func subjectOf(ring, subject string) string {
	return oneLine("[" + oneLine("Osteon "+ring) + "] " + subject)
}

func (r report) title() string {
	switch {
	case !r.Ended.IsZero():
		return "Resolved: " + r.Found
	case r.Critical:
		return "Critical: " + r.Found
	}
	return "Warning: " + r.Found
}

func (r report) write(text *strings.Builder, o origin) {
	line := func(label, value string) {
		if value != "" {
			text.WriteString(label + value + "\n")
		}
	}
	defer text.WriteString("\n")
	line("", r.title())
	line("Reported by: ", list(r.Nodes))
	line("Began: ", o.format(r.Began))
	if !r.Ended.IsZero() {
		line("Ended: ", o.format(r.Ended))
		return
	}
	line("\nWhat still works: ", r.Works)
	line("\nWhat to do: ", r.Remedy)
	if r.Flapping {
		line("\n", fmt.Sprintf("This fault comes and goes. It counts as over after %.0f quiet minutes.",
			(flapRounds*roundEvery).Minutes()))
	}
	for _, f := range r.Consequences {
		line("\nAlso, on "+list(f.Nodes)+": ", f.Found)
		line("  What still works: ", f.Works)
		line("  What to do: ", f.Remedy)
	}
}

// census counts the nodes that answer, and names the paused ones.
func (v view) census() string {
	text := fmt.Sprintf("Nodes that answer: %d of %d.", len(v.up), len(v.up)+len(v.down))
	var paused []string
	for _, n := range slices.Concat(v.up, v.down) {
		if n.Paused {
			paused = append(paused, n.Name)
		}
	}
	if len(paused) > 0 {
		text += " Paused for maintenance: " + list(paused) + "."
	}
	return text
}
