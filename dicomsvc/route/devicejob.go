package route

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// This file turns the rules for senders into corrections. A store therefore costs nothing more, and
// the stored bytes are those that the device sent.

// A deviceJob is the state of Devices.follow, which one goroutine calls.
type deviceJob struct {
	looked, lookedFrom uint64          // as in a follower
	rules              []*deviceRule   // for which seen holds
	seen               map[string]bool // by series
	stuckAt            uint64          // the change whose object cannot be read
	stuckSince         time.Time
}

// follow corrects the series that have arrived since the cursor.
func (d *Devices) follow(ctx context.Context) error {
	s, j := d.routes, &d.job
	rules, err := d.rules(ctx)
	if !slices.ContainsFunc(rules, isInbound) {
		return err
	}
	cursor, err := s.get(ctx, shelfCursor, DevicePrefix, "")
	if err != nil {
		return err
	} else if cursor.base == 0 { // after a restore, whose studies keep the corrections that they had
		cursor.At = s.cfg.Now()
		return s.cfg.Ring.Records().Apply(ctx, table.Put(cursor))
	}
	if j.lookedFrom != cursor.base {
		j.looked, j.lookedFrom = cursor.Change, cursor.base
	}
	if !slices.Equal(j.rules, rules) || len(j.seen) > seenMax {
		j.rules, j.seen = rules, map[string]bool{}
	}
	j.looked, _, err = job.Follow(ctx, s.cfg.Catalog.Reader, j.looked, job.Follower{
		Page: func(changes []catalog.ChangeEntry) error {
			for _, c := range changes {
				if key := c.StudyInstanceUID + " " + c.SeriesInstanceUID; c.Kind == catalog.ChangeStored && !j.seen[key] {
					if err := d.correct(ctx, rules, c, cursor.At); err != nil {
						return err
					}
					j.seen[key] = true
				}
			}
			return nil
		},
		Gap: func(uint64) error {
			return d.fail(ctx, rules[slices.IndexFunc(rules, isInbound)], "", "the rules fell behind the change feed and skipped studies; find them with osteon rule test")
		},
	})
	if err != nil || j.looked-cursor.Change < cursorLag {
		return err
	}
	cursor.Change = j.looked
	return s.cfg.Ring.Records().Apply(ctx, table.Put(cursor))
}

// firstOf returns the first object of a series as it was received, or nil.
func (d *Devices) firstOf(ctx context.Context, study, series string) (*retrieve.Instance, error) {
	for shown, err := range d.routes.cfg.Catalog.Served(ctx, study, series) {
		if status.IsNotFound(err) {
			break
		} else if err != nil {
			return nil, err
		}
		return d.asSent(shown), nil
	}
	return nil, nil
}

// asSent returns an instance without its corrections, and with the patient whom its sender meant.
func (d *Devices) asSent(shown catalog.Shown) *retrieve.Instance {
	shown.Whose.Patient = shown.Instance.PatientKey
	return d.source.Shown(shown, true)
}

