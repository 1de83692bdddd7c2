package catalog

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrTooOld: the feed no longer has what came after a number. Read the studies anew and go on from where the feed is.
var ErrTooOld = errors.New("older than the change feed")

// ChangeKind tells what happened to a study. Numbers are never given out again.
type ChangeKind uint8

// The kinds of changes.
const (
	ChangeStored    ChangeKind = iota + 1 // instances came to a series
	ChangeStable                          // no more came for a while
	ChangeSealed                          // instances went into a pack
	ChangeRejected                        // instances were rejected, or accepted again
	ChangeDeleted                         // instances were deleted
	ChangeCorrected                       // who or what it is about was corrected

	changeKinds
)

// String returns the word of the feed.
func (k ChangeKind) String() string {
	return word(int(k), "none", "stored", "stable", "sealed", "rejected", "deleted", "corrected")
}

// ChangeEntry is one entry of the feed. The feed is in the order in which the ring decided, under numbers that are the same
// at every node. An entry takes the place of the earlier one of the same kind about the same study and series: the feed
// says what changed since a number, not how often.
type ChangeEntry struct {
	Number            uint64 // from 1, ascending, with gaps
	Kind              ChangeKind
	StudyInstanceUID  string
	SeriesInstanceUID string    // empty: the whole study
	Instances         int       // served instances that the series, or the study, had then
	At                time.Time // ring time
}

// Restless is a study to which instances came since it was last called stable.
type Restless struct {
	Study string    // StudyInstanceUID
	Since uint64    // number of the latest change that brought some
	At    time.Time // ring time of that change
}

// StudyStable says that nothing came to a study for a while after the change Since. It is refused with CodeRaced when
// something has; a study that is called stable already stays so.
type StudyStable struct {
	Study string // StudyInstanceUID
	Since uint64
}

func (StudyStable) number() commandNumber { return numberStudyStable }

func (c StudyStable) check() error { return checkUID("StudyStable.Study", c.Study) }

func (c StudyStable) append(b []byte, _ *blobWriter) []byte {
	return appendUint(appendString(b, c.Study), c.Since)
}

// change puts an entry at the end of the feed. An empty series means the whole study. It is called once the rows of study
// and series are as the change leaves them.
func (s *state) change(kind ChangeKind, study, series string) error {
	_, err := s.changeNumbered(kind, study, series)
	return err
}

func (s *state) changeNumbered(kind ChangeKind, study, series string) (uint64, error) {
	last, err := s.count(metaChanges)
	if err != nil {
		return 0, err
	}
	c := ChangeEntry{Number: last + 1, Kind: kind, StudyInstanceUID: study, SeriesInstanceUID: series, At: s.now}
	if c.Instances, err = s.servedIn(study, series); err != nil {
		return 0, err
	}
	about := keyChanged(&c)
	before, err := s.numberAt(about)
	if err != nil {
		return 0, err
	}
	if before != 0 {
		s.delete(keyChange(before))
	}
	s.set(about, appendUint(nil, c.Number))
	s.set(keyChange(c.Number), c.encode())
	s.setCount(metaChanges, c.Number)
	return c.Number, s.forgetChange(c.Number)
}

// servedIn counts the served instances of a series, or of a study.
func (s *state) servedIn(study, series string) (int, error) {
	if series != "" {
		r, err := s.seriesOf(seriesName{study, series})
		if r == nil || err != nil {
			return 0, err
		}
		return r.instances, nil
	}
	r, err := s.study(study)
	if r == nil || err != nil {
		return 0, err
	}
	return r.instances, nil
}

// forgetChange removes the entry that the new last one pushes out of the feed.
func (s *state) forgetChange(last uint64) error {
	if last <= changesKept {
		return nil
	}
	key := keyChange(last - changesKept)
	row, err := s.get(key)
	if row == nil || err != nil {
		return err
	}
	c, err := decodeChangeRow(key, row)
	if err != nil {
		return s.fault(err)
	}
	s.delete(key)
	s.delete(keyChanged(&c))
	return nil
}

// numberAt reads a row that is one number, 0 when there is none.
func (s *state) numberAt(key []byte) (uint64, error) {
	row, err := s.get(key)
	if row == nil || err != nil {
		return 0, err
	}
	d := &decoder{b: row}
	n := d.uint()
	if err := rowError("number", d); err != nil {
		return 0, s.fault(err)
	}
	return n, nil
}

