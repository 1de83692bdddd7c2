package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Claim is an ingest.FetchClaim. It reads only the local catalog, so only a refusal waits for the ring.
func (s *Moves) Claim(ctx context.Context, req ingest.PutRequest, header *dicom.Dataset) (ingest.Refile, error) {
	var stray ingest.Refile
	var unfinished []move // of the sender
	for m, err := range moveTable.Scan(ctx, s.files.cfg.Catalog.Reader, moveIndex, moveIndex) {
		if err != nil {
			return nil, err
		}
		now, instance := s.files.cfg.Now(), header.String(dicom.SOPInstanceUID)
		// An archive can store under a second title and name no Move Originator.
		isAsked := req.MoveID == MoveID(m.Study) || slices.Contains(m.Series, header.String(dicom.SeriesInstanceUID))
		isFetched := isAsked || req.Principal.Name == m.AE || len(m.Series) == 0
		switch isOwn := m.Study == header.String(dicom.StudyInstanceUID); {
		case now.After(m.Until):
		case isOwn && (isFetched || now.Before(m.Lease)):
			return func(ctx context.Context, req ingest.PutRequest, _ string) (ingest.PutRequest, error) {
				return s.refile(ctx, m, instance, req, isFetched)
			}, nil
		case isAsked: // unless the file's own study is being fetched too
			stray = func(ctx context.Context, req ingest.PutRequest, _ string) (ingest.PutRequest, error) {
				return req, s.refuse(ctx, m.Study, instance, errOtherStudy)
			}
		case req.Principal.Name == m.AE && req.MoveID == 0:
			unfinished = append(unfinished, m)
		}
	}
	if stray != nil {
		return stray, nil
	}
	if late, err := s.claimLate(ctx, req, header); late != nil || err != nil || len(unfinished) == 0 {
		return late, err
	}
	return s.claimUnmarked(ctx, req, header, unfinished)
}

// refile applies a choice to a file. Unless isFetched, the file may come from one of our scanners.
func (s *Moves) refile(ctx context.Context, m move, instance string, req ingest.PutRequest,
	isFetched bool) (ingest.PutRequest, error) {
	stored, err := s.files.cfg.Catalog.Locate(ctx, instance)
	if err != nil && !status.IsNotFound(err) {
		return req, err
	}
	at := s.files.cfg.Now()
	if len(stored) > 0 { // it comes again with the rest of its series, and must get the same bytes
		at = stored[0].Instance.ReceivedAt
	}
	o, rule := new(object), catalog.RuleOf(s.files.cfg.Catalog)
	req, err = s.files.rewrite(o, req, at, func(named Identity) (Identity, error) {
		if !isFetched && named.PatientKey == m.As.PatientKey && m.As.Name != "" && !rule.Conflict(named.Traits, m.As.Traits) {
			return named, nil
		}
		return m.choose(rule, named)
	})
	req.Body = objectBody{req.Body, o}
	if errors.Is(err, exchange.ErrOtherPatient) {
		err = s.refuse(ctx, m.Study, instance, err)
	}
	return req, err
}

// refuse tells the fetch of a refusal, and returns the error for the sender.
func (s *Moves) refuse(ctx context.Context, study, instance string, cause error) error {
	err := s.update(ctx, study, func(m *move) error {
		list := &m.Refused
		if errors.Is(cause, errOtherStudy) {
			list = &m.Strays
		} else if errors.Is(cause, ingest.ErrFetchRuns) {
			list = &m.PutOff
		}
		if m.number == 0 || len(*list) >= refusedMax || slices.Contains(*list, instance) {
			return record.ErrUnchanged
		}
		*list = append(*list, instance)
		return nil
	})
	kind := status.ErrConflict
	if errors.Is(cause, ingest.ErrFetchRuns) {
		kind = status.ErrResources // which senders retry
	}
	return errors.Join(fmt.Errorf("%w: %w", kind, cause), err)
}

// An objectBody frees the spools of its object when it is closed.
type objectBody struct {
	io.Reader
	of *object
}

func (b objectBody) Close() error {
	b.of.close()
	return nil
}
