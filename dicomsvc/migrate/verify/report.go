package verify

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/distinct"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A ReportRequest asks for a report. Its functions are never called at the same time.
type ReportRequest struct {
	Source string
	// Sample is how many instances are retrieved again. 0 means SampleDefault.
	Sample int
	// Row gets the CSV line by line, each with its difference. That of the header is nil.
	Row func(csv string, d *Difference)
	// Progress may be nil.
	Progress func(Progress)
}

// Report compares the source with the ring. Differences are not errors. The principal needs
// access.Curate without limits. Errors: status.ErrDenied, status.ErrNotFound for an unknown source,
// status.ErrMalformed, status.ErrUnavailable if the source stops answering, and those of the listing.
func (s *Service) Report(ctx context.Context, p catalog.Principal, req ReportRequest) (signed Signed, err error) {
	call, err := s.cfg.Guard.BeginForAll(p, access.Curate)
	call.Operation, call.Object = "migration report", req.Source
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return signed, err
	}
	if req.Sample < 0 || req.Sample > SampleMax {
		return signed, malformed{fmt.Errorf("the sample has 1 to %d instances", SampleMax)}
	}
	call.OnlyReads()
	var seed [32]byte
	if _, err := io.ReadFull(s.cfg.Rand, seed[:]); err != nil {
		return signed, err
	}
	r := &report{
		Service: s, req: req, by: p, call: &call, tell: s.throttled(req.Progress), digest: sha256.New(),
		sample:  sample{size: cmp.Or(req.Sample, SampleDefault), random: rand.New(rand.NewChaCha8(seed))},
		summary: Summary{Source: req.Source, Node: s.cfg.Node, By: p.Name, Began: s.cfg.Now().UTC().Truncate(time.Second), Kinds: map[Kind]int{}},
	}
	if err := r.run(ctx); err != nil {
		return signed, err
	}
	r.summary.At, r.summary.CSVDigest = s.cfg.Now().UTC().Truncate(time.Second), hex.EncodeToString(r.digest.Sum(nil))
	r.summary.conclude()
	call.Instances, call.Outcome = r.summary.Instances, fmt.Sprintf("%d blocking differences", r.summary.Blocking)
	return s.sign(r.summary)
}

type report struct {
	*Service
	req    ReportRequest
	by     catalog.Principal
	issuer string // of the IDs for which the source lists none
	// failures counts the requests in a row that the source has not answered.
	failures atomic.Int32

	mu      sync.Mutex // also held while the caller writes a row, to keep the rows in order
	call    *access.Call
	tell    func(Progress)
	digest  hash.Hash
	sample  sample
	summary Summary
}

func (r *report) run(ctx context.Context) error {
	studies := catalog.NewTape(r.cfg.Catalog)
	defer studies.Close()
	inList, err := r.list(ctx, studies)
	if err != nil {
		return err
	}
	rest := &studyQueue{inList: inList}
	var stop func()
	rest.next, stop = iter.Pull2(studies.Rows())
	defer stop()
	err = r.each(ctx, "comparing", studies.Len(), func(ctx context.Context, source peer.Archive, _ int) error {
		study, inList, err := rest.take()
		if err != nil {
			return err
		}
		found, err := r.compare(ctx, source, study, inList)
		if err == nil {
			r.add(ctx, found)
		}
		return err
	})
	if err != nil {
		return err
	}
	picks := r.sample.picks()
	return r.each(ctx, "sampling", len(picks), func(ctx context.Context, source peer.Archive, i int) error {
		found, err := r.retrieveAgain(ctx, source, picks[i])
		if err == nil {
			r.add(ctx, found)
		}
		return err
	})
}

// A studyQueue hands the rows of a tape to the workers.
type studyQueue struct {
	mu     sync.Mutex // held while the tape is read
	next   func() ([]string, error, bool)
	inList int // how many of the next studies the source has listed
	err    error
}

func (q *studyQueue) take() (study listed, inList bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	row, err, _ := q.next()
	if q.err = cmp.Or(q.err, err); q.err == nil {
		study, _ = listedIn(row)
	}
	q.inList--
	return study, q.inList >= 0, q.err
}

