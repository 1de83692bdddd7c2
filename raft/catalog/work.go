package catalog

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
)

// This file keeps work that is planned: worklist items, workitems and the subscriptions to them. What they mean is for
// dicomsvc to say; the catalog decides which of several changes was first.

// The numbers of the commands, and the tables, of planned and performed work; see commands.go and keys.go.
const (
	numberPutWork         commandNumber = 22
	numberAddPerformed    commandNumber = 23
	numberForgetPerformed commandNumber = 24

	tableWork             table = 0x74
	tableWorkIndex        table = 0x75
	tableWorkEvent        table = 0x76
	tablePerformed        table = 0x77
	tablePerformedMessage table = 0x78
	tableStepStatus       table = 0x79

	metaWork       = "work"        // number of the last change of planned work
	metaWorkEvents = "work events" // number of the last event
)

// workCommand is a command that applies itself, such as PutWork, Relocate or CompleteStudy.
type workCommand interface {
	Command
	applyTo(s *state) (Result, error)
}

// WorkKind tells what a WorkRecord is.
type WorkKind uint8

// The kinds of work records. Numbers are never given out again.
const (
	WorkScheduled    WorkKind = 1 // a Scheduled Procedure Step of the Modality Worklist
	WorkItem         WorkKind = 2 // a Unified Procedure Step
	WorkSubscription WorkKind = 3 // of an AE to Unified Procedure Steps

	// The kinds below need EditionHL7.

	WorkHL7Message WorkKind = 4  // an entry of the log of received HL7 messages
	WorkHL7Part    WorkKind = 5  // a piece of the text of a received HL7 message
	WorkHL7Seen    WorkKind = 6  // recognises a repeat of a message that has left the log
	WorkIdentity   WorkKind = 7  // what ADT messages said of a patient
	WorkOrder      WorkKind = 8  // an order from an HL7 message
	WorkReport     WorkKind = 9  // a report from an HL7 message
	WorkLink       WorkKind = 10 // a link between identities of one patient
	WorkDoubt      WorkKind = 11 // a question about identities, for quality control
	WorkOutbound   WorkKind = 12 // an HL7 message that waits to be sent, or the state of its queue
	WorkErased     WorkKind = 13 // an erased study that other work records may still name

	WorkMigration   WorkKind = 14 // the job that copies another archive, or a part of its state
	WorkRemoteStudy WorkKind = 15 // a study that another archive has, and whether it is copied
	WorkRemoteIndex WorkKind = 16 // finds a WorkRemoteStudy by one of its attributes

	WorkShare     WorkKind = 17 // a link that opens some studies, or the state of its PIN
	WorkPseudonym WorkKind = 18 // leads from de-identified UIDs and IDs back to the originals
	WorkSend      WorkKind = 19 // a study that waits for a destination, or the state of its queue
	WorkRouted    WorkKind = 20 // what the routes have seen of a study, or their cursor

	// The kinds below need EditionRecords.

	WorkLabel  WorkKind = 21 // a label of a study
	WorkBatch  WorkKind = 22 // one action on many studies, or a part of its state
	WorkUpload WorkKind = 23 // an upload link, or what has arrived through it

	// WorkArrival needs EditionArrivals. It says that a study lacks images, or that an order has them.
	WorkArrival WorkKind = 24

	workKindLast = WorkArrival
)

// EditionArrivals is the edition that brought WorkArrival.
const EditionArrivals = 7

// EditionHL7 is the edition that brought the work kinds from WorkHL7Message on.
const EditionHL7 = 5

// WorkRecord is one record as the catalog has it.
type WorkRecord struct {
	Kind WorkKind
	Key  string
	// Number is that of the change that made the record what it is; numbers only grow, over all records.
	Number uint64
	At     time.Time // ring time of that change
	Index  string
	Body   []byte
}

// PutWork changes one work record: a compare-and-set. It is refused with CodeRaced when the record's number is not Base; a
// repetition of the change that was last is none.
type PutWork struct {
	Kind   WorkKind
	Key    string
	Base   uint64   // number of the record as the proposer knew it; 0: there is none
	Change [16]byte // random: names this change
	Index  string   // by which WorkBetween finds the record: a date, for instance
	Body   []byte   // empty removes the record
	// Events are appended to the feed of work events if the change is made.
	Events [][]byte
}

