package dicomweb

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
)

// remover is what an archive decides over stored instances.
type remover interface {
	Reject(ctx context.Context, p dicomsvc.Principal, what curate.Removal, code string) error
	Restore(ctx context.Context, p dicomsvc.Principal, what curate.Removal) error
	Delete(ctx context.Context, p dicomsvc.Principal, what curate.Removal, why string, shown bool) error
}

// revokeCode ends rejections in place of making one; clients of dcm4chee send it.
const revokeCode = "REVOKE_REJECTION"

// deletable reports whether the target can be deleted: a study, a series or an instance.
func (t target) deletable() bool {
	return t.resource == resStudy || t.resource == resOneSeries || t.resource == resInstance
}

func (t target) removal() curate.Removal {
	what := curate.Removal{Study: t.study, Series: t.series}
	if t.instance != "" {
		what.Instances = []string{t.instance}
	}
	return what
}

// reject answers POST .../reject/{code}^{scheme}: what the path names is hidden from then on, for the reason that a rejection
// note with this title would give (IHE RAD, Imaging Object Change Management), or shown again.
func (s *Server) reject(w http.ResponseWriter, r *request) *problem {
	if bad := s.sameOrigin(r); bad != nil {
		return bad
	}
	code, scheme, _ := strings.Cut(r.code, "^")
	if scheme != "DCM" && code != revokeCode {
		return newProblem(http.StatusBadRequest, "the path does not end in a rejection code",
			"use 113001^DCM (quality), 113037^DCM (patient safety), 113038^DCM (incorrect worklist entry), 113039^DCM (retention expired), or "+
				revokeCode+"^99DCM4CHEE to end rejections")
	}
	var err error
	if code == revokeCode {
		err = s.archive.Restore(r.Context(), r.who, r.removal())
	} else {
		err = s.archive.Reject(r.Context(), r.who, r.removal(), code)
	}
	return s.decided(w, err)
}

// remove answers DELETE: what the path names is hidden, and deleted 30 days later. With force=true that need not have been rejected before.
func (s *Server) remove(w http.ResponseWriter, r *request) *problem {
	if bad := s.sameOrigin(r); bad != nil {
		return bad
	}
	return s.decided(w, s.archive.Delete(r.Context(), r.who, r.removal(), valuesOf(r.params, "reason"), valuesOf(r.params, "force") == "true"))
}

func (s *Server) decided(w http.ResponseWriter, err error) *problem {
	if err != nil {
		return failure(err)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// sameOrigin refuses what a web page of another origin has a browser send: where no token is asked for, nothing else tells
// it from its user.
func (s *Server) sameOrigin(r *request) *problem {
	origin := r.Header.Get("Origin")
	if origin == "" || r.who.Kind != dicomsvc.PrincipalAnonymous || slices.Contains(s.cfg.Origins, origin) || strings.HasPrefix(r.root, origin+"/") {
		return nil
	}
	return newProblem(http.StatusForbidden, "a page of another origin may not change what is stored",
		"send the request from a program, with a token, or list the origin under http.origins in the configuration")
}

// Delete begins a deletion that can be taken back.
func (o opened) Delete(ctx context.Context, p dicomsvc.Principal, what curate.Removal, why string, shown bool) error {
	return curate.Deletions{Service: o.Curation()}.Begin(ctx, p, what, why, shown)
}
