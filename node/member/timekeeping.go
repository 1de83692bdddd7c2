package member

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/clock"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

// This file connects the node's clock.Clock to the other nodes, the disk and the catalog.

const (
	// clockFile holds a savedTime, as a statefile with a checksum.
	clockFile  = "clock"
	clockMagic = "osteon clock 1\n"
	// saveTimeEvery leaves most of clock.Slack for a restart after a crash.
	saveTimeEvery = 2 * time.Minute
	// compareCalmEvery is the time between two comparisons while all is well.
	compareCalmEvery = time.Minute
	// compareTimeout bounds the wait for a reading. A slower answer would be too inexact.
	compareTimeout = 2 * time.Second
)

// errUnsettled makes jobs wait as they do for a quorum. The status reports the cause.
type errUnsettled struct{}

func (errUnsettled) Error() string {
	return "the ring does not trust its clocks yet; check them, and run osteon clock confirm"
}

func (errUnsettled) Unwrap() []error { return []error{config.ErrRing, ring.ErrNoQuorum} }

// State describes the node's time.
func (cl *Clocks) State() clock.State { return cl.clock.State() }

// Trusted returns a time that has certainly come, even if all clocks have jumped.
func (cl *Clocks) Trusted() time.Time { return cl.clock.Trusted() }

// Machine returns the time of the machine's own clock.
func (cl *Clocks) Machine() time.Time { return cl.clock.Machine() }

// logTime dates a log entry. The machine's clock counts only after a comparison with the others.
func (cl *Clocks) logTime() time.Time {
	if cl.State().IsPlausible {
		return cl.clock.Now()
	}
	return time.Time{} // the entry follows the last one
}

// shared returns the trusted time that other nodes may take over, or zero.
func (cl *Clocks) shared() time.Time {
	if st := cl.State(); !st.IsGuess {
		return st.Trusted
	}
	return time.Time{}
}

// linkTime returns the clock by which the link checks certificates. A node that refuses the others
// cannot learn the time. So of its two times it takes the earlier at which the CA was valid.
func (cl *Clocks) linkTime(caBegan time.Time) func() time.Time {
	return func() time.Time {
		early, late := cl.Trusted(), cl.clock.Machine()
		if late.Round(0).Before(early) {
			early, late = late, early
		}
		if early.Before(caBegan) {
			return late
		}
		return early
	}
}

// signingTime dates certificates. Until the others have answered, it is the later of the two times.
func (cl *Clocks) signingTime() time.Time {
	now, machine := cl.clock.Now(), cl.clock.Machine()
	if !cl.State().IsCompared && machine.Round(0).After(now) {
		return machine
	}
	return now
}

type savedTime struct {
	Trusted   time.Time `json:"trusted"`
	HasJumped bool      `json:"jumped,omitempty"`
}

func (t savedTime) write(m *Member) error {
	body, err := json.Marshal(t)
	if err != nil || t.Trusted.IsZero() {
		return err
	}
	return statefile.Write(m.env.FS, m.Path(clockFile), statefile.Summed(clockMagic, body))
}

func readSavedTime(m *Member) (t savedTime, _ error) {
	raw, err := statefile.Read(m.env.FS, m.Path(clockFile), 1<<10)
	body, ok := statefile.Unsummed(clockMagic, raw)
	if !ok {
		return t, cmp.Or(err, errors.New("its checksum differs"))
	}
	err = json.Unmarshal(body, &t)
	return t, err
}

// resume reads the trusted time, or guesses it.
func (cl *Clocks) resume() {
	saved, err := readSavedTime(cl.m)
	if err == nil {
		cl.clock.Resume(clock.State{Trusted: saved.Trusted, HasJumped: saved.HasJumped})
		return
	}
	if !errors.Is(err, fs.ErrNotExist) {
		cl.m.env.Log.Warn("the saved time cannot be read; using the ring's", "file", cl.m.Path(clockFile), "err", err)
	}
	guess := clock.State{IsGuess: true}
	if cl.m.cat.Reached(catalog.EditionTime) { // before that, one wrong clock could set ring time
		guess.Trusted, _ = cl.m.cat.Time(context.Background()) // the catalog reports its own damage
	} else if own, err := x509.ParseCertificate(cl.m.id.Certificate); err == nil {
		if signed := own.NotAfter.Add(-CertificateValidity); cl.clock.Machine().Before(signed) {
			guess.Trusted = signed
		}
	}
	cl.clock.Resume(guess)
}

func (cl *Clocks) save(ctx context.Context) error {
	select {
	case cl.saving <- struct{}{}:
		defer func() { <-cl.saving }()
	case <-ctx.Done():
		return ctx.Err()
	}
	return savedTime{cl.shared().UTC(), cl.State().HasJumped}.write(cl.m)
}

// compareAtStart asks the other nodes before this one dates anything, unless its clock fits the
// saved time. Without an answer the node starts all the same.
func (cl *Clocks) compareAtStart(ctx context.Context) {
	if len(cl.m.Others()) == 0 || !cl.State().IsPlausible {
		_, _ = cl.compare(ctx) // clockLoop tries again
	} else {
		cl.clock.ExpectOthers()
	}
}

