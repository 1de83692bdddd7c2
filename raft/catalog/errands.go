package catalog

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"osteon/erasure/place"
)

// Errand is something that one node at a time does for the whole ring, towards somebody outside of it: to report to an AE,
// for instance. What has become of it is known to all, so that any node can go on with it.
type Errand struct {
	Name string
	// Turn counts the records of the errand; see PutErrand.
	Turn uint64
	Node place.NodeID // who made this record
	Busy bool         // Node is at it
	Done uint64       // how far the errand has come, as it counts itself
	// Failures is how often in a row it failed, Why what was wrong the last time (no patient data), and Failing when that began.
	Failures int
	Why      string
	Failing  time.Time
	At       time.Time // ring time of this record
}

// PutErrand records an errand as it is from now on. It is refused with CodeRaced unless its Turn follows the recorded one:
// of two nodes that want to run the errand one is told so. At is not looked at.
type PutErrand struct{ Errand Errand }

func (PutErrand) number() commandNumber { return numberPutErrand }

func (c PutErrand) check() error {
	if c.Errand.Name == "" || c.Errand.Failures < 0 {
		return invalid("Errand", "want a name and no negative count")
	}
	return firstError(checkText("Errand.Name", c.Errand.Name), checkText("Errand.Why", c.Errand.Why))
}

func (c PutErrand) append(b []byte, _ *blobWriter) []byte {
	return c.Errand.append(appendString(b, c.Errand.Name))
}

func (e *Errand) append(b []byte) []byte {
	b = append(appendUint(b, e.Turn), e.Node[:]...)
	b = append(b, boolByte(e.Busy))
	b = appendUint(appendUint(b, e.Done), uint64(e.Failures))
	return appendTime(appendString(b, e.Why), e.Failing)
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func decodeErrand(d *decoder, name string) Errand {
	e := Errand{Name: name, Turn: d.uint()}
	d.fixed(e.Node[:])
	busy := d.byte()
	if busy > 1 {
		d.fail()
	}
	e.Busy = busy == 1
	e.Done, e.Failures = d.uint(), d.size(1<<31-1)
	e.Why, e.Failing = d.string(maxStringBytes), d.time()
	return e
}

func (s *state) putErrand(c PutErrand) (Result, error) {
	key := keyErrand(c.Errand.Name)
	known, err := s.get(key)
	if err != nil {
		return Result{}, err
	}
	body := c.Errand.append(nil)
	turn := uint64(0)
	if known != nil {
		e, err := decodeErrandRow(key, known)
		if err != nil {
			return Result{}, s.fault(err)
		}
		if turn = e.Turn; bytes.HasSuffix(known, body) && e.Turn == c.Errand.Turn {
			return Result{}, nil
		}
	}
	if c.Errand.Turn != turn+1 {
		return refuse(CodeRaced, "another node is running this task"), nil
	}
	s.set(key, append(appendTime([]byte{rowVersion}, s.now), body...))
	return Result{}, nil
}

func decodeErrandRow(key, row []byte) (Errand, error) {
	d := &decoder{b: row}
	d.version(rowVersion)
	at := d.time()
	var name string
	ok := len(key) > 3
	if ok {
		name, _, ok = cutKeyString(key[3:])
	}
	if !ok {
		d.fail()
	}
	e := decodeErrand(d, name)
	e.At = at
	return e, rowError("errand", d)
}

// Errand returns the record of an errand; one that nobody has run yet is zero but for its name.
func (r *Reader) Errand(ctx context.Context, name string) (e Errand, err error) {
	err = r.read(ctx, func(v *view) error {
		key := keyErrand(name)
		row, err := v.get(key)
		if row == nil || err != nil {
			e.Name = name
			return err
		}
		e, err = decodeErrandRow(key, row)
		return err
	})
	return e, err
}

// putCommitment records a request that has not been answered, or that it has. An answered one is remembered for a while, so
// that a holder of the request that comes late does not bring it back.
func (s *state) putCommitment(c CommitmentRequest) (Result, error) {
	key, answered := keyID(tableCommitment, c.ID), keyAnswered(c.ID)
	done, err := s.get(answered)
	if err != nil || done != nil {
		return Result{}, err
	}
	changes, err := s.count(metaCommitments)
	if err != nil {
		return Result{}, err
	}
	s.setCount(metaCommitments, changes+1)
	if len(c.Body) > 0 {
		return s.putBody(key, c.Body), s.err
	}
	s.delete(key)
	n, err := s.count(metaAnswered)
	if err != nil {
		return Result{}, err
	}
	n++
	s.setCount(metaAnswered, n)
	s.set(answered, appendUint(nil, n))
	s.set(keyAnsweredNumber(n), c.ID[:])
	if n <= answeredKept {
		return Result{}, nil
	}
	oldest := keyAnsweredNumber(n - answeredKept)
	id, err := s.get(oldest)
	if err != nil {
		return Result{}, err
	}
	if len(id) != len(c.ID) {
		return Result{}, s.fault(fmt.Errorf("%w catalog: no answered request where one should be", ErrMalformed))
	}
	s.delete(oldest)
	s.delete(keyAnswered([16]byte(id)))
	return Result{}, nil
}

// CommitmentsVersion returns how often Storage Commitment requests came and were answered: while it is the same, so are they.
func (r *Reader) CommitmentsVersion(ctx context.Context) (n uint64, err error) {
	err = r.read(ctx, func(v *view) error {
		n, err = v.counter(metaCommitments)
		return err
	})
	return n, err
}

// CommitmentKnown reports whether a Storage Commitment request is recorded, as open or as answered.
func (r *Reader) CommitmentKnown(ctx context.Context, id [16]byte) (known bool, err error) {
	err = r.read(ctx, func(v *view) error {
		for _, key := range [][]byte{keyID(tableCommitment, id), keyAnswered(id)} {
			row, err := v.get(key)
			if err != nil {
				return err
			}
			known = known || row != nil
		}
		return nil
	})
	return known, err
}

// InQC reports whether people have still to decide which of the versions of its UID a version is.
func (r *Reader) InQC(ctx context.Context, version VersionID) (open bool, err error) {
	err = r.read(ctx, func(v *view) error {
		for _, kind := range []QCKind{QCDigest, QCPlace} {
			row, err := v.get(keyQC(kind, version))
			if err != nil {
				return err
			}
			open = open || row != nil
		}
		return nil
	})
	return open, err
}
