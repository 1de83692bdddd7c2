// Package query finds what is stored. It answers searches (C-FIND, QIDO-RS), lists the instances
// of a retrieve request, and reads the change feed.
//
//	var v verdict.Verdict
//	for match, err := range verdict.Into(&v, service.Search(ctx, principal, q)) {
//		...
//	}
//
// Every answer comes from the local catalog together with this node's backlog, so a client finds an
// instance as soon as its store was acknowledged. Before a client's read, the [Service] waits
// briefly for instances that other nodes have acknowledged. It then decides whether the answer is
// whole and current, and hands that verdict over before the first item.
//
// The Service checks the principal, writes the audit record, and hides the studies outside the
// principal's limits. Workers that have no client use the [Finder] below it.
//
// During a migration, clients also find the studies that are not copied yet, and a request for
// their series or instances fetches them. See Elsewhere. The study list gets both kinds from a [Pool].
//
// Between calls, the package keeps only a cache of the sites of studies. A catalog reader pins a
// snapshot of the database, so listings read in pages and a long search renews its reader.
package query