// compare reads the clocks of the other nodes. It needs a majority of the members or of the voters.
func (cl *Clocks) compare(ctx context.Context) ([]clock.Reading, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	others := cl.m.Others()
	answers := make([]clock.Reading, len(others))
	var asking sync.WaitGroup
	for i, id := range others {
		asking.Go(func() { // ends with ctx
			began := cl.clock.Now()
			if facts, err := cl.m.AskFacts(ctx, id); err == nil {
				answers[i] = clock.Reading{At: began.Add(cl.clock.Now().Sub(began) / 2), Machine: facts.Now, Trusted: facts.Trusted}
			}
		})
	}
	asking.Wait()
	var voters map[place.NodeID]bool
	if cl.m.standing.ring.Load() != nil {
		voters = cl.m.Voters()
	}
	var readings []clock.Reading
	silentVoters := 0
	for i, r := range answers {
		if !r.At.IsZero() {
			readings = append(readings, r)
		} else if voters[others[i]] {
			silentVoters++
		}
	}
	if have, all := len(readings)+1, len(others)+1; 2*have <= all && 2*silentVoters >= len(voters) {
		return nil, fmt.Errorf("%w: only %d of %d nodes reported their time, and a majority is needed; start the nodes that are down", config.ErrRing, have, all)
	}
	cl.clock.Compare(readings)
	return readings, nil
}

// Confirm makes the ring trust the time that most machines show, and returns it. That time must be
// within a day of about. Errors: config.ErrRing, config.ErrUsage.
func (cl *Clocks) Confirm(ctx context.Context, about time.Time) (time.Time, error) {
	if _, err := cl.compare(ctx); err != nil {
		return time.Time{}, err
	}
	if most := cl.State().Most; most.Sub(about).Abs() > 26*time.Hour { // from noon in UTC to any time zone
		return time.Time{}, fmt.Errorf("%w: most clocks show %s, not %s; correct the clocks or the date",
			config.ErrUsage, most.UTC().Format(time.RFC3339), about.Format(time.DateOnly))
	}
	cl.clock.Confirm()
	return cl.clock.Now().UTC(), cl.save(ctx)
}

// timeJobs keep the node's time and ring time right.
func (cl *Clocks) timeJobs() []cluster.Job {
	var compared time.Time
	var was clock.State
	var answered int
	keepTime := func(ctx context.Context) error {
		isCalm := !was.IsCorrected && answered == len(cl.m.Others())
		if st := cl.State(); isCalm && st.IsSettled && !st.IsCorrected && cl.clock.Now().Sub(compared).Abs() < compareCalmEvery {
			return nil
		}
		readings, err := cl.compare(ctx)
		if answered = len(readings); err != nil {
			return ring.ErrNoQuorum
		}
		st, before := cl.State(), was
		compared, was = cl.clock.Now(), st
		if st.IsCorrected && !before.IsCorrected {
			cl.m.env.Log.Warn("this machine's clock is not the ring's time; using the ring's", "machine", cl.clock.Machine().UTC(), "ring", compared.UTC())
		}
		if st.Trusted.IsZero() == before.Trusted.IsZero() && st.IsSettled == before.IsSettled {
			return nil
		}
		return cl.save(ctx)
	}
	return []cluster.Job{
		{Name: "compare clocks", Every: clockLook, First: time.Second, Step: keepTime},
		{Name: "save the time", Every: saveTimeEvery, Step: cl.save},
		{Name: "recover ring time", Every: clockLook, Step: cl.recoverRingTime},
	}
}

// RingAhead returns how far ring time is ahead of this node's time, or zero if that is not far.
func (cl *Clocks) RingAhead(ctx context.Context) time.Duration {
	at, err := cl.m.cat.Time(ctx)
	if ahead := at.Sub(cl.clock.Now()); err == nil && ahead > catalog.TimeAheadMax {
		return ahead
	}
	return 0
}

// recoverRingTime sets ring time back, once no node that answers trusts a later time.
func (cl *Clocks) recoverRingTime(ctx context.Context) error {
	m := cl.m
	if !m.CaughtUp() || !m.ring.IsLeader() || !m.cat.Reached(catalog.EditionTime) {
		return nil
	}
	var to time.Time
	if cl.RingAhead(ctx) > 0 {
		readings, err := cl.compare(ctx)
		if to = cl.clock.Now(); err != nil || !cl.State().IsSettled {
			return errUnsettled{}
		}
		for _, r := range readings {
			if r.Trusted.Sub(to) > catalog.TimeAheadMax {
				return errUnsettled{}
			}
		}
	}
	back, err := catalog.RecoverTime(ctx, m.cat, m.System(), to)
	if back > 0 {
		m.env.Log.Warn("ring time was ahead and is set back; what had a later date now has the present time", "by", back.Round(time.Second))
	}
	if err != nil || !cl.State().IsSettled {
		return err
	}
	return cl.redateSettings(ctx, cl.clock.Now().UTC())
}

// redateSettings corrects the dates that the catalog cannot read. A later cutoff would refuse all
// new access tokens, and a later end of a rotation would keep the replaced keys.
// A retired CA keeps its date, because audit logs have its signatures from that time.
func (cl *Clocks) redateSettings(ctx context.Context, to time.Time) error {
	m := cl.m
	change := func(put catalog.PutSetting, was []byte) error {
		return m.Do(ctx, m.System(), catalog.ChangeSetting{PutSetting: put, Was: sha256.Sum256(was)})
	}
	cutoffs, err := setting.SessionCutoff.All(ctx, m.cat)
	for _, e := range cutoffs {
		if cutoff, bad := e.Value(); bad == nil && cutoff.At.Sub(to) > clock.Slack {
			cutoff.At = to
			err = errors.Join(err, change(e.Put(cutoff), e.Stored))
		}
	}
	stored, _ := m.cat.Setting(setting.LastRotation.Name()) // most rings have none
	if r, bad := setting.LastRotation.Decode(stored); bad == nil && r.Ended.Sub(to) > clock.Slack {
		if r.Ended = to; r.Began.After(to) {
			r.Began = to
		}
		err = errors.Join(err, change(setting.LastRotation.Put(r), stored))
	}
	return err
}
