package record

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"
	"time"

	"osteon/dicomsvc/internal/job"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	wrapEvery   = 10 * time.Second
	ownersEvery = 10 * time.Second
	expireEvery = time.Hour
	// ownersAtOnce is how many owners of each kind one step of the job checks.
	ownersAtOnce = 128
	// expireFirst lets records expire even if nodes restart more often than expireEvery.
	expireFirst = 2 * time.Second
	// catchUpTimeout bounds the wait for the ring before a job removes anything.
	catchUpTimeout = 2 * time.Second
)

// Upkeep returns the jobs that apply the rules of all kinds, except for erasure.
func (s *Store) Upkeep() []job.Job {
	owner := job.OneNode("records")
	reached := map[*Declared]string{}
	endOrphans := func(ctx context.Context) error { return s.endSomeOrphans(ctx, reached, ownersAtOnce) }
	return []job.Job{
		{Name: "index records", Owner: owner, Every: wrapEvery, Step: s.Wrap},
		{Name: "end records of removed owners", Owner: owner, Every: ownersEvery, Step: endOrphans},
		{Name: "remove expired records", Owner: owner, Every: expireEvery, First: expireFirst, Step: func(ctx context.Context) error {
			if !s.cfg.Ring.TryCatchUp(ctx, catchUpTimeout) {
				return job.ErrNoQuorum
			}
			now, err := s.cfg.Ring.Time(ctx) // one wrong clock must not empty the tables
			if err != nil {
				return err
			}
			return s.Expire(ctx, now)
		}},
	}
}

// An action returns the changes for one record, given its value and its envelope.
type action func(w catalog.WorkRecord, v any, e Envelope) ([]Change, error)

// each applies an action to records, in batches. A record with an error does not hold up the
// others, and the first such error is returned.
func (s *Store) each(ctx context.Context, d *Declared, records iter.Seq2[catalog.WorkRecord, error], act action) (first error) {
	var batch []Change
	for w, err := range records {
		var changes []Change
		if err == nil {
			changes, err = s.act(ctx, d, w, act)
		}
		first, batch = cmp.Or(first, err), append(batch, changes...)
		if len(batch) >= batchMax {
			if err := s.Apply(ctx, batch...); err != nil {
				return err
			}
			batch = nil
		}
	}
	return cmp.Or(s.Apply(ctx, batch...), first)
}

func (s *Store) act(ctx context.Context, d *Declared, w catalog.WorkRecord, act action) ([]Change, error) {
	v, e, err := s.open(ctx, d, w)
	if err != nil && !s.Indexed(d.Number) && s.cfg.Catalog.Reached(catalog.EditionRecords) {
		// Wrap then reports this one record, and need not read its whole kind again.
		return []Change{wrap(w, catalog.TagUnwrapped)}, nil
	} else if err != nil {
		return nil, err
	}
	return act(w, v, e)
}

func wrap(w catalog.WorkRecord, tags ...string) Change {
	return Command(catalog.WrapRecord{Kind: w.Kind, Key: w.Key, Base: w.Number, Tags: tags})
}

// tagged is find without the tags.
func (s *Store) tagged(ctx context.Context, d *Declared, in span) iter.Seq2[catalog.WorkRecord, error] {
	return func(yield func(catalog.WorkRecord, error) bool) {
		s.find(ctx, d, in)(func(w catalog.TaggedRecord, err error) bool { return yield(w.WorkRecord, err) })
	}
}

// Wrap gives envelopes to the records that lack them: those of earlier editions, of backups and of
// views. It removes those that an earlier erasure missed. It is safe to repeat.
func (s *Store) Wrap(ctx context.Context) (first error) {
	// From this entry of the log on, the catalog marks the records that change without an envelope.
	if edition, _ := setting.Edition.Get(s.cfg.Catalog); edition < catalog.EditionRecords {
		return nil
	}
	erased := s.wholePast(ctx)
	var done, failed []byte
	var anyOld bool
	for _, d := range declared {
		old := !s.Indexed(d.Number)
		anyOld = anyOld || old
		var err error
		if !old || d.Envelope != nil {
			err = s.each(ctx, d, s.unwrapped(ctx, d), s.wrapping(ctx, d, erased))
		}
		if first = cmp.Or(first, err); err != nil && old {
			failed = append(failed, byte(d.Number))
		}
		done = append(done, byte(d.Number))
	}
	if !anyOld {
		return first
	}
	done = slices.DeleteFunc(done, func(kind byte) bool { return slices.Contains(failed, kind) })
	return cmp.Or(first, s.Apply(ctx, Command(setting.Wrapped.Put(slices.Compact(done)))))
}

