// Package follow brings into a recovered ring what only one node's side has acknowledged.
//
// member.Follow keeps the node's catalog. A Follower compares that former catalog with the ring's,
// adopts packs, offers messages again, and then deletes it. Unsealed instances come from the journal,
// as after any start. Decisions do not come along: Show lists them for a person.
//
// The former catalog is the only durable state, so a crash repeats the comparison.
package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/erasure/journal"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
)

const jobName = "bring in data after a recovery"

// A Follower runs the job of one node.
type Follower struct {
	m       *member.Member
	ring    *catalog.Catalog
	archive *dicomsvc.Archive
	inbox   *inbox.Inbox

	keepOut  []catalog.KeepOut
	left     map[uint64][]uint32 // by ring epoch, the packs that failed; missing before the first pass
	offered  map[uint64]bool     // by ring epoch, whether the ring has all messages
	keptOut  map[uint64]bool     // by ring epoch, whether the ring knows all deletions
	complete bool

	compared, packs, messages, decisions atomic.Int64
	failure                              atomic.Pointer[error]
}

// New returns the Follower of an open member. It does nothing unless the member is Following.
func New(m *member.Member) *Follower {
	return &Follower{m: m, ring: m.Catalog(), left: map[uint64][]uint32{}, offered: map[uint64]bool{}, keptOut: map[uint64]bool{}}
}

// Sift must see the journal before the archive replays it; see backlog.DropSettled.
func (f *Follower) Sift(j *journal.Journal) error {
	err := f.m.EachFormer(func(_ uint64, former *catalog.Reader) error {
		more, err := backlog.DropSettled(context.Background(), j, former)
		f.keepOut = append(f.keepOut, more...)
		return err
	})
	if err != nil {
		return fmt.Errorf("%w; if it is damaged, let another node of this side follow first, and then delete %s", err, f.m.Path(member.FormerDir))
	}
	return nil
}

// Run works until the former catalog is gone or ctx ends.
func (f *Follower) Run(ctx context.Context, a *dicomsvc.Archive, in *inbox.Inbox) {
	if !f.m.Following() {
		return
	}
	f.archive, f.inbox = a, in
	ctx, done := context.WithCancel(ctx)
	defer done()
	defer f.m.Jobs().Forget(jobName)
	a.Ring().Run(ctx, cluster.Job{Name: jobName, Every: time.Second, Step: func(ctx context.Context) error {
		err := f.step(ctx)
		if f.failure.Store(&err); !f.m.Following() {
			done()
		}
		return err
	}})
}

func (f *Follower) step(ctx context.Context) error {
	if !f.m.CaughtUp() {
		return nil
	}
	if !f.complete {
		if err := f.bringAll(ctx); err != nil {
			return err
		}
		f.complete = true
	}
	if f.decisions.Load() > 0 { // nobody has seen them
		return nil
	}
	f.m.Env().Log.Info("the ring has all images and messages of this node's side", "packs", f.packs.Load(), "messages", f.messages.Load())
	return f.m.DropFormer()
}

func (f *Follower) bringAll(ctx context.Context) error {
	if err := f.m.CatchUp(ctx); err != nil {
		return err
	}
	err := f.m.EachFormer(func(epoch uint64, former *catalog.Reader) error {
		return errors.Join(f.keepDeletedOut(ctx, epoch, former), f.bringPacks(ctx, epoch, former), f.bringMessages(ctx, epoch, former),
			f.awaitSeals(ctx, former), f.awaitJournals(ctx, former))
	})
	for ; len(f.keepOut) > 0; f.keepOut = f.keepOut[1:] {
		if refused := f.archive.Ring().Propose(ctx, f.keepOut[0]); refused != nil {
			return errors.Join(err, fmt.Errorf("record what this side has deleted: %w", refused))
		}
	}
	if err != nil || statefile.Exists(f.m.Env().FS, shownPath(f.m)) {
		return err
	}
	f.decisions.Store(0)
	return f.m.EachFormer(func(_ uint64, former *catalog.Reader) error {
		list, err := decisions(ctx, former, f.ring.Reader)
		f.decisions.Add(int64(len(list)))
		return err
	})
}

