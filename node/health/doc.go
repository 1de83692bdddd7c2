// Package health tells admins and monitors how a node and its ring are doing.
//
// Its door is the [Reporter]: Status, Doctor, Jobs, Study and Verify for admins, and Routes for
// /healthz, /readyz and /metrics. The Reporter reads the other jobs and proposes nothing to the ring.
// RingFindings collects the quick checks of all nodes, and needs no quorum.
//
// A check returns a [Finding] with a cause and a remedy. A concern is a check that is quick enough
// for every status and every scrape; slower checks run only in Doctor. No metric or label names a
// patient, a study or an instance.
package health