// correct applies the rules to a series that arrived after since. Each rule's condition sees the values
// that were sent, and its edits see those that the earlier rules left.
func (d *Devices) correct(ctx context.Context, rules []*deviceRule, c catalog.ChangeEntry, since time.Time) error {
	first, err := d.firstOf(ctx, c.StudyInstanceUID, c.SeriesInstanceUID)
	if first == nil {
		return err
	}
	arrival := first.Located().Instance
	rules = slices.DeleteFunc(slices.Clone(rules), func(r *deviceRule) bool {
		return !isInbound(r) || r.From != arrival.CallingAE || arrival.ReceivedAt.Before(since) || r.isLaterThan(c, arrival)
	})
	if len(rules) == 0 {
		return nil
	}
	header, fields, unread := d.read(ctx, first)
	if unread != nil && d.job.isPatient(c, d.routes.cfg.Now()) {
		return unread
	}
	for _, r := range rules {
		err := unread
		if err == nil {
			header, err = d.apply(ctx, r, first, header, fields)
		}
		if _, isFault := errors.AsType[ruleFault](err); isFault || unread != nil {
			err = d.fail(ctx, r, c.StudyInstanceUID, status.Message(err))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isLaterThan reports whether a rule was added after a change, or well after its series began. The stored
// cursor lags, so another node would otherwise apply a new rule to earlier series.
func (r *deviceRule) isLaterThan(c catalog.ChangeEntry, first catalog.Instance) bool {
	return c.At.Before(r.Added) || first.ReceivedAt.Before(r.Added.Add(-clockSlack))
}

// isPatient reports whether the job still waits for a series that it cannot read.
func (j *deviceJob) isPatient(c catalog.ChangeEntry, now time.Time) bool {
	if j.stuckAt != c.Number {
		j.stuckAt, j.stuckSince = c.Number, now
	}
	return now.Sub(j.stuckSince).Abs() < unreadableFor
}

// A ruleFault is a failure that another try would repeat.
type ruleFault struct{ error }

// apply makes the corrections of one rule, and returns the header with its edits.
func (d *Devices) apply(ctx context.Context, r *deviceRule, in *retrieve.Instance, header *dicom.Dataset, fields map[string]any) (*dicom.Dataset, error) {
	holds, err := r.holds(fields)
	if err != nil {
		return header, ruleFault{err}
	} else if !holds || r.Refuse {
		return header, nil
	}
	now, list, err := r.corrections(in, header)
	if err != nil {
		return header, ruleFault{err}
	}
	// A node that lags must not correct by a rule that was removed.
	if len(list) > 0 && !d.routes.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return header, job.ErrNoQuorum
	} else if _, err := d.named(ctx, r.Name); status.IsNotFound(err) {
		return header, nil
	}
	var refusal error
	for _, c := range list {
		switch err := curate.ApplyRuled(ctx, d.curate, curate.Ruled{Correction: c, Rule: r.Name, Stamp: r.stored, Sender: r.From}); {
		case errors.Is(err, status.ErrConflict), errors.Is(err, status.ErrMalformed), errors.Is(err, catalog.ErrInvalid):
			refusal = ruleFault{err}
			if c.Kind == catalog.MoveStudy {
				now = header // or a later rule would try the same move
			}
		case err != nil && !status.IsNotFound(err):
			return header, err
		}
	}
	return now, refusal
}

// corrections returns what a rule makes of the first object of a series, and the corrections that say so.
func (r *deviceRule) corrections(in *retrieve.Instance, header *dicom.Dataset) (now *dicom.Dataset, list []catalog.Correction, err error) {
	edits := r.editsFor(header, patientOf(header, in))
	if now, err = edited(header, edits); err != nil {
		return nil, nil, err
	}
	sets := map[catalog.Level]*dicom.Dataset{catalog.LevelPatient: {}, catalog.LevelStudy: {}, catalog.LevelSeries: {}}
	var each []dicom.Edit
	for _, e := range edits {
		if tag, _ := e.Tags(); levelOf(tag) == 0 {
			each = append(each, e)
		} else if transform.Differs(header, now, tag) {
			sets[levelOf(tag)].SetStrings(tag, now.Strings(tag)...)
		}
	}
	if len(each) > 0 || r.WriteAssumed && header.Charset() != "" { // any correction names the character set
		sets[catalog.LevelSeries].Set(dicom.EditsElement(each))
	}
	for level := catalog.LevelPatient; level <= catalog.LevelSeries && err == nil; level++ {
		c := catalog.Correction{Kind: catalog.CorrectStudy, Study: in.ShownIn()}
		switch {
		case sets[level].Len() == 0, level < catalog.LevelSeries && in.Whose().Stray:
			continue
		case level == catalog.LevelPatient:
			var facts dicom.Facts
			if facts, err = dicom.ExtractFacts(now); err == nil {
				c.Kind, c.To = catalog.MoveStudy, patientOf(now, in)
				if header.String(dicom.IssuerOfPatientID) != "" {
					c.To.Issuer = facts.Issuer // which the rule may have removed
				}
				c.PatientAttributes, err = facts.Patient.Encode(nil, dicom.ExplicitVRLittleEndian)
			}
		case level == catalog.LevelSeries:
			c.Kind, c.Series = catalog.CorrectSeries, in.SeriesInstanceUID
			fallthrough
		default:
			c.Attributes, err = sets[level].Encode(nil, dicom.ExplicitVRLittleEndian)
		}
		list = append(list, c)
	}
	return now, list, err
}

// fail records that a rule was not applied to a study, or only in part.
func (d *Devices) fail(ctx context.Context, r *deviceRule, study, why string) error {
	s := d.routes
	fault, err := s.get(ctx, shelfFault, DevicePrefix+r.Name, study)
	if err != nil {
		return err
	}
	fault.At, fault.Why = s.cfg.Now(), cmp.Or(why, "the object could not be read")
	s.cfg.Log.Warn("a rule for a device failed, and a study stays as it was sent; see osteon rule list", "rule", r.Name)
	return s.cfg.Ring.Records().Apply(ctx, table.Put(fault))
}