// keepDeletedOut covers the journals of other nodes, which may have missed a deletion.
func (f *Follower) keepDeletedOut(ctx context.Context, epoch uint64, former *catalog.Reader) error {
	if f.keptOut[epoch] {
		return nil
	}
	var gone []catalog.Deletion
	for d, err := range former.DeletedVersions(ctx) {
		lacking := false
		if err == nil {
			known, _, err1 := f.ring.Has(ctx, d.Version)
			at, err2 := f.ring.DeletedAt(ctx, d.Version)
			again, _, err3 := former.Has(ctx, d.Version)
			lacking, err = !known && !again && at.IsZero(), errors.Join(err1, err2, err3)
		}
		if err != nil {
			return err
		}
		if lacking {
			gone = append(gone, catalog.Deletion{Version: d.Version, At: d.At})
		}
	}
	for some := range slices.Chunk(gone, catalog.MaxBatchItems) {
		f.keepOut = append(f.keepOut, catalog.KeepOut{Versions: some})
	}
	f.keptOut[epoch] = true
	return nil
}

// awaitJournals fails while the ring lacks an unsealed instance of this side.
func (f *Follower) awaitJournals(ctx context.Context, former *catalog.Reader) error {
	unsealed, err := former.Unsealed(ctx)
	for _, due := range unsealed {
		for l, err := range former.Versions(ctx, due.Study, "") {
			if err != nil {
				return err
			}
			if lacking, err := lacks(ctx, f.ring.Reader, &l.Instance); err != nil {
				return err
			} else if lacking && l.State == catalog.VersionJournalled {
				return errors.New("some unsealed instances are only in the journals of this side")
			}
		}
	}
	return err
}

func (f *Follower) bringMessages(ctx context.Context, epoch uint64, former *catalog.Reader) error {
	if f.offered[epoch] {
		return nil
	}
	before := f.messages.Load()
	outlived := f.archive.Ring().Records().Outlived(ctx)
	err := f.inbox.TakeOver(ctx, former, func() { f.messages.Add(1) })
	err = errors.Join(err, eachPerformed(ctx, former, f.ring.Reader, func(m catalog.AddPerformed) error {
		step, err := former.Record(ctx, catalog.WorkPerformed, m.SOPInstanceUID)
		if err != nil {
			return err
		}
		if erased, err := outlived(step); err != nil {
			return err
		} else if erased {
			return f.archive.Ring().Propose(ctx, catalog.KeepOut{Steps: []string{m.SOPInstanceUID}})
		}
		results, _, err := f.ring.Do(ctx, f.archive.Ring().AsNode(), m)
		if err != nil {
			return err
		}
		if late := results[0].Err(); late != nil { // the ring has ended or forgotten the step
			f.m.Env().Log.Warn("journalled message arrived too late to be applied", "kind", backlog.MessagePerformed, "err", late)
		} else {
			f.messages.Add(1)
		}
		return nil
	}))
	if f.offered[epoch] = err == nil; f.messages.Load() > before {
		f.audit(ctx, access.Record{Operation: "bring in messages after a recovery"})
	}
	return err
}

func (f *Follower) audit(ctx context.Context, r access.Record) {
	r.Who, r.Action = f.m.System(), access.Store
	f.archive.Guard().Note(ctx, r, nil)
}

// Status says how far the job is, and what an admin has to do.
func (f *Follower) Status() (found, remedy string) {
	epoch := f.m.Link().RingEpoch()
	found = fmt.Sprintf("this node follows ring epoch %d: %d packs compared, %d packs and %d messages brought in",
		epoch, f.compared.Load(), f.packs.Load(), f.messages.Load())
	if err := f.failure.Load(); err != nil && errors.Is(*err, catalog.ErrEdition) {
		return found + "; the ring cannot yet record all of it", "Run osteon upgrade finalize."
	} else if err != nil && *err != nil {
		return found + "; " + strings.ReplaceAll((*err).Error(), "\n", "; "),
			fmt.Sprintf("Run osteon recover --follow %d on the other nodes of this side; this node keeps trying. To give up what is left, stop it and delete %s.", epoch, f.m.Path(member.FormerDir))
	}
	if n := f.decisions.Load(); n > 0 {
		return fmt.Sprintf("%s; %d decisions of this side differ from the ring's", found, n),
			fmt.Sprintf("To list them, stop this node and run osteon recover --follow %d again.", epoch)
	}
	return found, "Keep this node running until this warning ends."
}
