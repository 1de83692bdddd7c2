package query

import (
	"context"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/studyindex"
)

// Clauses returns conditions that every stored study within the limits meets. They let the index
// of studies skip the others, and do not replace Covers.
func (r Reach) Clauses(ctx context.Context) ([]studyindex.Clause, error) {
	if r.All() {
		return nil, nil
	}
	// A study meets all clauses of one limit. So it meets the union of the first, and of the last.
	var first, last studyindex.Clause
	distinct := 1
	for _, l := range r.scope.limits {
		clauses, err := r.scope.clausesOf(ctx, l)
		if len(clauses) == 0 || err != nil {
			return nil, err
		}
		first, last = append(first, clauses[0]...), append(last, clauses[len(clauses)-1]...)
		distinct = max(distinct, min(len(clauses), 2))
	}
	return []studyindex.Clause{first, last}[:distinct], nil
}

func (s *scope) clausesOf(ctx context.Context, l access.Limit) (clauses []studyindex.Clause, _ error) {
	oneOf := func(f studyindex.Field, texts []string) studyindex.Clause {
		return studyindex.Clause{studyindex.Where(f, func(text, _ string) bool { return slices.Contains(texts, text) })}
	}
	var patients studyindex.Clause
	for _, p := range l.Patients {
		var c studyindex.Card
		c.Set(studyindex.ID, p.ID)
		patients = append(patients, studyindex.Begins(studyindex.ID, c[studyindex.ID]))
	}
	if patients != nil {
		clauses = append(clauses, patients)
	}
	if len(l.Issuers) > 0 {
		clauses = append(clauses, oneOf(studyindex.Issuer, l.Issuers))
	}
	if clauses = append(clauses, catalog.StudyClauses(l.Keys)...); len(l.Sites) == 0 {
		return clauses, nil
	}
	nodes, err := s.nodesAt(ctx, l.Sites)
	return append(clauses, oneOf(studyindex.Node, nodes)), err
}

// nodesAt returns the present and former nodes of some sites, as the index of studies names them.
func (s *scope) nodesAt(ctx context.Context, sites []string) (ids []string, _ error) {
	r, done, err := s.finder.backlog.Reader()
	if err != nil {
		return nil, err
	}
	defer done()
	all, err := setting.FormerSites(ctx, r)
	if err != nil {
		return nil, err
	}
	nodes, err := r.Nodes(ctx)
	for _, n := range nodes {
		all[n.ID] = n.Site
	}
	for id, site := range all {
		if slices.Contains(sites, string(site)) {
			ids = append(ids, string(id[:]))
		}
	}
	return ids, err
}