func (s *Store) wrapping(ctx context.Context, d *Declared, erased func() (past, error)) action {
	return func(w catalog.WorkRecord, v any, e Envelope) ([]Change, error) {
		p, err := erased()
		if err != nil {
			return nil, err
		}
		if missed, err := s.missed(ctx, p, d, w.Key, e); err != nil {
			return nil, err
		} else if missed != nil && markOf(d, v) == nil {
			return s.appendErasure(ctx, []Change{Command(catalog.Uncover{Request: missed.ID})}, d, w, v)
		}
		if done, err := s.Reader().HasTags(ctx, w.Kind, w.Key, e.tags()); done || err != nil {
			return nil, err // so a pass that was interrupted only reads up to where it was
		}
		return []Change{wrap(w, e.tags()...)}, nil
	}
}

// Expire removes the records of all kinds that have expired at a time.
func (s *Store) Expire(ctx context.Context, now time.Time) (first error) {
	erased := s.wholePast(ctx)
	for _, d := range declared {
		if d.Rules.Expiry != Expires {
			continue
		}
		err := s.each(ctx, d, s.tagged(ctx, d, span{tagExpiry, expiryTag(now)}), func(w catalog.WorkRecord, v any, e Envelope) ([]Change, error) {
			if !s.Indexed(d.Number) { // Wrap must remove what an erasure missed, and ask for new keys
				p, err := erased()
				if err != nil {
					return nil, err
				}
				if missed, err := s.missed(ctx, p, d, w.Key, e); missed != nil || err != nil {
					return nil, err
				}
			}
			if d.Needed != nil {
				if needed, err := d.Needed(s.Source(ctx), v); needed || err != nil {
					return nil, err
				}
			}
			if w.Kind == catalog.WorkPerformed { // an expired step needs no tombstone
				return []Change{Command(catalog.ForgetPerformed{SOPInstanceUID: w.Key})}, nil
			}
			return s.appendRemoval(ctx, nil, d, w, v)
		})
		first = cmp.Or(first, err)
	}
	return first
}

// EndOrphans ends the records whose owner no longer exists, if their kind asks for that. It reads
// one record of each owner who still exists.
func (s *Store) EndOrphans(ctx context.Context) error {
	return s.endSomeOrphans(ctx, map[*Declared]string{}, math.MaxInt)
}

// endSomeOrphans checks up to most owners of each kind. reached keeps the last one for the next call.
func (s *Store) endSomeOrphans(ctx context.Context, reached map[*Declared]string, most int) error {
	for _, d := range declared {
		if d.Rules.OwnerLoss != EndsWithOwner || !s.Indexed(d.Number) {
			continue
		}
		for range most {
			tag, err := s.nextOwner(ctx, d, cmp.Or(reached[d], tagOwner))
			if err == nil && tag != "" {
				err = s.endOrphansOf(ctx, d, tag)
			}
			if err != nil {
				return err
			}
			if reached[d] = tag; tag == "" {
				break
			}
		}
	}
	return nil
}

// nextOwner returns the first tag of an owner after a tag, or "".
func (s *Store) nextOwner(ctx context.Context, d *Declared, after string) (string, error) {
	for w, err := range s.Reader().Tagged(ctx, d.Number, after+"\x00", tagOwner+afterAll) {
		return w.Tag, err
	}
	return "", nil
}

func (s *Store) endOrphansOf(ctx context.Context, d *Declared, tag string) error {
	if gone, err := s.Source(ctx).Gone(Owner(tag[len(tagOwner):])); !gone || err != nil {
		return err
	}
	return s.each(ctx, d, s.tagged(ctx, d, span{tag, tag}), func(w catalog.WorkRecord, v any, _ Envelope) ([]Change, error) {
		if d.End != nil {
			return []Change{put(d, d.End(v, s.cfg.Now().UTC()))}, nil
		}
		return s.appendRemoval(ctx, nil, d, w, v)
	})
}
