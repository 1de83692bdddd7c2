package catalog

import (
	"context"
	"fmt"
	"time"

	"osteon/erasure/place"
	"osteon/erasure/plant"
)

// Duty is what a member of the ring does for now, by an admin's decision.
type Duty uint8

// The duties of members. Every one but DutyRemoved can be taken back, DutyRevoked until a key rotation.
const (
	DutyAll      Duty = iota // all that its role says
	DutyCordoned             // keeps what it has and gets nothing new
	DutyDraining             // gives away what it has
	DutyDrained              // holds nothing any more
	DutyRevoked              // its certificate is refused
	DutyRemoved              // out of the ring for good
)

// String returns the word that the command line uses.
func (d Duty) String() string {
	return word(int(d), "active", "cordoned", "draining", "drained", "revoked", "removed")
}

// SetDuty decides what a node does from now on. It is refused with CodeUnknown when there is no such node, and with CodeRaced when the
// node was removed, when other duties or pauses were decided since Seen, and for DutyDrained while the node does not drain.
type SetDuty struct {
	Node place.NodeID
	Duty Duty
	Why  string // for operators; no patient data
	// Held is how many bytes of shards the node had when this was decided: what a drain has to move.
	Held int64
	// Seen is what DutiesVersion returned before the decision was weighed; 0: it holds whatever else was decided.
	Seen uint64
}

// PauseSite tells that a site is under maintenance until a time, or, with a zero time, that it is not any more. Errors are those of SetDuty.
type PauseSite struct {
	Site  place.SiteID
	Until time.Time
	Why   string // for operators; no patient data
	Seen  uint64 // as in SetDuty
}

// DutyRecord is a node's duty and since when it has it; zero while nobody decided anything.
type DutyRecord struct {
	Duty  Duty
	Since time.Time // ring time
	Why   string
	Held  int64 // bytes of its shards then
}

// Pause is a site under maintenance.
type Pause struct {
	Site         place.SiteID
	Since, Until time.Time
	Why          string
}

func (SetDuty) number() commandNumber   { return numberSetDuty }
func (PauseSite) number() commandNumber { return numberPauseSite }

func (c SetDuty) check() error {
	if c.Node.IsZero() || c.Duty > DutyRemoved || c.Held < 0 {
		return invalid("SetDuty", "want a node, a duty and no negative size")
	}
	return checkText("SetDuty.Why", c.Why)
}

func (c PauseSite) check() error {
	if c.Site == "" {
		return invalid("PauseSite.Site", "empty")
	}
	return firstError(checkText("PauseSite.Site", string(c.Site)), checkText("PauseSite.Why", c.Why))
}

// dutyVersion is the layout of duties and pauses in log entries and rows.
const dutyVersion = 1

func (c SetDuty) append(b []byte, _ *blobWriter) []byte {
	b = append(append(append(b, dutyVersion), c.Node[:]...), byte(c.Duty))
	return appendUint(appendInt(appendString(b, c.Why), c.Held), c.Seen)
}

func (c PauseSite) append(b []byte, _ *blobWriter) []byte {
	b = appendTime(appendString(append(b, dutyVersion), string(c.Site)), c.Until)
	return appendUint(appendString(b, c.Why), c.Seen)
}

// decodeDutyCommand reads the commands of this file. A layout or a duty of a newer program is ErrUnknownCommand.
func decodeDutyCommand(n commandNumber, d *decoder) (Command, error) {
	if v := d.byte(); v != dutyVersion && !d.bad {
		return nil, fmt.Errorf("%w: duty version %d", ErrUnknownCommand, v)
	}
	if n == numberPauseSite {
		c := PauseSite{Site: place.SiteID(d.string(maxStringBytes)), Until: d.time()}
		c.Why, c.Seen = d.string(maxStringBytes), d.uint()
		return c, nil
	}
	var c SetDuty
	d.fixed(c.Node[:])
	if c.Duty = Duty(d.byte()); c.Duty > DutyRemoved && !d.bad {
		return nil, fmt.Errorf("%w: duty %d", ErrUnknownCommand, c.Duty)
	}
	c.Why, c.Held, c.Seen = d.string(maxStringBytes), d.int(), d.uint()
	return c, nil
}

// A row of tableDuty is duty u8 | since | why | held, one of tablePause since | until | why.

func decodeDutyRow(b []byte) (r DutyRecord, err error) {
	d := &decoder{b: b}
	d.version(dutyVersion)
	r.Duty, r.Since = Duty(d.byte()), d.time()
	r.Why, r.Held = d.string(maxStringBytes), d.int()
	return r, rowError("duty", d)
}

