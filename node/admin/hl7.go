package admin

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/audit/inquiry"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/hl7sender"
	"osteon/node/member"
	"osteon/node/people"
)

// hl7SenderBytesMax is above the size of a sender whose lists are all at their limits.
const hl7SenderBytesMax = 64 << 10

// hl7Filters are the query parameters of the HL7 log.
var hl7Filters = []string{"sender", "type", "state", "patient", "control-id", "since", "until"}

// HL7Config names the services behind the routes for HL7.
type HL7Config struct {
	Senders *hl7sender.Registry
	Inbox   *inbox.Inbox
	// Addresses returns this node's HL7 ports without and with TLS.
	Addresses func() (plain, secured string)
	// AnySender is set if this node accepts unregistered senders.
	AnySender bool
}

// HL7Setup is what an interface engineer needs to connect a system to a node.
type HL7Setup struct {
	Node string `json:"node"`
	// Listen and ListenTLS are host:port, or off.
	Listen    string `json:"listen"`
	ListenTLS string `json:"listen_tls"`
	AnySender bool   `json:"any_sender"`
	// Sites are the sites of the ring.
	Sites []place.SiteID `json:"sites"`
	// Fields is the default mapping: the paths at which each field is looked for, in order.
	Fields map[string][]string `json:"fields"`
}

// hl7API serves the registry of HL7 senders and the log of their messages.
type hl7API struct {
	HL7Config
	member *member.Member
	people *people.Service
	now    func() time.Time
	log    *slog.Logger
}

func (h *hl7API) setup(call) (HL7Setup, error) {
	s := HL7Setup{Node: h.member.Self().Name, AnySender: h.AnySender, Sites: h.sites(), Fields: inbox.Fields}
	s.Listen, s.ListenTLS = h.Addresses()
	return s, nil
}

func (h *hl7API) sites() (sites []place.SiteID) {
	for _, n := range h.member.Topology().Placed() {
		sites = append(sites, n.Site)
	}
	slices.Sort(sites)
	return slices.Compact(sites)
}

func (h *hl7API) senders(call) ([]inbox.Sender, error) { return h.Senders.Stored(), nil }

func (h *hl7API) addSender(c call, s inbox.Sender) (inbox.Sender, error) {
	err := h.change(c, "HL7 sender registered", s.Name, func() (err error) {
		s, err = h.Senders.Add(c.ctx, c.by, s, h.sites())
		return err
	})
	return s, err
}

func (h *hl7API) changeSender(c call, change hl7sender.Change) (s inbox.Sender, err error) {
	err = h.change(c, "HL7 sender changed", c.path("name"), func() (err error) {
		s, err = h.Senders.Change(c.ctx, c.by, c.path("name"), change, h.sites())
		return err
	})
	return s, err
}

func (h *hl7API) removeSender(c call) (none, error) {
	name := c.path("name")
	return none{}, h.change(c, "HL7 sender removed", name, func() error { return h.Senders.Remove(c.ctx, c.by, name) })
}

// change runs do on the ring's current state. It then waits for the live nodes, so that the
// sender's next message meets the change at whichever node it arrives.
func (h *hl7API) change(c call, event, name string, do func() error) error {
	if err := h.member.CatchUp(c.ctx); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	h.log.Info(event, "sender", name)
	h.people.Spread(c.ctx)
	return nil
}

func (h *hl7API) messages(c call, p page) ([]inbox.Entry, string, error) {
	f, err := h.filter(c)
	if err != nil {
		return nil, "", fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	f.After, f.Limit = p.token, min(p.size, inbox.PageMax)
	return h.Inbox.Log(c.ctx, c.by, f)
}

func (h *hl7API) filter(c call) (f inbox.Filter, err error) {
	get := func(name string) string { return parse.Trim(c.query.Get(name)) }
	f = inbox.Filter{
		Sender: get("sender"), Type: get("type"), State: inbox.State(strings.ToLower(get("state"))), ControlID: get("control-id"),
	}
	if f.State != "" && !slices.Contains(inbox.States, f.State) {
		return f, fmt.Errorf("state: %.20q is not one of %s", f.State, inbox.States)
	}
	if text := get("patient"); text != "" {
		if f.Patient, err = parse.Patient(text); err != nil {
			return f, fmt.Errorf("patient: %w", err)
		}
	}
	for name, to := range map[string]*time.Time{"since": &f.Since, "until": &f.Until} {
		if text := get(name); text != "" {
			if *to, err = inquiry.ParseTime(text, h.now()); err != nil {
				return f, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return f, inquiry.CheckPeriod(f.Since, f.Until)
}

func (h *hl7API) message(c call) (inbox.Detail, error) {
	return h.Inbox.Message(c.ctx, c.by, c.path("id"))
}

func (h *hl7API) replay(c call) (inbox.Entry, error) {
	return h.Inbox.Replay(c.ctx, c.by, c.path("id"))
}