// addedTo notes in the feed that an Add brought served instances to series, and that their studies are not stable.
func (s *state) addedTo(series []seriesName) error {
	for _, name := range series {
		n, err := s.changeNumbered(ChangeStored, name.study, name.series)
		if err != nil {
			return err
		}
		s.markRestless(name.study, n)
	}
	return nil
}

func (s *state) markRestless(study string, change uint64) {
	s.set(keyText(tableRestless, study), appendTime(appendUint([]byte{rowVersion}, change), s.now))
}

func (s *state) studyStable(c StudyStable) (Result, error) {
	key := keyText(tableRestless, c.Study)
	row, err := s.get(key)
	if row == nil || err != nil {
		return Result{}, err
	}
	r, err := decodeRestlessRow(key, row)
	if err != nil {
		return Result{}, s.fault(err)
	}
	if r.Since != c.Since {
		return refuse(CodeRaced, "more came to the study"), nil
	}
	s.delete(key)
	return Result{}, s.change(ChangeStable, c.Study, "")
}

func (c *ChangeEntry) encode() []byte {
	b := append(make([]byte, 0, 160), rowVersion, byte(c.Kind))
	b = appendString(appendString(b, c.StudyInstanceUID), c.SeriesInstanceUID)
	return appendTime(appendUint(b, uint64(c.Instances)), c.At)
}

func decodeChangeRow(key, row []byte) (ChangeEntry, error) {
	d := &decoder{b: row}
	d.version(rowVersion)
	c := ChangeEntry{Kind: ChangeKind(d.byte()), StudyInstanceUID: d.string(maxUIDBytes), SeriesInstanceUID: d.string(maxUIDBytes)}
	c.Instances, c.At = d.size(1<<31-1), d.time()
	n, ok := changeNumber(key)
	if !ok || c.Kind == 0 || c.Kind >= changeKinds {
		d.fail()
	}
	c.Number = n
	return c, rowError("change", d)
}

func decodeRestlessRow(key, row []byte) (Restless, error) {
	d := &decoder{b: row}
	d.version(rowVersion)
	r := Restless{Since: d.uint(), At: d.time()}
	var ok bool
	if r.Study, ok = keyStringAt(key, 0); !ok {
		d.fail()
	}
	return r, rowError("restless study", d)
}

// Restless returns the studies that have not been called stable since instances came to them, in the order of UIDs.
func (r *Reader) Restless(ctx context.Context) ([]Restless, error) {
	return collect(eachRow(ctx, r, tableRestless, decodeRestlessRow))
}

// IsRestless reports whether Restless has a study.
func IsRestless(ctx context.Context, r *Reader, study string) (is bool, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyText(tableRestless, study))
		is = row != nil
		return err
	})
	return is, err
}

// LastChange returns the number of the latest entry of the feed, 0 when there has been none.
func (r *Reader) LastChange(ctx context.Context) (last uint64, err error) {
	err = r.read(ctx, func(v *view) error {
		last, err = v.counter(metaChanges)
		return err
	})
	return last, err
}

// counter reads a number of tableMeta.
func (v *view) counter(name string) (uint64, error) {
	row, err := v.get(keyMeta(name))
	if row == nil || err != nil {
		return 0, err
	}
	d := &decoder{b: row}
	n := d.uint()
	return n, rowError("counter", d)
}

// Changes returns up to limit entries of the feed that follow the number since, and the number of the last entry that
// this node has, which is behind since where the node lags. ErrTooOld when some that followed are forgotten.
func (r *Reader) Changes(ctx context.Context, since uint64, limit int) (changes []ChangeEntry, last uint64, err error) {
	err = r.read(ctx, func(v *view) error {
		if last, err = v.counter(metaChanges); err != nil || since >= last {
			return err
		}
		if last > changesKept && since < last-changesKept {
			return fmt.Errorf("changes since %d: %w, which begins after %d", since, ErrTooOld, last-changesKept)
		}
		c, err := v.scan(keyChange(since+1), after(keyOf(tableChange)), false)
		if err != nil {
			return err
		}
		defer c.close()
		for len(changes) < limit && c.next() {
			change, err := decodeChangeRow(c.key, c.value)
			if err != nil {
				return err
			}
			changes = append(changes, change)
		}
		return c.err
	})
	return changes, last, err
}

// AwaitChange returns when the feed has an entry behind the number since, with the error of ctx when that ends first.
func (c *Catalog) AwaitChange(ctx context.Context, since uint64) error {
	for {
		c.mu.Lock()
		advanced, closed := c.advanced, c.db == nil
		c.mu.Unlock()
		if closed {
			return ErrClosed
		}
		if last, err := c.LastChange(ctx); err != nil || last > since {
			return err
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
