package ledger

import (
	"context"
	"slices"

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
	if err := l.PutMappings(ctx, job.Source, nil); err != nil {
		return err
	}
	progress, err := l.get(ctx, catalog.WorkMigration, progressKey(job.Source))
	if err != nil {
		return err
	}
	self := catalog.WorkRecord{Kind: catalog.WorkMigration, Key: jobKey(job.Source), Number: job.Number}
	return l.commitAll(ctx, progress.Removal(), self.Removal())
}

// Erasable returns the commands that remove erased studies, and the mappings of erased patients.
// Studies that were never copied are not erased with a patient's other studies: they stay listed,
// and so do the mappings that they need.
func (l *Ledger) Erasable(ctx context.Context, studies map[string]bool, erased func(catalog.PatientKey) bool) (removals []catalog.PutWork, err error) {
	jobs, err := l.AllJobs(ctx)
	if err != nil {
		return nil, err
	}
	for _, job := range jobs {
		for uid := range studies {
			more, err := l.studyRemovals(ctx, job.Source, uid)
			if err != nil {
				return nil, err
			}
			removals = append(removals, more...)
		}
		for w, err := range l.catalog.WorkBetween(ctx, catalog.WorkMigration, mappingShelf(job.Source), mappingShelf(job.Source)) {
			if err != nil {
				return nil, err
			}
			m, err := decode[Mapping](w)
			if err != nil {
				return nil, err
			}
			if !erased(m.To) {
				continue
			}
			var pending []string
			for s, err := range l.Find(ctx, ByPatientID, m.To.ID, false) {
				if err != nil {
					return nil, err
				}
				if s.Patient == m.To {
					pending = append(pending, s.UID)
				}
			}
			if !slices.ContainsFunc(pending, func(uid string) bool { return !studies[uid] }) {
				removals = append(removals, w.Removal())
			}
		}
	}
	return removals, nil
}