// WorkEvent is an entry of the feed of work events: an event of PutWork, whose body is opaque, or a message of a performed
// procedure step that was applied.
type WorkEvent struct {
	Number uint64 // from 1, without gaps
	At     time.Time
	Body   []byte // of PutWork

	Performed string   // SOP Instance UID of the step; empty: it is an event of PutWork
	Message   [32]byte // AddPerformed.ID
}

func (PutWork) number() commandNumber { return numberPutWork }

func (c PutWork) edition() int {
	if c.Kind >= WorkArrival {
		return EditionArrivals
	}
	if c.Kind >= WorkLabel {
		return EditionRecords
	}
	if c.Kind >= WorkHL7Message {
		return EditionHL7
	}
	return 1
}

func (c PutWork) check() error {
	if c.Kind == 0 || c.Kind > workKindLast || c.Key == "" {
		return invalid("PutWork", "want a kind and a key")
	}
	if len(c.Body) > MaxWorkBytes {
		return invalid("PutWork.Body", "longer than 1 MiB")
	}
	if len(c.Events) > maxWorkChangeEvents {
		return invalid("PutWork.Events", "more than 16")
	}
	for _, e := range c.Events {
		if len(e) > MaxWorkBytes {
			return invalid("PutWork.Events", "one is longer than 1 MiB")
		}
	}
	return firstError(checkText("PutWork.Key", c.Key), checkText("PutWork.Index", c.Index))
}

// append writes: version u8 | kind u8 | key | base | change [16] | index | body | events: count, bytes...
func (c PutWork) append(b []byte, _ *blobWriter) []byte {
	b = appendString(append(b, workVersion, byte(c.Kind)), c.Key)
	b = append(appendUint(b, c.Base), c.Change[:]...)
	b = appendBytes(appendString(b, c.Index), c.Body)
	b = appendUint(b, uint64(len(c.Events)))
	for _, e := range c.Events {
		b = appendBytes(b, e)
	}
	return b
}

// workVersion is the version of the commands and rows of planned and performed work.
const workVersion = 1

// decodeWorkCommand reads the commands of planned and performed work. A layout of a newer program is ErrUnknownCommand.
func decodeWorkCommand(n commandNumber, d *decoder) (Command, error) {
	if n < numberPutWork || n > numberForgetPerformed {
		return nil, fmt.Errorf("%w: command %d", ErrUnknownCommand, n)
	}
	if v := d.byte(); v != workVersion && !d.bad {
		return nil, fmt.Errorf("%w: command %d, version %d", ErrUnknownCommand, n, v)
	}
	switch n {
	case numberAddPerformed:
		return decodeAddPerformed(d), nil
	case numberForgetPerformed:
		return ForgetPerformed{SOPInstanceUID: d.string(maxUIDBytes)}, nil
	}
	c := PutWork{Kind: WorkKind(d.byte()), Key: d.string(maxStringBytes), Base: d.uint()}
	d.fixed(c.Change[:])
	c.Index, c.Body = d.string(maxStringBytes), d.bytes(MaxWorkBytes)
	for n := d.count(maxWorkChangeEvents); n > 0 && !d.bad; n-- {
		c.Events = append(c.Events, d.bytes(MaxWorkBytes))
	}
	return c, nil
}

func keyWork(k WorkKind, key string) []byte {
	return appendKeyString(append(keyOf(tableWork), byte(k)), key)
}

// keyWorkIndex orders the records of a kind by their Index.
func keyWorkIndex(k WorkKind, index, key string) []byte {
	b := appendKeyString(append(keyOf(tableWorkIndex), byte(k)), clip(index, maxIndexBytes))
	return appendKeyString(b, key)
}

func keyWorkEvent(n uint64) []byte {
	b := keyOf(tableWorkEvent)
	for shift := 56; shift >= 0; shift -= 8 {
		b = append(b, byte(n>>shift))
	}
	return b
}

// workRow is a row of tableWork: version u8 | number | change [16] | at | index | body to the end.
type workRow struct {
	WorkRecord
	change [16]byte
}

func (r *workRow) encode() []byte {
	b := append(appendUint([]byte{workVersion}, r.Number), r.change[:]...)
	return append(appendString(appendTime(b, r.At), r.Index), r.Body...)
}

func decodeWorkRow(kind WorkKind, key string, b []byte) (*workRow, error) {
	r := &workRow{WorkRecord: WorkRecord{Kind: kind, Key: key}}
	d := &decoder{b: b}
	d.version(workVersion)
	r.Number = d.uint()
	d.fixed(r.change[:])
	r.At, r.Index = d.time(), d.string(maxStringBytes)
	r.Body, d.b = d.b, nil
	return r, rowError("work", d)
}

