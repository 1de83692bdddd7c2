package catalog

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"
)

// This file keeps Modality Performed Procedure Steps (PS3.4 Annex F) as the messages that made them. Messages are
// acknowledged before the ring has seen them and may arrive in any order; so a step is what its messages say, the
// N-CREATE first, and its final state is that of the first message applied that has one.

// PerformedState is the state of a performed procedure step (PS3.3 §C.4.14).
type PerformedState uint8

// The states of performed procedure steps. Numbers are never given out again.
const (
	PerformedUnchanged    PerformedState = iota // of a message: it leaves the state as it is
	PerformedInProgress                         // IN PROGRESS
	PerformedDiscontinued                       // DISCONTINUED
	PerformedCompleted                          // COMPLETED

	performedStateLast = PerformedCompleted
)

// Final reports whether nothing changes the step any more (PS3.4 §F.7.2.2.2).
func (s PerformedState) Final() bool { return s == PerformedDiscontinued || s == PerformedCompleted }

// String returns the value of Performed Procedure Step Status (0040,0252).
func (s PerformedState) String() string {
	return word(int(s), "", "IN PROGRESS", "DISCONTINUED", "COMPLETED")
}

// StepID names a Scheduled Procedure Step: its study and its Scheduled Procedure Step ID.
type StepID struct{ StudyInstanceUID, ID string }

// AddPerformed records one message of a performed procedure step: its N-CREATE, or an N-SET. It is refused with CodeRaced
// when another N-CREATE was first or when the step is final, and with CodeExpired when its step may have been forgotten.
type AddPerformed struct {
	SOPInstanceUID string
	// ID names the message by its content, so that one sent again is the same.
	ID        [32]byte
	Create    bool
	At        time.Time // of its arrival
	CallingAE string
	State     PerformedState
	Steps     []StepID // that an N-CREATE says were scheduled
	Body      []byte   // the data set
}

// ForgetPerformed removes a step whose first message is older than PerformedKept; a younger one stays: CodeRaced.
type ForgetPerformed struct{ SOPInstanceUID string }

func (AddPerformed) number() commandNumber    { return numberAddPerformed }
func (ForgetPerformed) number() commandNumber { return numberForgetPerformed }

func (c AddPerformed) check() error {
	if c.State > performedStateLast || c.Create && c.State != PerformedInProgress {
		return invalid("AddPerformed.State", "want a known one, IN PROGRESS for an N-CREATE")
	}
	if len(c.Body) > MaxWorkBytes || len(c.Steps) > maxPerformedSteps {
		return invalid("AddPerformed", "longer than 1 MiB, or for more than 256 scheduled steps")
	}
	for _, step := range c.Steps {
		if err := firstError(checkText("StepID", step.ID), checkText("StepID", step.StudyInstanceUID)); err != nil {
			return err
		}
	}
	return firstError(checkUID("AddPerformed.SOPInstanceUID", c.SOPInstanceUID), checkText("AddPerformed.CallingAE", c.CallingAE))
}

func (c ForgetPerformed) check() error {
	return checkUID("ForgetPerformed.SOPInstanceUID", c.SOPInstanceUID)
}

// append writes: version u8 | uid | id [32] | create u8 | at | calling AE | state u8 | steps: count, (study, id)... | body
func (c AddPerformed) append(b []byte, _ *blobWriter) []byte {
	b = append(appendString(append(b, workVersion), c.SOPInstanceUID), c.ID[:]...)
	b = appendString(appendTime(append(b, bit(c.Create)), c.At), c.CallingAE)
	return appendBytes(appendSteps(append(b, byte(c.State)), c.Steps), c.Body)
}

func (c ForgetPerformed) append(b []byte, _ *blobWriter) []byte {
	return appendString(append(b, workVersion), c.SOPInstanceUID)
}

func bit(set bool) byte {
	if set {
		return 1
	}
	return 0
}

