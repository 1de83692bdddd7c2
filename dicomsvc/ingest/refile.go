package ingest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Refiler moves arriving objects to another patient and study before they are stored.
type Refiler interface {
	// Claim returns nil for an object that is stored as it came. The header may be incomplete, but
	// it has the UIDs. Claim must neither keep nor change it. An error refuses the object.
	Claim(ctx context.Context, header *dicom.Dataset) (Refile, error)
}

// Refile turns a request, whose Body is the whole data set, into the request that is stored.
// charset is the sender's character set, for a data set that names none.
type Refile func(ctx context.Context, req PutRequest, charset string) (PutRequest, error)

// RefileWith makes Put offer each object to r.
func (s *Service) RefileWith(r Refiler) { s.refiler.Store(&r) }

// A FetchClaim returns nil unless a fetch by C-MOVE changes or refuses an object. Its Refile
// keeps the UIDs. If that returns a Body with a Close method, Put calls it, also after an error.
type FetchClaim func(ctx context.Context, req PutRequest, header *dicom.Dataset) (Refile, error)

// These refusals of a FetchClaim fit an Error Comment.
var (
	ErrFetchEnded = errors.New("the fetch of this file has ended; fetch the study again")
	ErrFetchRuns  = errors.New("a fetch of another study is unfinished; send this again later")
)

// FileFetchedWith makes Put offer the object of each C-STORE to c, before the Refiler sees it.
func (s *Service) FileFetchedWith(c FetchClaim) { s.fetches.Store(&c) }

// A Screen returns an error to refuse the object of a C-STORE. It must not change the header.
type Screen func(ctx context.Context, req PutRequest, header *dicom.Dataset) error

// A RuleRefusal is the error of a Screen. It holds the name of the rule, and wraps status.ErrDenied.
type RuleRefusal string

func (r RuleRefusal) Error() string { return "refused by the rule " + string(r) }
func (RuleRefusal) Unwrap() error   { return status.ErrDenied }

// ScreenWith makes Put show each object of a C-STORE to f first.
func (s *Service) ScreenWith(f Screen) { s.screen.Store(&f) }

// errClaimed stops the scanner when the Refiler has claimed an object with a long header.
var errClaimed = errors.New("the object is filed elsewhere")

// claim asks the FetchClaim and then the Refiler about an object. Each changes it at most once.
func (s *Service) claim(ctx context.Context, req PutRequest, header *dicom.Dataset) (Refile, error) {
	if req.refiled || req.annotation || req.OwnNote || req.Vouched {
		return nil, nil
	}
	if f := s.screen.Load(); f != nil && !req.fetched && req.Principal.Door == access.DoorDIMSE {
		if err := (*f)(ctx, req, header); err != nil {
			return nil, err
		}
	}
	if c := s.fetches.Load(); c != nil && !req.fetched && req.Principal.Door == access.DoorDIMSE {
		refile, err := (*c)(ctx, req, header)
		if refile != nil || err != nil {
			return refile.then(func(r *PutRequest) { r.fetched = true }), err
		}
	}
	r := s.refiler.Load()
	if r == nil {
		return nil, nil
	}
	refile, err := (*r).Claim(ctx, header)
	return refile.then(func(r *PutRequest) { r.refiled, r.StudyInstanceUID = true, "" }), err
}

// then returns a Refile that also marks the new request, or nil if f is nil.
func (f Refile) then(mark func(*PutRequest)) Refile {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, req PutRequest, charset string) (PutRequest, error) {
		req, err := f(ctx, req, charset)
		mark(&req)
		return req, err
	}
}

// putRefiled stores a claimed object, of which in has read the beginning. The sender learns only
// the study UID that it sent, which sent holds.
func (s *Service) putRefiled(ctx context.Context, req PutRequest, refile Refile, in *intake, sent PutResult, patient *catalog.PatientKey) (PutResult, error) {
	if in.readErr != nil {
		return sent, in.explain(in.readErr)
	}
	req.Body = io.MultiReader(bytes.NewReader(in.early.Bytes()), req.Body)
	req, err := refile(ctx, req, s.cfg.Guard.Directory().Sender(req.Principal).CharacterSet)
	if body, ok := req.Body.(io.Closer); ok && !req.refiled {
		defer body.Close()
	}
	if err != nil {
		return sent, err
	}
	result, err := s.put(ctx, req, patient)
	result.filedIn = cmp.Or(result.filedIn, result.StudyInstanceUID)
	result.StudyInstanceUID, result.SeriesInstanceUID = sent.StudyInstanceUID, sent.SeriesInstanceUID
	return result, err
}