// applyTo makes the change unless another was first.
func (c PutWork) applyTo(s *state) (Result, error) {
	return c.applyWith(s, func() error { return s.unwrap(c.Kind, c.Key, len(c.Body) > 0) })
}

// applyWith calls wrap if it makes the change.
func (c PutWork) applyWith(s *state, wrap func() error) (Result, error) {
	key := keyWork(c.Kind, c.Key)
	value, err := s.get(key)
	if err != nil {
		return Result{}, err
	}
	known := &workRow{}
	if value != nil {
		if known, err = decodeWorkRow(c.Kind, c.Key, value); err != nil {
			return Result{}, s.fault(err)
		}
	}
	switch {
	case value != nil && known.change == c.Change:
		return Result{}, nil
	case known.Number != c.Base:
		return refuse(CodeRaced, "somebody else changed it first"), nil
	}
	number, err := s.count(metaWork)
	if err != nil {
		return Result{}, err
	}
	number++
	s.setCount(metaWork, number)
	if value != nil {
		s.delete(keyWorkIndex(c.Kind, known.Index, c.Key))
		s.countInLane(c.Kind, known.Index, -1)
	}
	if len(c.Body) == 0 {
		s.delete(key)
	} else {
		row := workRow{WorkRecord: WorkRecord{Number: number, At: s.now, Index: c.Index, Body: c.Body}, change: c.Change}
		s.set(key, row.encode())
		s.mark(keyWorkIndex(c.Kind, c.Index, c.Key))
		s.countInLane(c.Kind, c.Index, 1)
	}
	return Result{}, firstError(wrap(), s.workEvents(eventOfWork, c.Events))
}

// The kinds of rows of tableWorkEvent: version u8 | at | kind u8 | body, or id [32] and UID of a performed step.
const (
	eventOfWork      = 1
	eventOfPerformed = 2
)

// workEvents appends events of a kind to the feed, of which the last WorkEventsKept stay.
func (s *state) workEvents(kind byte, events [][]byte) error {
	if len(events) == 0 {
		return nil
	}
	n, err := s.count(metaWorkEvents)
	if err != nil {
		return err
	}
	for _, body := range events {
		n++
		s.set(keyWorkEvent(n), append(append(appendTime([]byte{workVersion}, s.now), kind), body...))
		if n > WorkEventsKept {
			s.delete(keyWorkEvent(n - WorkEventsKept))
		}
	}
	s.setCount(metaWorkEvents, n)
	return nil
}

// Work returns one work record. ErrNotFound when there is none.
func (r *Reader) Work(ctx context.Context, kind WorkKind, key string) (record WorkRecord, err error) {
	err = r.read(ctx, func(v *view) error {
		record, err = v.work(kind, key)
		return err
	})
	return record, err
}

func (v *view) work(kind WorkKind, key string) (WorkRecord, error) {
	value, err := v.get(keyWork(kind, key))
	switch {
	case err != nil:
		return WorkRecord{}, err
	case value == nil:
		return WorkRecord{}, fmt.Errorf("work record: %w", ErrNotFound)
	}
	row, err := decodeWorkRow(kind, key, value)
	if err != nil {
		return WorkRecord{}, err
	}
	return row.WorkRecord, nil
}

// WorkBetween yields the records of a kind in the order of their Index, from the first that is not below low to the last
// that begins with high or is below it; empty bounds are open.
func (r *Reader) WorkBetween(ctx context.Context, kind WorkKind, low, high string) iter.Seq2[WorkRecord, error] {
	return func(yield func(WorkRecord, error) bool) {
		err := r.read(ctx, func(v *view) error {
			all := append(keyOf(tableWorkIndex), byte(kind))
			from, to := appendKeyPrefix(bytes.Clone(all), clip(low, maxIndexBytes)), after(all)
			if high != "" {
				to = after(appendKeyPrefix(bytes.Clone(all), clip(high, maxIndexBytes)))
			}
			if to != nil && bytes.Compare(from, to) >= 0 {
				return nil
			}
			c, err := v.scan(from, to, false)
			if err != nil {
				return err
			}
			defer c.close()
			for c.next() {
				_, rest, ok1 := cutKeyString(c.key[3:])
				key, _, ok2 := cutKeyString(rest)
				if !ok1 || !ok2 {
					return fmt.Errorf("%w key of a work record", ErrMalformed)
				}
				record, err := v.work(kind, key)
				if err != nil {
					return err
				}
				if !yield(record, nil) {
					return nil
				}
			}
			return c.err
		})
		if err != nil {
			yield(WorkRecord{}, err)
		}
	}
}