func appendSteps(b []byte, steps []StepID) []byte {
	b = appendUint(b, uint64(len(steps)))
	for _, step := range steps {
		b = appendString(appendString(b, step.StudyInstanceUID), step.ID)
	}
	return b
}

func decodeSteps(d *decoder) (steps []StepID) {
	for n := d.count(maxPerformedSteps); n > 0 && !d.bad; n-- {
		steps = append(steps, StepID{StudyInstanceUID: d.string(maxStringBytes), ID: d.string(maxStringBytes)})
	}
	return steps
}

func decodeAddPerformed(d *decoder) AddPerformed {
	c := AddPerformed{SOPInstanceUID: d.string(maxUIDBytes)}
	d.fixed(c.ID[:])
	c.Create = d.byte() != 0
	c.At, c.CallingAE = d.time(), d.string(maxStringBytes)
	c.State, c.Steps = PerformedState(d.byte()), decodeSteps(d)
	c.Body = d.bytes(MaxWorkBytes)
	return c
}

// EncodePerformed returns a message in the form that DecodePerformed reads, to be kept until the ring has applied it: a log
// entry of its own, with its checksum. Its error wraps ErrInvalid.
func EncodePerformed(c AddPerformed) ([]byte, error) { return Encode(Batch{Commands: []Command{c}}) }

// DecodePerformed reverses EncodePerformed. Its error wraps ErrMalformed, or ErrUnknownCommand for one of a newer program.
func DecodePerformed(b []byte) (AddPerformed, error) {
	batch, err := decodeBatch(b)
	if err != nil {
		return AddPerformed{}, err
	}
	if c, ok := batch.Commands[0].(AddPerformed); ok && len(batch.Commands) == 1 {
		return c, nil
	}
	return AddPerformed{}, fmt.Errorf("%w message of a performed procedure step: not one", ErrMalformed)
}

// performedRow is a row of tablePerformed: version u8 | state u8 | created u8 | first | steps | messages: count, id [32]...
type performedRow struct {
	state    PerformedState
	created  bool // the N-CREATE is there
	first    time.Time
	steps    []StepID
	messages [][32]byte // in the order in which they were applied
}

func (r *performedRow) encode() []byte {
	b := appendSteps(appendTime([]byte{workVersion, byte(r.state), bit(r.created)}, r.first), r.steps)
	b = appendUint(b, uint64(len(r.messages)))
	for i := range r.messages {
		b = append(b, r.messages[i][:]...)
	}
	return b
}

func decodePerformedRow(b []byte) (*performedRow, error) {
	d := &decoder{b: b}
	d.version(workVersion)
	r := &performedRow{state: PerformedState(d.byte()), created: d.byte() != 0, first: d.time(), steps: decodeSteps(d)}
	r.messages = make([][32]byte, d.count(maxPerformedMessages))
	for i := range r.messages {
		d.fixed(r.messages[i][:])
	}
	return r, rowError("performed procedure step", d)
}

func keyPerformed(uid string) []byte { return appendKeyString(keyOf(tablePerformed), uid) }

func keyPerformedMessages(uid string) []byte {
	return appendKeyString(keyOf(tablePerformedMessage), uid)
}

func keyPerformedMessage(uid string, id [32]byte) []byte {
	return append(keyPerformedMessages(uid), id[:]...)
}

func keyStepStatus(step StepID) []byte {
	return appendKeyString(appendKeyString(keyOf(tableStepStatus), step.StudyInstanceUID), step.ID)
}

