package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/share/internal/pieces"
	"osteon/raft/catalog"
)

// Run repairs, indexes, watches and sweeps uploads until ctx ends.
func (s *Uploads) Run(ctx context.Context) {
	owner := job.OneNode("uploads")
	s.ring.Run(ctx,
		job.Job{Name: "repair waiting uploads", Owner: owner, Every: tendEvery, Step: s.eachWhole(s.repair)},
		job.Job{Name: "index waiting uploads", Owner: owner, Every: tendEvery, Step: s.eachWhole(s.index)},
		job.Job{Name: "check that no upload is forgotten", Owner: owner, Every: tendEvery, Step: s.eachWhole(s.remind)},
		job.Job{Name: "remove the files of ended uploads", Every: tendEvery, Step: s.sweep},
	)
}

// remind makes an upload that has waited too long a question. It fails while an erasure waits for the upload.
func (s *Uploads) remind(ctx context.Context, u *upload) error {
	if !u.Erased.IsZero() {
		return errors.New("an erasure waits for it; ask a curator to accept or discard it on the console's Import page")
	}
	question := u.question(s.cfg.Catalog.Reader)
	if isAsked, _, err := question.State(ctx); isAsked || err != nil || s.cfg.Now().Sub(u.Arrived) < idleFor {
		return err
	}
	ask, err := question.Ask(ctx, identity.Doubt{At: s.cfg.Now().UTC(), Why: "The upload " + u.id() + " has waited since " +
		u.Arrived.Format(time.DateOnly) + ". Accept or discard it on the console's Import page."})
	if err != nil {
		return err
	}
	return s.ring.Records().Commit(ctx, s.ring.AsSystem(), ask)
}

// eachWhole returns a step that handles the whole uploads. One failure holds up no other upload.
func (s *Uploads) eachWhole(handle func(context.Context, *upload) error) func(context.Context) error {
	return func(ctx context.Context) (first error) {
		if s.ring.Restoring() {
			return nil
		}
		var ids []string // no scan stays open during the long work
		for u, err := range uploads.Scan(ctx, s.cfg.Catalog.Reader, uploadPrefix, uploadPrefix) {
			if first = cmp.Or(first, err); err == nil && u.isWhole() {
				ids = append(ids, u.id())
			}
		}
		if len(ids) > 0 && !s.ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
			return job.ErrNoQuorum
		}
		for _, id := range ids {
			u, err := s.upload(ctx, id)
			if err == nil {
				err = handle(ctx, u)
			}
			if err != nil && !errors.Is(err, errNoUpload) {
				first = cmp.Or(first, fmt.Errorf("upload %s: %w", id, err))
			}
		}
		return first
	}
}

func (s *Uploads) repair(ctx context.Context, u *upload) error {
	failure := s.pieces.Repair(ctx, u.file())
	isMissing := errors.Is(failure, pieces.ErrMissing)
	if isMissing == u.IsMissing {
		return failure
	}
	_, err := s.change(ctx, s.ring.AsNode(), u.id(), func(u *upload) error {
		u.IsMissing = isMissing
		return nil
	})
	return cmp.Or(err, failure)
}

// index inspects an upload, and marks it if an erasure has come first.
func (s *Uploads) index(ctx context.Context, u *upload) error {
	failure := s.inspect(ctx, u)
	u, err := s.upload(ctx, u.id())
	if err == nil {
		err = s.ring.Records().MarkMissed(ctx, u.stored)
	}
	return cmp.Or(failure, err)
}

// inspect reads an upload, unless that has stopped a node too often.
func (s *Uploads) inspect(ctx context.Context, u *upload) error {
	switch {
	case u.IsRead || u.IsMissing:
		return nil
	case u.Inspections >= inspectionsMax:
		return errors.New("nodes have stopped while they read it; " +
			"ask a curator to open or discard it on the console's Import page")
	}
	count := func(attempts int) error {
		_, err := s.change(ctx, s.ring.AsNode(), u.id(), func(u *upload) error {
			u.Inspections += attempts
			return nil
		})
		return err
	}
	if err := count(1); err != nil {
		return err
	}
	return cmp.Or(s.read(ctx, u), count(-1))
}

// read notes the patients and studies that an upload's files name, so that an erasure finds it.
func (s *Uploads) read(ctx context.Context, u *upload) error {
	req, err := s.request(ctx, u)
	if err != nil {
		return err
	}
	found := named{issuer: s.ring.Records().Source(ctx).Issuer}
	if err := s.importer.Inspect(ctx, req, found.add); err != nil {
		return err
	}
	_, err = s.change(ctx, s.ring.AsNode(), u.id(), func(u *upload) error {
		if !u.IsRead {
			u.IsRead, u.Patients, u.Studies = true, found.patients, found.studies
		}
		return nil
	})
	return err
}

// named collects the patients and studies of files, up to namedBytesMax.
type named struct {
	issuer   string
	patients []catalog.PatientKey
	studies  []string
	bytes    int
}

func (n *named) add(r importer.Result) {
	const overhead = 24 // of one entry in JSON
	if n.bytes > namedBytesMax {
		return
	}
	if key := patientKey(r.Patient, n.issuer); key.ID != "" && !slices.Contains(n.patients, key) {
		n.patients, n.bytes = append(n.patients, key), n.bytes+len(key.ID)+len(key.Issuer)+overhead
	}
	// With a warning, the UID is that of another person's study, whose erasure does not concern it.
	if r.Study != "" && r.Warning == "" && !slices.Contains(n.studies, r.Study) {
		n.studies, n.bytes = append(n.studies, r.Study), n.bytes+len(r.Study)+overhead
	}
}

// sweep removes this node's pieces of the uploads that have no record. A record precedes its first
// piece, so the catalog knows each listed upload once it has caught up.
func (s *Uploads) sweep(ctx context.Context) (first error) {
	ids, err := s.pieces.Local()
	if len(ids) == 0 || err != nil {
		return err
	}
	if !s.ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return job.ErrNoQuorum
	}
	if s.ring.Restoring() || s.ring.Following() {
		return nil
	}
	for _, id := range ids {
		if _, err = s.upload(ctx, id); errors.Is(err, errNoUpload) && isID(id) {
			first = cmp.Or(first, s.pieces.RemoveLocal(id))
		}
	}
	return first
}