// WorkNumber returns the number of the last change of planned work.
func (r *Reader) WorkNumber() (n uint64, err error) {
	err = r.read(context.Background(), func(v *view) error {
		row, err := v.get(keyMeta(metaWork))
		if row == nil || err != nil {
			return err
		}
		d := &decoder{b: row}
		n = d.uint()
		return rowError("counter", d)
	})
	return n, err
}

// WorkEvents returns up to max entries of the feed behind the one with the number after, and the number of the last entry
// that there is. Entries older than the last WorkEventsKept are gone.
func (r *Reader) WorkEvents(ctx context.Context, after uint64, max int) (events []WorkEvent, last uint64, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyMeta(metaWorkEvents))
		if row == nil || err != nil {
			return err
		}
		d := &decoder{b: row}
		if last = d.uint(); d.bad {
			return rowError("counter", d)
		}
		if last <= after || max <= 0 {
			return nil
		}
		c, err := v.scan(keyWorkEvent(after+1), keyWorkEvent(last+1), false)
		if err != nil {
			return err
		}
		defer c.close()
		for len(events) < max && c.next() {
			e, err := decodeWorkEvent(c.key, c.value)
			if err != nil {
				return err
			}
			events = append(events, e)
		}
		return c.err
	})
	return events, last, err
}

func decodeWorkEvent(key, value []byte) (e WorkEvent, err error) {
	for _, b := range key[2:] {
		e.Number = e.Number<<8 | uint64(b)
	}
	d := &decoder{b: value}
	d.version(workVersion)
	e.At = d.time()
	switch d.byte() {
	case eventOfWork:
		e.Body, d.b = d.b, nil
	case eventOfPerformed:
		d.fixed(e.Message[:])
		e.Performed, d.b = string(d.b), nil
	default:
		d.fail()
	}
	return e, rowError("work event", d)
}

// Filter matches small data sets as a search matches instances (PS3.4 §C.2.2.2). It is safe for concurrent use.
type Filter struct{ matchers []matcher }

// NewFilter returns a filter of all the keys. Its error wraps ErrInvalid for keys that cannot be asked.
func NewFilter(keys []Key) (*Filter, error) { return NewExtendedFilter(keys, Extended{}) }

// NewExtendedFilter is NewFilter with matching beyond the baseline. Where a zone is asked for, data sets have to be adjusted to it before they are
// matched; dates and times match each for itself.
func NewExtendedFilter(keys []Key, how Extended) (*Filter, error) {
	values := 0
	if err := checkKeys(keys, 0, &values); err != nil {
		return nil, err
	}
	f := &Filter{}
	for _, k := range keys {
		if !ignored(k.Tag) {
			f.matchers = append(f.matchers, compileExtended(k, &how))
		}
	}
	return f, nil
}

// Optional returns a filter in which a key also matches a data set that has no value for it, unless
// required reports its tag. A sequence is required when one of its matching keys is.
func (f *Filter) Optional(required func(dicom.Tag) bool) *Filter {
	matchers, _ := optional(f.matchers, required)
	return &Filter{matchers}
}

func optional(list []matcher, required func(dicom.Tag) bool) (_ []matcher, all bool) {
	list, all = slices.Clone(list), true
	for i := range list {
		m := &list[i]
		m.item, m.optional = optional(m.item, required)
		m.optional = m.any || m.optional && !required(m.tag)
		all = all && m.optional
	}
	return list, all
}

// Match reports whether a data set, in Explicit VR Little Endian and UTF-8, matches.
func (f *Filter) Match(set []byte) bool {
	for i := range f.matchers {
		found, _ := findAttribute(set, f.matchers[i].tag)
		if !f.matchers[i].matches(found) {
			return false
		}
	}
	return true
}

// MatchText reports whether text, the value of an attribute that is kept apart, matches the key of its tag, if there is one.
func (f *Filter) MatchText(tag dicom.Tag, text string) bool {
	for i := range f.matchers {
		if m := &f.matchers[i]; m.tag == tag && !m.matches(attribute{tag: tag, vr: dicom.VROf(tag), value: []byte(text)}) {
			return false
		}
	}
	return true
}