func decodePauseRow(key, b []byte) (p Pause, err error) {
	site, ok := keyStringAt(key, 0)
	if !ok {
		return p, fmt.Errorf("%w key of a pause", ErrMalformed)
	}
	d := &decoder{b: b}
	d.version(dutyVersion)
	p = Pause{Site: place.SiteID(site), Since: d.time(), Until: d.time()}
	p.Why = d.string(maxStringBytes)
	return p, rowError("pause", d)
}

// decided counts one more decision about duties, unless others came since seen.
func (s *state) decided(seen uint64) (Result, error) {
	n, err := s.count(metaDuties)
	if err != nil {
		return Result{}, err
	}
	if seen != 0 && seen != n+1 {
		return refuse(CodeRaced, "somebody else changed nodes or sites meanwhile; check osteon node list, and try again"), nil
	}
	s.setCount(metaDuties, n+1)
	return Result{}, nil
}

func (s *state) setDuty(c SetDuty) (Result, error) {
	node, err := s.node(c.Node)
	if err != nil {
		return Result{}, err
	}
	if node == nil {
		return refuse(CodeUnknown, "no such node"), nil
	}
	key := keyID(tableDuty, c.Node)
	row, err := s.get(key)
	if err != nil {
		return Result{}, err
	}
	var now DutyRecord
	if row != nil {
		if now, err = decodeDutyRow(row); err != nil {
			return Result{}, s.fault(err)
		}
	}
	excluded, err := s.excluded(c.Node)
	if err != nil {
		return Result{}, err
	}
	switch {
	case node.State == NodeRemoved && c.Duty == DutyRemoved, node.State != NodeRemoved && now.Duty == c.Duty:
		return Result{}, nil
	case node.State == NodeRemoved:
		return refuse(CodeRaced, "the node was removed; join it under a new ID"), nil
	case excluded && c.Duty < DutyRevoked:
		return refuse(CodeRaced, "the keys were rotated after the node was revoked; join it under a new ID"), nil
	case c.Duty == DutyDrained && now.Duty != DutyDraining:
		return refuse(CodeRaced, "the node is not draining any more"), nil
	}
	if r, err := s.decided(c.Seen); err != nil || r.Code != CodeOK && !plant.Is(plant.DutyNotCompared) {
		return r, err
	}
	if c.Duty == DutyRemoved {
		node.State = NodeRemoved
		s.set(keyID(tableNode, c.Node), appendNode([]byte{rowVersion}, *node))
	}
	if c.Duty == DutyAll {
		s.delete(key)
		return Result{}, nil
	}
	b := appendTime([]byte{dutyVersion, byte(c.Duty)}, s.now)
	s.set(key, appendInt(appendString(b, c.Why), c.Held))
	return Result{}, nil
}

func (s *state) pauseSite(c PauseSite) (Result, error) {
	key := keyText(tablePause, string(c.Site))
	row, err := s.get(key)
	if err != nil {
		return Result{}, err
	}
	since := s.now
	if row != nil {
		p, err := decodePauseRow(key, row)
		if err != nil {
			return Result{}, s.fault(err)
		}
		if p.Until.Equal(c.Until) && p.Why == c.Why {
			return Result{}, nil
		}
		since = p.Since
	} else if c.Until.IsZero() {
		return Result{}, nil
	}
	if r, err := s.decided(c.Seen); err != nil || r.Code != CodeOK {
		return r, err
	}
	if c.Until.IsZero() {
		s.delete(key)
		return Result{}, nil
	}
	s.set(key, appendString(appendTime(appendTime([]byte{dutyVersion}, since), c.Until), c.Why))
	return Result{}, nil
}

// Duties returns the duties of nodes that anybody decided about.
func (r *Reader) Duties(ctx context.Context) (map[place.NodeID]DutyRecord, error) {
	duties := map[place.NodeID]DutyRecord{}
	for _, err := range eachRow(ctx, r, tableDuty, func(key, value []byte) (none struct{}, err error) {
		var id place.NodeID
		if len(key) != 2+len(id) {
			return none, fmt.Errorf("%w key of a duty", ErrMalformed)
		}
		copy(id[:], key[2:])
		duties[id], err = decodeDutyRow(value)
		return none, err
	}) {
		if err != nil {
			return nil, err
		}
	}
	return duties, nil
}

// Pauses returns the sites under maintenance in the order of their names, those whose time is over too.
func (r *Reader) Pauses(ctx context.Context) ([]Pause, error) {
	return collect(eachRow(ctx, r, tablePause, decodePauseRow))
}

// DutiesVersion returns a number that changes with every duty and pause; see SetDuty.Seen.
func (r *Reader) DutiesVersion() (n uint64, err error) {
	err = r.read(context.Background(), func(v *view) error {
		row, err := v.get(keyMeta(metaDuties))
		if row == nil || err != nil {
			return err
		}
		d := &decoder{b: row}
		n = d.uint()
		return rowError("counter", d)
	})
	return n + 1, err
}
