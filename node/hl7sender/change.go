package hl7sender

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// edition is the first one in which every node knows HL7 senders.
	edition = 5
	// version is that of the stored document.
	version = 1
)

type document struct {
	Version int `json:"version"`
	inbox.Sender
}

func encode(s inbox.Sender) ([]byte, error) { return json.Marshal(document{version, s}) }

func decode(stored []byte) (inbox.Sender, error) {
	var d document
	if err := json.Unmarshal(stored, &d); err != nil {
		return inbox.Sender{}, err
	}
	if d.Version != version {
		return inbox.Sender{}, fmt.Errorf("the record has version %d, which this release cannot read; upgrade this node", d.Version)
	}
	return d.Sender, nil
}

// Add registers a sender and returns it as stored. sites are those of the ring. The caller must
// have caught up with the ring. Errors: config.ErrUsage with every fault, status.ErrConflict.
func (r *Registry) Add(ctx context.Context, by catalog.Principal, spec inbox.Sender, sites []place.SiteID) (inbox.Sender, error) {
	spec.Name = parse.Trim(spec.Name)
	return r.put(ctx, by, spec.Name, sites, func(was []byte) (inbox.Sender, error) {
		switch {
		case was != nil:
			return spec, fmt.Errorf("%w: the HL7 sender %s exists; change it with osteon hl7 sender set", status.ErrConflict, spec.Name)
		case len(r.current()) >= sendersMax:
			return spec, fmt.Errorf("%w: the ring has %d HL7 senders, which is the limit; remove one first", config.ErrUsage, sendersMax)
		}
		return spec, nil
	})
}

// Change applies a change to a sender's current settings. It fails as Add does, or with
// config.ErrNotFound.
func (r *Registry) Change(ctx context.Context, by catalog.Principal, name string, c Change, sites []place.SiteID) (inbox.Sender, error) {
	return r.put(ctx, by, name, sites, func(was []byte) (inbox.Sender, error) {
		if was == nil {
			return inbox.Sender{}, NotFound(name)
		}
		spec, err := decode(was)
		return c.Apply(spec), err
	})
}

func (r *Registry) put(ctx context.Context, by catalog.Principal, name string, sites []place.SiteID, next func(was []byte) (inbox.Sender, error)) (spec inbox.Sender, err error) {
	if !r.cfg.Catalog.Reached(edition) {
		return spec, fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	err = r.cfg.Catalog.UpdateSetting(ctx, by, keyOf(name), func(was []byte) (stored []byte, err error) {
		if spec, err = next(was); err != nil {
			return nil, err
		}
		if spec, err = clean(spec, sites); err != nil {
			return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
		}
		k := compile(spec)
		for _, other := range r.current() {
			if !strings.EqualFold(other.spec.Name, name) && other.fault == nil && k.collides(other) {
				return nil, fmt.Errorf("%w: the HL7 sender %s has the same application, facility and address; make one of the three differ",
					status.ErrConflict, other.spec.Name)
			}
		}
		return encode(spec)
	})
	return spec, err
}

// Remove unregisters a sender. Errors: config.ErrNotFound.
func (r *Registry) Remove(ctx context.Context, by catalog.Principal, name string) error {
	return r.cfg.Catalog.UpdateSetting(ctx, by, keyOf(name), func(was []byte) ([]byte, error) {
		if was == nil {
			return nil, NotFound(name)
		}
		return nil, nil
	})
}

func keyOf(name string) string { return setting.HL7Sender.Key(strings.ToLower(name)).Name() }

// NotFound returns the error for a name that no sender has. It wraps config.ErrNotFound.
func NotFound(name string) error {
	return fmt.Errorf("%w: no HL7 sender is named %.70q; osteon hl7 sender list shows their names", config.ErrNotFound, name)
}

// A Change holds new values for some settings of a sender. A nil field keeps its setting, and an
// empty value restores the default.
type Change struct {
	Application  *string   `json:"application,omitempty"`
	Facility     *string   `json:"facility,omitempty"`
	From         *[]string `json:"from,omitempty"`
	Issuer       *string   `json:"issuer,omitempty"`
	Issuers      *[]string `json:"issuers,omitempty"`
	Charset      *string   `json:"charset,omitempty"`
	Zone         *string   `json:"zone,omitempty"`
	Site         *string   `json:"site,omitempty"`
	Ack          *string   `json:"ack,omitempty"`
	ProcessingID *string   `json:"processing_id,omitempty"`
	// Fields changes only the fields that it names. An empty path restores a field's default.
	Fields  map[string]string `json:"fields,omitempty"`
	Address *string           `json:"address,omitempty"`
	TLS     *bool             `json:"tls,omitempty"`
	Notify  *[]string         `json:"notify,omitempty"`
}

// Apply returns s with the change made. It checks nothing.
func (c Change) Apply(s inbox.Sender) inbox.Sender {
	set(&s.Application, c.Application)
	set(&s.Facility, c.Facility)
	set(&s.From, c.From)
	set(&s.Issuer, c.Issuer)
	set(&s.Issuers, c.Issuers)
	set(&s.Charset, c.Charset)
	set(&s.Zone, c.Zone)
	set(&s.Site, c.Site)
	set(&s.Ack, c.Ack)
	set(&s.ProcessingID, c.ProcessingID)
	set(&s.Address, c.Address)
	set(&s.TLS, c.TLS)
	set(&s.Notify, c.Notify)
	fields := map[string]string{}
	maps.Copy(fields, s.Fields)
	for name, path := range c.Fields {
		fields[fieldName(name)] = path
	}
	s.Fields = fields
	return s
}

func set[T any](to, value *T) {
	if value != nil {
		*to = *value
	}
}