// list adds the studies that the source lists, and after those inList the ones that only the ledger
// knows.
func (r *report) list(ctx context.Context, studies *catalog.Tape) (inList int, err error) {
	source, err := r.cfg.Open(ctx, r.by, r.req.Source)
	if err != nil {
		return 0, err
	}
	defer source.Close(ctx)
	job, err := r.ledger.Job(ctx, r.req.Source)
	if err != nil && !status.IsNotFound(err) {
		return 0, err
	}
	r.issuer = r.issuerOf(r.req.Source, job.Issuer)
	listing, err := source.Studies(ctx, studyKeys(), func(answer *dicom.Dataset) error {
		r.tell(Progress{Phase: "listing", Done: studies.Len() + 1})
		return studies.Add(listedOf(answer, r.issuer).fields()...)
	})
	if err != nil {
		return 0, fmt.Errorf("list the studies of %s: %w", r.req.Source, err)
	}
	r.write(csvHeader, nil)
	var doubts finding
	for _, gap := range listing.Gaps {
		doubts.note(Unproven, "", "", fmt.Sprintf("the list of studies for %s may be incomplete: %s; raise the source's limit on query results",
			cmp.Or(gap.Query, "the whole archive"), gap.Why))
	}
	if inList = studies.Len(); inList == 0 {
		doubts.note(Unproven, "", "", "the source lists no study; check that it lets this ring query all studies")
	}
	if err := r.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil {
		return 0, fmt.Errorf("this node's catalog may be out of date: %w", err)
	}
	if err := r.noteHidden(ctx, source, &doubts); err != nil {
		return 0, fmt.Errorf("ask %s about its rejected studies: %w", r.req.Source, err)
	}
	r.add(ctx, &doubts)
	return inList, r.addUnlisted(ctx, studies)
}

func (r *report) addUnlisted(ctx context.Context, studies *catalog.Tape) error {
	var seen distinct.Texts
	for row, err := range studies.Rows() {
		if err != nil {
			return err
		}
		study, _ := listedIn(row)
		seen.Number(study.uid)
	}
	for known, err := range r.ledger.Studies(ctx, r.req.Source, ledger.Waiting, ledger.Failed, ledger.Copied) {
		if _, isNew := seen.Number(known.UID); isNew && err == nil {
			date := known.When[:min(8, len(known.When))]
			err = studies.Add(listed{known.UID, date, known.Accession, known.Patient}.fields()...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// each calls do for the numbers below n. Each worker has its own connection to the source.
func (r *report) each(ctx context.Context, phase string, n int, do func(context.Context, peer.Archive, int) error) error {
	work, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	var running sync.WaitGroup
	done := 0
	for range min(workers, n) {
		running.Go(func() { // ends with the numbers, or at the first error
			source, err := r.cfg.Open(work, r.by, r.req.Source)
			if err != nil {
				stop(err)
				return
			}
			defer source.Close(ctx)
			for i := int(next.Add(1)) - 1; i < n && work.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := do(work, source, i); err != nil {
					stop(err)
					return
				}
				r.mu.Lock()
				done++
				r.tell(Progress{Phase: phase, Done: done, Total: n})
				r.mu.Unlock()
			}
		})
	}
	running.Wait()
	return context.Cause(work)
}

// patiently repeats a request until the source answers it. failure is the request's last error. err
// ends the report.
func (r *report) patiently(ctx context.Context, ask func() error) (failure, err error) {
	for try := 1; ; try++ {
		failure = ask()
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(failure, status.ErrDenied):
			return nil, failure
		case isAnswer(failure):
			r.failures.Store(0)
			return failure, nil
		case try == tries && r.failures.Add(1) >= failuresMax:
			return nil, fmt.Errorf("%w: %s has stopped answering; repeat the report when it is back: %v", status.ErrUnavailable, r.req.Source, failure)
		case try == tries:
			return failure, nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(firstPause << (try - 1)):
		}
	}
}

// isAnswer reports whether asking again would give the same result.
func isAnswer(err error) bool {
	for _, final := range []error{nil, remote.ErrNoStudy, remote.ErrTooMany, status.ErrNotFound, status.ErrUnsupported, status.ErrLimit, peer.ErrSame, peer.ErrDiffers} {
		if errors.Is(err, final) {
			return true
		}
	}
	return errors.As(err, new(*dicom.ParseError))
}

// A finding is the result for one study, or for one instance of the sample.
type finding struct {
	study                                              listed
	studies, instances, here, deleted, sealed, sampled int
	differences                                        []Difference
	// candidates are instances that both sides have.
	candidates []pick
}

func (f *finding) note(kind Kind, series, instance, cause string) {
	f.differences = append(f.differences, f.study.differs(kind, series, instance, cause))
}

func (r *report) add(ctx context.Context, f *finding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.summary
	s.Studies, s.Instances, s.Sampled = s.Studies+f.studies, s.Instances+f.instances, s.Sampled+f.sampled
	s.Here, s.Deleted, s.Sealed = s.Here+f.here, s.Deleted+f.deleted, s.Sealed+f.sealed
	for _, p := range f.candidates {
		r.sample.offer(p)
	}
	if len(f.differences) > 0 && f.study != (listed{}) {
		r.call.Show(ctx, f.study.uid, f.study.patient)
	}
	for _, d := range f.differences {
		s.Differences++
		if s.Kinds[d.Kind]++; d.Blocks {
			s.Blocking++
		}
		r.write(d.row(), &d)
	}
}

func (r *report) write(row string, d *Difference) {
	r.digest.Write([]byte(row))
	r.req.Row(row, d)
}

// issuerOf returns the issuer of the source's Patient IDs where an object names none.
func (s *Service) issuerOf(source, given string) string {
	ae, _ := s.cfg.Guard.Directory().Lookup(source)
	return cmp.Or(ae.Issuer, given, s.cfg.Issuer)
}
