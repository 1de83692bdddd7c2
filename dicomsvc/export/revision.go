package export

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// This file tells a repeated export of all studies which of them it must write again.

// A Position is a place in the change feed. Its number means nothing to another Life of the ring.
type Position struct {
	query.Position
	// Life changes when the ring is restored or recovered.
	Life string `json:"life"`
}

// A Listed study is one line of the list of all studies.
type Listed struct {
	Study string `json:"study"`
	// Name is the Study Instance UID that the files have.
	Name string `json:"name"`
	// Changed is false only if the change feed knows that nothing has happened to the study.
	Changed bool `json:"changed,omitempty"`
	// Basis stands for what shapes the files and is not in the feed: the profile, and a shared ID.
	Basis string `json:"basis"`
	// InQuestion is set if the study, or a part of it, may be another person's.
	InQuestion bool            `json:"in_question,omitempty"`
	Verdict    verdict.Verdict `json:"verdict,omitzero"`
}

// List is query.Service.Census for an export. The profile may be empty. Errors: status.ErrNotFound.
func (s *Service) List(ctx context.Context, profile, after string, most int, since uint64) (list []Listed, err error) {
	var p *project.Project
	var rules []byte
	if profile != "" {
		if p, err = s.cfg.Projects.Open(ctx, profile); err != nil {
			return nil, err
		}
		rules, _ = json.Marshal(p.Profile) // it was read from JSON
	}
	basis := fmt.Sprintf("%.4x", sha256.Sum256(rules))
	census, err := s.cfg.Query.Census(ctx, after, most, since)
	for _, c := range census {
		l := Listed{Study: c.Study, Name: c.Study, Changed: c.Changed, Basis: basis, InQuestion: c.InQuestion, Verdict: c.Verdict}
		switch {
		case p != nil:
			l.Name = p.Cleaner.UID(c.Study)
		case c.Shared.WithStranger:
			l.Basis = "stranger"
		case c.Shared.IsShared:
			l.Basis = "shared"
		}
		list = append(list, l)
	}
	return list, err
}

// A Revision describes what an export of a study would hold now.
type Revision struct {
	// Sum changes with the objects and their corrections. It is empty if nothing would leave.
	Sum string `json:"sum"`
	// IsAmbiguous is set if another person has the Patient ID, and the files cannot name an issuer.
	IsAmbiguous bool `json:"is_ambiguous,omitempty"`
}

// Revision reads no pixels, and so the caller audits the request. Errors: those of Write.
func (s *Service) Revision(ctx context.Context, by catalog.Principal, r Request) (rev Revision, err error) {
	sel, err := r.selection()
	if err != nil {
		return rev, err
	}
	ctx, sel.Judged = access.Undisclosed(ctx), new(verdict.Verdict) // List and Write judge the study
	sum, objects := sha256.New(), 0
	for in, err := range verdict.Aside(s.cfg.Query.Instances(ctx, by, sel)) {
		if err != nil {
			return rev, err
		}
		objects++
		whose := in.Whose()
		fmt.Fprintf(sum, "%x %x %x %t\n", in.Revision(), whose.Patient.ID, whose.Patient.Issuer, whose.Stray)
	}
	if objects == 0 {
		return rev, nil
	}
	if r.Profile != "" { // the sum leaves with the files, and must not lead back to the originals
		p, err := s.cfg.Projects.Open(ctx, r.Profile)
		if err == nil {
			rev.Sum = fmt.Sprintf("%.12x", sha256.Sum256([]byte(p.Cleaner.UID(fmt.Sprintf("2.25.%x", sum.Sum(nil))))))
		}
		return rev, err
	}
	rev.Sum = fmt.Sprintf("%.12x", sum.Sum(nil))
	shared, err := s.cfg.Query.SharedID(ctx, r.Study)
	rev.IsAmbiguous = shared.WithStranger && shared.Patient.Issuer == ""
	if !shared.WithStranger || !r.Original || err != nil {
		return rev, err
	}
	for found, err := range verdict.Aside(s.cfg.Query.LeanHeaders(ctx, by, sel)) {
		if rev.IsAmbiguous = err == nil && found.Header.String(dicom.IssuerOfPatientID) == ""; rev.IsAmbiguous || err != nil {
			return rev, err
		}
	}
	return rev, nil
}