// applyTo records the message unless the step is decided without it.
func (c AddPerformed) applyTo(s *state) (Result, error) {
	key, messageKey := keyPerformed(c.SOPInstanceUID), keyPerformedMessage(c.SOPInstanceUID, c.ID)
	known, err := s.get(messageKey)
	if err != nil || known != nil {
		return Result{}, err
	}
	if erased, err := s.get(keyErasedStep(s.sealed.keys, c.SOPInstanceUID)); erased != nil || err != nil {
		return Result{}, err
	}
	if late, err := s.performedGone(c.At); late || err != nil {
		return refuse(CodeExpired, "the message is older than the retention period of performed procedure steps"), err
	}
	value, err := s.get(key)
	if err != nil {
		return Result{}, err
	}
	row := &performedRow{first: c.At}
	if value != nil {
		if row, err = decodePerformedRow(value); err != nil {
			return Result{}, s.fault(err)
		}
	}
	switch {
	case c.Create && row.created:
		return refuse(CodeRaced, "another N-CREATE has already created this step"), nil
	case !c.Create && row.state.Final():
		return refuse(CodeRaced, "the step is final"), nil
	case len(row.messages) == maxPerformedMessages:
		return refuse(CodeInvalid, "the step has too many messages"), nil
	}
	if c.Create {
		row.created, row.steps = true, c.Steps
	}
	row.state = max(row.state, c.State) // the N-CREATE may come behind what follows it
	row.messages = append(row.messages, c.ID)
	s.set(key, row.encode())
	s.set(messageKey, c.row(len(row.messages)))
	if row.created {
		status := append([]byte{workVersion, byte(row.state)}, c.SOPInstanceUID...)
		for _, step := range row.steps {
			s.set(keyStepStatus(step), status)
		}
	}
	if err := s.unwrap(WorkPerformed, c.SOPInstanceUID, true); err != nil {
		return Result{}, err
	}
	return Result{}, s.workEvents(eventOfPerformed, [][]byte{append(bytes.Clone(c.ID[:]), c.SOPInstanceUID...)})
}

// performedGone reports whether the step of a message that arrived then may have been forgotten. Ring time does not tell: it may be far ahead of all clocks.
func (s *state) performedGone(at time.Time) (bool, error) {
	if able, err := s.reached(4); !able || err != nil {
		return s.now.Sub(at) > PerformedKept, err
	}
	gone, err := s.lastForgotten()
	return !at.After(gone), err
}

// lastForgotten returns when the youngest step began that was forgotten, the zero time before there is one.
func (s *state) lastForgotten() (time.Time, error) {
	row, err := s.get(keyMeta(metaPerformed))
	if row == nil || err != nil {
		return time.Time{}, err
	}
	d := &decoder{b: row}
	at := d.time()
	if err := rowError("forgotten performed procedure step", d); err != nil {
		return at, s.fault(err)
	}
	return at, nil
}

// row is a row of tablePerformedMessage: version u8 | number | the command without its UID and ID.
func (c AddPerformed) row(number int) []byte {
	b := appendUint([]byte{workVersion}, uint64(number))
	b = appendString(appendTime(append(b, bit(c.Create)), c.At), c.CallingAE)
	return appendBytes(appendSteps(append(b, byte(c.State)), c.Steps), c.Body)
}

func decodeMessageRow(key, value []byte) (m PerformedMessage, err error) {
	uid, id, ok := cutKeyString(key[2:])
	if !ok || len(id) != len(m.ID) {
		return m, fmt.Errorf("%w key of a performed procedure step", ErrMalformed)
	}
	d := &decoder{b: value}
	d.version(workVersion)
	m.Number = d.size(maxPerformedMessages)
	m.SOPInstanceUID, m.ID = uid, [32]byte(id)
	m.Create = d.byte() != 0
	m.At, m.CallingAE = d.time(), d.string(maxStringBytes)
	m.State, m.Steps = PerformedState(d.byte()), decodeSteps(d)
	m.Body = d.bytes(MaxWorkBytes)
	return m, rowError("message of a performed procedure step", d)
}

