package admin

import (
	"cmp"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/browse"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/seal"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// studyAPI finds, shows and verifies studies.
type studyAPI struct {
	lister  *browse.Lister
	member  *member.Member
	cat     *catalog.Catalog
	health  *health.Reporter
	backlog *backlog.Queue
	query   *query.Service
	sealer  *seal.Sealer
	warmer  *seal.Warmer
}

func (h *studyAPI) show(c call) (health.StudyReport, error) {
	if err := requireStudy(c, h.query.Reach(c.by, access.Query), c.uid()); err != nil {
		return health.StudyReport{}, err
	}
	report, err := h.health.Study(c.ctx, c.uid())
	if err != nil {
		return report, err
	}
	caution, err := h.query.Cautions(c.by, access.Query).Of(c.ctx, c.uid(), "")
	report.Missing, report.Resent, report.DeletedOn = caution.Missing, caution.Resent, curate.DeletionDue(h.cat, c.uid())
	return report, err
}

func (h *studyAPI) verify(c call) (health.VerifyReport, error) {
	report, err := h.health.Verify(c.ctx, c.by, c.uid())
	c.verdict.Add(report.Verdict)
	return report, err
}

func (h *studyAPI) page(c call, p page) (uids []string, next string, err error) {
	uids, err = h.cat.StudiesAfter(c.ctx, cmp.Or(p.token, c.query.Get("uid")), p.size)
	for _, uid := range uids {
		c.visit.subjects = append(c.visit.subjects, access.Subject{Study: uid})
	}
	if len(uids) == p.size {
		next = uids[p.size-1]
	}
	return uids, next, err
}

func (h *studyAPI) seal(c call) (none, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return none{}, err
	}
	return none{}, h.sealer.SealNow(c.ctx, c.uid())
}
