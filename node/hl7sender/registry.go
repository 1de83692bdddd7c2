// Package hl7sender keeps the ring's registry of the systems that exchange HL7 messages with it.
//
// A sender is recognised by MSH-3 and MSH-4 of its messages and by its IP address. Each sender is
// one setting of the catalog: a JSON document with a version and the fields of inbox.Sender.
package hl7sender

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/parse"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// The errors of Find.
var (
	ErrUnknown   = errors.New("the sender is not registered")
	ErrElsewhere = errors.New("the sender is registered for other addresses")
)

// Config is what NewRegistry needs.
type Config struct {
	Catalog *catalog.Catalog
	// AnySender lets Find accept unregistered senders.
	AnySender bool
	Log       *slog.Logger
}

// A Registry reads the senders from this node's catalog, so it needs no quorum. A change counts for
// the next message. It is safe for concurrent use.
type Registry struct {
	cfg Config

	mu    sync.Mutex // held while the catalog is read, so that each change is decoded once
	at    catalog.Moment
	known []*known // by name in lower case; replaced as a whole
}

// known is a sender with its settings parsed.
type known struct {
	spec   inbox.Sender // as stored
	sender inbox.Sender // an empty Application stands for Any
	from   []netip.Prefix
	stored []byte
	fault  error // the stored document cannot be used
}

// NewRegistry returns a registry that reads the catalog when it is first asked.
func NewRegistry(cfg Config) *Registry { return &Registry{cfg: cfg} }

// current returns the senders. If the catalog cannot be read, it returns those of the last read.
func (r *Registry) current() []*known {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cfg.Catalog.Still(r.at) {
		return r.known
	}
	at := r.cfg.Catalog.Now()
	entries, err := setting.HL7Sender.All(context.Background(), r.cfg.Catalog)
	if err != nil {
		r.cfg.Log.Error("registry of HL7 senders not read", "err", err)
		return r.known
	}
	list := make([]*known, len(entries))
	for i, e := range entries {
		if i < len(r.known) && bytes.Equal(r.known[i].stored, e.Stored) {
			list[i] = r.known[i]
		} else if list[i] = load(e.ID, e.Stored); list[i].fault != nil {
			r.cfg.Log.Error("HL7 sender not usable; set it again or remove it", "sender", e.ID, "err", list[i].fault)
		}
	}
	r.at, r.known = at, list
	return list
}

func load(id string, stored []byte) *known {
	spec, err := decode(stored)
	if err != nil {
		return &known{spec: inbox.Sender{Name: id}, stored: stored, fault: err}
	}
	k := compile(spec)
	k.stored = stored
	return k
}

func compile(spec inbox.Sender) *known {
	k := &known{spec: spec, sender: spec}
	if spec.Application == Any {
		k.sender.Application = ""
	}
	for _, text := range spec.From {
		p, err := config.ParsePrefix(text)
		k.from, k.fault = append(k.from, p), errors.Join(k.fault, err)
	}
	return k
}

// unregistered stands for any sender in a trial ring. It trusts every assigning authority, and
// accepts test traffic.
func unregistered(application, facility string) inbox.Sender {
	return inbox.Sender{
		Name: fmt.Sprintf("%.*s", nameBytesMax, cmp.Or(application, "unnamed")), Application: application, Facility: facility,
		Issuers: []string{inbox.AnyIssuer}, ProcessingID: inbox.AnyProcessingID,
	}
}

// Find returns the sender of a message with the given MSH-3 and MSH-4 that came from an address.
// If several senders match, a named application wins over any, and then a named facility.
// The error wraps ErrUnknown or ErrElsewhere, and names the next step.
func (r *Registry) Find(application, facility string, from netip.Addr) (inbox.Sender, error) {
	return choose(r.current(), r.cfg.AnySender, application, facility, from.Unmap().WithZone(""))
}

func choose(list []*known, anySender bool, application, facility string, from netip.Addr) (inbox.Sender, error) {
	var best, elsewhere *known
	for _, k := range list {
		switch {
		case k.fault != nil || !matches(k.sender.Application, application) || !matches(k.sender.Facility, facility):
		case !k.mayCallFrom(from):
			if elsewhere == nil || k.rank() > elsewhere.rank() {
				elsewhere = k
			}
		case best == nil || k.rank() > best.rank():
			best = k
		}
	}
	switch {
	case best != nil:
		return best.sender, nil
	case elsewhere != nil && elsewhere.spec.Application != Any:
		return inbox.Sender{}, fmt.Errorf("%w: it may not connect from %s; allow that with osteon hl7 sender set --from", ErrElsewhere, from)
	case anySender:
		return unregistered(application, facility), nil
	}
	return inbox.Sender{}, fmt.Errorf("%w: no sender has application %.60q (MSH-3), facility %.60q (MSH-4) and address %s; "+
		"register it with osteon hl7 sender add", ErrUnknown, application, facility, from)
}

func matches(registered, sent string) bool {
	sent = strings.TrimSpace(sent)
	return registered == "" || strings.EqualFold(registered, sent) || strings.EqualFold(parse.Application(registered), sent)
}

func (k *known) rank() (rank int) {
	if k.spec.Application != Any {
		rank += 4
	}
	if k.spec.Facility != "" {
		rank += 2
	}
	// Earlier releases never matched a whole MSH-3, so a ring may hold its plain name as well.
	if !strings.Contains(k.spec.Application+k.spec.Facility, "^") {
		rank++
	}
	return rank
}

func (k *known) mayCallFrom(at netip.Addr) bool {
	return len(k.from) == 0 || slices.ContainsFunc(k.from, func(p netip.Prefix) bool { return p.Contains(at) })
}

// collides reports whether one message could match both senders equally well.
func (k *known) collides(other *known) bool {
	same := func(a, b string) bool { return strings.EqualFold(parse.Application(a), parse.Application(b)) }
	if !same(k.spec.Application, other.spec.Application) || !same(k.spec.Facility, other.spec.Facility) {
		return false
	}
	return len(k.from) == 0 || len(other.from) == 0 ||
		slices.ContainsFunc(k.from, func(p netip.Prefix) bool { return slices.ContainsFunc(other.from, p.Overlaps) })
}

// Named returns the registered sender with that name, in any case.
func (r *Registry) Named(name string) (inbox.Sender, bool) {
	for _, k := range r.current() {
		if k.fault == nil && strings.EqualFold(k.spec.Name, name) {
			return k.sender, true
		}
	}
	return inbox.Sender{}, false
}

// All returns the registered senders in the order of their names.
func (r *Registry) All() (list []inbox.Sender) {
	for _, k := range r.current() {
		if k.fault == nil {
			list = append(list, k.sender)
		}
	}
	return list
}

// Stored returns the senders as they were registered, in the order of their names. Unlike All, it
// includes the name of a record that this node cannot use.
func (r *Registry) Stored() []inbox.Sender {
	list := []inbox.Sender{}
	for _, k := range r.current() {
		list = append(list, k.spec)
	}
	return list
}
