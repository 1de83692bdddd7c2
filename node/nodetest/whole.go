package nodetest

import (
	"context"
	"slices"

	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
)

// retrieveStudy lists the study of an object at a node. An answer that does not end as a part must
// have every instance that was acknowledged before the request (design P16). The one exception is
// the stated limit: the study began anew at a site of which the node has none of its images.
func (w *Workload) retrieveStudy(at *Node, of *object) {
	n, generation := at.Current()
	if n == nil {
		return
	}
	due, began := w.acknowledgedOf(of.study), w.history.now()
	ctx, cancel := context.WithTimeout(context.Background(), callMax)
	defer cancel()
	sites := map[place.NodeID]place.SiteID{}
	for _, member := range n.Member().Topology().Nodes() {
		sites[member.ID] = member.Site
	}
	var v verdict.Verdict
	known := map[place.SiteID]bool{}
	for in, err := range verdict.Into(&v, n.Archive().Instances(ctx, storePrincipal, query.Selection{StudyInstanceUIDs: []string{of.study}})) {
		if err != nil {
			w.history.add(began, at.Name, "list "+of.study, err.Error())
			return
		}
		delete(due, in.SOPInstanceUID)
		known[sites[in.Located().Instance.ReceivedBy]] = true
	}
	if _, now := at.Current(); now != generation {
		return
	}
	w.history.add(began, at.Name, "list "+of.study, "listed. "+v.Error())
	if v.InDoubt { // no other reason explains a missing instance
		return
	}
	for uid, acknowledged := range due {
		if slices.ContainsFunc(acknowledged, func(site place.SiteID) bool { return known[site] }) {
			w.fault("%s passes off study %s as whole without %s, which was acknowledged at %v", at.Name, of.study, uid, acknowledged)
		}
	}
}

// acknowledgedOf returns the sites that have acknowledged each instance of a study. It leaves out
// the instances that were also sent in another study, because either may get them.
func (w *Workload) acknowledgedOf(study string) map[string][]place.SiteID {
	w.mu.Lock()
	defer w.mu.Unlock()
	sites := map[string][]place.SiteID{}
	for _, o := range w.order {
		if o.study == study && w.acked[o.version] {
			sites[o.uid] = append(sites[o.uid], w.ackedAt[o.version]...)
		}
	}
	for _, o := range w.order {
		if o.study != study {
			delete(sites, o.uid)
		}
	}
	return sites
}
