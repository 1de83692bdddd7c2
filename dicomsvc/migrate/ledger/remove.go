package ledger

import (
	"context"

	"osteon/raft/catalog"
)

// studyRemovals returns the commands that remove a study and its index rows.
func (l *Ledger) studyRemovals(ctx context.Context, source, uid string) ([]catalog.PutWork, error) {
	w, err := l.get(ctx, catalog.WorkRemoteStudy, studyKey(source, uid))
	if err != nil {
		return nil, err
	}
	removals, err := l.rowRemovals(ctx, w.Key)
	if w.Number != 0 {
		removals = append(removals, w.Removal())
	}
	return removals, err
}

// Purge removes a stopped job with all its records. It gives up if the job changes meanwhile.
func (l *Ledger) Purge(ctx context.Context, job Job) error {
	for {
		if now, err := l.Job(ctx, job.Source); err != nil || now.Number != job.Number {
			return err
		}
		var removals []catalog.PutWork
		for s, err := range l.Studies(ctx, job.Source, Waiting, Failed, Copied) {
			if err != nil {
				return err
			}
			more, err := l.studyRemovals(ctx, s.Source, s.UID)
			if err != nil {
				return err
			}
			if removals = append(removals, more...); len(removals) >= 4*BatchMax {
				break
			}
		}
		if len(removals) == 0 {
			break
		}
		if _, err := l.commit(ctx, removals...); err != nil {
			return err
		}
	}
	progress, err := l.get(ctx, catalog.WorkMigration, progressKey(job.Source))
	if err != nil {
		return err
	}
	self := catalog.WorkRecord{Kind: catalog.WorkMigration, Key: jobKey(job.Source), Number: job.Number}
	return l.commitAll(ctx, progress.Removal(), self.Removal())
}

// Remove removes a study of a source, unless its record has changed since it was read.
func (l *Ledger) Remove(ctx context.Context, s Study) error {
	w := catalog.WorkRecord{Kind: catalog.WorkRemoteStudy, Key: studyKey(s.Source, s.UID), Number: s.Number}
	rows, err := l.rowRemovals(ctx, w.Key)
	if err != nil {
		return err
	}
	made, err := l.commit(ctx, w.Removal())
	if err == nil && made[0] {
		_, err = l.commit(ctx, rows...)
	}
	return err
}

// Erasable returns the commands that remove erased studies from every job.
func (l *Ledger) Erasable(ctx context.Context, studies map[string]bool) (removals []catalog.PutWork, err error) {
	jobs, err := l.AllJobs(ctx)
	for _, job := range jobs {
		for uid := range studies {
			more, err := l.studyRemovals(ctx, job.Source, uid)
			if err != nil {
				return nil, err
			}
			removals = append(removals, more...)
		}
	}
	return removals, err
}