// applyTo removes the step with its messages. Status rows of scheduled steps stay: they are small, and say what was done.
func (c ForgetPerformed) applyTo(s *state) (Result, error) {
	key := keyPerformed(c.SOPInstanceUID)
	value, err := s.get(key)
	if value == nil || err != nil {
		return Result{}, err
	}
	row, err := decodePerformedRow(value)
	if err != nil {
		return Result{}, s.fault(err)
	}
	if s.now.Sub(row.first) <= PerformedKept {
		return refuse(CodeRaced, "the step is not old enough"), nil
	}
	if able, err := s.reached(4); err != nil {
		return Result{}, err
	} else if able {
		last, err := s.lastForgotten()
		if err != nil {
			return Result{}, err
		}
		if row.first.After(last) {
			s.set(keyMeta(metaPerformed), appendTime(nil, row.first))
		}
	}
	return Result{}, s.dropPerformed(c.SOPInstanceUID, row)
}

func (s *state) dropPerformed(uid string, row *performedRow) error {
	s.delete(keyPerformed(uid))
	for _, id := range row.messages {
		s.delete(keyPerformedMessage(uid, id))
	}
	return s.wrap(WorkPerformed, uid)
}

// PerformedMessage is a message of a performed procedure step as applied; Number is its place among them.
type PerformedMessage struct {
	AddPerformed
	Number int
}

// Performed returns the messages of a performed procedure step, its N-CREATE first, then in the order in which they were
// applied. The N-CREATE may be missing. ErrNotFound when there is no message.
func (r *Reader) Performed(ctx context.Context, sopInstanceUID string) (messages []PerformedMessage, err error) {
	err = r.read(ctx, func(v *view) error {
		c, err := v.scanPrefix(keyPerformedMessages(sopInstanceUID))
		if err != nil {
			return err
		}
		defer c.close()
		for c.next() {
			m, err := decodeMessageRow(c.key, c.value)
			if err != nil {
				return err
			}
			messages = append(messages, m)
		}
		return c.err
	})
	if err == nil && len(messages) == 0 {
		err = fmt.Errorf("performed procedure step: %w", ErrNotFound)
	}
	slices.SortFunc(messages, func(a, b PerformedMessage) int {
		if a.Create != b.Create {
			return int(bit(b.Create)) - int(bit(a.Create))
		}
		return a.Number - b.Number
	})
	return messages, err
}

// HasPerformed reports whether a message has been applied, or its step was erased.
func (r *Reader) HasPerformed(ctx context.Context, sopInstanceUID string, id [32]byte) (known bool, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyPerformedMessage(sopInstanceUID, id))
		if row == nil && err == nil {
			row, err = v.get(keyErasedStep(r.catalog.uids, sopInstanceUID))
		}
		known = row != nil
		return err
	})
	return known, err
}

// PerformedStep is what a listing says of a performed procedure step.
type PerformedStep struct {
	SOPInstanceUID string
	State          PerformedState
	First          time.Time // when its first message arrived
	Steps          []StepID
}

// PerformedSteps yields all performed procedure steps in the order of their UIDs.
func (r *Reader) PerformedSteps(ctx context.Context) iter.Seq2[PerformedStep, error] {
	return eachRow(ctx, r, tablePerformed, func(key, value []byte) (PerformedStep, error) {
		uid, ok := keyStringAt(key, 0)
		if !ok {
			return PerformedStep{}, fmt.Errorf("%w key of a performed procedure step", ErrMalformed)
		}
		row, err := decodePerformedRow(value)
		if err != nil {
			return PerformedStep{}, err
		}
		return PerformedStep{SOPInstanceUID: uid, State: row.state, First: row.first, Steps: row.steps}, nil
	})
}

// StepStatus returns what has become of a scheduled procedure step, and by which performed one; PerformedUnchanged when
// nothing was performed for it.
func (r *Reader) StepStatus(ctx context.Context, step StepID) (state PerformedState, performed string, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyStepStatus(step))
		switch {
		case row == nil || err != nil:
			return err
		case len(row) < 2 || row[0] != workVersion:
			return fmt.Errorf("%w status of a scheduled procedure step", ErrMalformed)
		}
		state, performed = PerformedState(row[1]), string(row[2:])
		return nil
	})
	return state, performed, err
}
